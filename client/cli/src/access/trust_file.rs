//! The file format of the trust settings, which `trust show` writes and `trust set` reads.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use meridian_client::access::{
    Algorithm, ClaimPatterns, GroupRule, Issuer, IssuerRules, RulesByIssuer, Trust,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::terminal::input;

/// The maximum size of a file with certificate authorities, in bytes.
const CA_BYTES_MAX: u64 = 64 << 10;

/// The complete trust settings of the tenant.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct TrustForm {
    domains: Vec<String>,
    dns_names: bool,
    common_names: bool,
    issuers: Vec<IssuerForm>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct IssuerForm {
    name: String,
    issuer: String,
    audiences: Vec<String>,
    algorithms: Vec<String>,
    #[serde(default)]
    keys_url: String,
    /// A JWK set, as text or as an object.
    #[serde(default)]
    keys: Value,
    #[serde(default)]
    name_claim: String,
    #[serde(default)]
    groups_claim: String,
    skew_seconds: Option<u32>,
    #[serde(default)]
    require: ClaimsForm,
    #[serde(default)]
    group_rules: Vec<GroupRuleForm>,
    /// The certificate authorities of the hosts with its keys, in PEM.
    #[serde(default)]
    ca: String,
    /// The same in a file of this host. Members get its content, because tenants must not name their files.
    ca_file: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct GroupRuleForm {
    group: String,
    #[serde(default)]
    when: ClaimsForm,
}

/// A value or a list of values for each claim.
type ClaimsForm = BTreeMap<String, Value>;

fn boxed(texts: &[String]) -> Vec<Box<str>> {
    texts.iter().map(|text| text.as_str().into()).collect()
}

impl TrustForm {
    /// Converts the file format to the trust settings, with rules for every issuer. Files are relative to `folder`.
    pub(super) fn read(&self, folder: &Path) -> Result<(Trust, RulesByIssuer), Failure> {
        let (mut issuers, mut rules) = (vec![], RulesByIssuer::default());
        for form in &self.issuers {
            let within = |failure: Failure| failure.within(&format!("issuer {}", form.name));
            issuers.push(form.issuer().map_err(within)?);
            rules.0.insert(form.name.as_str().into(), form.rules(folder).map_err(within)?);
        }
        let trust = Trust {
            domains: boxed(&self.domains),
            dns_names: self.dns_names,
            common_names: self.common_names,
            issuers,
        };
        Ok((trust, rules))
    }
}

impl IssuerForm {
    fn issuer(&self) -> Result<Issuer, Failure> {
        let algorithm = |name: &String| {
            Algorithm::named(name).ok_or_else(|| {
                Failure::usage(format!("{name:?} is not an algorithm; use RS256, ES256 or EdDSA"))
            })
        };
        Ok(Issuer {
            name: self.name.as_str().into(),
            issuer: self.issuer.as_str().into(),
            audiences: boxed(&self.audiences),
            algorithms: self.algorithms.iter().map(algorithm).collect::<Result<_, Failure>>()?,
            keys_url: self.keys_url.as_str().into(),
            groups_claim: self.groups_claim.as_str().into(),
            keys: match &self.keys {
                Value::Null => "".into(),
                Value::String(text) => text.as_str().into(),
                set => set.to_string().into(),
            },
            name_claim: self.name_claim.as_str().into(),
            skew_seconds: self.skew_seconds.unwrap_or(Issuer::default().skew_seconds),
        })
    }

    fn rules(&self, folder: &Path) -> Result<IssuerRules, Failure> {
        let authorities = match &self.ca_file {
            Some(_) if !self.ca.is_empty() => {
                return Err(Failure::usage("use `ca` or `ca_file`, not both"));
            }
            Some(file) => input::read_text(&folder.join(file), CA_BYTES_MAX)?,
            None => self.ca.clone(),
        };
        let is_given = self.ca_file.is_some() || !authorities.is_empty();
        if (is_given && !authorities.contains("BEGIN CERTIFICATE"))
            || authorities.contains("PRIVATE KEY")
        {
            return Err(Failure::usage(
                "`ca` or `ca_file` must contain certificates in PEM, and no key",
            ));
        }
        let rule = |form: &GroupRuleForm| {
            Ok(GroupRule { group: form.group.as_str().into(), when: patterns(&form.when)? })
        };
        Ok(IssuerRules {
            require: patterns(&self.require)?,
            group_rules: self.group_rules.iter().map(rule).collect::<Result<_, Failure>>()?,
            authorities: authorities.into(),
        })
    }
}

fn patterns(form: &ClaimsForm) -> Result<ClaimPatterns, Failure> {
    let mut all = ClaimPatterns::new();
    for (claim, given) in form {
        let text = |value: &Value| match value {
            Value::String(text) => Ok(Box::from(text.as_str())),
            Value::Number(_) | Value::Bool(_) => Ok(value.to_string().into_boxed_str()),
            _ => Err(Failure::usage(format!(
                "the claim {claim} needs a value or a list of values"
            ))
            .hint(
                "put the name of a nested claim in quotes: \"kubernetes.io.namespace\" = \"shop\"",
            )),
        };
        let values = given.as_array().map_or(std::slice::from_ref(given), Vec::as_slice);
        all.insert(claim.as_str().into(), values.iter().map(text).collect::<Result<_, Failure>>()?);
    }
    Ok(all)
}

/// Trust settings as a JSON object in this format.
pub(super) fn to_json((trust, rules): &(Trust, RulesByIssuer)) -> Value {
    let issuers = trust.issuers.iter().map(|issuer| issuer_json(issuer, rules.0.get(&issuer.name)));
    json!({
        "domains": trust.domains,
        "dns_names": trust.dns_names,
        "common_names": trust.common_names,
        "issuers": issuers.collect::<Vec<_>>(),
    })
}

/// Without rules, earlier versions can read it, too.
fn issuer_json(issuer: &Issuer, rules: Option<&IssuerRules>) -> Value {
    let algorithms: Vec<&str> = issuer.algorithms.iter().map(|one| one.name()).collect();
    let mut json = json!({
        "name": issuer.name,
        "issuer": issuer.issuer,
        "audiences": issuer.audiences,
        "algorithms": algorithms,
        "keys_url": issuer.keys_url,
        "keys": issuer.keys,
        "name_claim": issuer.name_claim,
        "groups_claim": issuer.groups_claim,
        "skew_seconds": issuer.skew_seconds,
    });
    if let (Some(rules), Some(object)) = (rules, json.as_object_mut()) {
        let groups =
            rules.group_rules.iter().map(|rule| json!({"group": rule.group, "when": rule.when}));
        object.insert("require".into(), json!(rules.require));
        object.insert("group_rules".into(), groups.collect());
        object.insert("ca".into(), json!(rules.authorities));
    }
    json
}
