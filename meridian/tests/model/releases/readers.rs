//! What each reader of a tenant gets, as texts that are equal on two members with equal behaviour.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use meridian_domain::flags::{Context, Definitions, FlagSet};
use serde_json::{Value, json};

use crate::api::{list, text};
use crate::oracle::view::{self, REGION};
use crate::script::Step;
use crate::session::Session;
use crate::tenant::Tenant;

/// Environments and regions.
const TARGETS: [(&str, &str); 5] =
    [("staging", ""), ("prod", ""), ("prod", REGION), ("prod-eu", ""), ("prod-us", "")];
/// The documents of `shop`, besides its flags.
const DOCUMENTS: [&str; 2] = ["limits", "menu"];
const SECRETS: [&str; 3] = ["shop/key@prod", "shop/USER@prod", "shop/GREETING@prod"];
/// The keys and plans of the users of flags.
const USERS: [(&str, &str); 3] = [("ann", "free"), ("bob", "free"), ("cy", "beta")];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Answer,
    Service,
    PendingChange,
    Rollout,
    PinnedService,
    Copy,
}

/// One value of one reader, such as `pinned prod at good, flag basket`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reading {
    pub kind: Kind,
    name: String,
}

impl Reading {
    /// The exit code of a command, or whether a call was refused.
    pub const ANSWER: Self = Self { kind: Kind::Answer, name: String::new() };

    pub fn is_of_current_state(&self) -> bool {
        !matches!(self.kind, Kind::PinnedService | Kind::Copy)
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Answer => "answer",
            Kind::Service => "current ",
            Kind::PendingChange => "change ",
            Kind::Rollout => "rollout in ",
            Kind::PinnedService => "pinned ",
            Kind::Copy => "copy of ",
        };
        write!(f, "{kind}{}", self.name)
    }
}

/// A value that cannot be read is absent.
pub type Readings = BTreeMap<Reading, String>;

/// The readings that differ, with both values.
pub fn differences(sides: &[Readings; 2]) -> Vec<(Reading, String)> {
    let all: BTreeSet<_> = sides.iter().flat_map(Readings::keys).collect();
    let compare = |reading: &Reading| {
        let values = sides.each_ref().map(|side| side.get(reading).map_or("nothing", |it| it));
        (values[0] != values[1]).then(|| (reading.clone(), values.join(" -> ")))
    };
    all.into_iter().filter_map(compare).collect()
}

/// The tenant to which sequences apply an export.
pub fn copy_name(session: &Session<'_>) -> String {
    format!("{}-copy", session.tenant.name)
}

/// The IDs of the pending changes.
pub fn pending(tenant: &Tenant<'_>) -> Vec<String> {
    names(tenant, "Change.Waiting", "changes", "id")
}

fn names(tenant: &Tenant<'_>, method: &str, all: &str, field: &str) -> Vec<String> {
    let response = tenant.must(method, &json!({}));
    list(&response[all]).iter().map(|it| text(&it[field]).to_owned()).collect()
}

#[derive(Default)]
pub struct Readers {
    /// Reads take most of the time, so they are repeated only at a new revision.
    revision: u64,
    readings: Readings,
}

impl Readers {
    pub fn read(&mut self, session: &Session<'_>, step: &Step) -> Readings {
        let revision = view::revision(&session.tenant);
        if revision != self.revision {
            *self = Self { revision, readings: read_tenant(session) };
        }

        let mut readings = self.readings.clone();
        if matches!(step, Step::Command { arguments, .. } if arguments.contains("$tenant-copy")) {
            let copy = Tenant::of(session.member, session.api, &copy_name(session));
            readings.extend(read_services(&copy, Kind::Copy, None));
        }
        readings
    }
}

fn read_tenant(session: &Session<'_>) -> Readings {
    let (tenant, reading) = (&session.tenant, |kind, name| Reading { kind, name });
    let mut found = read_services(tenant, Kind::Service, None);
    for label in names(tenant, "Config.Labels", "labels", "name") {
        found.extend(read_services(tenant, Kind::PinnedService, Some(&label)));
    }
    for id in pending(tenant) {
        found.insert(reading(Kind::PendingChange, id), "pending".into());
    }
    for name in SECRETS {
        if let Ok(secret) = tenant.call("Secret.Get", &json!({"name": name})) {
            let value = secret["value"].to_string();
            found.insert(reading(Kind::Service, format!("secret {name}")), value);
        }
    }
    if !names(tenant, "Rollout.List", "rollouts", "change").is_empty() {
        let values = read_instance(tenant).into_iter();
        found
            .extend(values.map(|(name, it)| (reading(Kind::Rollout, format!("prod, {name}")), it)));
    }

    // The values of secrets end with the name of their tenant, which differs between the members.
    for value in found.values_mut() {
        *value = without_tenant(value);
    }
    found
}

/// Replaces `-t12.` in `planted-shop-db-t12.`.
fn without_tenant(value: &str) -> String {
    let shorten = |part: &str| match part.rsplit_once("-t") {
        Some((secret, _)) if secret.contains("planted-") => secret.to_owned(),
        _ => part.to_owned(),
    };
    value.split('.').map(shorten).collect::<Vec<_>>().join(".")
}

/// The values of one reader, by names such as `limits/max` and `flag basket`.
type Values = Vec<(String, String)>;

fn read_services(tenant: &Tenant<'_>, kind: Kind, label: Option<&str>) -> Readings {
    let environments = names(tenant, "Config.Environments", "environments", "name");
    let mut found = Readings::new();
    for (environment, region) in TARGETS {
        if !environments.iter().any(|it| it == environment) {
            continue;
        }

        let body = |document: &str| {
            let request = json!({"application": "shop", "document": document,
                "target": {"environment": environment, "region": region},
                "when": label.map(|label| json!({"label": label}))});
            tenant.call("Config.Get", &request).unwrap_or_default()["body"].take()
        };
        let mut values = DOCUMENTS.map(|name| fields(name, text(&body(name)))).concat();
        values.extend(evaluate(text(&body("flags"))));
        if region.is_empty() {
            values.extend(spring(tenant, environment, label));
        }
        if kind == Kind::Service && (environment, region) == ("prod", "") {
            values.extend(ofrep(tenant, environment));
        }

        let region = if region.is_empty() { String::new() } else { format!(" in {region}") };
        let label = label.map(|it| format!(" at {it}")).unwrap_or_default();
        let reading =
            |name| Reading { kind, name: format!("{environment}{region}{label}, {name}") };
        found.extend(values.into_iter().map(|(name, value)| (reading(name), value)));
    }
    found
}

/// What an instance in `prod` gets if it takes part in rollouts.
fn read_instance(tenant: &Tenant<'_>) -> Values {
    let body = |document: &str| {
        let headers = [("meridian-instance", "web-1"), ("meridian-process", "1")];
        let request =
            json!({"application": "shop", "document": document, "target": {"environment": "prod"}});
        tenant.call_with(&headers, "Config.Watch", &request).unwrap_or_default()["body"].take()
    };
    [fields("limits", text(&body("limits"))), evaluate(text(&body("flags")))].concat()
}

fn fields(document: &str, body: &str) -> Values {
    let fields: BTreeMap<String, Value> = serde_json::from_str(body).unwrap_or_default();
    fields.iter().map(|(name, value)| (format!("{document}/{name}"), value.to_string())).collect()
}

fn spring(tenant: &Tenant<'_>, environment: &str, label: Option<&str>) -> Values {
    let label = label.map(|it| format!("{it}/")).unwrap_or_default();
    let line = format!("GET /spring/{label}shop(_)limits-{environment}.properties");
    let answer = tenant.request(&[], line, String::new()).unwrap_or_default();
    let properties = text(&answer["body"]).lines().filter_map(|line| line.split_once(": "));
    properties.map(|(name, value)| (format!("Spring {name}"), value.to_owned())).collect()
}

/// Evaluates the document `flags` as an SDK does. It has no stored keys of segments.
fn evaluate(body: &str) -> Values {
    let Ok(flags) = Definitions::parse(body).and_then(|it| FlagSet::compile(&it)) else {
        return vec![];
    };
    by_flag("flag", |user, plan| {
        let context = Context::new(user).with("plan", plan);
        let results = flags.evaluate_all(&context, 0).map(|(flag, result)| {
            (flag.to_owned(), result.ok().and_then(|it| it.value().cloned()).unwrap_or_default())
        });
        results.collect()
    })
}

fn ofrep(tenant: &Tenant<'_>, environment: &str) -> Values {
    by_flag("OFREP, flag", |user, plan| {
        let answer = tenant.evaluate(environment, &json!({"targetingKey": user, "plan": plan}));
        let result = |it: &Value| (text(&it["key"]).to_owned(), it["value"].clone());
        list(&answer.unwrap_or_default()["flags"]).iter().map(result).collect()
    })
}

/// The results of all users for each flag, such as `true false true`.
fn by_flag(prefix: &str, results: impl Fn(&str, &str) -> Vec<(String, Value)>) -> Values {
    let mut found = BTreeMap::<String, Vec<String>>::new();
    for (flag, value) in USERS.into_iter().flat_map(|(user, plan)| results(user, plan)) {
        found.entry(format!("{prefix} {flag}")).or_default().push(value.to_string());
    }
    found.into_iter().map(|(name, values)| (name, values.join(" "))).collect()
}
