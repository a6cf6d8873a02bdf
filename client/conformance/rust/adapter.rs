//! The adapter of the Rust client for `client/conformance`, whose README describes the commands.
//!
//!     cargo build -p meridian-openfeature --example conformance
//!     client/conformance/run.py target/debug/meridian --language rust
#![allow(clippy::print_stdout, reason = "the protocol")]
#![allow(clippy::indexing_slicing, reason = "a missing field of a JSON value is null")]

use std::collections::HashMap;
use std::env;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_client::config::live::{LiveBuilder, State, Status};
use meridian_client::config::{Live, LiveGuard};
use meridian_client::{Client, Error, Kind, Options, Tls};
use meridian_openfeature::MeridianProvider;
use open_feature::provider::{FeatureProvider as _, ResolutionDetails};
use open_feature::{EvaluationContext, EvaluationErrorCode, EvaluationResult, StructValue};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tracing::field::{Field, Visit};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// The largest number of items that the check of `limits` accepts.
const ITEMS_MAX: i64 = 1_000;

#[derive(Serialize, Deserialize)]
struct Limits {
    max_items: i64,
    #[serde(default)]
    countries: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct Numbers {
    large: i64,
    ratio: f64,
    zero: f64,
    exponent: f64,
}

#[derive(Serialize, Deserialize)]
struct Credentials {
    user: String,
    password: String,
}

/// A live value of any type.
trait Followed: Send + Sync {
    /// The value and its revision.
    fn current(&self) -> (Value, i64);
    /// Reads the value as a program does.
    fn read(&self);
    fn status(&self) -> Status;
    fn changed(&self) -> BoxFuture<'_, (Value, i64)>;
}

fn json_of<T: Serialize>(value: &LiveGuard<T>) -> (Value, i64) {
    (serde_json::to_value(&**value).unwrap_or_default(), value.revision())
}

impl<T: Serialize + Send + Sync + 'static> Followed for Live<T> {
    fn current(&self) -> (Value, i64) {
        json_of(&self.get())
    }

    fn read(&self) {
        std::hint::black_box(self.get());
    }

    fn status(&self) -> Status {
        Self::status(self)
    }

    fn changed(&self) -> BoxFuture<'_, (Value, i64)> {
        async { json_of(&Self::changed(self).await) }.boxed()
    }
}

type AnyLive = Arc<dyn Followed>;

/// Opens a document. `default` is null if the program has none.
async fn open_as<T: Serialize + DeserializeOwned + Send + Sync + 'static>(
    opening: LiveBuilder<T>,
    default: &Value,
) -> Result<AnyLive, Error> {
    let opening = match serde_json::from_value(default.clone()) {
        Ok(default_value) if !default.is_null() => opening.or(default_value),
        _ => opening,
    };
    Ok(Arc::new(opening.await?))
}

async fn open_live(client: &Client, command: &Value) -> Result<AnyLive, Error> {
    let text = |name: &str| command[name].as_str().unwrap_or_default().to_owned();
    let mut configuration = client.config(text("application"));
    if command["environment"].is_string() {
        configuration = configuration.environment(text("environment"));
    }
    if command["region"].is_string() {
        configuration = configuration.region(text("region"));
    }
    if command["cache"].is_string() {
        configuration = configuration.cache(text("cache"));
    }
    let document = configuration.document(text("document"));
    let default = &command["default"];
    match &*text("type") {
        "limits" => {
            let check = |limits: &Limits| {
                if limits.max_items <= ITEMS_MAX { Ok(()) } else { Err("max_items is too large") }
            };
            open_as(document.live().check(check), default).await
        }
        "numbers" => open_as(document.live::<Numbers>(), default).await,
        "credentials" => open_as(document.live::<Credentials>(), default).await,
        _ => open_as(document.live::<Value>(), default).await,
    }
}

struct Opened {
    live: AnyLive,
    callbacks: JoinHandle<()>,
}

/// How callbacks behave.
#[derive(Default)]
struct Callbacks {
    sleep_ms: AtomicU64,
    fail: AtomicU64,
}

fn print(line: &Value) {
    println!("{line}");
}

fn failure(error: &Error) -> Value {
    let code = match (error.code(), error.kind()) {
        (_, Kind::NotAccepted) => "INVALID_DOCUMENT",
        (Some(code), _) => code,
        (None, _) => "UNAVAILABLE",
    };
    json!({"code": code, "message": error.to_string()})
}

fn state(status: &Status) -> &'static str {
    match status.state {
        State::Connected => "connected",
        State::Stale => "stale",
        State::FromCache => "from-cache",
        _ => "from-default",
    }
}

fn status(status: Status) -> Value {
    let rejected = status.rejected.as_ref();
    json!({
        "state": state(&status),
        "revision": status.revision,
        "rejected": rejected.map(|it| json!({"revision": it.revision, "path": it.path})),
        "rollout": status.rollout,
        "trouble": status.trouble.map(|error| error.to_string()),
        "cache_trouble": status.cache_trouble,
    })
}

fn variable(name: &str) -> Option<String> {
    env::var(format!("MERIDIAN_{name}")).ok()
}

/// The certificates in the files of the variables.
fn certificates() -> Option<Tls> {
    let file = |name: &str| variable(name).map(|path| std::fs::read(path).unwrap_or_default());
    let tls = Tls {
        ca: file("CACERT").unwrap_or_default(),
        identity: file("CERT").zip(file("KEY")),
        server_name: None,
    };
    (tls != Tls::default()).then_some(tls)
}

/// Uses new certificates soon after they are in the files, as programs do that run longer than the old ones are valid.
async fn follow_certificates(client: Client) {
    let mut used = certificates();
    while used.is_some() {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let found = certificates();
        // Files that are being replaced do not fit together yet.
        if found != used && found.as_ref().is_some_and(|tls| client.replace_tls(tls).is_ok()) {
            used = found;
        }
    }
}

fn client() -> Result<Client, Error> {
    let options = Options {
        tenant: variable("TENANT"),
        token: variable("TOKEN"),
        tls: certificates(),
        // Further connections are opened from time to time, and each has tasks, which `count` would count.
        connections: 1,
        ..Options::default()
    };
    let endpoints = variable("ENDPOINTS").unwrap_or_else(|| "http://127.0.0.1:2379".into());
    let client = Client::lazy(endpoints.split(','), options)?;
    match variable("TOKEN_FILE") {
        Some(file) => client.with_token_file(file),
        None => Ok(client),
    }
}

struct Adapter {
    client: Option<Client>,
    opened: HashMap<String, Opened>,
    /// All values, for callbacks that read another one.
    lives: Arc<Mutex<HashMap<String, AnyLive>>>,
    /// The flags of each application.
    flags: HashMap<String, MeridianProvider>,
    callbacks: Arc<Callbacks>,
}

impl Adapter {
    async fn open(&mut self, client: &Client, command: &Value) -> Value {
        let live = match open_live(client, command).await {
            Ok(live) => live,
            Err(error) => return failure(&error),
        };
        let id = command["id"].as_str().unwrap_or_default().to_owned();
        let beside = command["beside"].as_str().map(str::to_owned);
        let (name, behaviour) = (id.clone(), Arc::clone(&self.callbacks));
        let (followed, lives) = (Arc::clone(&live), Arc::clone(&self.lives));
        find(&lives).insert(id.clone(), Arc::clone(&live));
        let callbacks = tokio::spawn(async move {
            loop {
                let (value, revision) = followed.changed().await;
                let mut event =
                    json!({"event": "changed", "id": name, "value": value, "revision": revision});
                // It may be opened after this one.
                if let Some(beside) = beside.as_ref().and_then(|id| find(&lives).get(id).cloned()) {
                    event["beside"] = beside.current().0;
                }
                print(&event);
                if behaviour.fail.load(Ordering::Relaxed) != 0 {
                    tracing::error!("the callback failed");
                }
                let pause = behaviour.sleep_ms.load(Ordering::Relaxed);
                tokio::time::sleep(Duration::from_millis(pause)).await;
            }
        });
        let answer = json!({"state": state(&live.status())});
        self.opened.insert(id, Opened { live, callbacks });
        answer
    }

    async fn close(&mut self, id: Option<&str>) -> Value {
        let closed: Vec<Opened> = match id {
            Some(id) => self.opened.remove(id).into_iter().collect(),
            None => self.opened.drain().map(|(_, opened)| opened).collect(),
        };
        match id {
            Some(id) => drop(find(&self.lives).remove(id)),
            None => find(&self.lives).clear(),
        }
        for opened in closed {
            opened.callbacks.abort();
            let _ = opened.callbacks.await;
        }
        if let Some(client) = &self.client {
            let _ = tokio::time::timeout(Duration::from_secs(1), client.send_reports()).await;
        }
        if id.is_none() {
            self.flags.clear();
            self.client = None;
        }
        json!({})
    }

    async fn answer(&mut self, command: &Value) -> Value {
        let text = |name: &str| command[name].as_str().unwrap_or_default().to_owned();
        let name = text("command");
        if name == "close" {
            return self.close(command["id"].as_str()).await;
        }
        let live = self.opened.get(&text("id")).map(|opened| opened.live.clone());
        let client = self.client.clone();
        match (&*name, live, client) {
            ("open", _, Some(client)) => self.open(&client, command).await,
            ("get", Some(live), _) => {
                let began = Instant::now();
                for _ in 1..command["times"].as_u64().unwrap_or(1) {
                    live.read();
                }
                let (value, revision) = live.current();
                let seconds = began.elapsed().as_secs_f64();
                json!({"value": value, "revision": revision, "seconds": seconds})
            }
            ("status", Some(live), _) => status(live.status()),
            ("secret", _, Some(client)) => match client.secret_get(text("name")).await {
                Ok(secret) => {
                    let value = String::from_utf8_lossy(secret.value()).into_owned();
                    json!({"value": value, "shown": format!("{secret:?}")})
                }
                Err(error) => failure(&error),
            },
            ("flag", _, Some(client)) => self.flag(&client, command).await,
            ("callbacks", ..) => {
                let seconds = command["sleep"].as_f64().unwrap_or_default();
                self.callbacks.sleep_ms.store((seconds * 1e3) as u64, Ordering::Relaxed);
                let fail = command["fail"].as_bool().unwrap_or_default();
                self.callbacks.fail.store(fail.into(), Ordering::Relaxed);
                json!({})
            }
            ("count", ..) => json!({"tasks": tasks()}),
            ("clock", ..) => {
                let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                json!({"unix_ms": since.as_millis() as u64})
            }
            ("cycle", ..) => {
                let before = tasks();
                for _ in 0..command["times"].as_u64().unwrap_or(1) {
                    let Ok(client) = self::client() else {
                        return json!({"code": "UNAVAILABLE", "message": "cannot create a client"});
                    };
                    if let Err(error) = open_live(&client, command).await {
                        return failure(&error);
                    }
                }
                // Tasks end when they notice that their client was dropped.
                let ends = Instant::now() + Duration::from_secs(5);
                while tasks() > before && Instant::now() < ends {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                json!({"tasks": tasks()})
            }
            _ => json!({"unsupported": true}),
        }
    }
}

fn find(lives: &Mutex<HashMap<String, AnyLive>>) -> MutexGuard<'_, HashMap<String, AnyLive>> {
    lives.lock().unwrap_or_else(PoisonError::into_inner)
}

fn tasks() -> usize {
    tokio::runtime::Handle::current().metrics().num_alive_tasks()
}

/// The name that OpenFeature gives to an error.
fn error_name(code: &EvaluationErrorCode) -> &'static str {
    match code {
        EvaluationErrorCode::FlagNotFound => "FLAG_NOT_FOUND",
        EvaluationErrorCode::TypeMismatch => "TYPE_MISMATCH",
        EvaluationErrorCode::ParseError => "PARSE_ERROR",
        _ => "GENERAL",
    }
}

/// The answer for a flag: its value, or the default of the program with the reason.
fn evaluated<T>(
    result: EvaluationResult<ResolutionDetails<T>>,
    default: &Value,
    json: impl FnOnce(T) -> Value,
) -> Value {
    match result {
        Ok(found) => {
            let reason = found.reason.map(|reason| reason.to_string());
            json!({"value": json(found.value), "reason": reason, "error": null})
        }
        Err(error) => {
            json!({"value": default, "reason": "ERROR", "error": error_name(&error.code)})
        }
    }
}

fn structure(value: StructValue) -> Value {
    let fields = value.fields.into_iter();
    Value::Object(fields.map(|(name, value)| (name, any(value))).collect())
}

fn any(value: open_feature::Value) -> Value {
    match value {
        open_feature::Value::Bool(value) => value.into(),
        open_feature::Value::Int(value) => value.into(),
        open_feature::Value::Float(value) => value.into(),
        open_feature::Value::String(text) => text.into(),
        open_feature::Value::Array(elements) => elements.into_iter().map(any).collect(),
        open_feature::Value::Struct(value) => structure(value),
    }
}

fn context(given: &Value) -> EvaluationContext {
    let mut context = EvaluationContext::default();
    for (name, value) in given.as_object().into_iter().flatten() {
        let text = value.as_str().unwrap_or_default();
        context = match &**name {
            "targetingKey" => context.with_targeting_key(text),
            name => context.with_custom_field(name, text),
        };
    }
    context
}

impl Adapter {
    async fn flag(&mut self, client: &Client, command: &Value) -> Value {
        let text = |name: &str| command[name].as_str().unwrap_or_default().to_owned();
        let place = format!("{} {}", text("application"), text("environment"));
        if !self.flags.contains_key(&place) {
            let opening = client.flags(text("application")).environment(text("environment"));
            match opening.await {
                Ok(flags) => self.flags.insert(place.clone(), MeridianProvider::new(flags)),
                Err(error) => return failure(&error),
            };
        }
        let Some(provider) = self.flags.get(&place) else {
            return json!({});
        };
        let (name, default) = (text("name"), &command["default"]);
        let context = context(&command["context"]);
        match &*text("type") {
            "boolean" => {
                let found = provider.resolve_bool_value(&name, &context).await;
                evaluated(found, default, Value::from)
            }
            "string" => {
                let found = provider.resolve_string_value(&name, &context).await;
                evaluated(found, default, Value::from)
            }
            "number" => {
                let found = provider.resolve_float_value(&name, &context).await;
                evaluated(found, default, Value::from)
            }
            _ => {
                let found = provider.resolve_struct_value(&name, &context).await;
                evaluated(found, default, structure)
            }
        }
    }
}

/// Prints each line of the log as an event.
struct PrintedLog;

#[derive(Default)]
struct Fields(String);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        match field.name() {
            "message" => self.0.insert_str(0, &format!("{value:?} ")),
            name => self.0.push_str(&format!("{name}={value:?} ")),
        }
    }
}

impl<S: tracing::Subscriber> tracing_subscriber::Layer<S> for PrintedLog {
    fn on_event(&self, event: &tracing::Event<'_>, _: tracing_subscriber::layer::Context<'_, S>) {
        if !event.metadata().target().starts_with("meridian")
            && event.metadata().target() != "conformance"
        {
            return;
        }
        let level = match *event.metadata().level() {
            tracing::Level::ERROR => "error",
            tracing::Level::WARN => "warning",
            tracing::Level::INFO => "info",
            _ => "debug",
        };
        let mut fields = Fields::default();
        event.record(&mut fields);
        print(&json!({"event": "log", "level": level, "text": fields.0.trim()}));
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::registry().with(PrintedLog).init();
    let client = client()?;
    let certificates = tokio::spawn(follow_certificates(client.clone()));
    let mut adapter = Adapter {
        client: Some(client),
        opened: HashMap::new(),
        lives: Arc::default(),
        flags: HashMap::new(),
        callbacks: Arc::default(),
    };
    let (send, mut lines) = tokio::sync::mpsc::channel(16);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines().map_while(Result::ok) {
            if send.blocking_send(line).is_err() {
                return;
            }
        }
    });
    while let Some(line) = lines.recv().await {
        let command: Value = serde_json::from_str(&line)?;
        let mut answer = adapter.answer(&command).await;
        answer["n"] = command["n"].clone();
        print(&answer);
    }
    certificates.abort();
    adapter.close(None).await;
    Ok(())
}
