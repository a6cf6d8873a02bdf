//! Keys: reads, writes, live maps, watches, leases and registrations.

use std::collections::HashMap;
use std::time::Duration;

use meridian_client::{
    Client, Error, Event, KeyValue, Keys, Lease, LiveKeys, Registration, RegistrationState,
};
use serde_json::{Map, Value, json};
use tokio::task::JoinHandle;

use crate::locks::{self, Holder};
use crate::{print, ranges, text};

/// What a command has opened. Tasks write its events.
enum Opened {
    Map(LiveKeys, JoinHandle<()>),
    Lease(Lease, JoinHandle<()>),
    /// A lease without renewal, which stays when it is closed.
    Expiring(Lease),
    Registration(Registration),
    Holder(Holder),
    /// A watch or an observer of an election.
    Task(JoinHandle<()>),
}

/// Everything that is open, by its id.
#[derive(Default)]
pub struct Store(HashMap<String, Opened>);

fn shown(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub fn entry(kv: &KeyValue) -> Value {
    let (key, value) = (shown(&kv.key), shown(&kv.value));
    json!({"key": key, "value": value, "revision": kv.mod_revision, "version": kv.version})
}

fn batch_line(id: &str, events: &[Event], revision: i64, reset: bool) -> Value {
    let events = events.iter().map(|event| {
        let (kind, value, previous) = match event {
            Event::Put { kv, prev_kv } => ("put", Some(shown(&kv.value)), prev_kv),
            Event::Delete { prev_kv, .. } => ("delete", None, prev_kv),
        };
        json!({
            "type": kind,
            "key": shown(event.key()),
            "value": value,
            "previous": previous.as_ref().map(|kv| shown(&kv.value)),
            "revision": event.revision(),
        })
    });
    let events: Vec<Value> = events.collect();
    json!({"event": "keys", "id": id, "revision": revision, "reset": reset, "events": events})
}

fn ttl(command: &Value) -> Duration {
    Duration::from_secs_f64(command["ttl"].as_f64().unwrap_or_default())
}

impl Store {
    /// Answers a command about keys, and all others as unsupported.
    pub async fn answer(&mut self, client: &Client, command: &Value) -> Result<Value, Error> {
        let (key, value) = (text(command, "key"), text(command, "value"));
        let is_prefix = command["prefix"].as_bool().unwrap_or_default();
        Ok(match text(command, "command") {
            "kv_get" => {
                let found = client.get(key).await?;
                json!({"entry": found.as_ref().map(entry)})
            }
            "kv_put" => {
                let lease = match self.0.get(text(command, "lease")) {
                    Some(Opened::Lease(lease, _) | Opened::Expiring(lease)) => lease.id(),
                    _ if command["ttl"].is_number() => client.grant(ttl(command)).await?.id(),
                    _ => 0,
                };
                let written = client.put(key, value).lease(lease).await?;
                json!({"revision": written.revision})
            }
            "kv_delete" => {
                let deleted = if is_prefix {
                    client.delete_prefix(key).await
                } else {
                    client.delete(key).await
                };
                let count = deleted?.count;
                json!({"deleted": count})
            }
            "kv_list" => list(client, key, command["page"].as_i64().unwrap_or(1_000)).await?,
            "kv_range" => ranges::range(client, command).await?,
            "kv_count" => ranges::count(client, command).await?,
            "kv_swap" => {
                let expected = command["expected"].as_i64().unwrap_or_default();
                let swap = client.compare_and_swap(key, expected, value).await?;
                json!({"swapped": swap.swapped})
            }
            "watch" => {
                let keys = if is_prefix { Keys::prefix(key) } else { Keys::one(key) };
                let mut opening = client.live_keys(keys);
                if let Some(folder) = command["cache"].as_str() {
                    opening = opening.cache(folder);
                }
                self.watch(text(command, "id").into(), opening.await?)
            }
            "keys" => self.content(text(command, "id")),
            "lease" if command["renew"] == false => {
                self.add(command, Opened::Expiring(client.grant(ttl(command)).await?))
            }
            "lease" => self.keep(text(command, "id").into(), client.grant(ttl(command)).await?),
            "register" => {
                let registration = client.register(key, value, ttl(command)).await?;
                self.add(command, Opened::Registration(registration))
            }
            "registration" => self.registration(text(command, "id")),
            "watch_after" => self.add(command, Opened::Task(watch_after(client, command).await?)),
            _ => self.answer_about_locks(client, command).await?,
        })
    }

    async fn answer_about_locks(
        &mut self,
        client: &Client,
        command: &Value,
    ) -> Result<Value, Error> {
        let unsupported = json!({"unsupported": true});
        Ok(match text(command, "command") {
            "lock" | "campaign" if command["timeout"].is_null() => {
                let holder = Holder::acquire(client, command).await?;
                let token = holder.token;
                self.add(command, Opened::Holder(holder));
                json!({"token": token})
            }
            "proclaim" => match self.holder(command) {
                Some(holder) => holder.proclaim(text(command, "value")).await?,
                None => unsupported,
            },
            "leader" => {
                let leader = client.election(text(command, "key")).leader().await?;
                json!({"entry": leader.as_ref().map(entry)})
            }
            "observe" => self.add(command, Opened::Task(locks::observe(client, command))),
            "kv_transaction" => {
                // The adapter has only the condition `held`.
                let when = command["when"].as_array().into_iter().flatten();
                match when.map(|given| Some(self.holder(given)?.held.clone())).collect() {
                    Some(conditions) => ranges::transaction(client, conditions, command).await?,
                    None => unsupported,
                }
            }
            _ => unsupported,
        })
    }

    fn add(&mut self, command: &Value, opened: Opened) -> Value {
        self.0.insert(text(command, "id").into(), opened);
        json!({})
    }

    fn holder(&self, command: &Value) -> Option<&Holder> {
        match self.0.get(text(command, "id"))? {
            Opened::Holder(holder) => Some(holder),
            _ => None,
        }
    }

    fn watch(&mut self, id: String, map: LiveKeys) -> Value {
        let answer = json!({"revision": map.status().revision});
        let (name, mut batches) = (id.clone(), map.batches());
        let task = tokio::spawn(async move {
            loop {
                let batch = batches.next().await;
                print(&batch_line(&name, &batch.events, batch.revision, batch.reset.is_some()));
            }
        });
        self.0.insert(id, Opened::Map(map, task));
        answer
    }

    fn content(&self, id: &str) -> Value {
        let Some(Opened::Map(map, _)) = self.0.get(id) else {
            return json!({"unsupported": true});
        };
        let (keys, trouble) = (map.snapshot(), map.status().trouble.map(|it| it.to_string()));
        let entries = keys.entries().map(|kv| (shown(&kv.key), Value::from(shown(&kv.value))));
        let entries: Map<String, Value> = entries.collect();
        let state = if trouble.is_some() { "stale" } else { "connected" };
        json!({"entries": entries, "revision": keys.revision(), "state": state, "trouble": trouble})
    }

    fn registration(&self, id: &str) -> Value {
        let Some(Opened::Registration(registration)) = self.0.get(id) else {
            return json!({"unsupported": true});
        };
        let state = match registration.state() {
            RegistrationState::Registered => "registered",
            RegistrationState::Taken => "taken",
            _ => "waiting",
        };
        json!({"state": state, "trouble": registration.trouble().map(|error| error.to_string())})
    }

    fn keep(&mut self, id: String, lease: Lease) -> Value {
        let (event, renewals) = (json!({"event": "lease_lost", "id": id}), lease.keep_alive());
        let task = tokio::spawn(async move {
            renewals.lost().await;
            print(&event);
        });
        self.0.insert(id, Opened::Lease(lease, task));
        json!({})
    }

    /// Closes what has this id, or everything. Without a member, leases expire.
    pub async fn close(&mut self, id: Option<&str>) {
        let closed: Vec<Opened> = match id {
            Some(id) => self.0.remove(id).into_iter().collect(),
            None => std::mem::take(&mut self.0).into_values().collect(),
        };
        let all = futures::future::join_all(closed.into_iter().map(end));
        let _ = tokio::time::timeout(Duration::from_secs(2), all).await;
    }
}

async fn end(opened: Opened) {
    match opened {
        Opened::Expiring(_) => {}
        Opened::Holder(holder) => {
            let _ = holder.release().await;
        }
        Opened::Map(_, task) | Opened::Task(task) => {
            task.abort();
            let _ = task.await;
        }
        Opened::Lease(lease, task) => {
            task.abort();
            let _ = lease.revoke().await;
        }
        Opened::Registration(registration) => {
            let _ = registration.close().await;
        }
    }
}

/// Starts a task that writes the batches of a watch.
async fn watch_after(client: &Client, command: &Value) -> Result<JoinHandle<()>, Error> {
    let first = command["revision"].as_i64().unwrap_or_default() + 1;
    let opening = client.watch(ranges::selected(command)).start_revision(first);
    let mut watch = if command["previous"] == true { opening.prev_kv() } else { opening }.await?;

    let id = text(command, "id").to_owned();
    Ok(tokio::spawn(async move {
        while let Some(Ok(changes)) = watch.next().await {
            print(&batch_line(&id, &changes.events, changes.revision, false));
        }
    }))
}

async fn list(client: &Client, prefix: &str, size: i64) -> Result<Value, Error> {
    let mut pages = client.pages(Keys::prefix(prefix)).size(size);
    let mut entries = vec![];
    while let Some(page) = pages.next().await? {
        entries.extend(page.iter().map(entry));
    }
    Ok(json!({"entries": entries}))
}
