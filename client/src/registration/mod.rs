//! Registrations: a key that exists as long as this program runs, for service discovery.
//!
//! ```text
//!   Registration --wish--> the task of the key --writes it whenever it is absent--> members
//!        ^                   |      ^    ^
//!        '----- progress ----'      |    '-- the watch of the key
//!                                   '-- one lease for all keys of the client with the same time to live
//! ```
//!
//! The key decides who is registered. A key on the lease of another process is left alone until it disappears.

mod key;
mod leases;
mod task;

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;

use self::key::Owner;
use self::leases::{LeaseState, Leases};
use crate::connect::{Client, START_PATIENCE};
use crate::error::{Error, Result};

const OPERATION: &str = "register";

/// Whether the key of a registration is that of this program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RegistrationState {
    /// The key is written, and a member has renewed its lease within the time to live.
    Registered,
    /// Another process has registered the key. This one writes it as soon as it disappears.
    Taken,
    /// No member answers, or the key is not written yet. The client keeps trying.
    Waiting,
}

/// Keeps a key present. Dropping it removes the key in the background; [`Registration::close`] waits for that.
#[must_use = "the key is removed when the registration is dropped"]
pub struct Registration {
    /// The number of its wish.
    number: u64,
    channels: Channels,
}

/// What the program wants for a key. Numbers increase.
#[derive(Clone)]
struct Wish {
    number: u64,
    /// The registration that may close the key: the latest one.
    registration: u64,
    /// The value and its time to live. `None`: the key is to be removed.
    content: Option<(Bytes, Duration)>,
}

/// The result of the last attempt of a task.
#[derive(Clone, Default)]
struct Progress {
    /// The number of the wish.
    number: u64,
    /// Who has the key, and the lease of this program. `None` if that is not known.
    owner: Option<(Owner, watch::Receiver<LeaseState>)>,
    trouble: Option<Error>,
}

/// Connects the registrations of a key with its task.
#[derive(Clone)]
struct Channels {
    wish: watch::Sender<Wish>,
    progress: watch::Receiver<Progress>,
}

/// The registered keys of a client.
#[derive(Default)]
struct Registry {
    keys: Mutex<HashMap<Bytes, Channels>>,
    leases: Leases,
}

impl Client {
    /// Keeps a key present while the program runs: it is written again whenever it is absent. If the program dies, the key disappears
    /// after `ttl`. A key that another process has registered is left alone until it disappears.
    ///
    /// Returns after the first attempt, or after two seconds without a member; [`Registration::state`] has the result. Fails only for
    /// permanent reasons, such as a missing permission. Registering a key again in the same client replaces its value, and only the
    /// later registration removes the key.
    pub async fn register(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        ttl: Duration,
    ) -> Result<Registration> {
        let registry = self.shared(|_| Registry::default());
        let (registration, before) =
            registry.add(self, key.into().into(), value.into().into(), ttl);
        let first = tokio::time::timeout(START_PATIENCE, registration.result(registration.number));
        match first.await {
            Ok(Err(error)) if error.is_permanent() => {
                if let Some(before) = before {
                    registration.replace_wish(|number| Wish { number, ..before });
                }
                Err(error)
            }
            _ => Ok(registration),
        }
    }
}

impl Registry {
    fn keys(&self) -> MutexGuard<'_, HashMap<Bytes, Channels>> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes a wish to the task of its key, which is started if necessary. Also returns the wish before it.
    fn add(
        &self,
        client: &Client,
        key: Bytes,
        value: Bytes,
        ttl: Duration,
    ) -> (Registration, Option<Wish>) {
        let mut keys = self.keys();
        let mut wish = Wish { number: 1, registration: 1, content: Some((value, ttl)) };
        // A task also ends with its runtime.
        if let Some(channels) = keys.get(&key).filter(|channels| !channels.wish.is_closed()) {
            let mut number = 0;
            channels.wish.send_modify(|current| {
                number = current.number + 1;
                (wish.number, wish.registration) = (number, number);
                std::mem::swap(current, &mut wish);
            });
            return (Registration { number, channels: channels.clone() }, Some(wish));
        }
        let ((wish, wishes), (reports, progress)) =
            (watch::channel(wish), watch::channel(Progress::default()));
        let channels = Channels { wish, progress };
        keys.insert(key.clone(), channels.clone());
        drop(keys);
        meridian_runtime::task::spawn(task::run(client.clone(), key, wishes, reports));
        (Registration { number: 1, channels }, None)
    }

    /// Forgets a key that was removed. Returns false if it was registered again meanwhile.
    fn forget(&self, key: &Bytes, wishes: &watch::Receiver<Wish>) -> bool {
        let mut keys = self.keys();
        let is_ended = wishes.borrow().content.is_none();
        if is_ended {
            keys.remove(key);
        }
        is_ended
    }
}

impl Registration {
    /// Whether the key is that of this program now. Sends no request.
    pub fn state(&self) -> RegistrationState {
        let progress = self.channels.progress.borrow();
        let Some((owner, lease)) = &progress.owner else {
            return RegistrationState::Waiting;
        };
        match (*owner, lease.borrow().confirmed_id()) {
            (Owner::This { lease }, Some(confirmed)) if lease == confirmed => {
                RegistrationState::Registered
            }
            (Owner::Other, Some(_)) => RegistrationState::Taken,
            _ => RegistrationState::Waiting,
        }
    }

    /// Why the last attempt to write the key or to renew its lease has failed. `None` if it has not.
    pub fn trouble(&self) -> Option<Error> {
        let progress = self.channels.progress.borrow();
        let of_lease = || progress.owner.as_ref()?.1.borrow().trouble.clone();
        progress.trouble.clone().or_else(of_lease)
    }

    /// Removes the key, unless another process or a later registration has it. After an error, it disappears within its time to live.
    pub async fn close(self) -> Result<()> {
        match self.end() {
            Some(number) => self.result(number).await,
            None => Ok(()),
        }
    }

    /// Asks the task to remove the key. Returns the number of this wish.
    fn end(&self) -> Option<u64> {
        self.replace_wish(|number| Wish { number, registration: 0, content: None })
    }

    /// Replaces the wish of this registration, unless a later one has. Returns the number of the new wish.
    fn replace_wish(&self, next: impl FnOnce(u64) -> Wish) -> Option<u64> {
        let mut replaced = None;
        self.channels.wish.send_if_modified(|wish| {
            if wish.registration == self.number {
                *wish = next(wish.number + 1);
                replaced = Some(wish.number);
            }
            replaced.is_some()
        });
        replaced
    }

    /// Waits for the first attempt for a wish, or for a later wish.
    async fn result(&self, number: u64) -> Result<()> {
        let mut progress = self.channels.progress.clone();
        let reached = progress.wait_for(|progress| progress.number >= number).await;
        let reached = reached.map_err(|_| Error::lost(OPERATION, "the runtime was shut down"))?;
        reached.trouble.clone().filter(|_| reached.number == number).map_or(Ok(()), Err)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.end();
    }
}

impl std::fmt::Debug for Registration {
    /// Omits the value.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Registration").field("state", &self.state()).finish_non_exhaustive()
    }
}
