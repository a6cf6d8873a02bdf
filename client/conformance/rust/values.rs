//! Live values: documents and secrets, with their callbacks.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use meridian_client::config::live::{LiveBuilder, State, Status};
use meridian_client::config::{Live, LiveGuard};
use meridian_client::flags::Flags;
use meridian_client::secret::SecretValue;
use meridian_client::{Client, Error};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{configuration, print, text};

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
}

struct Typed<T> {
    live: Live<T>,
    show: fn(&T) -> Value,
}

impl<T: Send + Sync + 'static> Followed for Typed<T> {
    fn current(&self) -> (Value, i64) {
        let value = self.live.get();
        ((self.show)(&*value), value.revision())
    }

    fn read(&self) {
        std::hint::black_box(self.live.get());
    }

    fn status(&self) -> Status {
        self.live.status()
    }
}

/// How a callback behaves after it has written its line.
#[derive(Clone, Copy, Default)]
struct Behaviour {
    sleep: Duration,
    fails: bool,
}

/// The error of a callback that fails.
struct CallbackFailure;

#[derive(Default)]
struct Table {
    lives: HashMap<String, Arc<dyn Followed>>,
    /// For all values without a behaviour of their own.
    usual: Behaviour,
    behaviours: HashMap<String, Behaviour>,
    /// The flags that the callback of a value evaluates.
    flags: HashMap<String, Flags>,
}

/// The open values by their id. Callbacks have a clone.
#[derive(Clone, Default)]
pub struct Values(Arc<Mutex<Table>>);

fn show<T: Serialize>(value: &T) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}

fn show_secret(secret: &SecretValue) -> Value {
    String::from_utf8_lossy(secret.value()).into_owned().into()
}

impl Values {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn find(&self, id: &str) -> Option<Arc<dyn Followed>> {
        self.table().lives.get(id).cloned()
    }

    pub async fn open(&self, client: &Client, command: &Value) -> Result<Value, Error> {
        let document = configuration(client, command).document(text(command, "document"));
        match text(command, "type") {
            "limits" => {
                let check = |limits: &Limits| {
                    if limits.max_items <= ITEMS_MAX {
                        Ok(())
                    } else {
                        Err("max_items is too large")
                    }
                };
                self.open_as(document.live::<Limits>().check(check), command).await
            }
            "numbers" => self.open_as(document.live::<Numbers>(), command).await,
            "credentials" => self.open_as(document.live::<Credentials>(), command).await,
            _ => self.open_as(document.live::<Value>(), command).await,
        }
    }

    async fn open_as<T: Serialize + DeserializeOwned + Send + Sync + 'static>(
        &self,
        opening: LiveBuilder<T>,
        command: &Value,
    ) -> Result<Value, Error> {
        let opening = match serde_json::from_value(command["default"].clone()) {
            Ok(default) if !command["default"].is_null() => opening.or(default),
            _ => opening,
        };
        self.add(opening, show::<T>, command).await
    }

    pub async fn open_secret(&self, client: &Client, command: &Value) -> Result<Value, Error> {
        let mut opening = client.secret_live(text(command, "name"));
        if let Some(folder) = command["cache"].as_str() {
            opening = opening.cache(folder);
        }
        self.add(opening, show_secret, command).await
    }

    async fn add<T: Send + Sync + 'static>(
        &self,
        opening: LiveBuilder<T>,
        show: fn(&T) -> Value,
        command: &Value,
    ) -> Result<Value, Error> {
        let (values, opened_by) = (self.clone(), command.clone());
        let opening = opening.on_change(move |value: LiveGuard<T>| {
            let behaviour = values.changed(&opened_by, &show(&*value), value.revision());
            async move {
                tokio::time::sleep(behaviour.sleep).await;
                if behaviour.fails { Err(CallbackFailure) } else { Ok(()) }
            }
        });
        let live = opening.await?;
        let answer = json!({"state": state(&live.status())});
        self.table().lives.insert(text(command, "id").into(), Arc::new(Typed { live, show }));
        Ok(answer)
    }

    /// Writes the line of a callback, and returns how it continues.
    fn changed(&self, opened_by: &Value, value: &Value, revision: i64) -> Behaviour {
        let id = text(opened_by, "id");
        // Before the line, after which the next command can change it.
        let behaviour = {
            let table = self.table();
            table.behaviours.get(id).copied().unwrap_or(table.usual)
        };
        let mut event = json!({"event": "changed", "id": id, "value": value, "revision": revision});
        // It may be opened after this one.
        if let Some(beside) = opened_by["beside"].as_str().and_then(|id| self.find(id)) {
            event["beside"] = beside.current().0;
        }
        if let Some(flags) = self.table().flags.get(id) {
            event["beside_flag"] = flags.boolean(text(opened_by, "beside_flag"), false).into();
        }
        print(&event);
        behaviour
    }

    /// Keeps the flags for a value that a command opens with `beside_flag`.
    pub fn set_flags(&self, command: &Value, flags: Flags) {
        if command["beside_flag"].is_string() {
            self.table().flags.insert(text(command, "id").into(), flags);
        }
    }

    pub fn set_behaviour(&self, command: &Value) {
        let behaviour = Behaviour {
            sleep: Duration::from_secs_f64(command["sleep"].as_f64().unwrap_or_default()),
            fails: command["fail"].as_bool().unwrap_or_default(),
        };
        let mut table = self.table();
        if let Some(id) = command["id"].as_str() {
            table.behaviours.insert(id.into(), behaviour);
        } else {
            table.usual = behaviour;
            table.behaviours.clear();
        }
    }

    pub fn get(&self, command: &Value) -> Option<Value> {
        let live = self.find(text(command, "id"))?;
        let began = Instant::now();
        for _ in 1..command["times"].as_u64().unwrap_or(1) {
            live.read();
        }
        let (value, revision) = live.current();
        let seconds = began.elapsed().as_secs_f64();
        Some(json!({"value": value, "revision": revision, "seconds": seconds}))
    }

    pub fn status(&self, command: &Value) -> Option<Value> {
        let status = self.find(text(command, "id"))?.status();
        let rejected = status.rejected.as_ref().zip(status.rejected_pointer.as_ref());
        Some(json!({
            "state": state(&status),
            "revision": status.revision,
            "rejected": rejected.map(|(it, path)| json!({"revision": it.revision, "path": path})),
            "rollout": status.rollout,
            "trouble": status.trouble.as_ref().map(ToString::to_string),
            "cache_trouble": status.cache_trouble,
        }))
    }

    /// Closes one value, or all.
    pub fn close(&self, id: Option<&str>) {
        let mut table = self.table();
        let is_kept = |known: &String| id.is_some_and(|id| id != known);
        table.lives.retain(|known, _| is_kept(known));
        table.flags.retain(|known, _| is_kept(known));
    }
}

fn state(status: &Status) -> &'static str {
    match status.state {
        State::Connected => "connected",
        State::Stale => "stale",
        State::FromCache => "from-cache",
        _ => "from-default",
    }
}
