//! The variables in requests.
//!
//! | variable | value |
//! |---|---|
//! | `$tenant`, `$other` | the name of the tenant, and of a second one |
//! | `$hash` | that of the plan that the caller saw last |
//! | `$keys` | those of the identity provider |
//! | `$soon`, `$later`, `$day:3` | the time in three seconds, in an hour, and three days after the start of the sequence |
//! | `$secret`, `$id:t1` | the caller's credential, and the ID of a token |
//! | `$Run.Start#/run/number` | a field of the last response of a method |
//! | `$harm` | the events of users of whom all with the variant `on` have an error |
//! | `$revision`, `$revision:c2` | the revision of the tenant, and that of an applied change |
//! | `$folder` | a folder that the member can write to |
//!
//! Command lines can contain `$tenant` and `$soon`.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::api::list;
use crate::oracle::view;
use crate::script::{Call, Step};
use crate::session::{Session, unix_ms};

const DAY_MS: u64 = 86_400_000;
/// Experiments compare variants from 100 users on.
const USERS: usize = 260;

impl Session<'_> {
    pub fn expand_step(&mut self, step: &Step) -> Step {
        match step {
            Step::Call(call) => {
                Step::Call(Call { request: self.expand(call, &call.request), ..call.clone() })
            }
            Step::Command { actor, arguments } => {
                let soon = UNIX_EPOCH + Duration::from_millis(self.soon_ms());
                let soon = humantime::format_rfc3339_seconds(soon).to_string();
                let arguments = arguments.replace("$tenant", &self.tenant.name);
                Step::Command { actor: actor.clone(), arguments: arguments.replace("$soon", &soon) }
            }
            other => other.clone(),
        }
    }

    fn soon_ms(&self) -> u64 {
        self.due_ms.unwrap_or_else(|| unix_ms() + 3_000)
    }

    /// Replaces the variables in a part of a request.
    fn expand(&mut self, call: &Call, value: &Value) -> Value {
        match value {
            Value::Array(all) => all.iter().map(|element| self.expand(call, element)).collect(),
            Value::Object(all) => {
                all.iter().map(|(name, field)| (name.clone(), self.expand(call, field))).collect()
            }
            Value::String(text) => self.variable(call, text),
            other => other.clone(),
        }
    }

    /// A shrunk script can lack the step that gave a variable its value.
    fn variable(&mut self, call: &Call, text: &str) -> Value {
        let name = text.strip_prefix('$').filter(|name| !name.starts_with('{')).unwrap_or_default();
        if let Some((method, pointer)) = name.split_once('#') {
            let field = self.responses.get(method).and_then(|last| last.pointer(pointer));
            return field.cloned().unwrap_or_default();
        }
        match name.split_once(':').unwrap_or((name, "")) {
            ("soon", _) => self.soon_ms().into(),
            ("later", _) => (unix_ms() + 3_600_000).into(),
            ("day", days) => (self.start_ms + days.parse::<u64>().unwrap() * DAY_MS).into(),
            ("keys", _) => self.member.provider.keys().into(),
            ("hash", _) => {
                self.oracle.ledger.shown(call).plan["effect_hash"].as_str().unwrap_or("-").into()
            }
            ("other", _) => self.other_tenant().into(),
            ("secret", _) => self.secrets.get(&call.actor).map_or("-", String::as_str).into(),
            ("id", token) => self.ids.get(token).map_or("-", String::as_str).into(),
            ("harm", _) => self.harmful_events(),
            ("revision", "") => view::revision(&self.tenant).into(),
            ("revision", id) => {
                let history = self.tenant.must("Change.History", &json!({}));
                let record = list(&history["changes"]).iter().find(|it| it["id"] == id);
                record.map_or(1.into(), |it| it["revision"].clone())
            }
            ("folder", _) => self.member.folder().into(),
            _ => text.replace("$tenant", &self.tenant.name).into(),
        }
    }

    fn harmful_events(&self) -> Value {
        let mut events = vec![];
        for user in (0..USERS).map(|number| format!("u{number}")) {
            let request = json!({"flag_key": "basket", "context": {"targetingKey": user}});
            let method = "flagd.evaluation.v1.Service.ResolveBoolean";
            let flag = self.tenant.call_with(&[("flagd-selector", "shop/prod")], method, &request);
            events.push(json!({"flag": "basket", "targeting_key": user}));
            if flag.is_ok_and(|flag| flag["variant"] == "on") {
                events.push(json!({"event": "error", "targeting_key": user}));
            }
        }
        events.into()
    }
}
