//! The file format of rules, in JSON or TOML, which `export` writes and `apply` reads.
//!
//! ```json
//! {"roles":    [{"name": "shop", "parents": [], "grants": [{"verbs": ["read"], "scope": {"path": "shop"}}]}],
//!  "bindings": [{"subject": "user:alice", "roles": [{"role": "shop", "scope": {"path": "shop/eu"}}]}],
//!  "policy":   {"token_ttl_seconds_max": 86400},
//!  "trust":    {"domains": ["example.org"]}}
//! ```
//!
//! Objects that the file does not name stay unchanged. Unknown fields are errors, because a misspelt restriction must
//! not be ignored. Keys that are not UTF-8 are encoded in base64, in a field whose name ends in `_base64`.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use meridian_client::access::{
    Assignment, AuthMethods, Conditions, Effect, GrantSpec, Policy, ReadAuditLevel, ReadAuditRule,
    Role, RulesByIssuer, Scope, Subject, Trust, Verb, Verbs, Window,
};
use meridian_domain::key::{KeyRange, RangeEnd, Space};
use serde::Deserialize;

use super::scope::{parse_auth_method, parse_network, parse_time};
use super::trust_file::TrustForm;
use crate::failure::Failure;
use crate::terminal::input;

/// A file of rules.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Rules {
    roles: Vec<RoleForm>,
    bindings: Vec<BindingForm>,
    policy: Option<PolicyForm>,
    trust: Option<TrustForm>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RoleForm {
    name: String,
    #[serde(default)]
    parents: Vec<String>,
    #[serde(default)]
    grants: Vec<GrantForm>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct GrantForm {
    /// Written by `export` and ignored by `apply`: the server assigns numbers.
    #[serde(default, rename = "number")]
    _number: Option<u32>,
    #[serde(default)]
    effect: EffectForm,
    verbs: Vec<String>,
    scope: ScopeForm,
    not_before: Option<String>,
    not_after: Option<String>,
    #[serde(default)]
    proofs: Vec<String>,
    #[serde(default)]
    networks: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum EffectForm {
    #[default]
    Allow,
    Deny,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct ScopeForm {
    space: Option<String>,
    tenant: bool,
    cluster: bool,
    key: Option<String>,
    key_base64: Option<String>,
    from_key: Option<String>,
    from_key_base64: Option<String>,
    range: Option<SpanForm>,
    prefix: Option<String>,
    prefix_base64: Option<String>,
    path: Option<String>,
    path_base64: Option<String>,
    glob: Option<String>,
    glob_base64: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct SpanForm {
    start: Option<String>,
    start_base64: Option<String>,
    end: Option<String>,
    end_base64: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct BindingForm {
    subject: String,
    #[serde(default)]
    roles: Vec<AssignmentForm>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AssignmentForm {
    role: String,
    scope: Option<ScopeForm>,
    not_before: Option<String>,
    not_after: Option<String>,
}

/// Changes of the security policy; omitted fields keep their value.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct PolicyForm {
    methods: Option<Vec<String>>,
    networks: Option<Vec<String>>,
    password_chars_min: Option<u32>,
    lock_after: Option<u32>,
    lock_seconds: Option<u64>,
    token_ttl_seconds_max: Option<u64>,
    token_binding: Option<bool>,
    audited_reads: Option<Vec<AuditedForm>>,
    regions: Option<Vec<String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AuditedForm {
    scope: ScopeForm,
    detail: String,
}

/// Reads a file of rules, or a part of one; `-` is standard input.
pub(super) fn read<T: for<'de> Deserialize<'de>>(file: &Path) -> Result<T, Failure> {
    let text = input::read_text(file, input::FILE_BYTES_MAX)?;
    if text.trim().is_empty() {
        return Err(input::empty("what is stored", "write `{}`"));
    }
    parse(&text)
}

/// Parses JSON if the text begins with `{`, or else TOML.
pub(super) fn parse<T: for<'de> Deserialize<'de>>(text: &str) -> Result<T, Failure> {
    let invalid_file = |what: String| Failure::usage(format!("the file is invalid: {what}"));
    if text.trim_start().starts_with('{') {
        serde_json::from_str(text).map_err(|error| invalid_file(error.to_string()))
    } else {
        toml::from_str(text)
            .map_err(|error| invalid_file(crate::terminal::input::toml_error(&error)))
    }
}

fn invalid(what: impl Into<String>) -> Failure {
    Failure::usage(what)
}

fn bytes(text: Option<&String>, base64: Option<&String>) -> Result<Option<Bytes>, Failure> {
    match (text, base64) {
        (Some(text), None) => Ok(Some(text.clone().into())),
        (None, Some(base64)) => {
            let bytes = STANDARD.decode(base64);
            let invalid_base64 = |error| invalid(format!("{base64:?} is not base64: {error}"));
            Ok(Some(bytes.map_err(invalid_base64)?.into()))
        }
        (None, None) => Ok(None),
        (Some(_), Some(_)) => Err(invalid("a key must be text or base64, not both")),
    }
}

impl ScopeForm {
    fn read(&self) -> Result<Scope, Failure> {
        let name = self.space.as_deref().unwrap_or("raw");
        let space = Space::named(name);
        let space = space.ok_or_else(|| invalid(format!("{name:?} is not a space")))?;
        let keys = |start, end| Scope::Keys { space, range: KeyRange { start, end } };
        let mut found = vec![];
        if self.tenant {
            found.push(Scope::Tenant);
        }
        if self.cluster {
            found.push(Scope::Cluster);
        }
        if let Some(key) = bytes(self.key.as_ref(), self.key_base64.as_ref())? {
            found.push(keys(key, RangeEnd::Single));
        }
        if let Some(key) = bytes(self.from_key.as_ref(), self.from_key_base64.as_ref())? {
            found.push(keys(key, RangeEnd::Open));
        }
        if let Some(span) = &self.range {
            let start = bytes(span.start.as_ref(), span.start_base64.as_ref())?;
            let end = bytes(span.end.as_ref(), span.end_base64.as_ref())?;
            let (Some(start), Some(end)) = (start, end) else {
                return Err(invalid("a range needs a start and an end"));
            };
            found.push(keys(start, RangeEnd::Before(end)));
        }
        if let Some(prefix) = bytes(self.prefix.as_ref(), self.prefix_base64.as_ref())? {
            found.push(Scope::Prefix { space, prefix });
        }
        if let Some(path) = bytes(self.path.as_ref(), self.path_base64.as_ref())? {
            found.push(Scope::Path { space, path });
        }
        if let Some(pattern) = bytes(self.glob.as_ref(), self.glob_base64.as_ref())? {
            found.push(Scope::Glob { space, pattern });
        }
        match <[Scope; 1]>::try_from(found) {
            Ok([scope]) => Ok(scope),
            Err(found) if found.is_empty() => Err(invalid(
                "a scope needs one of tenant, cluster, key, from_key, range, prefix, path or glob",
            )),
            Err(_) => Err(invalid(
                "a scope must have only one of tenant, cluster, key, from_key, range, prefix, path or glob",
            )),
        }
    }
}

fn at(text: Option<&String>) -> Result<u64, Failure> {
    text.map_or(Ok(0), |text| parse_time(text).map_err(invalid))
}

fn auth_methods(names: &[String]) -> Result<AuthMethods, Failure> {
    let read: Result<Vec<_>, _> = names.iter().map(|name| parse_auth_method(name)).collect();
    Ok(AuthMethods::of(&read.map_err(invalid)?))
}

fn boxed(texts: &[String]) -> Vec<Box<str>> {
    texts.iter().map(|text| text.as_str().into()).collect()
}

impl GrantForm {
    fn read(&self) -> Result<GrantSpec, Failure> {
        let verb = |name: &String| {
            Verb::named(name).ok_or_else(|| invalid(format!("{name:?} is not a verb")))
        };
        let verbs: Vec<Verb> = self.verbs.iter().map(verb).collect::<Result<_, _>>()?;
        let networks: Result<Vec<_>, _> =
            self.networks.iter().map(|text| parse_network(text)).collect();
        Ok(GrantSpec {
            effect: match self.effect {
                EffectForm::Allow => Effect::Allow,
                EffectForm::Deny => Effect::Deny,
            },
            verbs: Verbs::of(&verbs),
            scope: self.scope.read()?,
            conditions: Conditions {
                window: Window {
                    not_before_ms: at(self.not_before.as_ref())?,
                    not_after_ms: at(self.not_after.as_ref())?,
                },
                proofs: auth_methods(&self.proofs)?,
                networks: networks.map_err(invalid)?,
            },
        })
    }
}

impl AssignmentForm {
    fn read(&self) -> Result<Assignment, Failure> {
        Ok(Assignment {
            role: self.role.as_str().into(),
            scope: self.scope.as_ref().map_or(Ok(Scope::Tenant), ScopeForm::read)?,
            window: Window {
                not_before_ms: at(self.not_before.as_ref())?,
                not_after_ms: at(self.not_after.as_ref())?,
            },
        })
    }
}

impl PolicyForm {
    /// Applies the changes to a policy.
    pub(super) fn applied_to(&self, mut policy: Policy) -> Result<Policy, Failure> {
        if let Some(methods) = &self.methods {
            policy.proofs = auth_methods(methods)?;
        }
        if let Some(networks) = &self.networks {
            let networks: Result<Vec<_>, _> =
                networks.iter().map(|text| parse_network(text)).collect();
            policy.networks = networks.map_err(invalid)?;
        }
        if let Some(reads) = &self.audited_reads {
            let read = |form: &AuditedForm| {
                let mut details = ReadAuditLevel::ALL.into_iter();
                let detail = details.find(|detail| detail.name() == form.detail);
                Ok(ReadAuditRule {
                    scope: form.scope.read()?,
                    detail: detail.ok_or_else(|| {
                        invalid("the detail of audited reads must be off, summary or full")
                    })?,
                })
            };
            policy.audited = reads.iter().map(read).collect::<Result<_, Failure>>()?;
        }
        if let Some(regions) = &self.regions {
            policy.regions = boxed(regions);
        }
        let Policy {
            password_chars_min,
            lock_after,
            lock_seconds,
            token_ttl_seconds_max,
            token_binding,
            ..
        } = policy;
        Ok(Policy {
            password_chars_min: self.password_chars_min.unwrap_or(password_chars_min),
            lock_after: self.lock_after.unwrap_or(lock_after),
            lock_seconds: self.lock_seconds.unwrap_or(lock_seconds),
            token_ttl_seconds_max: self.token_ttl_seconds_max.unwrap_or(token_ttl_seconds_max),
            token_binding: self.token_binding.unwrap_or(token_binding),
            ..policy
        })
    }
}

/// Parsed and validated rules.
#[derive(Debug)]
pub(super) struct ParsedRules {
    /// Roles with all their grants.
    pub(super) roles: Vec<(Role, Vec<GrantSpec>)>,
    /// Subjects with all their roles.
    pub(super) bindings: Vec<(Subject, Vec<Assignment>)>,
    /// Changes of the policy.
    pub(super) policy: Option<PolicyForm>,
    /// The complete trust settings.
    pub(super) trust: Option<(Trust, RulesByIssuer)>,
}

impl Rules {
    /// Validates the whole file, before anything is sent.
    /// Files that it names are relative to `folder`.
    pub(super) fn read(self, folder: &Path) -> Result<ParsedRules, Failure> {
        let role = |form: &RoleForm| {
            let mut role = Role::new(&form.name);
            role.parents = boxed(&form.parents);
            let grants = form.grants.iter().map(GrantForm::read);
            let within = |failure: Failure| failure.within(&format!("role {}", form.name));
            let grants: Result<_, Failure> = grants.collect();
            Ok((role, grants.map_err(within)?))
        };
        let binding = |form: &BindingForm| {
            let subject = super::parse_subject(&form.subject).map_err(invalid)?;
            let roles: Result<_, Failure> = form.roles.iter().map(AssignmentForm::read).collect();
            let within = |failure: Failure| failure.within(&form.subject);
            Ok((subject, roles.map_err(within)?))
        };
        Ok(ParsedRules {
            roles: self.roles.iter().map(role).collect::<Result<_, Failure>>()?,
            bindings: self.bindings.iter().map(binding).collect::<Result<_, Failure>>()?,
            policy: self.policy,
            trust: self.trust.as_ref().map(|form| form.read(folder)).transpose()?,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_file_is_json_or_toml() {
        let json = r#"{"roles": [{"name": "shop", "grants": [
            {"verbs": ["read"], "scope": {"path": "shop"}, "effect": "deny", "number": 7}]}],
            "bindings": [{"subject": "spiffe://a/b", "roles": [{"role": "shop"}]}]}"#;
        let toml = "
            [[roles]]
            name = 'shop'
            [[roles.grants]]
            verbs = ['read']
            effect = 'deny'
            scope = { path = 'shop' }
            [[bindings]]
            subject = 'spiffe://a/b'
            [[bindings.roles]]
            role = 'shop'
        ";
        for text in [json, toml] {
            let rules = parse::<Rules>(text).unwrap().read(Path::new(".")).unwrap();
            let (role, grants) = rules.roles.first().unwrap();
            assert_eq!(&*role.name, "shop");
            assert_eq!(grants.first().unwrap().effect, Effect::Deny);
            let (who, held) = rules.bindings.first().unwrap();
            assert_eq!(who.to_string(), "certificate:spiffe://a/b");
            assert_eq!(held, &[Assignment::of("shop")]);
        }
    }

    #[test]
    fn misspelt_names_and_empty_scopes_are_rejected() {
        for wrong in [
            r#"{"role": []}"#,
            r#"{"roles": [{"name": "x", "grants": [{"verbs": ["read"]}]}]}"#,
            r#"{"roles": [{"name": "x", "grants": [{"verbs": ["read"], "scope": {}}]}]}"#,
            r#"{"roles": [{"name": "x", "grants": [{"verbs": ["raed"], "scope": {"key": "k"}}]}]}"#,
            r#"{"roles": [{"name": "x", "grants": [{"verbs": ["read"], "scope": {"key": "k", "path": "p"}}]}]}"#,
            r#"{"bindings": [{"subject": "role:x"}]}"#,
            "roles = 7",
        ] {
            let read = parse::<Rules>(wrong).and_then(|rules| rules.read(Path::new(".")));
            assert!(read.is_err(), "{wrong}");
        }
    }

    #[test]
    fn omitted_policy_fields_keep_their_value() {
        let form: PolicyForm = parse(r#"{"lock_after": 3, "methods": ["token"]}"#).unwrap();
        let policy = form.applied_to(Policy::default()).unwrap();
        assert_eq!(policy.lock_after, 3);
        assert_eq!(policy.lock_seconds, Policy::default().lock_seconds);
        assert!(!policy.proofs.is_any());
    }
}
