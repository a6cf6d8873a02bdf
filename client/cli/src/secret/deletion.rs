//! `meridian secret delete` and `restore`.

use meridian_client::secret::SecretWrite;
use meridian_client::{Client, DeletedSecret};
use serde_json::{Value, json};

use super::Name;
use crate::config::description;
use crate::failure::Failure;
use crate::guard::DirectOptions;
use crate::out::Out;
use crate::terminal::confirmation::{confirm, confirm_undoable};
use crate::terminal::time::rfc3339;

impl Name {
    /// The name as arguments of a command.
    fn arguments(&self) -> String {
        match &self.env {
            Some(env) => format!("{} --env {env}", self.secret),
            None => self.secret.clone(),
        }
    }
}

/// Deletes a secret so that it can be restored.
pub(super) async fn delete(
    client: &Client,
    out: &mut Out,
    name: &Name,
    guard: &DirectOptions,
    yes: bool,
) -> Result<(), Failure> {
    let full = name.full();
    // Who may delete a secret may not always see it.
    let found = client.secret_show(&full).await.ok();
    let is_used = found.as_ref().is_some_and(|found| !found.used_by.is_empty());
    let replaced = name.env.as_ref().filter(|_| is_used).map(|env| {
        format!("documents in {env} get the value of a parent environment or for all environments")
    });
    if !yes && !guard.proposes() {
        let versions = found.map_or(0, |found| found.secret.versions.len());
        let mut what = format!("This deletes the secret {full}");
        if versions > 1 {
            what += &format!(" with {versions} versions");
        }
        if let Some(replaced) = &replaced {
            what += &format!("; {replaced}");
        }
        confirm_undoable(&what)?;
    }
    let written =
        guard.client(client).await?.secret_write(SecretWrite::Delete(full.clone())).await?;
    if guard.show_proposal(client, out).await? {
        return Ok(());
    }
    let application = name.secret.split('/').next().unwrap_or_default();
    let deleted = client.secrets_deleted(application).await.unwrap_or_default();
    let until = deleted.into_iter().find(|deleted| deleted.name == full);
    let until = until.map(|deleted| rfc3339(deleted.until));
    let json = json!({"revision": written.revision, "restorable_until": until});
    description::done(out, json, &format!("{full} deleted"), written.description.as_ref())?;
    out.notes(|_| {
        if let Some(until) = until {
            let arguments = name.arguments();
            note!("meridian: until {until}, `meridian secret restore {arguments}` brings it back");
        }
        Ok(())
    })
}

/// Deletes a secret for good.
pub(super) async fn destroy(
    client: &Client,
    out: &mut Out,
    name: &Name,
    guard: &DirectOptions,
    yes: bool,
) -> Result<(), Failure> {
    let full = name.full();
    if !yes && !guard.proposes() {
        confirm(&format!("this deletes all values of the secret {full}"), &full)?;
    }
    let written =
        guard.client(client).await?.secret_write(SecretWrite::Destroy(full.clone())).await?;
    if guard.show_proposal(client, out).await? {
        return Ok(());
    }
    let json = json!({"revision": written.revision});
    description::done(out, json, &format!("{full} deleted for good"), written.description.as_ref())
}

pub(super) async fn restore(
    client: &Client,
    out: &mut Out,
    name: &Name,
    guard: &DirectOptions,
) -> Result<(), Failure> {
    let full = name.full();
    let restored =
        guard.client(client).await?.secret_write(SecretWrite::Undelete(full.clone())).await?;
    if guard.show_proposal(client, out).await? {
        return Ok(());
    }
    let (version, revision) = (restored.version, restored.revision);
    let json = json!({"name": full, "version": version, "revision": revision});
    let text = if version == 0 {
        format!("{full}: restored, no version is current")
    } else {
        format!("{full}: restored, version {version} is current")
    };
    description::done(out, json, &text, restored.description.as_ref())
}

pub(super) fn show_list(out: &mut Out, secrets: &[DeletedSecret]) -> Result<(), Failure> {
    let all = secrets.iter().map(|secret| {
        json!({
            "name": secret.name,
            "versions": secret.versions,
            "deleted": rfc3339(secret.deleted),
            "restorable_until": rfc3339(secret.until),
        })
    });
    let json = json!({"secrets": all.collect::<Vec<Value>>()});
    let lines = secrets.iter().map(|secret| &secret.name);
    let rows = secrets.iter().map(|secret| {
        let versions = secret.versions.len().to_string();
        vec![secret.name.clone(), versions, rfc3339(secret.deleted), rfc3339(secret.until)]
    });
    out.list(&json, lines, &["SECRET", "VERSIONS", "DELETED", "RESTORABLE UNTIL"], rows.collect())
}
