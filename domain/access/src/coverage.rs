//! Rejects grants and bindings that no request can ever match.
//!
//! Two mistakes produce such a grant, and nobody notices before access is denied:
//!
//! ```text
//!   read on config:staging/           configuration is granted on paths that begin with a place: environment/staging/
//!   cluster.read on tenant            the cluster is granted on the cluster
//! ```
//!
//! Keys of other spaces may have any name and are not checked.

use meridian_core::key::{KeyRange, Space};
use meridian_core::rejection::Rejection;
use meridian_core::verb::{Verb, Verbs};
use meridian_core::view::View;

use crate::compile::Pattern;
use crate::grant::Grant;
use crate::role::{Assignment, Role};
use crate::scope::{CLUSTER_WIDE, Interval, Region, Scope, TENANT_WIDE, glob_matches};
use crate::{builtin, document, inheritance};

/// The first segments of configuration paths, each with the maximum number of segments below it; `None` is no limit.
const PATH_ROOTS: [(&str, Option<usize>); 26] = [
    ("defaults", Some(2)),
    ("profile", Some(3)),
    ("environment", Some(3)),
    ("region", Some(3)),
    ("labels", Some(3)),
    ("application", Some(1)),
    ("freeze", Some(1)),
    ("history", Some(0)),
    ("label", Some(1)),
    ("schema", Some(1)),
    ("binding", Some(4)),
    ("keys", None),
    ("secret", None),
    ("token", None),
    ("credentials", Some(2)),
    ("alert", Some(1)),
    ("endpoint", Some(1)),
    ("halt", Some(0)),
    ("incident", Some(0)),
    ("runbook", Some(1)),
    ("chaos", Some(1)),
    ("subject", Some(0)),
    ("files", Some(0)),
    ("attestation", Some(0)),
    ("compliance", Some(1)),
    ("kill-switch", Some(4)),
];

/// Verbs that are only ever required on the cluster.
const CLUSTER_VERBS: Verbs = Verbs::of(&[
    Verb::ClusterRead,
    Verb::ClusterMember,
    Verb::ClusterAlarm,
    Verb::ClusterMaintain,
    Verb::ClusterTenants,
    Verb::TenantCreate,
    Verb::TenantChange,
    Verb::BackupCreate,
    Verb::BackupRestore,
]);

/// Rejects verbs on a scope on which none of them is ever required.
pub fn check_grant(verbs: Verbs, scope: &Scope) -> Result<(), Rejection> {
    if *scope != Scope::Cluster && verbs.without(CLUSTER_VERBS).is_empty() {
        return Err(Rejection::GrantCoversNothing {
            grant: format!("{verbs} on {scope}").into(),
            instead: "grant it on the cluster (--cluster)".into(),
        });
    }
    check_scope(scope)
}

/// Verbs that are only ever required on a tenant or the cluster as a whole.
const WHOLE_VERBS: Verbs = CLUSTER_VERBS.union(Verbs::of(&[
    Verb::AuthRead,
    Verb::AuthWrite,
    Verb::TenantRead,
    Verb::TenantCompact,
    Verb::AuditRead,
    Verb::AuditVerify,
    Verb::AuditManage,
    Verb::ComplianceRead,
]));

/// Rejects an assignment whose scope leaves nothing of its role. A role without grants passes: they often follow the binding.
pub fn check_assignment(view: &dyn View, assignment: &Assignment) -> Result<(), Rejection> {
    let Assignment { role: name, scope, .. } = assignment;
    check_scope(scope)?;
    let Some(limits) = builtin::assigned_regions(assignment) else { return Ok(()) };
    let roles = inheritance::with_inherited_roles([name.clone()], |it| document::role(view, it))?;
    let reads_secrets = builtin::find(name).is_some_and(|(role, _)| role.verbs.has(Verb::Reveal));
    let mut grants = roles.iter().flat_map(|role| role.grants.iter().map(move |it| (role, it)));
    let has_effect = |(role, grant): (&Role, &Grant)| {
        let pattern = grant.scope.pattern().map(|text| Pattern::new(text, &role.name));
        let regions = grant.scope.regions();
        let mut left =
            regions.iter().flat_map(|own| limits.iter().filter_map(|it| own.intersect(it)));
        left.any(|region| match region {
            Region::Tenant | Region::In(TENANT_WIDE | CLUSTER_WIDE, _) => true,
            Region::In(space, interval) => {
                !grant.verbs.without(WHOLE_VERBS).is_empty()
                    && pattern.as_ref().is_none_or(|pattern| pattern.can_match(&interval))
                    && !(reads_secrets && space == Space::CONFIG && is_of_documents(&interval))
            }
        })
    };
    if roles.iter().all(|role| role.grants.is_empty()) || grants.any(has_effect) {
        return Ok(());
    }
    let instead = match scope {
        Scope::Path { space: Space::CONFIG, path } if reads_secrets && !name.contains('/') => {
            format!("secrets have paths of their own: use secret/{}", path.escape_ascii())
        }
        _ => format!(
            "`meridian access role show {name}` lists what the role covers; bind it without a scope, or with one that contains \
             some of that. Paths of configuration need --config"
        ),
    };
    Err(Rejection::GrantCoversNothing {
        grant: format!("{name} on {scope}").into(),
        instead: instead.into(),
    })
}

/// Whether an interval lies in one of the places of documents.
fn is_of_documents(interval: &Interval) -> bool {
    let first = |key: &[u8]| key.split(|byte| b"/0\0".contains(byte)).next().map(<[u8]>::to_vec);
    let place = first(&interval.start);
    interval.end.as_deref().is_some_and(|end| first(end) == place)
        && ["defaults", "environment", "profile", "region", "labels"]
            .iter()
            .any(|name| place.as_deref() == Some(name.as_bytes()))
}

/// Rejects a scope in the configuration space that no permission can be on.
pub fn check_scope(scope: &Scope) -> Result<(), Rejection> {
    let covers = match scope {
        Scope::Path { space, path } if *space == Space::CONFIG => is_config_path(path),
        Scope::Keys { space, range } if *space == Space::CONFIG && *range == single(range) => {
            is_config_path(&range.start)
        }
        Scope::Glob { space, pattern } if *space == Space::CONFIG => {
            let first = pattern.split(|byte| *byte == b'/').next();
            let first = first.unwrap_or_default();
            PATH_ROOTS.iter().any(|(head, _)| glob_matches(first, head.as_bytes()))
        }
        _ => scope.regions().iter().all(|region| match region {
            Region::In(space, interval) if *space == Space::CONFIG => contains_path_root(interval),
            _ => true,
        }),
    };
    if covers {
        return Ok(());
    }
    Err(Rejection::GrantCoversNothing {
        grant: scope.to_string().into(),
        instead: suggestion(scope).into(),
    })
}

fn single(range: &KeyRange) -> KeyRange {
    KeyRange::single(range.start.clone())
}

/// Whether permissions can be on a path or below it.
fn is_config_path(path: &[u8]) -> bool {
    let mut steps = path.split(|byte| *byte == b'/');
    let first = steps.next().unwrap_or_default();
    let below = steps.filter(|step| !step.is_empty()).count();
    PATH_ROOTS
        .iter()
        .any(|(head, most)| head.as_bytes() == first && most.is_none_or(|most| below <= most))
}

fn contains_path_root(interval: &Interval) -> bool {
    PATH_ROOTS.iter().any(|(head, _)| {
        let all = Region::In(Space::CONFIG, interval.clone());
        let path = Scope::Path { space: Space::CONFIG, path: (*head).into() };
        let mut regions = path.regions().into_iter();
        regions.any(|region| region.intersect(&all).is_some())
    })
}

/// Suggests the scope that was probably meant. Most people enter the name of an environment.
fn suggestion(scope: &Scope) -> String {
    const FORM: &str = "a path starts with a place: environment/NAME, defaults, profile/NAME, region/NAME or \
                        labels/NAME=VALUE, then APPLICATION/DOCUMENT";
    let named = match scope {
        Scope::Path { path, .. } => path,
        Scope::Keys { range, .. } => &range.start,
        Scope::Prefix { prefix, .. } => prefix,
        _ => return FORM.into(),
    };
    let named = named.escape_ascii().to_string();
    let (first, rest) = named.split_once('/').unwrap_or((&named, ""));
    let is_head = PATH_ROOTS.iter().any(|(head, _)| *head == first);
    let place = match &*first.to_ascii_lowercase() {
        _ if is_head || first.is_empty() => return FORM.into(),
        "env" | "environment" | "envs" | "environments" => format!("environment/{rest}"),
        "default" | "defaults" => format!("defaults/{rest}"),
        "profiles" => format!("profile/{rest}"),
        "regions" => format!("region/{rest}"),
        _ => format!("environment/{named}"),
    };
    let place = place.trim_end_matches('/');
    format!("use {place}; {FORM}")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const CONFIG: Space = Space::CONFIG;

    fn path(path: &'static str) -> Scope {
        let path = path.into();
        Scope::Path { space: CONFIG, path }
    }

    #[test]
    fn every_kind_of_configuration_path_can_be_granted() {
        for covered in [
            "environment",
            "environment/staging",
            "environment/staging/checkout",
            "environment/staging/*/limits",
            "defaults/checkout/limits",
            "profile/gold/*/limits",
            "region/eu",
            "labels/tier=canary/checkout/limits",
            "application/checkout",
            "history",
            "schema/limits",
            "binding/environment/prod/checkout/limits",
            "keys/a/b/c/d/e/f",
        ] {
            assert_eq!(check_scope(&path(covered)), Ok(()), "{covered}");
            let exact = Scope::Keys { space: CONFIG, range: KeyRange::single(covered.into()) };
            assert_eq!(check_scope(&exact), Ok(()), "{covered}");
        }
        let all = Scope::Keys { space: CONFIG, range: KeyRange::all() };
        let prefix = |prefix: &'static str| Scope::Prefix { space: CONFIG, prefix: prefix.into() };
        let glob = |pattern: &'static str| Scope::Glob { space: CONFIG, pattern: pattern.into() };
        for covered in [
            all,
            Scope::Tenant,
            prefix("env"),
            prefix("environment/prod-"),
            glob("environment/*/checkout/*"),
            glob("*/prod"),
        ] {
            assert_eq!(check_scope(&covered), Ok(()), "{covered}");
        }
        for nothing in [prefix("staging"), glob("staging/*")] {
            assert!(check_scope(&nothing).is_err(), "{nothing}");
        }
    }

    #[test]
    fn an_incomplete_path_is_rejected_with_a_suggestion() {
        for (given, suggestion) in [
            ("staging", "use environment/staging;"),
            ("staging/checkout", "use environment/staging/checkout;"),
            ("env/staging", "use environment/staging;"),
            ("environments/staging", "use environment/staging;"),
            ("default/checkout", "use defaults/checkout;"),
            ("defaults/a/b/c", "a path starts with a place"),
            ("Environment/prod", "use environment/prod;"),
        ] {
            let hint = check_scope(&path(given)).unwrap_err().hint().unwrap();
            assert!(hint.starts_with(suggestion), "{given}: {hint}");
        }
        let raw = Scope::Path { space: Space::RAW, path: "staging".into() };
        assert_eq!(check_scope(&raw), Ok(()));
    }

    #[test]
    fn cluster_permissions_require_the_scope_of_the_cluster() {
        let read = Verbs::of(&[Verb::ClusterRead]);
        assert!(check_grant(read, &Scope::Tenant).is_err());
        assert_eq!(check_grant(read, &Scope::Cluster), Ok(()));
        let both = Verbs::of(&[Verb::ClusterRead, Verb::Read]);
        assert_eq!(check_grant(both, &Scope::Tenant), Ok(()));
    }
}
