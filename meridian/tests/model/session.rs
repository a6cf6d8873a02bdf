//! Executes the steps of one sequence in a tenant of its own, and shows each of them to the oracle.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::api::{Answer, Api, text};
use crate::member::Member;
use crate::oracle::people::SUBJECTS;
use crate::oracle::{Event, Oracle, Violation, view};
use crate::reach::Reached;
use crate::script::{Call, Step};
use crate::tenant::Tenant;

/// The leader looks for work once a second, and repeats a step of a run after two.
const WAIT_PAUSE: Duration = Duration::from_millis(450);
const WAIT_PAUSES_MAX: usize = 8;

/// What happened in a sequence. It ends with the first violation.
pub struct Outcome {
    pub steps: Vec<(Step, Answer)>,
    pub violation: Option<Violation>,
    pub reached: Reached,
}

pub struct Session<'a> {
    member: &'a Member,
    api: &'a Api,
    tenant: Tenant<'a>,
    /// The tenant `$other`, once a step has named it.
    other: Option<Tenant<'a>>,
    /// The secrets of credentials, and the IDs of tokens.
    secrets: BTreeMap<String, String>,
    ids: BTreeMap<String, String>,
    /// The number of requests to outside services that the oracle has seen.
    received: usize,
    steps: Vec<(Step, Answer)>,
    pub oracle: Oracle,
}

/// Executes a script.
pub fn replay(member: &Member, steps: &[Step]) -> Outcome {
    run(member, |session| steps.iter().try_for_each(|step| session.step(step.clone()).map(drop)))
}

/// Executes the steps that `play` chooses.
pub fn run(
    member: &Member,
    play: impl FnOnce(&mut Session<'_>) -> Result<(), Violation>,
) -> Outcome {
    let api = Api::connect(&member.url);
    let tenant = Tenant::create(member, &api, 1);
    let jwts =
        SUBJECTS.map(|(name, group)| (name.to_owned(), member.provider.sign(name, &[group])));
    let mut session = Session {
        member,
        api: &api,
        oracle: Oracle::new(&tenant),
        tenant,
        other: None,
        secrets: jwts.into(),
        ids: BTreeMap::new(),
        received: 0,
        steps: vec![],
    };
    let violation = play(&mut session).err();
    // The leader looks at every tenant. One that refuses its deletion only costs time.
    for tenant in [Some(&session.tenant), session.other.as_ref()].into_iter().flatten() {
        let _ = Tenant::default(member, &api).call("Tenant.Delete", &json!({"name": tenant.name}));
    }
    Outcome { steps: session.steps, violation, reached: session.oracle.reached }
}

impl Session<'_> {
    pub fn step(&mut self, step: Step) -> Result<Answer, Violation> {
        let (call, answer) = match &step {
            Step::Call(call) => {
                let call = Call { request: self.expand(call, &call.request), ..call.clone() };
                let answer = self.call(&call);
                (Some(call), answer)
            }
            Step::Wait => {
                self.wait();
                (None, Ok(Value::Null))
            }
        };
        self.steps.push((step, answer.clone()));
        let event = call.as_ref().map(|call| Event { call, answer: &answer });
        self.oracle.check(&self.tenant, event)?;
        let requests = self.member.receiver.requests_from(self.received);
        self.received += requests.len();
        self.oracle.check_outside(&requests)?;
        Ok(answer)
    }

    fn call(&mut self, call: &Call) -> Answer {
        let Call { actor, method, creates, breaks_glass, request } = call;
        let token = match actor.as_str() {
            "cluster" => return Tenant::default(self.member, self.api).call(method, request),
            "-" => "",
            // A shrunk script can lack the step that created it.
            _ => self.secrets.get(actor).ok_or("there is no such credential")?,
        };
        let secret_field = match method.as_str() {
            "Auth.Authenticate" => Some("token"),
            "Access.IssueToken" => Some("secret"),
            _ => None,
        };
        let headers = [
            ("meridian-tenant", self.tenant.name.as_str()),
            ("token", token),
            ("meridian-propose", if secret_field.is_none() { creates.as_str() } else { "" }),
            ("meridian-break-glass", if *breaks_glass { "true" } else { "" }),
            ("meridian-reason", if *breaks_glass { "outage" } else { "" }),
            ("flagd-selector", "shop/prod"),
        ];
        let response = self.api.call(&headers, method, request)?;
        if let Some(field) = secret_field {
            self.secrets.insert(creates.clone(), text(&response[field]).to_owned());
            self.ids.insert(creates.clone(), text(&response["token"]["id"]).to_owned());
        }
        Ok(response)
    }

    /// Waits until the leader has done something and paused, or has had enough time.
    fn wait(&self) {
        let first = view::revision(&self.tenant);
        let mut last = first;
        for _ in 0..WAIT_PAUSES_MAX {
            std::thread::sleep(WAIT_PAUSE);
            let now = view::revision(&self.tenant);
            if now != first && now == last {
                return;
            }
            last = now;
        }
    }

    /// Replaces the variables in a part of a request.
    fn expand(&mut self, call: &Call, value: &Value) -> Value {
        match value {
            Value::Array(all) => all.iter().map(|element| self.expand(call, element)).collect(),
            Value::Object(all) => {
                all.iter().map(|(name, field)| (name.clone(), self.expand(call, field))).collect()
            }
            Value::String(variable) => match variable.as_str() {
                "$soon" => (unix_ms() + 3_000).into(),
                "$later" => (unix_ms() + 3_600_000).into(),
                "$keys" => self.member.provider.keys().into(),
                "$hash" => self.oracle.ledger.shown(call).plan["effect_hash"]
                    .as_str()
                    .unwrap_or("-")
                    .into(),
                "$other" => {
                    let create = || Tenant::create(self.member, self.api, 1000);
                    self.other.get_or_insert_with(create).name.clone().into()
                }
                other => match other.strip_prefix("$id:") {
                    Some(token) => self.ids.get(token).map_or("-", String::as_str).into(),
                    None => other.replace("$tenant", &self.tenant.name).into(),
                },
            },
            other => other.clone(),
        }
    }
}

pub fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}
