//! `meridian tenant`: manages tenants with their quotas and retention, restores them from backups, and compares them.

mod before_level_7;
mod diff;
mod omissions;
mod pace;
mod restore;
mod shred;
mod swap;

use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};

use clap::{Args, Subcommand};
use meridian_client::{Client, Quota, Retention, Tenant as Record, TenantSizes};
use meridian_domain::text::counted;
pub use restore::{ReadTenant, RestoreTenant};
use serde_json::{Value, json};
use shred::ShredTenant;
use swap::SwapTenants;

use crate::config::{ChangeOptions, submit_edits};
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::{Out, size};
use crate::snapshot::RunOffline;
use crate::terminal::confirmation::confirm;
use crate::terminal::time::{duration, rfc3339};

#[derive(Debug, Args)]
pub(super) struct Tenant {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a tenant
    Create {
        /// Name of the tenant: 1 to 63 characters of a-z 0-9 - _ . that begin with a letter or digit
        name: String,
        /// First administrator: spiffe://ID, dns:NAME or cn:NAME. In production mode, nobody else has access to a new
        /// tenant
        #[arg(long, value_name = "IDENTITY", default_value = "")]
        admin: String,
        #[command(flatten)]
        rules: TenantLimits,
    },
    /// List tenants
    List,
    /// Show a tenant with its usage, quota and retention
    Show {
        /// Name of the tenant
        name: String,
    },
    /// Change the quota and retention of a tenant; omitted options keep their value
    Quota {
        /// Name of the tenant
        name: String,
        #[command(flatten)]
        rules: TenantLimits,
    },
    /// Restore a tenant from an archive of backups, as a new tenant beside the existing one
    ///
    /// The new tenant is incomplete until the end; repeat the command if it was interrupted. Not restored: history, access
    /// rules, credentials, keys of leases, freeze windows, labels and pending changes.
    ///
    /// It needs the roles meridian:backup-operator and meridian:cluster-admin.
    Restore(Box<RestoreTenant>),
    /// Show the names of configuration, secrets and keys that differ between two tenants
    Diff {
        /// Name of the first tenant
        first: String,
        /// Name of the second tenant
        second: String,
    },
    /// Swap the keys and the configuration of two tenants in one step; the same command undoes it
    ///
    /// Secrets, access rules, tokens, quotas, revisions, audit trails, keys of leases, labels, freeze windows and the
    /// history of changes stay. Clients stay connected and see ordinary changes.
    ///
    /// A tenant and its restored copy get the secrets that they lack for their new documents. Without these secrets, nothing is
    /// swapped.
    ///
    /// Tenants that differ in more than 10,000 keys are swapped in parts: first the configuration, then one part of the keys
    /// after the other. Readers see each part at once, but some parts before others. After an interruption, the same command
    /// continues the swap.
    Swap(SwapTenants),
    /// Agree to a swap of the configuration, for an hour; a tenant with protected or frozen environments needs this
    ///
    /// The agreement is a change of the tenant that needs the approvals of all its environments. It covers the present effect of
    /// the swap, and its undo. Its plan shows that effect to readers of the other tenant, and to all approvers once that tenant
    /// has agreed, too.
    AllowSwap {
        /// Name of the tenant that agrees
        name: String,
        /// Name of the other tenant
        other: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Delete all data of a tenant: request it, or confirm the request of another administrator
    ///
    /// After the confirmation, the cluster waits for three days. Then it destroys the keys of the tenant, deletes all its data,
    /// and issues a signed certificate (`meridian subject certificates`), which lists the copies that still exist, for example in
    /// backups. The access rules, the audit trail and the certificates of the tenant stay until the tenant is deleted.
    Shred(ShredTenant),
    /// Protect a tenant: it cannot be deleted or swapped until one of its own administrators removes the protection
    Protect {
        /// Name of the tenant
        name: String,
        /// Remove the protection
        #[arg(long)]
        off: bool,
    },
    /// Delete a tenant with all its data, its access rules and its audit trail, at once
    ///
    /// `meridian tenant shred` deletes the data only after a second administrator has agreed, and issues a certificate.
    /// `meridian tenant protect` prevents the deletion by one administrator alone.
    Delete {
        /// Name of the tenant
        name: String,
        /// Skip the confirmation; a deleted tenant cannot be restored
        #[arg(long)]
        yes: bool,
    },
}

/// Quota and retention of a tenant. Zero is no limit, or off.
#[derive(Debug, Args)]
struct TenantLimits {
    /// Maximum size of keys and values with their uncompacted versions, for example 64MiB; each key costs 256 additional bytes. 0 is no limit
    #[arg(long, value_parser = parse_size, value_name = "SIZE")]
    bytes: Option<u64>,
    /// Maximum number of live keys; 0 is no limit
    #[arg(long)]
    keys: Option<u64>,
    /// Maximum number of open watches per member; 0 is no limit
    #[arg(long)]
    watchers: Option<u64>,
    /// Maximum number of requests per second and member; 0 is no limit
    #[arg(long, value_name = "REQUESTS")]
    requests_per_second: Option<u64>,
    /// Number of revisions whose history is kept; 0 disables this rule
    #[arg(long, value_name = "REVISIONS")]
    keep_revisions: Option<u64>,
    /// Time for which history is kept, for example 24h; 0s disables this rule
    #[arg(long, value_parser = humantime::parse_duration, value_name = "TIME")]
    keep_for: Option<Duration>,
}

impl TenantLimits {
    fn quota(&self, current: Quota) -> Quota {
        Quota {
            bytes: self.bytes.unwrap_or(current.bytes),
            keys: self.keys.unwrap_or(current.keys),
            watchers: self.watchers.unwrap_or(current.watchers),
            requests_per_second: self.requests_per_second.unwrap_or(current.requests_per_second),
        }
    }

    fn retention(&self, current: Retention) -> Retention {
        Retention {
            revisions: self.keep_revisions.unwrap_or(current.revisions),
            seconds: self.keep_for.map_or(current.seconds, |time| time.as_secs()),
        }
    }
}

/// Parses a size in bytes, with or without a unit.
fn parse_size(text: &str) -> Result<u64, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let factor: u64 = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "kib" => 1 << 10,
        "m" | "mib" => 1 << 20,
        "g" | "gib" => 1 << 30,
        "t" | "tib" => 1 << 40,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        _ => {
            return Err(format!("{unit:?} is not a unit of size such as KiB, MiB or GiB"));
        }
    };
    let number: u64 = number.parse().map_err(|_| format!("{text:?} is not a size"))?;
    number.checked_mul(factor).ok_or_else(|| format!("{text} is too large"))
}

impl Tenant {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        offline: RunOffline,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Restore(restore) => restore.run(global, offline, out).await?,
            Verb::Diff { first, second } => {
                let names = [first.as_str(), second.as_str()];
                let (first, second) =
                    (global.client_for_tenant(first)?, global.client_for_tenant(second)?);
                diff::run(names, &first, &second, out).await.map_err(diff::name_role)?;
            }
            Verb::Swap(swap) => swap.run(global, out).await?,
            Verb::Shred(shred) => shred.run(global, out).await?,
            Verb::AllowSwap { name, other, options } => {
                let edit = meridian_client::config::api::Edit::AllowExchange(other.clone());
                submit_edits(&global.client_for_tenant(name)?, out, options, vec![edit]).await?;
            }
            Verb::Protect { name, off } => {
                global.client_for_tenant(name)?.tenant_protect(!off).await?;
                let text = if *off {
                    format!("tenant {name} can be deleted")
                } else {
                    format!("tenant {name} is protected against its deletion")
                };
                out.done(&json!({"name": name, "protected": !off}), text)?;
            }
            _ => self.manage(global, out).await?,
        }
        Ok(ExitCode::SUCCESS)
    }

    async fn manage(&self, global: &GlobalOptions, out: &mut Out) -> Result<(), Failure> {
        let client = &global.client()?;
        match &self.verb {
            Verb::Restore(_)
            | Verb::Diff { .. }
            | Verb::Swap(_)
            | Verb::Shred(_)
            | Verb::Protect { .. }
            | Verb::AllowSwap { .. } => {}
            Verb::Create { name, admin, rules } => {
                let quota = rules.quota(Quota::default());
                let retention = rules.retention(Retention::default());
                let tenant = client.tenant_create_for(name, quota, retention, admin).await?;
                let text = format!(
                    "tenant {name} created; use it with --tenant {name} or MERIDIAN_TENANT"
                );
                out.done(&to_json(&tenant), text)?;
                if admin.is_empty() {
                    warn_if_open(global, client, name).await;
                }
            }
            Verb::List => list(out, &client.tenants_with_sizes().await?)?,
            Verb::Show { name } => {
                let (tenant, sizes) = client.tenant_with_sizes(name).await?;
                show(out, &tenant, sizes)?;
            }
            Verb::Quota { name, rules } => {
                let (current, sizes) = client.tenant_with_sizes(name).await?;
                let quota = rules.quota(current.quota);
                let retention = rules.retention(current.retention);
                let quota = (quota != current.quota).then_some(quota);
                let retention = (retention != current.retention).then_some(retention);
                let changed = match (quota, retention) {
                    (None, None) => current,
                    _ => client.tenant_change(name, quota, retention).await?,
                };
                show(out, &changed, sizes)?;
            }
            Verb::Delete { name, yes } => {
                // Nothing is known about it afterwards.
                let last = client.tenant_with_history(name).await;
                let last = last.map(|(tenant, history_bytes)| (tenant.usage, history_bytes));
                if !yes {
                    let keys = last.as_ref().map_err(Clone::clone)?.0.keys;
                    let keys = counted(keys, "key");
                    let what = format!(
                        "This deletes the tenant at once, with {keys}, all configuration and secrets, its access rules and \
                         its audit trail"
                    );
                    confirm(&what, name)?;
                }
                client.tenant_delete(name).await?;
                // Whoever may delete it does not have to be allowed to see it.
                let (last, history_bytes) = last.unwrap_or_default();
                let usage =
                    json!({"bytes": last.bytes, "keys": last.keys, "history_bytes": history_bytes});
                let json = json!({"deleted": name, "last_usage": usage});
                out.show(&json, |out| {
                    out.line(format!("tenant {name} deleted"))?;
                    let (bytes, history) = (size(last.bytes), size(history_bytes));
                    note!(
                        "it had {} with {bytes}, and {history} of history",
                        counted(last.keys, "key")
                    );
                    Ok(())
                })?;
            }
        }
        Ok(())
    }
}

/// In development mode, each tenant has its own switch for authentication. Somebody who had to log in
/// to create a tenant would expect that it is protected, too.
async fn warn_if_open(global: &GlobalOptions, client: &Client, name: &str) {
    if !client.access_whoami().await.is_ok_and(|caller| caller.authenticated) {
        return;
    }
    let Ok(anonymous) = global.anonymous_client_for_tenant(name) else {
        return;
    };
    if anonymous.auth_status().await.is_ok_and(|status| !status.enabled) {
        note!(
            "meridian: tenant {name} has no authentication: anybody can read and write in it until \
             `meridian auth enable --tenant {name}`"
        );
    }
}

/// Says that the restore or a swap of a tenant has not finished.
fn unfinished(tenant: &Record) -> Option<String> {
    let restore = tenant.is_incomplete.then(|| "incomplete: its restore has not finished".into());
    let swap = tenant.unfinished_swap.as_ref();
    restore.or(swap.map(|other| {
        format!("partly swapped with {other}: while that exists, the same command continues")
    }))
}

fn to_json(tenant: &Record) -> Value {
    json!({
        "id": tenant.id,
        "name": tenant.name,
        "created": rfc3339(tenant.created),
        "revision": tenant.revision,
        "compacted_revision": tenant.compacted_revision,
        "usage": {"bytes": tenant.usage.bytes, "keys": tenant.usage.keys},
        "quota": {
            "bytes": tenant.quota.bytes,
            "keys": tenant.quota.keys,
            "watchers": tenant.quota.watchers,
            "requests_per_second": tenant.quota.requests_per_second,
        },
        "retention": {
            "revisions": tenant.retention.revisions,
            "seconds": tenant.retention.seconds,
        },
        "protected": tenant.is_protected,
        "incomplete": tenant.is_incomplete,
        "unfinished_swap": tenant.unfinished_swap,
        "shred": tenant.shred.as_ref().map(shred::to_json),
    })
}

fn to_json_with_sizes(tenant: &Record, sizes: TenantSizes) -> Value {
    let mut shown = to_json(tenant);
    if let Some(usage) = shown.get_mut("usage").and_then(Value::as_object_mut) {
        usage.insert("history_bytes".into(), json!(sizes.history_bytes));
        usage.insert("audit_bytes".into(), json!(sizes.audit_bytes));
    }
    shown
}

/// Prints tenants, each with the size of its history and its audit trail.
fn list(out: &mut Out, tenants: &[(Record, TenantSizes)]) -> Result<(), Failure> {
    let json = {
        let each = tenants.iter().map(|(tenant, sizes)| to_json_with_sizes(tenant, *sizes));
        let tenants: Vec<_> = each.collect();
        json!({"tenants": tenants})
    };
    let lines = tenants.iter().map(|(tenant, _)| &tenant.name);
    out.show_table(&json, lines, |out| {
        let used_of_limit = |used: String, limit: u64, limit_text: String| {
            if limit == 0 { used } else { format!("{used} of {limit_text}") }
        };
        let row = |(t, sizes): &(Record, TenantSizes)| {
            vec![
                t.name.clone(),
                used_of_limit(t.usage.keys.to_string(), t.quota.keys, t.quota.keys.to_string()),
                used_of_limit(size(t.usage.bytes), t.quota.bytes, size(t.quota.bytes)),
                size(sizes.history_bytes),
                t.revision.to_string(),
                t.compacted_revision.to_string(),
                size(sizes.audit_bytes),
            ]
        };
        let rows = tenants.iter().map(row).collect();
        out.table(
            &["TENANT", "KEYS", "BYTES", "HISTORY", "REVISION", "COMPACTED", "AUDIT TRAIL"],
            rows,
        )?;
        for (tenant, _) in tenants {
            for state in tenant.shred.iter().map(shred::describe).chain(unfinished(tenant)) {
                out.line(format!("{}: {state}", tenant.name))?;
            }
        }
        Ok(())
    })
}

fn show(out: &mut Out, tenant: &Record, sizes: TenantSizes) -> Result<(), Failure> {
    out.show(&to_json_with_sizes(tenant, sizes), |out| {
        let limit = |limit: u64, text: String| if limit == 0 { "no limit".into() } else { text };
        let keep = |amount: u64, text: String| if amount == 0 { "off".into() } else { text };
        let (quota, retention) = (tenant.quota, tenant.retention);
        let per_second = quota.requests_per_second;
        let kept_for = duration(Duration::from_secs(retention.seconds));
        let mut rows = vec![
            ("name", tenant.name.clone()),
            ("id", tenant.id.to_string()),
            (
                "created",
                if tenant.created == UNIX_EPOCH {
                    "with the cluster".into()
                } else {
                    rfc3339(tenant.created)
                },
            ),
            ("revision", tenant.revision.to_string()),
            ("compacted revision", tenant.compacted_revision.to_string()),
            ("keys", tenant.usage.keys.to_string()),
            ("bytes", size(tenant.usage.bytes)),
            ("history", size(sizes.history_bytes)),
            ("audit trail", size(sizes.audit_bytes)),
            ("quota: keys", limit(quota.keys, quota.keys.to_string())),
            ("quota: bytes", limit(quota.bytes, size(quota.bytes))),
            ("quota: watchers", limit(quota.watchers, quota.watchers.to_string())),
            ("quota: requests/s", limit(per_second, per_second.to_string())),
            ("keep revisions", keep(retention.revisions, retention.revisions.to_string())),
            ("keep for", keep(retention.seconds, kept_for)),
        ];
        rows.extend(unfinished(tenant).map(|state| ("state", state)));
        if tenant.is_protected {
            rows.push(("protected", "against its deletion".into()));
        }
        if let Some(shred) = &tenant.shred {
            rows.push(("deletion", shred::describe(shred)));
        }
        Ok(out.properties(["TENANT", &tenant.name], rows)?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed_with_units() {
        assert_eq!(parse_size("64MiB"), Ok(64 << 20));
        assert_eq!(parse_size("1k"), Ok(1024));
        assert_eq!(parse_size("5 GB"), Ok(5_000_000_000));
        assert_eq!(parse_size("7"), Ok(7));
        for bad in ["", "MiB", "-1", "1x", "99999999999999T"] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn omitted_settings_are_unchanged() {
        let rules = TenantLimits {
            bytes: Some(5),
            keys: None,
            watchers: None,
            requests_per_second: Some(0),
            keep_revisions: None,
            keep_for: None,
        };
        let present = Quota { bytes: 1, keys: 2, watchers: 3, requests_per_second: 4 };
        let changed = Quota { bytes: 5, keys: 2, watchers: 3, requests_per_second: 0 };
        assert_eq!(rules.quota(present), changed);
        let kept = Retention { revisions: 7, seconds: 8 };
        assert_eq!(rules.retention(kept), kept);
    }
}
