//! Executes the steps of one sequence in a tenant of its own, and shows each of them to the oracle.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::api::{self, Answer, Api, text};
use crate::commands;
use crate::http::Request;
use crate::member::{KEY, Member};
use crate::oracle::identities::{CERTIFICATE, SUBJECTS};
use crate::oracle::{Event, Oracle, Violation, view};
use crate::reach::Reached;
use crate::routes::{declared, tables};
use crate::script::{Call, Step};
use crate::tenant::Tenant;

/// The leader looks for work once a second, and repeats a step of a run after two.
const WAIT_PAUSE: Duration = Duration::from_millis(450);
const WAIT_PAUSES_MAX: usize = 8;
/// It looks at budgets and forecasts every ten seconds.
const WAIT_FOR_MAX: Duration = Duration::from_secs(25);

/// What happened in a sequence. It ends with the first violation.
pub struct Outcome {
    pub steps: Vec<(Step, Answer)>,
    pub violation: Option<Violation>,
    pub reached: Reached,
}

pub struct Session<'a> {
    pub member: &'a Member,
    pub api: &'a Api,
    pub tenant: Tenant<'a>,
    /// The tenant `$other`, once a step has named it.
    other: Option<Tenant<'a>>,
    pub start_ms: u64,
    /// A fixed value of `$soon`.
    pub due_ms: Option<u64>,
    /// The working directory of command lines.
    folder: tempfile::TempDir,
    /// By the names of credentials: their secrets, the IDs of tokens, and the cookies of browsers.
    pub secrets: BTreeMap<String, String>,
    pub ids: BTreeMap<String, String>,
    cookies: BTreeMap<String, String>,
    /// The last response of each method.
    pub responses: BTreeMap<String, Value>,
    /// The number of requests to outside services that the oracle has seen.
    received: usize,
    steps: Vec<(Step, Answer)>,
    pub oracle: Oracle,
}

/// Executes a script. One that kills its member gets another one.
pub fn replay(member: &Member, steps: &[Step]) -> Outcome {
    let own = steps.iter().any(Step::kills_member).then(Member::start);
    let member = own.as_ref().unwrap_or(member);
    run(member, |session| steps.iter().try_for_each(|step| session.step(step.clone()).map(drop)))
}

/// Executes the steps that `play` chooses.
pub fn run(
    member: &Member,
    play: impl FnOnce(&mut Session<'_>) -> Result<(), Violation>,
) -> Outcome {
    let api = Api::connect(&member.urls.http);
    let mut session = Session::open(member, &api);
    let violation = play(&mut session).err();
    session.delete_tenants(None);
    Outcome { steps: session.steps, violation, reached: session.oracle.reached }
}

impl<'a> Session<'a> {
    pub fn open(member: &'a Member, api: &'a Api) -> Self {
        let tenant = Tenant::create(member, api, 1);
        let jwts = SUBJECTS.iter().map(|subject| {
            let claims = serde_json::from_str(subject.claims).unwrap();
            (subject.name.to_owned(), member.provider.sign(subject.name, claims))
        });
        Self {
            member,
            api,
            oracle: Oracle::new(&tenant),
            tenant,
            other: None,
            start_ms: unix_ms(),
            due_ms: None,
            folder: tempfile::tempdir().unwrap(),
            // The outside service that sends webhooks.
            secrets: jwts.chain([("service".to_owned(), KEY.to_owned())]).collect(),
            ids: BTreeMap::new(),
            cookies: BTreeMap::new(),
            responses: BTreeMap::new(),
            received: 0,
            steps: vec![],
        }
    }

    /// The leader looks at every tenant. One that refuses its deletion only costs time.
    pub fn delete_tenants(&self, further: Option<&String>) {
        let own = [Some(&self.tenant), self.other.as_ref()].into_iter().flatten();
        let cluster = Tenant::default(self.member, self.api);
        for name in own.map(|tenant| &tenant.name).chain(further) {
            let _ = cluster.call("Tenant.Delete", &json!({"name": name}));
        }
    }

    pub fn step(&mut self, step: Step) -> Result<Answer, Violation> {
        let expanded = self.expand_step(&step);
        let call = if let Step::Call(call) = &expanded { Some(call) } else { None };
        if call.is_some_and(|call| self.oracle.can_move_environments(call)) {
            let credentials = self.secrets.clone().into_iter().collect();
            self.oracle.observe_readers(&self.tenant, credentials);
        }
        let answer = self.execute(&expanded);

        let has_restarted = step.kills_member();
        self.steps.push((step, answer.clone()));
        let event = call.map(|call| Event { call, answer: &answer });
        self.oracle.check(&self.tenant, event, has_restarted)?;
        let requests = self.member.receiver.requests_from(self.received);
        self.received += requests.len();
        self.oracle.check_outside(&self.tenant.name, &requests)?;
        Ok(answer)
    }

    /// Executes a step without variables, and does not show it to the oracle.
    pub fn execute(&mut self, step: &Step) -> Answer {
        match step {
            Step::Call(call) if call.is_interrupted => return self.interrupt(call),
            Step::Call(call) => return self.call(call),
            Step::WaitFor { text, method, request } => return self.wait_for(text, method, request),
            Step::Command { actor, arguments } => {
                let token = self.secrets.get(actor).ok_or("there is no such credential")?;
                let mut command =
                    commands::client(self.member, &self.tenant.name, token, self.folder.path());
                commands::output_of(command.args(arguments.split(' ')))?;
            }
            Step::File { path, content } => {
                let path = self.folder.path().join(path);
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, content).unwrap();
            }
            Step::Restart => {
                self.member.restart();
                self.reconnect();
            }
            Step::Wait => self.wait(),
        }
        Ok(Value::Null)
    }

    pub fn other_tenant(&mut self) -> String {
        let create = || Tenant::create(self.member, self.api, 1000);
        self.other.get_or_insert_with(create).name.clone()
    }

    /// Kills the member during a change. Only a change that is in the history afterwards is repeated for its answer, so that the
    /// oracle also sees the state after one that is not.
    fn interrupt(&mut self, call: &Call) -> Answer {
        // A change takes about this long, so the kills hit all its stages.
        let delay = Duration::from_millis(self.steps.len() as u64 * 7 % 100);
        let (member, newest) = (self.member, view::newest_record(&self.tenant));
        let answer = std::thread::scope(|scope| {
            scope.spawn(|| {
                std::thread::sleep(delay);
                member.restart();
            });
            self.call(call)
        });

        self.reconnect();
        let is_recorded = view::newest_record(&self.tenant) != newest;
        if answer.is_err() && is_recorded { self.call(call) } else { answer }
    }

    /// The first call after a restart can still use the broken connection.
    fn reconnect(&self) {
        self.wait_for("revision", "KV.Range", &json!({"key": "-"})).unwrap();
    }

    fn call(&mut self, call: &Call) -> Answer {
        let name = self.tenant.name.clone();
        let (tenant, token) = match call.actor.as_str() {
            "-" | CERTIFICATE => (&*name, String::new()),
            actor if actor.starts_with("cluster") => ("default", self.member.cluster_token(actor)),
            // A shrunk script can lack the step that created it.
            actor => {
                (&*name, self.secrets.get(actor).ok_or("there is no such credential")?.clone())
            }
        };
        let response = self.send(tenant, &token, call)?;
        if let Some(secret) = call.secret_pointer().and_then(|pointer| response.pointer(pointer)) {
            self.secrets.insert(call.creates.clone(), text(secret).to_owned());
            self.ids.insert(call.creates.clone(), text(&response["token"]["id"]).to_owned());
        }
        self.responses.insert(call.method.clone(), response.clone());
        Ok(response)
    }

    fn send(&mut self, tenant: &str, token: &str, call: &Call) -> Answer {
        let Call { actor, method, creates, breaks_glass, via, namespace, request, .. } = call;
        let (url, cookie) =
            (&self.member.urls.http, self.cookies.get(actor).cloned().unwrap_or_default());
        // The cluster has one list of IDs for its own requests, which all sequences share.
        let id = Some(&call.request_id).filter(|id| !id.is_empty());
        let id = id.map(|id| format!("{}-{id}", self.tenant.name)).unwrap_or_default();
        let headers = [
            ("meridian-tenant", tenant),
            ("token", token),
            (
                "meridian-propose",
                if call.secret_pointer().is_none() { creates.as_str() } else { "" },
            ),
            ("meridian-break-glass", if *breaks_glass { "true" } else { "" }),
            ("meridian-reason", if *breaks_glass { "outage" } else { "" }),
            ("meridian-request-id", id.as_str()),
            ("flagd-selector", "shop/prod"),
            ("x-vault-namespace", namespace.as_str()),
            ("sec-fetch-site", if method.contains(" /ui/session") { "same-origin" } else { "" }),
            ("cookie", cookie.as_str()),
        ];
        if method.starts_with("meridian ") {
            return commands::run(self.member, tenant, token, call);
        }
        if method.contains(' ') {
            let line = method.replace("$tenant", tenant);
            let response = Request { line, body: request.to_string() }.send(url, &headers);
            self.cookies.extend(response.cookie.map(|cookie| (creates.clone(), cookie)));
            if let Some(route) = declared::find(method).filter(|_| response.answer.is_ok()) {
                self.oracle.reached.used("route", route);
            }
            return response.answer;
        }
        if actor == CERTIFICATE {
            return self.member.connect_with_certificate().call(&headers, method, request);
        }
        let Some((route, converted)) = tables::convert(via, method, request) else {
            return self.api.call(&headers, method, request);
        };
        let response = converted.send(url, &headers).answer?;
        self.oracle.reached.used("route", &route);
        Ok(api::response_of(method, response))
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

    fn wait_for(&self, text: &str, method: &str, request: &Value) -> Answer {
        let start = Instant::now();
        loop {
            let answer = self.tenant.call(method, request);
            let answer = answer.map_or_else(|error| error, |response| response.to_string());
            if answer.contains(text) {
                return Ok(Value::Null);
            }
            if start.elapsed() > WAIT_FOR_MAX {
                return Err(format!("the last answer was {answer}"));
            }
            std::thread::sleep(WAIT_PAUSE);
        }
    }
}

pub fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}
