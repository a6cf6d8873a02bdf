//! `meridian tenant swap`: asks the member for one step of a swap after the other.
//!
//! The member stores the position, so the same command continues after any interruption.

use std::ffi::OsString;
use std::time::Instant;

use bytes::Bytes;
use clap::Args;
use meridian_client::config::api::{EffectDescription, EffectHint};
use meridian_client::{Error, SwapStep, Tenant as Record, TenantPart};
use meridian_domain::change::description::HintKind;
use serde_json::json;

use super::pace::{PAUSE, announce_parts};
use super::{before_level_7, to_json};
use crate::config::description;
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;

/// The code of the error for tenants that differ too much for one step.
const TOO_LARGE: &str = "TENANT_SWAP_TOO_LARGE";
/// The code of the error for a swap that is complete, but was not acknowledged.
const ALREADY_SWAPPED: &str = "TENANT_ALREADY_SWAPPED";
/// The kind of the hint that every plan of an agreement has.
pub(super) const AGREEMENT: &str = "swap-agreement";

#[derive(Debug, Args)]
pub(super) struct SwapTenants {
    /// Name of the first tenant
    first: String,
    /// Name of the second tenant
    second: String,
    /// Swap only the configuration, and keys only with --key-prefix
    #[arg(long)]
    configuration: bool,
    /// Swap only the keys with this prefix, and the configuration only with --configuration
    #[arg(long, value_name = "PREFIX")]
    key_prefix: Option<OsString>,
    /// Swap only keys from this one on
    #[arg(long, value_name = "KEY")]
    from_key: Option<OsString>,
    /// Begin a new swap if an interrupted command has already swapped the tenants, and they have changed since
    #[arg(long)]
    again: bool,
}

impl SwapTenants {
    pub(super) async fn run(&self, global: &GlobalOptions, out: &mut Out) -> Result<(), Failure> {
        let client = &global.client()?;
        let (first, second) = (self.first.as_str(), self.second.as_str());
        let step = |step| client.tenant_swap_step(first, second, self.part(), step);
        let begun = match step(SwapStep::Begin).await {
            Err(error) if error.code() == Some(TOO_LARGE) && self.has_keys() => {
                let swapped = before_level_7::swap_in_parts(client, [first, second], self.part());
                return self.report(out, &swapped.await?, &[None, None], false);
            }
            // Only after this error: members before 0.4.0 would take any step for a swap.
            Err(error) if error.code() == Some(ALREADY_SWAPPED) && self.again => {
                step(SwapStep::Acknowledge).await?;
                step(SwapStep::Begin)
                    .await
                    .map_err(|error| advise(error).add_hint("repeat the command without --again"))?
            }
            begun => begun.map_err(advise)?,
        };

        if begun.next_key.is_some() {
            announce_parts(first, second);
        }
        let mut last = begun.clone();
        while last.next_key.is_some() {
            let sent = Instant::now();
            last = step(SwapStep::Continue).await.map_err(|error| {
                Failure::from(error)
                    .add_hint("the swap is not finished: the same command continues it")
            })?;
            tokio::time::sleep(sent.elapsed() * PAUSE).await;
        }

        // Only somebody who has seen the result may get an undo from the same command.
        self.report(out, &last.tenants, &begun.descriptions, begun.is_continued)?;
        if begun.has_position && step(SwapStep::Acknowledge).await.is_err() {
            note!(
                "meridian: the member may not know that you have this result; an undo can need the command twice"
            );
        }
        Ok(())
    }

    fn report(
        &self,
        out: &mut Out,
        tenants: &[Record; 2],
        descriptions: &[Option<EffectDescription>; 2],
        is_continued: bool,
    ) -> Result<(), Failure> {
        let (first, second) = (&self.first, &self.second);
        let json = json!({
            "tenants": tenants.each_ref().map(to_json),
            "continued": is_continued,
            "descriptions": descriptions.each_ref().map(|it| description::as_json(it.as_ref())),
        });
        let text =
            format!("tenants {first} and {second} are swapped; repeat the command to undo it");
        out.done(&json, text)?;

        if is_continued {
            note!("meridian: this has finished the swap that an earlier command began");
        }
        for (tenant, description) in [first, second].into_iter().zip(descriptions) {
            if let Some(description) = description {
                warn(out, tenant, description);
            }
        }
        Ok(())
    }

    fn part(&self) -> TenantPart {
        let bytes = |text: &OsString| Bytes::copy_from_slice(text.as_encoded_bytes());
        TenantPart {
            configuration: self.configuration,
            key_prefix: self.key_prefix.as_ref().map(bytes),
            key_start: self.from_key.as_ref().map(bytes).unwrap_or_default(),
            key_end: Bytes::new(),
        }
    }

    fn has_keys(&self) -> bool {
        self.part() != TenantPart { configuration: true, ..TenantPart::default() }
    }
}

/// Without an answer, it is unknown whether the cluster has stored a position.
fn advise(error: Error) -> Failure {
    if !error.outcome_unknown() {
        return error.into();
    }
    Failure::from(error).hint(
        "run the same command again: it finishes this swap, and does not undo it\nbefore \
         `meridian upgrade finish`, it would: look at the tenants first",
    )
}

/// Prints the hints of the member about what a swap does in a tenant.
pub(super) fn warn(out: &Out, tenant: &str, description: &EffectDescription) {
    for EffectHint { kind, text, command } in &description.hints {
        if kind == AGREEMENT {
            continue;
        }
        let command = command.replacen("meridian ", &format!("meridian --tenant {tenant} "), 1);
        let advice = if command.is_empty() { String::new() } else { format!("; run `{command}`") };
        let json = json!({"tenant": tenant, "kind": kind, "text": text, "command": command});
        out.warning(&json, &format!("in tenant {tenant}, {text}{advice}"));
    }
    if description.hidden {
        let text = format!(
            "you may not see all that the swap does in tenant {tenant}; a reader of both tenants \
             can run `meridian tenant diff`"
        );
        warn_of_gap(out, tenant, &text);
    }
}

/// Says that the hints about a tenant are not complete.
pub(super) fn warn_of_gap(out: &Out, tenant: &str, text: &str) {
    let kind = HintKind::NotCompared.name();
    out.warning(&json!({"tenant": tenant, "kind": kind, "text": text, "command": ""}), text);
}
