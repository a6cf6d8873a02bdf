//! Hashing and verification of passwords, on separate threads.
//!
//! ```text
//!   login --same user and password as another?--> shares its verification --------------------+
//!     '-- no: queue per tenant, round robin --> threads, at most half the cores -------------> result
//! ```
//!
//! Argon2id with 19 MiB, two passes and one lane (the minimum recommended by OWASP). The number of threads limits the
//! concurrent hashes and thereby the memory. This is the only expensive work that unauthenticated clients can cause,
//! and it must not affect authenticated ones. A login is rejected only if its queue is full. The threads are started
//! with the first login.
//!
//! The threads have the usual priority, because logins would otherwise time out on a busy host. Guesses are limited by their share
//! instead. A thread pauses after a wrong password, so they get about half of its time. A queue that is flooded with them is served
//! only once in [`FLOOD_PAUSE`]: its logins are late anyway, and more work for them would only slow down other tenants.
//!
//! Services often log in with one account from many processes at once, after a restart or when their sessions expire
//! together. Such logins share one verification, whether it is waiting or running. They are recognised by a keyed hash,
//! so that passwords are not compared with each other.
//!
//! The queues of the tenants are served in turn, so a flood of logins to one tenant does not block another. For each
//! user, at most [`QUEUE_PER_USER`] different passwords wait in a queue, so guesses for one user do not block the others of
//! the tenant.
//!
//! The verification takes the same time whether the user exists or not.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use argon2::{Algorithm, Argon2, Params, Version};
use meridian_store::name::TenantId;
use parking_lot::{Condvar, Mutex};
use sha2::{Digest, Sha256};
use tokio::sync::oneshot;

/// Maximum number of waiting verifications and hashes over all tenants.
pub const QUEUE_MAX: usize = 1024;
/// Maximum per tenant: some seconds of work for one thread, which is as long as a request may wait.
pub const QUEUE_PER_TENANT: usize = 256;
/// Maximum per user. Only different passwords count.
pub const QUEUE_PER_USER: usize = 4;
/// Maximum number of logins that share a verification.
pub const SHARED_LOGINS_MAX: usize = 4096;
/// Maximum length of a password in bytes.
pub const BYTES_MAX: usize = 1024;
/// Memory of a hash in KiB.
const MEMORY_KIB: u32 = 19 * 1024;
/// Number of passes.
const PASSES: u32 = 2;
/// The longest pause after a wrong password. A slower verification has already shared its core.
const PAUSE_MAX: Duration = Duration::from_millis(50);
/// A queue of this length is flooded: if its passwords are wrong, the last one waits longer than a request may.
const FLOODED: usize = QUEUE_PER_TENANT * 3 / 4;
/// How long flooded queues wait after a wrong password in one of them.
const FLOOD_PAUSE: Duration = Duration::from_millis(500);
/// The hash that is verified for unknown users. No known password matches it.
const DUMMY_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$bWVyaWRpYW4tbm9ib2R5cw$\
                       0Q5dE0q1Yk1V3nq0yq4t8m9b2c7l6k5j4h3g2f1e0dA";

/// Why a password was not verified or hashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordError {
    /// The queue is full.
    Full,
    /// The threads have stopped, or the library returned an error.
    Broken,
}

/// The result of a verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verified {
    /// Whether the password is correct.
    pub is_correct: bool,
    /// Whether this is the first of the logins that shared the verification. A wrong password counts as one failure,
    /// regardless of how many logins shared it.
    pub is_first: bool,
}

/// The threads and their queues. Nothing is started before the first login.
pub struct Passwords {
    queues: OnceLock<Arc<Queues>>,
    /// Random key for hashes of passwords, so that they are useless outside of this process.
    key: [u8; 32],
}

impl Default for Passwords {
    fn default() -> Self {
        Self { queues: OnceLock::new(), key: rand::random() }
    }
}

/// The owner of a password, which determines the queue.
#[derive(Clone, Copy, Debug)]
pub struct Owner<'a> {
    /// The tenant.
    pub tenant: TenantId,
    /// The user name, whether the user exists or not. `None` when a new password is hashed.
    pub user: Option<&'a str>,
}

type Job = Box<dyn FnOnce(&Queues) + Send>;
/// Keyed hash of a user, or of a user and a password.
type Sum = [u8; 32];

/// A login that waits for a verification.
struct Login {
    /// Whether the login is still allowed when its verification starts.
    may_log_in: Box<dyn Fn() -> bool + Send>,
    result: oneshot::Sender<Result<Option<Verified>, PasswordError>>,
}

/// The queues of all tenants.
#[derive(Default)]
struct Queues {
    waiting: Mutex<Waiting>,
    job_added: Condvar,
}

#[derive(Default)]
struct Waiting {
    /// The queue that is served next is the first. Empty queues are removed.
    queues: VecDeque<(TenantId, VecDeque<(Option<Sum>, Job)>)>,
    count: usize,
    /// The logins of each waiting or running verification.
    logins: HashMap<Sum, Vec<Login>>,
    /// Until when flooded queues are not served.
    floods_wait_until: Option<Instant>,
    closed: bool,
}

impl Waiting {
    /// Whether all further requests of the tenant would be rejected.
    fn is_full(&self, tenant: TenantId) -> bool {
        let queue = self.queues.iter().find(|(of, _)| *of == tenant);
        self.count >= QUEUE_MAX || queue.is_some_and(|(_, line)| line.len() >= QUEUE_PER_TENANT)
    }

    fn push(&mut self, tenant: TenantId, user: Option<Sum>, job: Job) -> Result<(), PasswordError> {
        if self.count >= QUEUE_MAX {
            return Err(PasswordError::Full);
        }
        let queue = self.queues.iter_mut().find(|(of, _)| *of == tenant);
        if let Some((_, line)) = queue {
            let same = line.iter().filter(|(of, _)| user.is_some() && *of == user);
            let same = same.count();
            if line.len() >= QUEUE_PER_TENANT || same >= QUEUE_PER_USER {
                return Err(PasswordError::Full);
            }
            line.push_back((user, job));
        } else {
            self.queues.push_back((tenant, VecDeque::from([(user, job)])));
        }
        self.count += 1;
        Ok(())
    }

    fn record_wrong_password(&mut self, tenant: TenantId, now: Instant) {
        if self.queues.iter().any(|(of, line)| *of == tenant && line.len() >= FLOODED) {
            self.floods_wait_until = Some(now + FLOOD_PAUSE);
        }
    }

    /// Removes the next job. Its tenant then waits for the others.
    fn pop(&mut self, now: Instant) -> Option<Job> {
        self.floods_wait_until.take_if(|until| *until <= now);
        let floods_wait = self.floods_wait_until.is_some();
        let next = self.queues.iter().position(|(_, line)| !floods_wait || line.len() < FLOODED)?;
        let (tenant, mut line) = self.queues.remove(next)?;
        let (_, job) = line.pop_front()?;
        if !line.is_empty() {
            self.queues.push_back((tenant, line));
        }
        self.count -= 1;
        Some(job)
    }
}

impl Drop for Passwords {
    fn drop(&mut self) {
        if let Some(lines) = self.queues.get() {
            lines.waiting.lock().closed = true;
            lines.job_added.notify_all();
        }
    }
}

impl Passwords {
    /// Hashes a new password for storage.
    pub async fn hash(
        &self,
        owner: Owner<'_>,
        password: String,
    ) -> Result<Box<str>, PasswordError> {
        self.run(owner, move || {
            let salt = rand::random::<[u8; 16]>();
            let hash = argon2()?.hash_password_with_salt(password.as_bytes(), &salt);
            Ok(hash.map_err(|_| PasswordError::Broken)?.to_string().into())
        })
        .await
    }

    /// Whether a login to the tenant would be rejected now, regardless of the user. This check is cheap, which matters
    /// during a flood of logins.
    pub fn is_full(&self, tenant: TenantId) -> bool {
        let lines = self.queues.get();
        lines.is_some_and(|lines| lines.waiting.lock().is_full(tenant))
    }

    /// Verifies a password. `stored_hash` is the stored hash, or `None` if the user does not exist or has no password.
    ///
    /// `may_log_in` is called again when the verification starts. If it returns false, the result is `None`.
    pub async fn verify(
        &self,
        owner: Owner<'_>,
        password: String,
        stored_hash: Option<Box<str>>,
        may_log_in: impl Fn() -> bool + Send + 'static,
    ) -> Result<Option<Verified>, PasswordError> {
        let user = self.user(owner);
        let sum = self.sum(&[
            user.as_ref().map_or(&[], |user| &user[..]),
            stored_hash.as_deref().unwrap_or_default().as_bytes(),
            password.as_bytes(),
        ]);
        let (done, answer) = oneshot::channel();
        let login = Login { may_log_in: Box::new(may_log_in), result: done };
        let lines = self.queues.get_or_init(start);
        {
            let mut waiting = lines.waiting.lock();
            match waiting.logins.get_mut(&sum) {
                Some(others) if others.len() >= SHARED_LOGINS_MAX => {
                    return Err(PasswordError::Full);
                }
                Some(others) => others.push(login),
                None => {
                    let tenant = owner.tenant;
                    let job = Box::new(move |lines: &Queues| {
                        lines.verify_for(tenant, &sum, &password, stored_hash.as_deref());
                    });
                    waiting.push(owner.tenant, user, job)?;
                    waiting.logins.insert(sum, vec![login]);
                }
            }
        }
        lines.job_added.notify_one();
        answer.await.unwrap_or(Err(PasswordError::Broken))
    }

    pub(super) async fn run<T: Send + 'static>(
        &self,
        owner: Owner<'_>,
        work: impl FnOnce() -> Result<T, PasswordError> + Send + 'static,
    ) -> Result<T, PasswordError> {
        let (done, answer) = oneshot::channel();
        let job: Job = Box::new(move |_| {
            // Skip the work if the caller no longer waits.
            if !done.is_closed() {
                let _ = done.send(work());
            }
        });
        let lines = self.queues.get_or_init(start);
        lines.waiting.lock().push(owner.tenant, self.user(owner), job)?;
        lines.job_added.notify_one();
        answer.await.unwrap_or(Err(PasswordError::Broken))
    }

    fn user(&self, owner: Owner<'_>) -> Option<Sum> {
        let tenant = owner.tenant.0.to_be_bytes();
        owner.user.map(|user| self.sum(&[&tenant, user.as_bytes()]))
    }

    fn sum(&self, parts: &[&[u8]]) -> Sum {
        let mut sum = Sha256::new_with_prefix(self.key);
        for part in parts {
            sum.update((part.len() as u64).to_be_bytes());
            sum.update(part);
        }
        sum.finalize().into()
    }
}

impl Queues {
    /// Verifies a password for all logins that wait for it, including those that arrive during the verification.
    fn verify_for(&self, tenant: TenantId, sum: &Sum, password: &str, stored_hash: Option<&str>) {
        {
            let mut waiting = self.waiting.lock();
            let logins = waiting.logins.remove(sum).unwrap_or_default();
            // Skip the work if no caller waits any longer.
            let logins = logins.into_iter().filter(|login| !login.result.is_closed());
            let (allowed, rejected): (Vec<_>, Vec<_>) =
                logins.partition(|login| (login.may_log_in)());
            for login in rejected {
                let _ = login.result.send(Ok(None));
            }
            if allowed.is_empty() {
                return;
            }
            waiting.logins.insert(*sum, allowed);
        }
        let began = Instant::now();
        let fits = matches_hash(password, stored_hash);
        let logins = self.waiting.lock().logins.remove(sum);
        for (number, login) in logins.into_iter().flatten().enumerate() {
            let is_first = number == 0;
            let verified = fits.map(|fits| Some(Verified { is_correct: fits, is_first }));
            let _ = login.result.send(verified);
        }
        if fits != Ok(true) {
            self.waiting.lock().record_wrong_password(tenant, Instant::now());
            std::thread::sleep(began.elapsed().min(PAUSE_MAX));
        }
    }
}

fn matches_hash(password: &str, stored_hash: Option<&str>) -> Result<bool, PasswordError> {
    let hash =
        PasswordHash::new(stored_hash.unwrap_or(DUMMY_HASH)).map_err(|_| PasswordError::Broken)?;
    let verified = argon2()?.verify_password(password.as_bytes(), &hash);
    Ok(verified.is_ok() && stored_hash.is_some())
}

fn start() -> Arc<Queues> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let lines = Arc::new(Queues::default());
    for n in 0..(cores / 2).max(1) {
        let lines = Arc::clone(&lines);
        let thread = std::thread::Builder::new().name(format!("password-{n}"));
        if let Err(error) = thread.spawn(move || serve(&lines)) {
            tracing::warn!(%error, "cannot start a thread for password hashing");
        }
    }
    lines
}

/// Runs until the member stops.
fn serve(lines: &Queues) {
    loop {
        let mut waiting = lines.waiting.lock();
        let job = loop {
            if waiting.closed {
                return;
            }
            match (waiting.pop(Instant::now()), waiting.floods_wait_until) {
                (Some(job), _) => break job,
                (None, Some(until)) => _ = lines.job_added.wait_until(&mut waiting, until),
                (None, None) => lines.job_added.wait(&mut waiting),
            }
        };
        drop(waiting);
        job(lines);
    }
}

fn argon2() -> Result<Argon2<'static>, PasswordError> {
    let params = Params::new(MEMORY_KIB, PASSES, 1, None).map_err(|_| PasswordError::Broken)?;
    Ok(Argon2::new(Algorithm::Argon2id, Version::V0x13, params))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const ANN: Owner<'_> = Owner { tenant: TenantId(1), user: Some("ann") };

    const BOB: Owner<'_> = Owner { tenant: TenantId(1), user: Some("bob") };

    #[tokio::test]
    async fn a_password_only_matches_its_own_hash() {
        let passwords = Passwords::default();
        let stored_hash = passwords.hash(ANN, "right".into()).await.unwrap();
        assert!(stored_hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{stored_hash}");
        let fits = async |password: &str, stored_hash: Option<Box<str>>| {
            let verified = passwords.verify(ANN, password.into(), stored_hash, || true).await;
            verified.map(|verified| verified.unwrap().is_correct)
        };
        assert_eq!(fits("right", Some(stored_hash.clone())).await, Ok(true));
        assert_eq!(fits("wrong", Some(stored_hash.clone())).await, Ok(false));
        assert_eq!(fits("right", None).await, Ok(false));
        let broken = Some("no hash".into());
        assert_eq!(fits("right", broken).await, Err(PasswordError::Broken));
        let again = passwords.verify(ANN, "right".into(), Some(stored_hash), || false).await;
        assert_eq!(again, Ok(None));
    }

    #[test]
    fn the_dummy_hash_has_the_same_cost() {
        let dummy = PasswordHash::new(DUMMY_HASH).unwrap();
        let params = Params::try_from(&dummy).unwrap();
        assert_eq!((params.m_cost(), params.t_cost()), (MEMORY_KIB, PASSES));
        assert!(argon2().unwrap().verify_password(b"", &dummy).is_err());
    }

    #[test]
    fn queues_are_limited_and_served_in_turn() {
        let mut waiting = Waiting::default();
        let order = Arc::new(Mutex::new(vec![]));
        let job = |tenant: u32| -> Job {
            let order = Arc::clone(&order);
            Box::new(move |_| order.lock().push(tenant))
        };
        let account = |user: u64| Some(Sha256::digest(user.to_be_bytes()).into());
        let storm = TenantId(1);
        for user in 0..QUEUE_MAX as u64 {
            assert_eq!(waiting.is_full(storm), user >= QUEUE_PER_TENANT as u64, "{user}");
            let taken = waiting.push(storm, account(user), job(1));
            assert_eq!(taken.is_ok(), user < QUEUE_PER_TENANT as u64, "{user}");
        }
        for n in 0..=QUEUE_PER_USER {
            let taken = waiting.push(TenantId(2), account(7), job(2));
            assert_eq!(taken.is_ok(), n < QUEUE_PER_USER, "{n}");
        }
        for tenant in 3..100 {
            for user in 0..10 {
                let full = waiting.count >= QUEUE_MAX;
                let taken = waiting.push(TenantId(tenant), account(user), job(tenant));
                assert_eq!(taken.is_err(), full);
            }
        }
        assert_eq!(waiting.count, QUEUE_MAX);
        while let Some(job) = waiting.pop(Instant::now()) {
            job(&Queues::default());
        }
        assert_eq!(waiting.count, 0);
        let order = order.lock();
        assert_eq!(order.len(), QUEUE_MAX);
        // The tenants behind the flood did not wait for it.
        let first: Vec<u32> = order.iter().copied().take(3).collect();
        assert_eq!(first, [1, 2, 3]);
    }

    #[test]
    fn only_a_flood_of_wrong_passwords_waits() {
        let (mut waiting, now) = (Waiting::default(), Instant::now());
        let (flooded, quiet) = (TenantId(1), TenantId(2));
        while waiting.push(flooded, None, Box::new(|_| {})).is_ok() {}
        waiting.record_wrong_password(quiet, now);
        assert!(waiting.pop(now).is_some());
        waiting.record_wrong_password(flooded, now);
        assert!(waiting.pop(now).is_none());
        waiting.push(quiet, None, Box::new(|_| {})).unwrap();
        assert!(waiting.pop(now).is_some() && waiting.pop(now).is_none());
        assert!(waiting.pop(now + FLOOD_PAUSE).is_some());
    }

    #[tokio::test]
    async fn logins_with_one_password_share_its_verification() {
        let passwords = Passwords::default();
        let stored_hash = passwords.hash(ANN, "right".into()).await.unwrap();
        for (password, fits) in [("right", true), ("wrong", false)] {
            let looks = Arc::new(Mutex::new(0));
            // All logins are queued before the first is answered. One of them is locked out.
            let logins = (0..200).map(|number| {
                let looks = Arc::clone(&looks);
                let stored_hash = Some(stored_hash.clone());
                passwords.verify(ANN, password.into(), stored_hash, move || {
                    *looks.lock() += 1;
                    number != 3
                })
            });
            let answers = futures::future::join_all(logins).await;
            let answers: Vec<_> = answers.into_iter().map(Result::unwrap).collect();
            let verified_logins = answers.iter().flatten();
            assert!(verified_logins.clone().all(|verified| verified.is_correct == fits));
            let runs = verified_logins.filter(|verified| verified.is_first).count();
            assert!(runs <= 2, "{runs} verifications of one password");
            assert!(answers.iter().flatten().count() >= 199);
        }
        assert!(passwords.queues.get().unwrap().waiting.lock().logins.is_empty());
    }

    #[tokio::test]
    async fn concurrent_logins_of_a_user_are_limited() {
        let passwords = Passwords::default();
        let tries =
            (0..QUEUE_PER_USER * 10).map(|n| passwords.verify(ANN, n.to_string(), None, || false));
        let (answers, other) = futures::future::join(
            futures::future::join_all(tries),
            passwords.verify(BOB, "x".into(), None, || true),
        )
        .await;
        assert!(answers.iter().all(|result| matches!(result, Ok(None) | Err(PasswordError::Full))));
        assert!(answers.iter().any(Result::is_ok));
        assert!(matches!(other, Ok(Some(Verified { is_correct: false, .. }))));
    }
}
