//! `meridian tenant swap`: exchanges the content of two tenants, in parts if other tenants would have to wait.

use std::ffi::OsString;
use std::pin::pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use meridian_client::{Client, Error, Tenant as Record, TenantPart};
use meridian_domain::shell;
use serde_json::json;

use super::safeguards::{self, Side};
use super::{diff, to_json};
use crate::failure::Failure;
use crate::files::read_configuration;
use crate::global_options::GlobalOptions;
use crate::lock::interrupted;
use crate::out::Out;

/// The code of the error for tenants that differ too much for one step.
const TOO_LARGE: &str = "TENANT_SWAP_TOO_LARGE";
/// The pause after each part, as a multiple of its duration.
const PAUSE: u32 = 3;

#[derive(Debug, Args)]
pub(super) struct SwapTenants {
    /// Name of the first tenant
    first: String,
    /// Name of the second tenant
    second: String,
    /// Exchange only the configuration, and keys only with --key-prefix
    #[arg(long)]
    configuration: bool,
    /// Exchange only the keys with this prefix, and the configuration only with --configuration
    #[arg(long, value_name = "PREFIX")]
    key_prefix: Option<OsString>,
    /// Exchange only keys from this one on, to continue an exchange in parts that was interrupted
    #[arg(long, value_name = "KEY")]
    from_key: Option<OsString>,
}

impl SwapTenants {
    pub(super) async fn run(&self, global: &GlobalOptions, out: &mut Out) -> Result<(), Failure> {
        let client = &global.client()?;
        let (first, second) = (&self.first, &self.second);
        let whole = self.part();
        let exchanged = client.tenant_swap_part(first, second, whole.clone()).await;
        let (one, other) = match exchanged {
            Err(error) if error.code() == Some(TOO_LARGE) && has_keys(&whole) => {
                self.run_in_parts(client, whole).await?
            }
            exchanged => exchanged?,
        };
        let json = json!({"tenants": [to_json(&one), to_json(&other)]});
        let text =
            format!("tenants {first} and {second} are exchanged; repeat the command to undo it");
        out.done(&json, text)?;

        if self.configuration || self.part() == TenantPart::default() {
            if let Err(failure) = Box::pin(self.report_losses(global)).await {
                safeguards::warn_unchecked(&failure);
            }
            self.report_secrets(global).await;
        }
        Ok(())
    }

    /// A flag that was switched off after a backup is on again with the restored configuration.
    async fn report_losses(&self, global: &GlobalOptions) -> Result<(), Failure> {
        let first = global.client_for_tenant(&self.first)?;
        let second = global.client_for_tenant(&self.second)?;
        let (one, other) = (read_configuration(&first).await?, read_configuration(&second).await?);

        // Each tenant now has what the other had.
        let sides = [
            Side { tenant: &self.first, client: &second, tree: &other },
            Side { tenant: &self.second, client: &first, tree: &one },
        ];
        safeguards::warn("warning", sides).await
    }

    /// The exchanged documents now refer to the secrets of their new tenant.
    async fn report_secrets(&self, global: &GlobalOptions) {
        let compared = async {
            let first = global.client_for_tenant(&self.first)?;
            diff::secrets(&first, &global.client_for_tenant(&self.second)?).await
        };
        let detail = match compared.await {
            Ok(found) if found.is_empty() => return,
            Ok(found) => {
                let names: Vec<String> = found.into_iter().map(|(name, _)| name).collect();
                format!("these differ: {}", names.join(", "))
            }
            Err(_) => {
                "could not be compared: a reader of both can run `meridian tenant diff`".into()
            }
        };
        eprintln!("meridian: existing secrets keep their values, and {detail}");
        eprintln!("meridian: `meridian secret rollback` or `secret put` brings back a value");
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

    /// Exchanges the configuration in one step, then the keys in parts. Returns both tenants.
    async fn run_in_parts(
        &self,
        client: &Client,
        whole: TenantPart,
    ) -> Result<(Record, Record), Failure> {
        let (first, second) = (&self.first, &self.second);
        if whole.configuration || whole == TenantPart::default() {
            let configuration = TenantPart { configuration: true, ..TenantPart::default() };
            client.tenant_swap_part(first, second, configuration).await?;
        }
        eprintln!(
            "meridian: {first} and {second} differ in many keys, which are exchanged in parts: readers see some parts before others"
        );
        let mut part = TenantPart {
            configuration: false,
            key_prefix: Some(whole.key_prefix.unwrap_or_default()),
            ..whole
        };
        let mut interrupted = pin!(interrupted());
        let mut pause = Duration::ZERO;
        loop {
            // Most of the time belongs to other tenants. An interruption waits for this pause, so that the position is known.
            tokio::select! {
                biased;
                () = &mut interrupted => {
                    return Err(Failure::general("the exchange was interrupted").hint(self.next_step(&part)));
                }
                () = tokio::time::sleep(pause) => {}
            }
            let begun = Instant::now();
            let remaining = |error: Error| Failure::from(error).add_hint(self.next_step(&part));
            let division = client.tenant_swap_division(first, second, part.clone());
            let next_key = division.await.map_err(remaining)?;
            let now = TenantPart { key_end: next_key.clone().unwrap_or_default(), ..part.clone() };
            let exchanged = client.tenant_swap_part(first, second, now).await;
            let exchanged = exchanged.map_err(remaining)?;
            match next_key {
                None => return Ok(exchanged),
                Some(next_key) => part.key_start = next_key,
            }
            pause = begun.elapsed() * PAUSE;
        }
    }

    /// How to exchange what is left. `part` are the remaining keys.
    fn next_step(&self, part: &TenantPart) -> String {
        let mut command = format!("meridian tenant swap {} {}", self.first, self.second);
        let prefix = part.key_prefix.as_deref().unwrap_or_default();
        if !prefix.is_empty() || part.key_start.is_empty() {
            command += &format!(" --key-prefix {}", shell::quote_bytes(prefix));
        }
        if !part.key_start.is_empty() {
            command += &format!(" --from-key {}", shell::quote_bytes(&part.key_start));
        }
        format!("exchange the remaining keys: {command}")
    }
}

/// Whether a part contains keys and not only configuration.
fn has_keys(part: &TenantPart) -> bool {
    !part.configuration || part.key_prefix.is_some() || !part.key_start.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_step_continues_after_the_exchanged_keys() {
        let swap = SwapTenants {
            first: "a".into(),
            second: "b".into(),
            configuration: true,
            key_prefix: None,
            from_key: None,
        };
        let step = |key_prefix: &'static str, key_start: &'static [u8]| {
            swap.next_step(&TenantPart {
                configuration: false,
                key_prefix: Some(key_prefix.into()),
                key_start: key_start.into(),
                key_end: Bytes::new(),
            })
        };
        let begin = "exchange the remaining keys: meridian tenant swap a b";
        assert_eq!(step("", b""), format!("{begin} --key-prefix $''"));
        assert_eq!(step("", b"k/5"), format!("{begin} --from-key k/5"));
        assert_eq!(
            step("it's ", b"it's \x00\\"),
            format!(r"{begin} --key-prefix $'it\'s ' --from-key $'it\'s \x00\\'")
        );
    }
}
