//! What a cluster still needs for production, as far as one member can tell. `meridian status` and the metrics show the same list.

use std::time::Duration;

use meridian_member::authn::used_tokens::ExpiringToken;
use meridian_member::authn::{Requester, unix_ms};
use meridian_member::directory::exchange;
use meridian_member::keyring::Locked;
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::check::parse_address;
use meridian_member::settings::naming::NameSource;
use meridian_member::shared_settings;
use meridian_member::survey::Administrators;
use meridian_member::tls::{expiry, has_member_certificate};
use meridian_store::access::document::{self, Location};
use meridian_store::access::grant::Window;
use meridian_store::access::policy::ChildEnvironments;
use meridian_store::access::principal::Binding;
use meridian_store::access::role::{Assignment, ROOT};
use meridian_store::access::scope::Scope;
use meridian_store::access::user::{self, User};
use meridian_store::access::{Action, administrators, environments, query};
use meridian_store::backup::BackupState;
use meridian_store::host::HostState;
use meridian_store::level;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::time::rfc3339;
use meridian_store::view::{ClusterView as _, View};
use meridian_store_proto::api::v1::MissingForProduction;

use crate::background::growth;

/// How long before its end a certificate is listed.
const EXPIRES_SOON_MS: u64 = 30 * 24 * 60 * 60 * 1_000;
/// The roles of those who can operate the cluster.
const ADMINISTRATORS: [&str; 2] = [ROOT, "meridian:cluster-admin"];
/// With more users and bindings than this, a check would be slow, and somebody manages them.
const SUBJECTS_READ_MAX: i64 = 10_000;
/// Administrators change with the access rules, and when the time of a role begins.
const ADMINISTRATORS_AGE_MAX: Duration = Duration::from_mins(1);

/// The check for API tokens that are in use and expire soon.
const TOKENS: &str = "tokens";
/// The most tokens that its finding names.
const TOKENS_NAMED_MAX: usize = 5;

/// One thing that production needs.
pub struct Check {
    /// The label of the metric.
    pub name: &'static str,
    /// Says what is missing, if anything.
    find: fn(&Pipeline) -> Option<String>,
    next_step: &'static str,
}

/// All checks, the most urgent first.
pub const CHECKS: &[Check] = &[
    Check {
        name: "authentication",
        find: authentication,
        next_step: "run `meridian auth enable`; `meridian init` sets up a new cluster completely",
    },
    Check {
        name: "open-tenants",
        find: open_tenants,
        next_step: "run `meridian auth enable --tenant NAME` for each tenant, or start members with --mode production",
    },
    Check {
        name: "administrator",
        find: administrator,
        next_step: "run `meridian access user create NAME` and `meridian access bind add NAME root`",
    },
    Check {
        name: "second-person",
        find: second_person,
        next_step: "run `meridian access policy set --second-person true`",
    },
    Check {
        name: "child-environments",
        find: child_environments,
        next_step: "check who has roles on the parents, and run `meridian access policy set --child-environments true`",
    },
    Check {
        name: "tls",
        find: tls,
        next_step: "create certificates with `meridian certificate`, and start members with --mode production",
    },
    Check {
        name: "authority",
        find: authority,
        next_step: "replace the files; members load them without a restart",
    },
    Check {
        name: TOKENS,
        find: tokens,
        next_step: "give their services new ones (`meridian access token issue`), and then revoke these (`meridian access token revoke ID`)",
    },
    Check {
        name: "secret-keys",
        find: secret_keys,
        next_step: "start all members with the same --encryption-key-file; `meridian keys status --cluster` has details",
    },
    Check {
        name: "recovery-key",
        find: recovery_key,
        next_step: "run `meridian keys slot add passphrase`, and keep the passphrase elsewhere",
    },
    Check {
        name: "encryption",
        find: encryption,
        next_step: "start members with --encryption; `meridian keys status` shows the progress",
    },
    Check {
        name: "backups",
        find: backups,
        next_step: "run `meridian backup set`, or `meridian backup resume`",
    },
    Check { name: "voters", find: voters, next_step: "start further members with --join" },
    Check {
        name: "missing-writes",
        find: missing_writes,
        next_step: "repeat the writes that are still needed, and delete that folder; docs/recovery.md says how to read it",
    },
    Check {
        name: "settings",
        find: settings,
        next_step: "give all members the same values, and restart those that you have changed",
    },
    Check {
        name: "former-settings",
        find: former_settings,
        next_step: "add them to the settings of all members, and restart them; to keep the new values, delete the file former-settings in the data directory of this member, and restart it",
    },
    Check {
        name: "peer-url",
        find: peer_url,
        next_step: "run `meridian member update` before you remove --initial-cluster from the settings",
    },
    Check {
        name: "join",
        find: join,
        next_step: "add them to `join` in the settings file; no restart is needed",
    },
    Check {
        name: "host-region",
        find: host_region,
        next_step: "restart the member with its --region and --zone; to move a host, use `meridian member remove` and `member add`",
    },
    Check {
        name: "host-role",
        find: host_role,
        next_step: "start the former voters; if they are lost for good, retire them with `meridian member remove NAME`",
    },
    Check {
        name: "vacant-hosts",
        find: vacant_hosts,
        next_step: "start a member on each, or retire it with `meridian member remove NAME`",
    },
    Check {
        name: "retired-hosts",
        find: retired_hosts,
        next_step: "take them out of `join` in the settings file; no restart is needed",
    },
    Check {
        name: "history-retention",
        find: history_retention,
        next_step: "start members with --auto-compaction-retention 72h, unless a client such as Kubernetes compacts",
    },
    Check {
        name: "history-by-space",
        find: history_by_space,
        next_step: "start members with --auto-compaction-by-space, which drops the oldest versions instead",
    },
    Check {
        name: "audit-retention",
        find: audit_retention,
        next_step: "start members with --audit-retention 400d",
    },
];

/// Runs all checks. Reads files.
pub fn missing(pipeline: &Pipeline) -> Vec<MissingForProduction> {
    let failed = CHECKS.iter().filter_map(|check| {
        Some(MissingForProduction {
            check: check.name.into(),
            problem: (check.find)(pipeline)?,
            next_step: check.next_step.into(),
        })
    });
    failed.collect()
}

fn missing_writes(pipeline: &Pipeline) -> Option<String> {
    let all = exchange::find_missing_writes(&pipeline.settings.data_dir());
    let each = all.map(|(folder, note)| format!("{note}; the old data is in {}", folder.display()));
    each.reduce(|earlier, next| format!("{earlier}. Also, {next}"))
}

fn is_closed(pipeline: &Pipeline) -> bool {
    let tenant = pipeline.store.tenant(TenantId::DEFAULT);
    tenant.is_none_or(|tenant| pipeline.authn.is_enabled(&tenant.view()).unwrap_or(true))
}

fn authentication(pipeline: &Pipeline) -> Option<String> {
    (!is_closed(pipeline)).then(|| "everybody who reaches a member has all permissions".into())
}

/// In development mode, each tenant enables authentication by itself.
fn open_tenants(pipeline: &Pipeline) -> Option<String> {
    if pipeline.settings.is_production() || !is_closed(pipeline) {
        return None;
    }

    let tenants = pipeline.store.tenants();
    let mut states = tenants.iter().map(|tenant| pipeline.authn.is_enabled(&tenant.view()));
    let is_open = states.any(|is_enabled| is_enabled == Ok(false));
    is_open.then(|| "a tenant without authentication accepts anonymous reads and writes".into())
}

fn survey_administrators(pipeline: &Pipeline) -> Option<Administrators> {
    let tenant = pipeline.store.tenant(TenantId::DEFAULT)?;
    let rules = tenant.root().rules_revision();
    Some(pipeline.survey.administrators.get(rules, ADMINISTRATORS_AGE_MAX, || {
        let view = tenant.view();
        let certificates_name_users =
            pipeline.settings.certificate_naming() == NameSource::CommonName;
        // Unreadable rules lead to no advice.
        Administrators {
            has_lasting: has_lasting_administrator(&view, certificates_name_users).unwrap_or(true),
            are_several: administrators::are_several(&view, SUBJECTS_READ_MAX).unwrap_or(false),
        }
    }))
}

fn administrator(pipeline: &Pipeline) -> Option<String> {
    let is_missing = is_closed(pipeline) && !survey_administrators(pipeline)?.has_lasting;
    is_missing.then(|| {
        "no user, certificate or group is an administrator without an end; tokens expire".into()
    })
}

fn has_lasting_administrator(
    view: &dyn View,
    certificates_name_users: bool,
) -> Result<bool, Rejection> {
    let is_root = |roles: &[Assignment]| {
        roles.iter().any(|it| {
            ADMINISTRATORS.contains(&&*it.role)
                && it.scope == Scope::Tenant
                && is_lasting(it.window)
        })
    };
    let is_administrator = |user: &User| {
        let can_log_in = user.password.is_some() || certificates_name_users;
        can_log_in && !user.disabled && is_root(&user.roles)
    };
    let subjects =
        document::count(view, Location::users())? + document::count(view, Location::bindings())?;
    if subjects > SUBJECTS_READ_MAX
        || document::user(view, user::ROOT)?.is_some_and(|root| is_administrator(&root))
    {
        return Ok(true);
    }
    Ok(document::list::<User>(view, &Location::users())?.iter().any(is_administrator)
        || document::list::<Binding>(view, &Location::bindings())?
            .iter()
            .any(|it| is_root(&it.roles)))
}

fn second_person(pipeline: &Pipeline) -> Option<String> {
    let view = pipeline.store.tenant(TenantId::DEFAULT)?.view();
    let is_missing = is_closed(pipeline)
        && !document::requires_second_person(&view).ok()?
        && survey_administrators(pipeline)?.are_several;
    is_missing.then(|| "there are several administrators, and each can act as other people".into())
}

/// Somebody who has switched it off has decided.
fn child_environments(pipeline: &Pipeline) -> Option<String> {
    let view = pipeline.store.tenant(TenantId::DEFAULT)?.view();
    let setting = document::find::<ChildEnvironments>(&view, &Location::child_environments());
    let is_missing = is_closed(pipeline)
        && setting.ok()?.is_none()
        && !environments::parents(&view).ok()?.is_empty();
    is_missing.then(|| "grants and denials on an environment do not cover its children".into())
}

fn is_lasting(window: Window) -> bool {
    window.not_after_ms == 0 && window.not_before_ms <= unix_ms()
}

fn tls(pipeline: &Pipeline) -> Option<String> {
    let (client, peer) = (&pipeline.settings.client, &pipeline.settings.peer);
    if !client.tls.is_on() || client.plain_urls().next().is_some() {
        Some("clients connect without TLS".into())
    } else if !peer.tls.is_on() || peer.tls.trusted_ca_file.is_empty() {
        Some("members do not verify each other with certificates".into())
    } else {
        None
    }
}

fn authority(pipeline: &Pipeline) -> Option<String> {
    let ends_ms = expiry::first_ms(&pipeline.settings);
    (ends_ms != 0 && ends_ms < unix_ms() + EXPIRES_SOON_MS).then(|| {
        let end = rfc3339(ends_ms);
        format!("a certificate or its authority is only valid until {end}")
    })
}

fn tokens(pipeline: &Pipeline) -> Option<String> {
    let expiring = pipeline.authn.used_tokens.expiring(unix_ms());
    let end = rfc3339(expiring.first()?.token.expires_ms);
    Some(format!("API tokens that are in use expire soon, the first at {end}"))
}

/// Names the expiring tokens and their tenants, for a caller who may list tenants. A holder is only
/// shown to those who may list the tokens of its tenant.
pub fn name_tokens(
    pipeline: &Pipeline,
    requester: &Requester,
    missing: &mut [MissingForProduction],
) {
    let Some(finding) = missing.iter_mut().find(|finding| finding.check == TOKENS) else {
        return;
    };

    let expiring = pipeline.authn.used_tokens.expiring(unix_ms());
    let named =
        expiring.iter().take(TOKENS_NAMED_MAX).filter_map(|ExpiringToken { tenant, token }| {
            let tenant = pipeline.store.tenant(*tenant)?;
            let holder = match pipeline.permits(&tenant, requester, Action::Read(&query::Tokens)) {
                Ok(()) => format!(" of {}", token.holder),
                Err(_) => String::new(),
            };
            let (name, end) = (tenant.record().name.clone(), rfc3339(token.expires_ms));
            Some(format!("{}{holder} in tenant {name} at {end}", token.id))
        });
    let mut named: Vec<String> = named.collect();
    if expiring.len() > TOKENS_NAMED_MAX {
        named.push(format!("and {} more", expiring.len() - TOKENS_NAMED_MAX));
    }
    if !named.is_empty() {
        finding.problem = format!("API tokens that are in use expire soon: {}", named.join(", "));
    }
}

fn secret_keys(pipeline: &Pipeline) -> Option<String> {
    match pipeline.keyring().locked()? {
        Locked::Off => Some("there are no keys for secrets".into()),
        Locked::NoSlot => Some("the key file does not open the keys for secrets".into()),
        Locked::Starting | Locked::NotRecoverable => None,
    }
}

fn recovery_key(pipeline: &Pipeline) -> Option<String> {
    let keyring = pipeline.keyring();
    let is_recoverable = keyring.with_own(|keyring| keyring.table().is_recoverable()).ok()?;
    // The slots of a member that is locked out are not those of the cluster.
    (!is_recoverable && keyring.locked() != Some(Locked::NoSlot))
        .then(|| "secrets and encrypted data would be lost with the key file".into())
}

fn encryption(pipeline: &Pipeline) -> Option<String> {
    (!pipeline.settings.encrypts_files()).then(|| "the data directory is not encrypted".into())
}

fn backups(pipeline: &Pipeline) -> Option<String> {
    let tenant = pipeline.store.tenant(TenantId::DEFAULT)?;
    let setting = BackupState::of(&tenant.view()).ok()?.setting;
    if setting.location.is_empty() {
        Some("there are no backups".into())
    } else {
        setting.is_paused.then(|| "backups are paused".into())
    }
}

fn voters(pipeline: &Pipeline) -> Option<String> {
    let voters = pipeline.replica.status().members.iter().filter(|member| member.voter).count();
    (voters < 3).then(|| "with fewer than three voters, the cluster stops when one fails".into())
}

fn settings(pipeline: &Pipeline) -> Option<String> {
    let differences = shared_settings::differences(pipeline.store.cluster().member_records());
    let texts: Vec<String> = differences.iter().map(ToString::to_string).collect();
    (!texts.is_empty()).then(|| texts.join("; "))
}

fn former_settings(pipeline: &Pipeline) -> Option<String> {
    let changes = pipeline.former_settings.describe(&pipeline.settings)?;
    Some(format!("the recovery has changed settings: {changes}"))
}

fn peer_url(pipeline: &Pipeline) -> Option<String> {
    let status = pipeline.replica.status();
    let known = &status.members.iter().find(|member| member.id == status.id)?.peer_urls;
    let own = pipeline.settings.advertised_peer_urls();
    // A member that only says where it listens does not know the name under which others reach it.
    let compares_hosts = !pipeline.settings.peer.advertise_urls.is_empty();
    let is_same = |own: &String, known: &String| match (parse_address(own), parse_address(known)) {
        (Ok(own), Ok(known)) => {
            let is_same_host = !compares_hosts || own.host.eq_ignore_ascii_case(&known.host);
            own.port == 0 || (own.port == known.port && is_same_host)
        }
        _ => own == known,
    };
    let is_known = own.iter().any(|own| known.iter().any(|known| is_same(own, known)));
    (!is_known).then(|| {
        format!("the peer URL is {}, but the membership has {}", own.join(","), known.join(","))
    })
}

/// The setting `join`, if this member depends on it after a lost disk. It does not if all members
/// say where they are when they call, and it can tell their certificates from others.
fn needed_join(pipeline: &Pipeline) -> Option<Vec<String>> {
    let (settings, tls) = (&pipeline.settings, &pipeline.settings.peer.tls);
    let believes_callers = !tls.is_on() || (settings.is_from_init() && has_member_certificate(tls));
    if believes_callers && pipeline.store.cluster().level() >= level::MEMBER_SETTINGS {
        return None;
    }
    settings.next_join()
}

fn join(pipeline: &Pipeline) -> Option<String> {
    // Without a leader, the file may be newer than the list of members.
    pipeline.leadership.borrow().leader?;

    let (listed, status) = (needed_join(pipeline)?, pipeline.replica.status());
    let others = status.members.iter().filter(|member| member.voter && member.id != status.id);
    let missing: Vec<&str> = others
        .filter(|member| !member.peer_urls.iter().any(|url| listed.contains(url)))
        .filter_map(|member| member.peer_urls.first().map(String::as_str))
        .collect();
    (!listed.is_empty() && !missing.is_empty())
        .then(|| format!("`join` lacks the voters at {}", missing.join(", ")))
}

fn host_region(pipeline: &Pipeline) -> Option<String> {
    let (hosts, own) = (pipeline.store.cluster().hosts(), pipeline.settings.location());
    let host = hosts.of_member(pipeline.ids.member)?;
    let recorded = meridian_raft::Location { region: host.region.clone(), zone: host.zone.clone() };
    if recorded.check(&own).is_err() {
        return Some(format!("the settings name {own}, but the host is recorded in {recorded}"));
    }

    let has_regions =
        hosts.records.iter().any(|it| it.state == HostState::Active && !it.region.is_empty());
    (has_regions && own.region.is_empty()).then(|| "the member has no region, unlike others".into())
}

fn host_role(pipeline: &Pipeline) -> Option<String> {
    let hosts = pipeline.store.cluster().hosts();
    let name = &hosts.stand_in()?.name;
    Some(format!(
        "the learner {name} votes after a recovery, until about a minute after all voters are back"
    ))
}

fn vacant_hosts(pipeline: &Pipeline) -> Option<String> {
    let hosts = pipeline.store.cluster().hosts();
    let vacant = hosts.records.iter().filter(|host| host.state == HostState::Vacant);
    let names: Vec<String> =
        vacant
            .map(|host| {
                if host.name.is_empty() { format!("{:x}", host.member) } else { host.name.clone() }
            })
            .collect();
    (!names.is_empty()).then(|| format!("no member runs on the hosts {}", names.join(", ")))
}

fn retired_hosts(pipeline: &Pipeline) -> Option<String> {
    let (listed, hosts) = (needed_join(pipeline)?, pipeline.store.cluster().hosts());
    let retired = hosts.records.iter().filter(|host| host.is_retired() && host.is_at(&listed));
    let urls: Vec<String> = retired.map(|host| host.peer_urls.join(",")).collect();
    (!urls.is_empty()).then(|| format!("`join` has the retired hosts at {}", urls.join(", ")))
}

fn history_retention(pipeline: &Pipeline) -> Option<String> {
    let is_missing = !growth::tenants(pipeline).are_compacted;
    is_missing.then(|| "old versions of keys are never removed, and count for the quota".into())
}

fn history_by_space(pipeline: &Pipeline) -> Option<String> {
    let settings = &pipeline.settings;
    (!settings.compaction.by_space && pipeline.quota_bytes().is_some())
        .then(|| "writes are refused if old versions fill the quota".into())
}

fn audit_retention(pipeline: &Pipeline) -> Option<String> {
    (pipeline.settings.audit.keep_bodies().is_none() && growth::tenants(pipeline).audit_bytes > 0)
        .then(|| "audit records are never removed".into())
}
