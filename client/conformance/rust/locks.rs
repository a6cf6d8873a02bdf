//! Locks and leaderships that the adapter holds.

use std::sync::Arc;
use std::time::Duration;

use meridian_client::{Client, Compare, Error, Leadership, Lock};
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::{print, text};

enum Claim {
    Lock(Lock),
    Leadership(Leadership),
}

/// A lock or a leadership, and the task that reports its loss.
pub struct Holder {
    claim: Arc<Claim>,
    task: JoinHandle<()>,
    pub token: i64,
    pub held: Compare,
}

impl Holder {
    /// Waits for the lock of a `lock` command, or the leadership of a `campaign`.
    pub async fn acquire(client: &Client, command: &Value) -> Result<Self, Error> {
        let name = text(command, "key");
        let ttl = Duration::from_secs_f64(command["ttl"].as_f64().unwrap_or(60.0));
        let (token, held, claim) = if command["command"] == "lock" {
            let lock = client.lock(name).ttl(ttl).acquire().await?;
            (lock.token(), lock.held(), Claim::Lock(lock))
        } else {
            let won = client.election(name).ttl(ttl).campaign(text(command, "value")).await?;
            (won.token(), won.held(), Claim::Leadership(won))
        };

        let claim = Arc::new(claim);
        let (watched, event) = (claim.clone(), json!({"event": "lock_lost", "id": command["id"]}));
        let task = tokio::spawn(async move {
            match &*watched {
                Claim::Lock(lock) => lock.lost().await,
                Claim::Leadership(leadership) => leadership.lost().await,
            };
            print(&event);
        });
        Ok(Self { claim, task, token, held })
    }

    pub async fn proclaim(&self, value: &str) -> Result<Value, Error> {
        match &*self.claim {
            Claim::Leadership(leadership) => leadership.proclaim(value).await.map(|_| json!({})),
            Claim::Lock(_) => Ok(json!({"unsupported": true})),
        }
    }

    pub async fn release(self) -> Result<(), Error> {
        self.task.abort();
        let _ = self.task.await;
        match Arc::into_inner(self.claim) {
            Some(Claim::Lock(lock)) => lock.unlock().await,
            Some(Claim::Leadership(leadership)) => leadership.resign().await,
            None => Ok(()),
        }
    }
}

/// Starts a task that writes the leaders of an election.
pub fn observe(client: &Client, command: &Value) -> JoinHandle<()> {
    let (mut leaders, id) =
        (client.election(text(command, "key")).observe(), command["id"].clone());
    tokio::spawn(async move {
        while let Ok(leader) = leaders.next().await {
            let value = String::from_utf8_lossy(&leader.value);
            print(&json!({"event": "leader", "id": id, "value": value}));
        }
    })
}
