//! Tries the keys that the next start of this member will need, and repairs them. On every member.
//!
//! ```text
//!   keyring file   is read from the disk          lost or damaged: written again from memory
//!   key file       is read from the disk          never written: its removal may be deliberate
//!   key service    decrypts its slots             new key: encrypts the same slot keys again
//! ```
//!
//! A running member needs none of them, so their loss would show only at a restart, when the keys in
//! memory are gone, too. Passphrases and shares cannot be tried without people; opening any other
//! slot verifies that their slots are intact.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_keyring::error::KeyringError;
use meridian_keyring::file::FileError;
use meridian_keyring::slot::{Method, Slot};
use meridian_keyring::{Key, Keyring, LockedKeyring};
use meridian_member::jobs::Job;
use meridian_member::keyring::key_service::KeyService;
use meridian_member::keyring::open::{KeySources, OpenError};
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_storage::wal::Wal;
use meridian_store::encryption::SlotUser;
use tokio::time::{Instant, sleep, timeout};

use super::encryption::{StepError, blocking, replace, shared_keyring};
use super::slot_trial;

const INTERVAL: Duration = Duration::from_secs(10);
/// The interval for working slots while the key service reports the same key. A cloud bills and
/// logs each decryption.
const DECRYPT_INTERVAL: Duration = Duration::from_mins(1);
/// The shortest pause between two checks. Each change of the keyring starts one.
const PAUSE: Duration = Duration::from_millis(500);
/// Longer than [`INTERVAL`], so that a slot is not reported before another member could repair it.
const PATIENCE: Duration = Duration::from_secs(15);

const RESTART: Job = Job::new(
    "restart-keys",
    "the member could not open its data after a restart",
    "keep it running, and restore its key file or key service, or add a slot for its present key \
     with `meridian keys slot add`",
)
.reported_after(PATIENCE);

const SLOTS: Job = Job::new(
    "key-slots",
    "a key file or key service is faulty, although the member can still open its data",
    "repair it, or replace its slot with `meridian keys slot add` and `meridian keys slot remove`",
)
.reported_after(PATIENCE);

/// Runs until the task is aborted.
pub async fn check_regularly(pipeline: Arc<Pipeline>, wal: Wal) {
    let mut changes = pipeline.keyring().changes();
    let mut service_slots = ServiceSlots::default();
    loop {
        sleep(PAUSE).await;
        changes.mark_unchanged();
        if pipeline.keyring().with_own(|_| ()).is_ok() {
            let found = check(&pipeline, &wal, &mut service_slots).await;
            let found = found.unwrap_or_else(|error| Findings {
                opens: false,
                problems: vec![error.to_string()],
            });
            found.report(&pipeline);
        }
        let _ = timeout(INTERVAL, changes.changed()).await;
    }
}

/// The persistent failure of these checks, for `meridian keys status`.
pub fn problem(pipeline: &Pipeline) -> Option<String> {
    let mut failing = pipeline.failing_jobs().into_iter();
    let found = failing.find(|it| [RESTART.name, SLOTS.name].contains(&it.job.name))?;
    Some(format!("{}: {}. Next: {}", found.job.problem, found.cause(false), found.job.next_step))
}

/// The result of one check.
#[derive(Default)]
struct Findings {
    /// Whether a start would open the keyring without a person.
    opens: bool,
    problems: Vec<String>,
}

impl Findings {
    fn report(mut self, pipeline: &Pipeline) {
        if !self.opens && self.problems.is_empty() {
            self.problems.push("there is no slot for its key file or key service".into());
        }

        let (job, other) = if self.opens { (&SLOTS, &RESTART) } else { (&RESTART, &SLOTS) };
        let result = if self.problems.is_empty() { Ok(()) } else { Err(self.problems.join("; ")) };
        pipeline.jobs.record(job, &result);
        pipeline.jobs.clear(other, "");
    }
}

async fn check(
    pipeline: &Arc<Pipeline>,
    wal: &Wal,
    service_slots: &mut ServiceSlots,
) -> Result<Findings, StepError> {
    let (member, wal) = (Arc::clone(pipeline), wal.clone());
    let from_files = blocking(move || {
        let stored = stored_keyring(&member, &wal)?;
        let sources = KeySources::of(&member.settings);
        Ok::<_, StepError>((try_key_file(&sources, &stored), sources, stored))
    });
    let (mut found, sources, stored) = from_files.await??;

    if let Some(service) = sources.service() {
        service_slots.check(pipeline, service, &stored, &mut found).await;
    }
    Ok(found)
}

/// Reads the file of the keyring. Writes it again if it is lost, damaged or outdated. Blocks.
fn stored_keyring(pipeline: &Pipeline, wal: &Wal) -> Result<LockedKeyring, StepError> {
    let keyring = pipeline.keyring();
    let stored = keyring.read_file();
    let needs_repair = match &stored {
        Ok(stored) => keyring.with_own(|own| own.table() != stored.table()) == Ok(true),
        Err(FileError::Io { .. } | FileError::Keyring { source: KeyringError::Damaged(_), .. }) => {
            true
        }
        // It can be the only copy of another member's keys.
        Err(FileError::Keyring { .. }) => false,
    };

    // A directory that was emptied or replaced no longer belongs to this member.
    if !needs_repair || wal.check_place().is_err() || wal.is_displaced() {
        return Ok(stored.map_err(OpenError::from)?);
    }

    keyring.change(|_| Ok(true))?;
    if let Err(error) = stored {
        tracing::warn!(%error, "wrote the file of the keyring again");
    }
    Ok(keyring.read_file().map_err(OpenError::from)?)
}

/// Blocks.
fn try_key_file(sources: &KeySources, stored: &LockedKeyring) -> Findings {
    let has_slot = stored.table().slots().iter().any(|slot| slot.method == Method::File);
    let Some(file) = sources.key_file().filter(|_| has_slot) else {
        return Findings::default();
    };
    if file.is_pipe() {
        return Findings { opens: true, problems: vec![] };
    }

    let problem = match file.read().map(|key| stored.unlock(key)) {
        Ok(Ok(_)) => None,
        Ok(Err(error)) => Some(format!("the key file {}: {error}", file.path.display())),
        Err(error) => Some(error.to_string()),
    };
    Findings { opens: problem.is_none(), problems: problem.into_iter().collect() }
}

/// The slots of this member's key service. Other members can have other services.
#[derive(Default)]
struct ServiceSlots {
    /// The slot keys that the service has decrypted, by their ids. Some services refuse their old
    /// key as soon as they have a new one.
    keys: BTreeMap<[u8; 8], Key>,
    /// The version of the slots at the last check, if one of them opened. The slots of other
    /// services are then not tried again, because a cloud logs each refusal.
    settled_version: Option<u64>,
    /// The key of the service and the time, if the last decryptions left nothing to repair.
    confirmed: Option<(String, Instant)>,
    renewed_at: Option<Instant>,
}

impl ServiceSlots {
    async fn check(
        &mut self,
        pipeline: &Pipeline,
        service: &KeyService,
        stored: &LockedKeyring,
        found: &mut Findings,
    ) {
        let (slots, version) = (stored.table().slots(), stored.table().version());
        if let Ok(own) = pipeline.keyring().with_own(Keyring::own_slot_key)
            && let Ok(id) = own.id()
        {
            self.keys.insert(id.to_bytes(), own);
        }
        self.keys.retain(|id, _| slots.iter().any(|slot| slot.key.to_bytes() == *id));

        let present_key = service.key_id().await;
        if self.settled_version == Some(version)
            && let (Ok(present), Some((confirmed, at))) = (&present_key, &self.confirmed)
            && present == confirmed
            && at.elapsed() < DECRYPT_INTERVAL
        {
            found.opens = true;
            return;
        }

        let (mut opens, mut needs_repair, mut refusals) = (false, false, vec![]);
        for slot in slots {
            let Method::Service(encrypted) = &slot.method else { continue };
            if self.settled_version == Some(version)
                && !self.keys.contains_key(&slot.key.to_bytes())
            {
                continue;
            }

            let key = service.decrypt(encrypted, slot.key).await.map_err(OpenError::from);
            let opened = key.and_then(|key| Ok(stored.unlock(key)?.own_slot_key()));
            let working_key = opened.is_ok().then_some(&encrypted.key_id);
            match opened {
                Ok(key) => {
                    opens = true;
                    self.keys.insert(slot.key.to_bytes(), key);
                }
                Err(error) => refusals.push(format!("slot {} does not open: {error}", slot.id.0)),
            }

            let is_outdated = present_key.as_ref().is_ok_and(|id| Some(id) != working_key);
            needs_repair |= is_outdated;
            if is_outdated
                && let Err(error) = self.renew(pipeline, service, slot, working_key).await
            {
                found
                    .problems
                    .push(format!("slot {} cannot be encrypted again: {error}", slot.id.0));
            }
        }

        self.settled_version = opens.then_some(version);
        let confirmed = present_key.as_ref().ok().filter(|_| !needs_repair);
        self.confirmed = confirmed.map(|id| (id.clone(), Instant::now()));
        if opens {
            found.opens = true;
            found.problems.extend(present_key.err().map(|error| error.to_string()));
        } else {
            found.problems.splice(0..0, refusals);
        }
    }

    /// Lets the service encrypt the key of a slot with its present key, if that is this member's
    /// task. `working_key` is the id of the service's key that still opens the slot.
    async fn renew(
        &mut self,
        pipeline: &Pipeline,
        service: &KeyService,
        slot: &Slot,
        working_key: Option<&String>,
    ) -> Result<(), StepError> {
        let id = slot.key.to_bytes();
        let status = pipeline.replica.status();
        let members: Vec<u64> = status.members.iter().map(|member| member.id).collect();
        let users = shared_keyring(pipeline)?.users;
        let is_responsible = renewer(id, &users, &members, status.leader) == Some(status.id);
        // A renewal starts the next check, so an erratic service would cause a stream of writes.
        let is_too_soon = self.renewed_at.is_some_and(|at| at.elapsed() < INTERVAL);
        let Some(key) = self.keys.get(&id).filter(|_| is_responsible && !is_too_soon) else {
            return Ok(());
        };

        let renewed = service.encrypt(key).await.map_err(OpenError::from)?;
        if Some(&renewed.key_id) == working_key {
            return Ok(());
        }

        // The slots may have changed meanwhile. After a reset, the same number is another key's slot.
        let plan = |keyring: &Keyring| {
            let is_unchanged = keyring.table().slots().contains(slot);
            is_unchanged.then(|| (keyring.renew_slot(slot.id, renewed), keyring.table().version()))
        };
        let planned = pipeline.keyring().with(plan).map_err(RequestError::from)?;
        let Some((table, version)) = planned else { return Ok(()) };
        let table = table?;

        let objectors = slot_trial::objectors(pipeline, &table).await;
        if !objectors.is_empty() {
            return Err(StepError::UnknownServiceKey(objectors));
        }

        replace(pipeline, &table, Some(version), vec![]).await?;
        self.renewed_at = Some(Instant::now());
        tracing::info!(slot = %slot.id, "the key service has encrypted the slot with its new key");
        Ok(())
    }
}

/// The member that renews a slot: the leader, unless only other members start with the slot. There
/// is only one, because the plugins of the members do not change their key at the same time.
fn renewer(
    slot_key: [u8; 8],
    users: &[SlotUser],
    members: &[u64],
    leader: Option<u64>,
) -> Option<u64> {
    let users = users.iter().filter(|user| user.key == slot_key && members.contains(&user.member));
    users.map(|user| user.member).min_by_key(|id| (Some(*id) != leader, *id)).or(leader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_renewed_by_the_leader_or_else_by_one_of_its_users() {
        let users = [(1, 7), (2, 7), (3, 8), (4, 8), (5, 8)];
        let users = users.map(|(member, key)| SlotUser { member, key: [key; 8] });
        let renewer = |key| renewer([key; 8], &users, &[1, 2, 4, 5], Some(2));

        assert_eq!(renewer(7), Some(2));
        assert_eq!(renewer(8), Some(4), "another region, which member 3 has left");
        assert_eq!(renewer(9), Some(2), "no member starts with it");
    }
}
