//! `meridian keys reset`: new keys for a cluster whose keys are lost.

use meridian_client::{Client, LostKeys};
use serde_json::json;

use super::slot_json;
use crate::cluster::status::client_for_members;
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::confirmation::confirm;

pub(super) async fn run(client: &Client, yes: bool, out: &mut Out) -> Result<(), Failure> {
    let keys = client.lost_keys().await?;
    let member = client.encryption_status().await?.member;
    let silent = check_lost(client).await?;
    let is_json = out.is_json();
    if !is_json {
        show_loss(out, &keys)?;
    }
    for endpoint in silent {
        note!("{endpoint} does not answer: if it still opens the keys, they are not lost");
    }
    if !yes {
        let what =
            format!("This gives up the keys of the cluster for new ones of the member {member}");
        confirm(&what, &member)?;
    }
    let done = client.reset_keys(keys.version).await?;
    if is_json {
        let lost = keys.lost.iter().map(
            |lost| json!({"tenant": lost.tenant, "secrets": lost.secrets, "tokens": lost.tokens}),
        );
        return Ok(out.json(&json!({
            "slots": keys.slots.iter().map(slot_json).collect::<Vec<_>>(),
            "lost": lost.collect::<Vec<_>>(),
            "locked": done.locked.as_ref().map(|(why, _)| why),
        }))?);
    }
    match &done.locked {
        None => out.line("the cluster has new keys")?,
        Some((why, hint)) => {
            out.line("the cluster has given up its keys")?;
            out.line(format!("{}: {hint}", why.trim_start_matches("meridian: ")))?;
        }
    }
    out.line(
        "Store the lost secrets again. Start the other members with the key file of this one.",
    )?;
    Ok(())
}

fn show_loss(out: &mut Out, keys: &LostKeys) -> Result<(), Failure> {
    let slots = keys.slots.iter();
    let slots =
        slots.map(|slot| vec![slot.id.to_string(), slot.method.clone(), slot.key_id.clone()]);
    out.line("These slots are given up. If you find one of their secrets, use `meridian keys unseal` instead:")?;
    out.table(&["SLOT", "METHOD", "KEY ID"], slots.collect())?;
    if keys.lost.is_empty() {
        out.line("\nNo tenant has secrets.")?;
        return Ok(());
    }
    let lost = keys.lost.iter();
    let lost = lost
        .map(|lost| vec![lost.tenant.clone(), lost.secrets.to_string(), lost.tokens.to_string()]);
    out.line("\nThese secrets and tokens can never be read again:")?;
    out.table(&["TENANT", "SECRETS", "TOKENS"], lost.collect())?;
    Ok(())
}

/// Fails if a member still opens the keys. Returns the members that do not answer.
async fn check_lost(client: &Client) -> Result<Vec<String>, Failure> {
    let members = client_for_members(client).await?;
    let mut silent = vec![];
    for endpoint in members.endpoints() {
        match members.with_endpoints([&endpoint])?.encryption_status().await {
            Ok(status) if status.locked.is_none() => {
                let text =
                    format!("the member {} opens the keys, so they are not lost", status.member);
                let hint = "add a passphrase there with `meridian keys slot add passphrase`, and open them here with \
                            `meridian keys unseal`";
                return Err(Failure::general(text).hint(hint));
            }
            Ok(_) => {}
            Err(_) => silent.push(endpoint),
        }
    }
    Ok(silent)
}
