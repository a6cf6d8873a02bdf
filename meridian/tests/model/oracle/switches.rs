//! Asks every kind of reader whether a flag of `shop` is off.

use std::fmt;

use serde_json::{Value, json};

use super::view::{LABEL, PRODUCTION, REGION, View};
use crate::api::{list, text};
use crate::reach::Reached;
use crate::tenant::Tenant;

/// Where a program runs.
#[derive(Clone, Copy)]
pub struct Reader {
    environment: &'static str,
    has_region: bool,
    has_label: bool,
}

/// Tells whether a flag is on for a reader; `None` if it does not get the flag.
type Protocol = fn(&Tenant<'_>, &Reader, &str) -> Option<bool>;

/// The ways besides `Config.Get` in which programs get flags.
const PROTOCOLS: [(&str, Protocol); 5] =
    [("a watch", watch), ("Spring", spring), ("OFREP", ofrep), ("flagd", flagd), ("a sync", sync)];

/// Which kinds of readers are asked.
#[derive(Clone, Copy)]
pub struct Asks {
    /// Also those that the view does not know.
    pub all: bool,
    pub rollout: bool,
}

/// Returns a reader that a stop covers, and for whom the flag is on.
pub fn check_off(
    tenant: &Tenant<'_>,
    view: &View,
    flag: &str,
    covers: impl Fn(&Reader) -> bool,
    asks: Asks,
    reached: &mut Reached,
) -> Result<(), String> {
    let mut judge = |reader: &Reader, kind: &str, is_on: Option<bool>| {
        if is_on == Some(false) {
            reached.count(&format!("stopped flag for {kind}"));
        }
        if is_on == Some(true) { Err(format!("{kind} in {reader}")) } else { Ok(()) }
    };

    let prod = Reader::at("prod", (false, false));
    if covers(&prod) {
        if let Some(body) = view.bodies.get("flags") {
            judge(&prod, "a program", is_enabled(&parse(body), flag))?;
        }
        if let Some(response) = view.rolled_out.get("flags").filter(|_| asks.rollout) {
            judge(&prod, "an instance in a rollout", is_enabled(&parse(&response["body"]), flag))?;
        }
        for label in view.labels.keys().filter(|_| asks.all) {
            judge(
                &prod,
                "a pinned program",
                is_enabled(&prod.definitions(tenant, Some(label)), flag),
            )?;
        }
    }
    if !asks.all {
        return Ok(());
    }

    let others = [
        Reader::at("prod", (true, false)),
        Reader::at("prod", (false, true)),
        Reader::at("prod-eu", (false, false)),
        Reader::at("prod-eu", (true, true)),
        Reader::at("prod-us", (false, false)),
    ];
    let exists = |reader: &Reader| view.environments.contains_key(reader.environment);
    let mut last = None;
    for reader in others.into_iter().filter(|reader| exists(reader) && covers(reader)) {
        let definitions = reader.definitions(tenant, None);
        let is_placed = reader.has_region || reader.has_label;
        let kind = if is_placed { "a region or label" } else { "a child" };
        judge(&reader, kind, is_enabled(&definitions, flag))?;
        for label in view.labels.keys().filter(|_| !is_placed) {
            let pinned = reader.definitions(tenant, Some(label));
            judge(&reader, "a pinned child", is_enabled(&pinned, flag))?;
        }
        last = Some((reader, definitions)).filter(|_| is_placed).or(last);
    }

    // The protocols take turns. They cannot tell that a flag is off if its variant for that is `true`.
    let Some((reader, definitions)) = last else { return Ok(()) };
    let (definition, (name, is_on)) =
        (&definitions["flags"][flag], PROTOCOLS[view.revision as usize % PROTOCOLS.len()]);
    if definition["variants"][text(&definition["off"])] == true {
        return Ok(());
    }
    judge(&reader, name, is_on(tenant, &reader, flag))
}

/// The values of a layer at the time of a view, after which the leader may have written. None if
/// it had no content.
pub fn content(tenant: &Tenant<'_>, layer: &Value, view: &View) -> Value {
    let request = json!({"layer": layer, "when": {"revision": view.revision}});
    parse(&tenant.call("Config.Content", &request).unwrap_or_default()["body"])
}

impl Reader {
    pub fn at(environment: &'static str, (has_region, has_label): (bool, bool)) -> Self {
        Self { environment, has_region, has_label }
    }

    /// A reader whose strongest layer is that of a place.
    pub fn of(place: &str, view: &View) -> Option<Self> {
        let (kind, name) = place.split_once('/')?;
        let environment = match kind {
            "environment" => PRODUCTION.into_iter().find(|known| *known == name)?,
            "region" | "labels" => "prod",
            _ => return None,
        };
        let reader = Self::at(environment, (kind == "region", kind == "labels"));
        view.environments.contains_key(environment).then_some(reader)
    }

    /// Whether it can get the layer of a place.
    pub fn gets(&self, place: &str, view: &View) -> bool {
        match place.split_once('/') {
            Some(("environment", name)) => {
                view.lineage(self.environment).iter().any(|it| it == name)
            }
            Some(("region", name)) => self.has_region && name == REGION,
            Some(("labels", selector)) => self.has_label && selector == LABEL,
            _ => true,
        }
    }

    /// The document `flags`, at present or at a label; nothing if it cannot be read.
    pub fn definitions(&self, tenant: &Tenant<'_>, label: Option<&str>) -> Value {
        let mut request =
            json!({"application": "shop", "document": "flags", "target": self.target()});
        if let Some(label) = label {
            request["when"] = json!({"label": label});
        }
        parse(&tenant.call("Config.Get", &request).unwrap_or_default()["body"])
    }

    fn target(&self) -> Value {
        let mut target = json!({"environment": self.environment});
        if self.has_region {
            target["region"] = REGION.into();
        }
        if let Some((name, value)) = LABEL.split_once('=').filter(|_| self.has_label) {
            target["labels"] = json!({name: value});
        }
        target
    }

    fn headers(&self) -> [(&'static str, &'static str); 2] {
        [
            ("meridian-region", if self.has_region { REGION } else { "" }),
            ("meridian-labels", if self.has_label { LABEL } else { "" }),
        ]
    }

    fn call_flagd(&self, tenant: &Tenant<'_>, method: &str, request: &Value) -> Value {
        let (selector, [region, labels]) = (format!("shop/{}", self.environment), self.headers());
        let headers = [("flagd-selector", selector.as_str()), region, labels];
        tenant.call_with(&headers, method, request).unwrap_or_default()
    }
}

impl fmt::Display for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.target())
    }
}

fn parse(body: &Value) -> Value {
    serde_json::from_str(text(body)).unwrap_or_default()
}

/// A flag without variants is no flag, and programs use the default in their code.
pub fn is_enabled(definitions: &Value, flag: &str) -> Option<bool> {
    let flag = &definitions["flags"][flag];
    flag.get("variants").map(|_| flag["enabled"] != false && flag["killed"] != true)
}

fn watch(tenant: &Tenant<'_>, reader: &Reader, flag: &str) -> Option<bool> {
    let documents = [json!({"application": "shop", "document": "flags"})];
    let request = json!({"target": reader.target(), "documents": documents});
    let response = tenant.call("Config.WatchDocuments", &request).unwrap_or_default();
    is_enabled(&parse(&response["state"]["body"]), flag)
}

fn spring(tenant: &Tenant<'_>, reader: &Reader, flag: &str) -> Option<bool> {
    let line = format!("GET /spring/shop(_)flags/{}", reader.environment);
    let response = tenant.request(&reader.headers(), line, String::new()).unwrap_or_default();
    // The strongest source is first.
    let property = |field: &str| {
        let mut sources = list(&response["propertySources"]).iter();
        sources.find_map(|it| it["source"].get(format!("flags.{flag}.{field}")))
    };
    let is = |field, value: bool| property(field).is_some_and(|found| *found == value);
    property("variants.on").map(|_| !is("enabled", false) && !is("killed", true))
}

fn ofrep(tenant: &Tenant<'_>, reader: &Reader, flag: &str) -> Option<bool> {
    let line = format!("POST /flags/shop/{}/ofrep/v1/evaluate/flags/{flag}", reader.environment);
    let body = json!({"context": context()}).to_string();
    tenant.request(&reader.headers(), line, body).ok().map(|result| result["value"] == true)
}

fn flagd(tenant: &Tenant<'_>, reader: &Reader, flag: &str) -> Option<bool> {
    let request = json!({"flag_key": flag, "context": context()});
    let result = reader.call_flagd(tenant, "flagd.evaluation.v1.Service.ResolveBoolean", &request);
    result.get("variant").map(|_| result["value"] == true)
}

/// The definitions for providers that evaluate flags themselves.
fn sync(tenant: &Tenant<'_>, reader: &Reader, flag: &str) -> Option<bool> {
    let response =
        reader.call_flagd(tenant, "flagd.sync.v1.FlagSyncService.FetchAllFlags", &json!({}));
    let flag = &parse(&response["flag_configuration"])["flags"][flag];
    let has_rules = flag["targeting"].as_object().is_some_and(|rules| !rules.is_empty());
    let can_be_true = has_rules || flag["variants"][text(&flag["defaultVariant"])] == true;
    flag.get("state").map(|state| state == "ENABLED" && can_be_true)
}

/// A user to whom the rules of stories give the feature.
fn context() -> Value {
    json!({"targetingKey": "cy", "plan": "beta"})
}
