//! `meridian access policy` and `trust`: manage the security policy and the trusted domains and issuers.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::access::{
    AuthMethod, AuthMethods, Network, Policy as Rules, PolicyStatus, ReadAuditLevel, ReadAuditRule,
    Scope,
};
use meridian_domain::key::Space;
use meridian_proto::api::access as wire;
use serde_json::{Value, json};

use super::rules_file::{self, PolicyForm};
use super::scope::{parse_auth_method, parse_network};
use super::trust_file::{self, TrustForm};
use super::{report_change, show};
use crate::failure::Failure;
use crate::out::Out;
use crate::terminal::time::duration;

#[derive(Debug, Args)]
pub(super) struct Policy {
    #[command(subcommand)]
    verb: PolicyVerb,
}

#[derive(Debug, Subcommand)]
enum PolicyVerb {
    /// Show the policy
    Show,
    /// Change the policy; omitted options keep their value
    Set(SetArgs),
}

#[derive(Debug, Args)]
struct SetArgs {
    /// Read changes from a file in JSON or TOML; `-` is standard input
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Accept only this kind of credential: certificate, token, jwt or password; can be repeated. Replaces the current
    /// list
    #[arg(long, value_parser = parse_auth_method, value_name = "PROOF", conflicts_with = "any_method")]
    method: Vec<AuthMethod>,
    /// Accept all kinds of credentials
    #[arg(long)]
    any_method: bool,
    /// Accept callers only from this network; can be repeated. Replaces the current list
    #[arg(long, value_parser = parse_network, value_name = "NETWORK", conflicts_with = "any_network")]
    network: Vec<Network>,
    /// Accept callers from all networks
    #[arg(long)]
    any_network: bool,
    /// Minimum length of passwords, in characters
    #[arg(long, value_name = "CHARS")]
    password_chars_min: Option<u32>,
    /// Number of consecutive wrong passwords that lock a user
    #[arg(long, value_name = "TRIES")]
    lock_after: Option<u32>,
    /// Duration of the lock
    #[arg(long, value_parser = humantime::parse_duration, value_name = "TIME")]
    lock_for: Option<Duration>,
    /// Maximum validity of API tokens; at most 90d
    #[arg(long, value_parser = humantime::parse_duration, value_name = "TIME")]
    token_ttl_max: Option<Duration>,
    /// Whether API tokens must be bound to networks or a certificate
    #[arg(long, value_name = "BOOL")]
    token_binding: Option<bool>,
    /// Whether a token needs a second administrator for permissions that its issuer does not have. Then only root sets passwords,
    /// changes the trust, and ends this
    #[arg(long, value_name = "BOOL")]
    second_person: Option<bool>,
    /// Whether grants on an environment also cover its children
    #[arg(long, value_name = "BOOL")]
    child_environments: Option<bool>,
    /// Record reads below a path on the audit trail: `full:PATH`, `summary:PATH` or `off:PATH`; an empty path is
    /// everything. Can be repeated; the first match applies. Replaces the current list
    #[arg(long, value_parser = audited, value_name = "DETAIL:PATH", conflicts_with = "audit_no_reads")]
    audit_reads: Vec<ReadAuditRule>,
    /// Do not record reads
    #[arg(long)]
    audit_no_reads: bool,
    /// Store the tenant's data only in this region; can be repeated. Replaces the current list
    #[arg(long, value_name = "REGION", conflicts_with = "any_region")]
    region: Vec<String>,
    /// Allow all regions for the tenant's data
    #[arg(long)]
    any_region: bool,
}

/// Parses `DETAIL:PATH`, for example `full:payments`.
fn audited(text: &str) -> Result<ReadAuditRule, String> {
    let (detail, path) = text.split_once(':').unwrap_or((text, ""));
    let mut known = ReadAuditLevel::ALL.into_iter();
    let detail = known.find(|one| one.name() == detail);
    let detail = detail.ok_or("use full:PATH, summary:PATH or off:PATH")?;
    let path = path.trim_end_matches('/');
    let scope = if path.is_empty() {
        Scope::Tenant
    } else {
        Scope::Path { space: Space::RAW, path: path.to_owned().into() }
    };
    Ok(ReadAuditRule { scope, detail })
}

impl SetArgs {
    fn applied_to(&self, mut policy: Rules) -> Result<Rules, Failure> {
        if let Some(file) = &self.file {
            policy = rules_file::read::<PolicyForm>(file)?.applied_to(policy)?;
        }
        if self.any_method || !self.method.is_empty() {
            policy.proofs = AuthMethods::of(&self.method);
        }
        if self.any_network || !self.network.is_empty() {
            policy.networks.clone_from(&self.network);
        }
        if self.audit_no_reads || !self.audit_reads.is_empty() {
            policy.audited.clone_from(&self.audit_reads);
        }
        if self.any_region || !self.region.is_empty() {
            policy.regions = self.region.iter().map(|name| name.as_str().into()).collect();
        }
        let seconds = |time: Option<Duration>, kept| time.map_or(kept, |time| time.as_secs());
        policy.password_chars_min = self.password_chars_min.unwrap_or(policy.password_chars_min);
        policy.lock_after = self.lock_after.unwrap_or(policy.lock_after);
        policy.lock_seconds = seconds(self.lock_for, policy.lock_seconds);
        policy.token_ttl_seconds_max = seconds(self.token_ttl_max, policy.token_ttl_seconds_max);
        policy.token_binding = self.token_binding.unwrap_or(policy.token_binding);
        Ok(policy)
    }
}

impl Policy {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let mut status = client.access_policy_status().await?;
        let PolicyVerb::Set(args) = &self.verb else {
            return show_policy(out, &status);
        };
        let wanted = args.applied_to(status.policy.clone())?;
        let starts_enforcing = args.password_chars_min.is_some() && !is_enforced(&status);
        let mut revision = None;
        if let Some(required) = args.second_person.filter(|new| *new != status.second_person) {
            revision = Some(client.access_second_person_set(required).await?);
            status.second_person = required;
        }
        if let Some(included) = args.child_environments {
            revision = Some(client.access_child_environments_set(included).await?);
            status.child_environments = included;
        }
        if wanted != status.policy || starts_enforcing {
            revision = Some(client.access_policy_set(&wanted).await?);
            // The new policy may exclude this caller, so it is not read again.
            status.enforced_password_chars_min = wanted.password_chars_min;
            status.policy = wanted;
        }
        let Some(revision) = revision else {
            return show_policy(out, &status);
        };
        if out.is_json() { report_change(out, revision, "") } else { show_policy(out, &status) }
    }
}

/// Whether new passwords need the length that the policy names.
fn is_enforced(status: &PolicyStatus) -> bool {
    status.enforced_password_chars_min >= status.policy.password_chars_min
}

/// A policy as a JSON object in the format of `policy set --file`.
pub(super) fn to_json(out: &Out, policy: &Rules) -> Value {
    let audited: Vec<Value> = policy
        .audited
        .iter()
        .map(|reads| json!({"scope": show::scope_json(out, &reads.scope), "detail": reads.detail.name()}))
        .collect();
    let methods = if policy.proofs.is_any() { vec![] } else { show::method_names(policy.proofs) };
    json!({
        "methods": methods,
        "networks": wire::networks(&policy.networks),
        "password_chars_min": policy.password_chars_min,
        "lock_after": policy.lock_after,
        "lock_seconds": policy.lock_seconds,
        "token_ttl_seconds_max": policy.token_ttl_seconds_max,
        "token_binding": policy.token_binding,
        "audited_reads": audited,
        "regions": policy.regions,
    })
}

fn show_policy(out: &mut Out, status: &PolicyStatus) -> Result<(), Failure> {
    let json = to_json(out, &status.policy);
    out.show(&json, |out| Ok(out.properties(["POLICY", ""], policy_rows(status))?))
}

/// The names and values of a policy for people.
fn policy_rows(status: &PolicyStatus) -> Vec<(&'static str, String)> {
    let policy = &status.policy;
    let chars = policy.password_chars_min;
    let length = if is_enforced(status) {
        format!("at least {chars}")
    } else {
        format!("any, in development mode; at least {chars} once a policy is set")
    };
    let or_any = |names: Vec<String>| {
        if names.is_empty() { "any".into() } else { names.join(", ") }
    };
    let time = |seconds| duration(Duration::from_secs(seconds));
    let methods = if policy.proofs.is_any() { vec![] } else { show::method_names(policy.proofs) };
    let audited =
        policy.audited.iter().map(|reads| format!("{} on {}", reads.detail.name(), reads.scope));
    let audited: Vec<String> = audited.collect();
    vec![
        ("methods", or_any(methods.into_iter().map(str::to_owned).collect())),
        ("networks", or_any(wire::networks(&policy.networks))),
        ("password length", length),
        (
            "lock",
            format!(
                "after {} wrong passwords, for {}",
                policy.lock_after,
                time(policy.lock_seconds)
            ),
        ),
        ("token validity", time(policy.token_ttl_seconds_max)),
        ("token binding", if policy.token_binding { "required" } else { "optional" }.into()),
        ("second person", if status.second_person { "required" } else { "optional" }.into()),
        (
            "child environments",
            if status.child_environments { "covered by grants" } else { "not covered" }.into(),
        ),
        ("audited reads", if audited.is_empty() { "none".into() } else { audited.join("\n") }),
        ("regions", or_any(policy.regions.iter().map(std::string::ToString::to_string).collect())),
    ]
}

#[derive(Debug, Args)]
pub(super) struct Trust {
    #[command(subcommand)]
    verb: TrustVerb,
}

#[derive(Debug, Subcommand)]
enum TrustVerb {
    /// Show the trusted domains and issuers, in the format of `trust set --file`
    Show,
    /// Replace the trusted domains and issuers with those in a file
    Set {
        /// The file, in JSON or TOML; `-` is standard input
        #[arg(short, long, value_name = "FILE")]
        file: PathBuf,
        /// Do not try whether the member can fetch the keys of new issuers
        #[arg(long)]
        skip_key_check: bool,
    },
}

impl Trust {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match &self.verb {
            TrustVerb::Show => {
                let object = trust_file::to_json(&client.access_trust_with_rules().await?);
                out.show(&object, |out| {
                    let text = serde_json::to_string_pretty(&object).map_err(|error| {
                        Failure::general(format!("cannot write the trust settings: {error}"))
                    })?;
                    Ok(out.line(text)?)
                })
            }
            TrustVerb::Set { file, skip_key_check } => {
                let folder = meridian_private_file::folder_of(file);
                let (trust, rules) = rules_file::read::<TrustForm>(file)?.read(folder)?;
                let revision =
                    client.access_trust_with_rules_set(&trust, &rules, !skip_key_check).await?;
                report_change(
                    out,
                    revision,
                    "trust settings replaced; identities of other domains and issuers are no longer accepted",
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audited_reads_name_a_detail_and_a_path() {
        let whole = audited("summary:").map(|reads| reads.scope);
        assert_eq!(whole, Ok(Scope::Tenant));
        let path = audited("full:pay/").map(|reads| reads.scope.to_string());
        assert_eq!(path, Ok("raw:pay/".into()));
        assert!(audited("all:pay").is_err());
    }
}
