//! What programs in `prod` and its children get at one revision, what protects them, and the history.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::{Value, json};

use super::flags::{self, Results};
use super::labels::Pinned;
use super::ledger::Ledger;
use crate::api::{list, number, text};
use crate::session::unix_ms;
use crate::tenant::Tenant;

/// The environments that are observed, if they exist.
pub const PRODUCTION: [&str; 3] = ["prod", "prod-eu", "prod-us"];
/// One more program runs in `prod` with this region and label.
pub const REGION: &str = "eu";
pub const LABEL: &str = "tier=canary";
/// The documents of `shop` that are observed.
pub const DOCUMENTS: [&str; 2] = ["limits", "flags"];
const SECRETS: [&str; 2] = ["shop/db", "shop/key"];
/// The metadata that does not follow from the versions.
const METADATA: [&str; 3] = ["custom_metadata", "cas_required", "max_versions"];

/// Something that an environment has.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    /// A document of `shop`; `is_regional`: with [`REGION`] and [`LABEL`].
    Document {
        name: &'static str,
        is_regional: bool,
    },
    /// A document of `shop` at a label of a revision.
    Pinned {
        name: &'static str,
        label: String,
    },
    Secret(String),
    Rotation(String),
    /// What Vault's API says about the secrets of `shop`.
    Metadata,
    /// The values between which a forecast may write.
    Range,
    Detection,
    /// Its parent, and how it is protected.
    Settings,
    Freeze,
    Retention,
    /// The agreement to an exchange with another tenant.
    Exchange,
    /// A credential that can read one of its secrets.
    Reader(String),
}

/// A leaf of an object in an environment. A list is one leaf.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Spot {
    pub environment: String,
    pub object: Object,
    pub path: String,
}

impl Spot {
    pub fn whole(environment: &str, object: Object) -> Self {
        Self { environment: environment.into(), object, path: String::new() }
    }

    /// The path on which permissions for it are needed.
    pub fn permission_path(&self) -> String {
        let below = match &self.object {
            Object::Document { name, .. } | Object::Pinned { name, .. } => format!("/shop/{name}"),
            Object::Secret(_) | Object::Rotation(_) | Object::Metadata | Object::Range => {
                "/shop".to_owned()
            }
            _ => String::new(),
        };
        format!("environment/{}{below}", self.environment)
    }
}

#[derive(Clone)]
pub struct Difference {
    pub spot: Spot,
    pub before: Option<Value>,
    pub after: Option<Value>,
    /// Whether the environment is new. `before` is then what its parent got.
    pub is_new: bool,
    /// Whether the object cannot be read on one of the sides.
    pub is_of_whole_object: bool,
}

impl Difference {
    /// A difference that programs do not notice yet.
    pub fn of_setting(environment: &str, object: Object, after: Value) -> Self {
        let spot = Spot::whole(environment, object);
        Self { spot, before: None, after: Some(after), is_new: false, is_of_whole_object: false }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Spot { environment, object, path } = &self.spot;
        let [before, after] = [&self.before, &self.after]
            .map(|value| value.as_ref().map_or("nothing".to_owned(), Value::to_string));
        write!(f, "{object:?} {path} in {environment}: {before} -> {after}")
    }
}

/// What protects an environment.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Protection {
    pub approvals: u64,
    pub is_frozen: bool,
    pub refuses_replacement: bool,
    /// Whether a used-up error budget freezes the documents of `shop`.
    pub is_budget_spent: bool,
}

#[derive(Clone)]
pub struct View {
    pub revision: u64,
    /// When the reads had ended.
    pub unix_ms: u64,
    /// The states of all environments.
    pub environments: BTreeMap<String, Value>,
    pub freezes: Vec<Value>,
    /// The environments with an objective whose budget is used up.
    spent: Vec<String>,
    /// Applied changes, newest first.
    pub history: Vec<Value>,
    /// The IDs of records whose exceptions wait for a review.
    pub open_exceptions: Vec<String>,
    /// The revision of each label.
    pub labels: BTreeMap<String, u64>,
    pub pinned: BTreeMap<String, Pinned>,
    /// The secrets that have a rotation.
    pub rotations: Vec<String>,
    pub leaves: BTreeMap<Spot, Value>,
    /// The values of secrets, with the names under which they are stored.
    pub stored: BTreeMap<String, String>,
    /// What users get from flags, by environment.
    pub results: BTreeMap<String, Results>,
    /// The bodies of the documents of `prod`, with their secrets.
    pub bodies: BTreeMap<&'static str, Value>,
    /// The responses for an instance in `prod`, of the documents that a rollout gives it.
    pub rolled_out: BTreeMap<&'static str, Value>,
}

/// The revision of a tenant.
pub fn revision(tenant: &Tenant<'_>) -> u64 {
    number(&tenant.must("KV.Range", &json!({"key": "-"}))["header"]["revision"])
}

/// The revision of the newest record in the history of a tenant.
pub fn newest_record(tenant: &Tenant<'_>) -> u64 {
    number(&tenant.must("Change.History", &json!({"limit": 1}))["changes"][0]["revision"])
}

impl View {
    pub fn newest_record(&self) -> u64 {
        self.history.first().map_or(0, |record| number(&record["revision"]))
    }

    /// Reads until the leader has not written meanwhile. The ledger tells which objects can exist.
    pub fn read(tenant: &Tenant<'_>, ledger: &Ledger) -> Self {
        let mut views = std::iter::repeat_with(|| Self::read_once(tenant, ledger)).take(100);
        views.find(|view| view.revision == revision(tenant)).expect("the tenant keeps changing")
    }

    fn read_once(tenant: &Tenant<'_>, ledger: &Ledger) -> Self {
        let all = |method, field| list(&tenant.must(method, &json!({}))[field]).to_vec();
        // Most sequences have none of these objects, and each list costs a request.
        let after =
            |cause, method, field| if ledger.mentions(cause) { all(method, field) } else { vec![] };
        let state = |environment: &Value| {
            let mut state = environment["state"].clone();
            state["refused"] = environment["refused_exceptions"].clone();
            state["program"] = environment["accepted_program"].clone();
            (text(&environment["name"]).to_owned(), state)
        };
        let texts = |all: &[Value], field| all.iter().map(|one| text(&one[field]).into()).collect();

        let revision = revision(tenant);
        let mut spent = after("sla-targets", "ServiceLevel.List", "service_levels");
        spent.retain(|level| level["action"] == "freeze-deployments");
        let mut view = Self {
            revision,
            spent: texts(&spent, "environment"),
            unix_ms: 0,
            environments: all("Config.Environments", "environments").iter().map(state).collect(),
            freezes: all("Config.Freezes", "freezes"),
            history: all("Change.History", "changes"),
            open_exceptions: texts(&all("Change.Exceptions", "exceptions"), "id"),
            labels: BTreeMap::new(),
            pinned: BTreeMap::new(),
            rotations: vec![],
            leaves: BTreeMap::new(),
            stored: BTreeMap::new(),
            results: BTreeMap::new(),
            bodies: BTreeMap::new(),
            rolled_out: BTreeMap::new(),
        };
        let (detection, rotations) = (
            all("Secret.Detection", "settings"),
            after("Rotation.Set", "Rotation.List", "rotations"),
        );
        for environment in PRODUCTION {
            if view.environments.contains_key(environment) {
                view.read_values(tenant, environment);
                view.results.insert(environment.into(), flags::evaluate(tenant, environment));
                view.add_settings(environment, &detection, &rotations);
            }
        }
        for forecast in after("Forecast.Grant", "Forecast.List", "forecasts") {
            let mut range = forecast["grant"].clone();
            if let Some(fields) = range.as_object_mut() {
                fields.retain(|name, _| ["document", "path", "min", "max"].contains(&&**name));
                view.leaves
                    .insert(Spot::whole(text(&forecast["environment"]), Object::Range), range);
            }
        }
        if ledger.mentions("set_label") {
            let entry = |label: &Value| (text(&label["name"]).into(), number(&label["revision"]));
            view.labels = all("Config.Labels", "labels").iter().map(entry).collect();
            let read = |label: &String| (label.clone(), Pinned::read(tenant, &view, label));
            view.pinned = view.labels.keys().map(read).collect();
        }
        if !after("Rollout.Start", "Rollout.List", "rollouts").is_empty() {
            view.read_instance(tenant);
        }
        view.rotations = texts(&rotations, "secret");
        view.unix_ms = unix_ms();
        view
    }

    fn read_values(&mut self, tenant: &Tenant<'_>, environment: &str) {
        for name in SECRETS {
            let request = json!({"name": format!("{name}@{environment}")});
            if let Ok(secret) = tenant.call("Secret.Get", &request) {
                self.stored.insert(text(&secret["value"]).into(), text(&secret["name"]).into());
                let spot = Spot::whole(environment, Object::Secret(name.into()));
                self.leaves.insert(spot, secret["value"].clone());
            }
        }
        if let Ok(Value::Object(mut metadata)) =
            tenant.metadata("shop", environment).map(|mut answer| answer["data"].take())
        {
            metadata.retain(|name, _| METADATA.contains(&name.as_str()));
            self.leaves.insert(Spot::whole(environment, Object::Metadata), metadata.into());
        }
        for (name, is_regional) in DOCUMENTS.into_iter().flat_map(|it| [(it, false), (it, true)]) {
            let mut target = json!({"environment": environment});
            if is_regional && environment != "prod" {
                continue;
            }
            if is_regional {
                let (label, value) = LABEL.split_once('=').unwrap();
                target["region"] = REGION.into();
                target["labels"] = json!({label: value});
            }
            let request = json!({"application": "shop", "document": name, "target": target});
            if let Ok(document) = tenant.call("Config.Get", &request) {
                self.add_document(environment, Object::Document { name, is_regional }, &document);
                if environment == "prod" && !is_regional {
                    self.bodies.insert(name, document["body"].clone());
                }
            }
        }
    }

    fn add_document(&mut self, environment: &str, object: Object, response: &Value) {
        self.add(Spot::whole(environment, object), self.without_secrets(response));
    }

    /// The document of a response. A secret is replaced by its reference, because its value is a leaf of its own.
    pub fn without_secrets(&self, response: &Value) -> Value {
        let mut body = text(&response["body"]).to_owned();
        for (value, name) in &self.stored {
            let name = name.split('@').next().unwrap();
            body = body.replace(&json!(value).to_string(), &format!("\"${{secret:{name}}}\""));
        }
        serde_json::from_str(&body).unwrap()
    }

    fn add_settings(&mut self, environment: &str, detection: &[Value], rotations: &[Value]) {
        let mut state = self.environments[environment].clone();
        state.as_object_mut().map(|fields| fields.remove("description"));
        self.add(Spot::whole(environment, Object::Settings), state);
        let mut lineage = self.lineage(environment);
        lineage.push(String::new());
        let of = |name: &String| detection.iter().find(|one| text(&one["environment"]) == name);
        let mode = lineage.iter().find_map(of).map(|setting| setting["mode"].clone());
        self.add(Spot::whole(environment, Object::Detection), mode.into());
        for name in SECRETS {
            let value = self.leaves.get(&Spot::whole(environment, Object::Secret(name.into())));
            let stored = value.map(|value| &self.stored[text(value)]);
            let is_read =
                |rotation: &&Value| stored.is_some_and(|name| rotation["secret"] == **name);
            // A rotation gives a secret its first value, too.
            let is_own = |rotation: &&Value| rotation["secret"] == format!("{name}@{environment}");
            if let Some(rotation) = rotations.iter().find(is_own).or(rotations.iter().find(is_read))
            {
                let spot = Spot::whole(environment, Object::Rotation(name.into()));
                self.leaves.insert(spot, rotation["policy"].clone());
            }
        }
    }

    fn add(&mut self, spot: Spot, value: Value) {
        match value {
            Value::Object(members) => {
                for (name, member) in members {
                    self.add(
                        Spot { path: format!("{}/{name}", spot.path), ..spot.clone() },
                        member,
                    );
                }
            }
            Value::Null => {}
            leaf => drop(self.leaves.insert(spot, leaf)),
        }
    }

    fn read_instance(&mut self, tenant: &Tenant<'_>) {
        let headers = [("meridian-instance", "web-1"), ("meridian-process", "1")];
        for name in DOCUMENTS {
            let request =
                json!({"application": "shop", "document": name, "target": {"environment": "prod"}});
            if let Ok(response) = tenant.call_with(&headers, "Config.Watch", &request)
                && response["rollout"].is_object()
                && response["body"].is_string()
            {
                self.rolled_out.insert(name, response);
            }
        }
    }

    /// This view, with the documents that an instance in `prod` gets if it takes part in rollouts.
    pub fn of_instance(&self) -> Self {
        let mut view = self.clone();
        for (name, response) in &self.rolled_out {
            let object = Object::Document { name, is_regional: false };
            view.leaves.retain(|spot, _| spot.environment != "prod" || spot.object != object);
            view.add_document("prod", object, response);
        }
        view
    }

    /// An environment and its ancestors.
    pub fn lineage(&self, environment: &str) -> Vec<String> {
        let parent = |name: &&str| self.environments.get(*name)?["parent"].as_str();
        std::iter::successors(Some(environment), parent).map(str::to_owned).collect()
    }

    pub fn lineages(&self) -> BTreeMap<String, Vec<String>> {
        self.environments.keys().map(|name| (name.clone(), self.lineage(name))).collect()
    }

    /// The environments whose roles count for an exception in this one: itself and its ancestors, up to the first with approvals.
    pub fn owners(&self, environment: &str) -> Vec<String> {
        let mut lineage = self.lineage(environment);
        let is_protected = |name: &String| {
            self.environments.get(name).is_some_and(|state| number(&state["approvals"]) > 0)
        };
        if let Some(first) = lineage.iter().position(is_protected) {
            lineage.truncate(first + 1);
        }
        lineage
    }

    /// A leaf of the definition of a flag.
    pub fn flag_field(
        &self,
        environment: &str,
        is_regional: bool,
        flag: &str,
        field: &str,
    ) -> Option<&Value> {
        let document = Spot::whole(environment, Object::Document { name: "flags", is_regional });
        self.leaves.get(&Spot { path: format!("/flags/{flag}/{field}"), ..document })
    }

    pub fn has_flag(&self, environment: &str, flag: &str) -> bool {
        self.results.get(environment).is_some_and(|all| all.keys().any(|(name, _)| name == flag))
    }

    pub fn is_enabled(&self, environment: &str, flag: &str) -> bool {
        let is = |field, value: bool| {
            self.flag_field(environment, false, flag, field).is_some_and(|it| *it == value)
        };
        self.has_flag(environment, flag) && !is("enabled", false) && !is("killed", true)
    }

    /// The range that is granted to the forecast of `prod`.
    pub fn range(&self) -> Option<&Value> {
        self.leaves.get(&Spot::whole("prod", Object::Range))
    }

    /// The protection of an environment from the end of these reads until a later time.
    pub fn protection(&self, environment: &str, until_ms: u64) -> Protection {
        let lineage = self.lineage(environment);
        let states = || lineage.iter().filter_map(|name| self.environments.get(name));
        Protection {
            approvals: states().map(|state| number(&state["approvals"])).max().unwrap_or(0),
            is_frozen: self.thaw(environment, self.unix_ms) > until_ms.max(self.unix_ms),
            refuses_replacement: states().any(|state| state["refused"].is_array()),
            is_budget_spent: lineage.iter().any(|name| self.spent.contains(name)),
        }
    }

    /// The beginnings and ends of the freeze windows of an environment, the earliest first.
    fn windows(&self, environment: &str) -> BTreeSet<(u64, u64)> {
        let lineage = self.lineage(environment);
        let windows = self.freezes.iter().map(|window| &window["state"]).filter(|window| {
            let frozen = text(&window["environment"]);
            frozen.is_empty() || lineage.iter().any(|name| name == frozen)
        });
        windows.map(|it| (number(&it["from_unix_ms"]), number(&it["until_unix_ms"]))).collect()
    }

    /// The first time from `start_ms` on at which an environment is not frozen.
    fn thaw(&self, environment: &str, start_ms: u64) -> u64 {
        let extend =
            |at: u64, (from, until): (u64, u64)| if from <= at { at.max(until) } else { at };
        self.windows(environment).into_iter().fold(start_ms, extend)
    }

    /// Whether an environment would be frozen at a present or future time, but is not in a later view.
    fn loses_freeze(&self, later: &Self, environment: &str) -> bool {
        let is_lost =
            |(from, until): (u64, u64)| later.thaw(environment, from.max(later.unix_ms)) < until;
        later.environments.contains_key(environment)
            && self.windows(environment).into_iter().any(is_lost)
    }

    /// The environment whose values and protection another one has at first: itself, unless it is new in the later view.
    pub fn origin(&self, later: &Self, environment: &str) -> Option<String> {
        later.lineage(environment).into_iter().find(|name| self.environments.contains_key(name))
    }

    fn has(&self, environment: &str, object: &Object) -> bool {
        self.leaves.keys().any(|spot| spot.environment == environment && spot.object == *object)
    }

    /// Everything that differs in a later view.
    pub fn differences(&self, later: &Self) -> Vec<Difference> {
        let mut found = vec![];
        for environment in PRODUCTION {
            let origin =
                self.origin(later, environment).filter(|name| PRODUCTION.contains(&&**name));
            let Some(origin) = origin else { continue };
            let is_new = origin != environment;
            let spots = self.leaves.keys().filter(|spot| spot.environment == origin);
            let spots = spots.chain(later.leaves.keys().filter(|s| s.environment == environment));
            let spots = spots.map(|spot| Spot { environment: environment.into(), ..spot.clone() });
            for spot in spots.collect::<BTreeSet<_>>() {
                let is_own = matches!(
                    spot.object,
                    Object::Settings
                        | Object::Metadata
                        | Object::Range
                        | Object::Document { is_regional: true, .. }
                );
                let before = self.leaves.get(&Spot { environment: origin.clone(), ..spot.clone() });
                let (before, after) = (before.cloned(), later.leaves.get(&spot).cloned());
                // Another value of a secret can have another rotation. That is no second difference.
                let follows = matches!(&spot.object, Object::Rotation(name) if {
                    let secret = Spot::whole(environment, Object::Secret(name.clone()));
                    self.leaves.get(&secret) != later.leaves.get(&secret)
                });
                // The parent can have changed in the same interval, which is a difference of the parent.
                let inherited =
                    later.leaves.get(&Spot { environment: origin.clone(), ..spot.clone() });
                let is_inherited = is_new && after.as_ref() == inherited;
                let is_harmless = is_harmless(&spot, before.as_ref(), after.as_ref());
                if before != after && !(follows || is_harmless || is_inherited || is_new && is_own)
                {
                    let is_of_whole_object =
                        !self.has(&origin, &spot.object) || !later.has(environment, &spot.object);
                    found.push(Difference { spot, before, after, is_new, is_of_whole_object });
                }
            }
            if !is_new && self.loses_freeze(later, environment) {
                found.push(Difference::of_setting(environment, Object::Freeze, "less time".into()));
            }
        }
        found
    }
}

/// Whether a difference only adds protection, which needs no approval, or only follows from one of the secrets.
fn is_harmless(spot: &Spot, before: Option<&Value>, after: Option<&Value>) -> bool {
    match (&spot.object, spot.path.as_str()) {
        (Object::Detection, _) => strictness(after) >= strictness(before),
        (Object::Settings, "/approvals") => after.map(number) >= before.map(number),
        (Object::Settings, "/refused") => before.is_none(),
        (Object::Settings, "/program") | (Object::Range, _) => after.is_none(),
        (Object::Metadata, _) => before.is_none() || after.is_none(),
        _ => false,
    }
}

fn strictness(mode: Option<&Value>) -> u8 {
    match mode.map(text) {
        Some("off") => 0,
        Some("reject" | "seal") => 2,
        _ => 1,
    }
}
