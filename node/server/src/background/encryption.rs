//! Shares the keyring with the other members, and encrypts existing data. On every member.
//!
//! ```text
//!   slots       the leader publishes its slots, if the cluster has none                        --> row `keyring`
//!               after a while another member does it, because the leader may run without keys
//!               every member takes them over, if it has a secret for one of them
//!   own slot    after people have opened its keyring, a member stores a slot for its new key file in place of the lost one.
//!               Therefore members publish which slot they use                                 --> row `keyring-users`
//!   keys        storage keys from before the last request for a rotation are replaced
//!   root key    the leader encrypts the keys of tenants with a new one, and then removes the old one
//!   tenants     open keys are forgotten after the tenant has destroyed its keys
//!   old data    once all members support encryption, a member with existing data gets a keyring. Then its log continues in
//!               encrypted segments, a new snapshot replaces the old ones, the log before it is purged, and the version store
//!               is copied
//! ```
//!
//! The task stores no progress: every file shows whether it is encrypted, so the work continues after a restart.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_keyring::error::KeyringError;
use meridian_keyring::slot::{Method, NewSlot, SLOTS_MAX, Slot, SlotId};
use meridian_keyring::{Keyring, SlotTable};
use meridian_member::authn::unix_ms;
use meridian_member::directory::snapshots_dir;
use meridian_member::jobs::Job;
use meridian_member::keyring::open::{self, KeySources, OpenError};
use meridian_member::keyring::{ChangeError, EncryptionProgress, Locked, SlotRequest};
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_runtime::task;
use meridian_storage::audit_log::AuditLog;
use meridian_storage::disk::OsDisk;
use meridian_storage::fault::Fault;
use meridian_storage::seal::{Progress, Seal};
use meridian_storage::snapshot;
use meridian_storage::wal::Wal;
use meridian_store::encryption::{ReplaceSlots, SetSlotUsers, SharedKeyring, SlotUser};
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::view::ClusterView;
use tokio::time::Instant;

use crate::hooks::KeyHolder;

const JOB: Job = Job::new(
    "encryption",
    "the keys of the cluster are not taken over, or existing data is not encrypted",
    "`meridian keys status --cluster` shows the slots and the progress",
);

/// The interval of the checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval until the keys are available after a start, because clients wait for them.
const START_INTERVAL: Duration = Duration::from_millis(50);
/// The pause after an error.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// How long a member with keys waits for the slots of the leader.
const PUBLICATION_TIME: Duration = Duration::from_secs(5);

/// How long the leader waits until it uses a new root key, so that the other members have taken it over.
const ADOPTION_TIME: Duration = Duration::from_secs(10);

/// How often open keys of tenants are checked.
const SLOW_INTERVAL: Duration = Duration::from_secs(60);

/// Why a step failed.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// These members can open a slot, but could not open its replacement.
    #[error("the key service of {} cannot decrypt with the new key", .0.join(", "))]
    UnknownServiceKey(Vec<String>),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    #[error(transparent)]
    Change(#[from] ChangeError),
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error(transparent)]
    Fault(#[from] Fault),
    /// The slots do not allow one for this member.
    #[error(
        "the new key file of this member has no slot, so its next start will need people again: {0}. `meridian keys status` shows \
         which members use the slots"
    )]
    NoOwnSlot(KeyringError),
    /// The member is stopping.
    #[error("the member is stopping")]
    Stopping,
}

/// Since when this member has waited for the others.
#[derive(Default)]
struct Waiting {
    /// For the slots of the cluster.
    slots: Option<Instant>,
    /// As the leader, for the adoption of a new root key.
    root_key: Option<Instant>,
    /// For the next slow check.
    slow: Option<Instant>,
}

/// Runs until the task is aborted.
pub async fn run(pipeline: Arc<Pipeline>, wal: Wal, holder: Option<Arc<dyn KeyHolder>>) {
    let mut is_encrypted = false;
    let mut last_problem = String::new();
    let mut waiting = Waiting::default();
    let is_starting = || pipeline.keyring().locked() == Some(Locked::Starting);
    loop {
        tokio::time::sleep(if is_starting() { START_INTERVAL } else { CHECK_INTERVAL }).await;
        let mut outcome = keep_keys(&pipeline, holder.as_deref(), &mut waiting).await;
        let can_encrypt = pipeline.keyring().seal().is_encrypting() && !is_starting();
        if outcome.is_ok() && !is_encrypted && can_encrypt {
            match encrypt(&pipeline, &wal).await {
                Ok(done) => is_encrypted = done,
                Err(error) => outcome = Err(error),
            }
        }
        match pipeline.keyring().locked() {
            // `adopt` has recorded why.
            Some(Locked::NoSlot) if outcome.is_ok() => {}
            _ => pipeline.jobs.record(&JOB, &outcome),
        }

        let problem = outcome.err().map(|error| error.to_string());
        let problem = problem.unwrap_or_default();
        if problem != last_problem && !problem.is_empty() {
            tracing::warn!(problem, "cannot update the keys or encrypt existing data; retrying");
        }
        let mut progress = pipeline.keyring().progress();
        if progress.problem != problem {
            progress.problem.clone_from(&problem);
            pipeline.keyring().set_progress(progress);
        }
        if !problem.is_empty() {
            // Clients or people wait for the result of the first steps after a start.
            let is_awaited =
                is_starting() || pipeline.keyring().slot_request() == SlotRequest::Waiting;
            tokio::time::sleep(if is_awaited { CHECK_INTERVAL } else { RETRY_PAUSE }).await;
        }
        last_problem = problem;
    }
}

/// What the members share, in the state of this member.
pub fn shared_keyring(pipeline: &Pipeline) -> Result<SharedKeyring, RequestError> {
    let Some(tenant) = pipeline.store.tenant(TenantId::DEFAULT) else {
        return Ok(SharedKeyring::default());
    };
    Ok(SharedKeyring::of(&tenant.view())?)
}

async fn keep_keys(
    pipeline: &Arc<Pipeline>,
    holder: Option<&dyn KeyHolder>,
    waiting: &mut Waiting,
) -> Result<(), StepError> {
    let keyring = pipeline.keyring();
    if pipeline.store.cluster().level() < level::ENCRYPTION {
        return Ok(());
    }
    if keyring.with_own(|_| ()).is_err() {
        if !pipeline.settings.encrypts_files() {
            return Ok(());
        }
        let created = open::create(&pipeline.settings, keyring.owner()).await?;
        let keyring = Arc::clone(keyring);
        blocking(move || keyring.activate(created, true).map_err(OpenError::from)).await??;
        tracing::info!("encrypting the existing data of this member in the background");
    }
    let shared = shared_keyring(pipeline)?;
    match &shared.slots {
        Some(slots) => {
            let adopted = adopt(pipeline, slots).await;
            // A request may have replaced them at the same time, and this member uses the newer ones already.
            if shared_keyring(pipeline)?.slots == shared.slots {
                adopted?;
            }
        }
        None => publish(pipeline, &mut waiting.slots).await?,
    }
    finish_root_rotation(pipeline, holder, &mut waiting.root_key).await?;
    if keyring.locked().is_none() && keyring.slot_request() != SlotRequest::Done {
        let added = add_own_slot(pipeline).await;
        match &added {
            Ok(()) => keyring.set_slot_request(SlotRequest::Done),
            Err(error @ StepError::NoOwnSlot(_)) => {
                keyring.set_slot_request(SlotRequest::Failed(error.to_string()));
            }
            Err(StepError::Open(OpenError::KeyFile(error))) => {
                let problem = format!(
                    "this member has no new key file, so its next start will need people again: {error}"
                );
                keyring.set_slot_request(SlotRequest::Failed(problem));
            }
            // The cluster has no leader, for example because its other members wait for their keys as well.
            Err(_) => {}
        }
        added?;
    }
    publish_own_slot(pipeline, &shared).await;
    if waiting.slow.get_or_insert_with(Instant::now).elapsed() >= SLOW_INTERVAL {
        waiting.slow = None;
        holder.inspect(|holder| holder.forget_destroyed());
    }
    // The last step: after too many rotations it fails, and nothing else depends on it.
    rotate(pipeline, shared.rotation_unix_ms).await
}

/// Makes the slots of this member those of the cluster, if it is the leader or has waited long enough for one with keys.
async fn publish(pipeline: &Pipeline, since: &mut Option<Instant>) -> Result<(), StepError> {
    let keyring = pipeline.keyring();
    let table = keyring.with_own(|keyring| keyring.table().clone());
    let table = table.map_err(RequestError::from)?;
    if pipeline.settings.is_production() && !table.is_recoverable() {
        // A member that joins may not have received the slots of the cluster yet.
        let deadline = Instant::now() + pipeline.settings.request_timeout();
        if keyring.locked() != Some(Locked::NotRecoverable)
            && pipeline.replica.read_barrier(deadline).await.is_ok()
            && shared_keyring(pipeline)?.slots.is_none()
        {
            keyring.set_locked(Some(Locked::NotRecoverable));
        }
        return Ok(());
    }
    let waited = since.get_or_insert_with(Instant::now).elapsed();
    if !pipeline.leadership.borrow().is_leader && waited < PUBLICATION_TIME {
        return Ok(());
    }
    let users = own_user(pipeline).into_iter().collect();
    let replaced = replace(pipeline, &table, None, users).await;
    if shared_keyring(pipeline)?.slots.is_some() {
        // Perhaps those of another member, which was faster.
        return Ok(());
    }
    Ok(replaced?)
}

/// Writes the slots of the cluster as this member.
pub(super) async fn replace(
    pipeline: &Pipeline,
    table: &SlotTable,
    replaces: Option<u64>,
    users: Vec<SlotUser>,
) -> Result<(), RequestError> {
    let ctx = pipeline.system_context(TenantName::new(TenantName::DEFAULT)?);
    let slots = table.encode().into();
    let change = ReplaceSlots { slots, replaces, users };
    pipeline.write(&ctx, Intent::feature(change)).await?;
    Ok(())
}

/// Takes over the slots of the cluster.
pub async fn adopt(pipeline: &Pipeline, slots: &Bytes) -> Result<(), StepError> {
    let keyring = Arc::clone(pipeline.keyring());
    let is_known = keyring.with_own(|keyring| keyring.table().encode() == **slots);
    if is_known == Ok(true) && keyring.locked().is_none() {
        return Ok(());
    }
    let table = SlotTable::decode(slots)?;
    let (own, new) = (Arc::clone(&keyring), table.clone());
    let adopted = blocking(move || {
        own.change(|keyring| match keyring.adopt(new.clone()) {
            // This member has created its keyring before it knew the cluster's.
            Err(KeyringError::OtherKeyring) => keyring.join_cluster(new, None).map(|()| true),
            adopted => adopted,
        })
    });
    let mut outcome = adopted.await?;
    let mut causes = vec![Locked::NoSlot.to_string()];
    if matches!(outcome, Err(ChangeError::Keyring(KeyringError::NoSlotOfKey { .. }))) {
        let (keys, problems) = KeySources::of(&pipeline.settings).keys(&table).await;
        causes.extend(problems);
        for key in keys {
            let (own, new) = (Arc::clone(&keyring), table.clone());
            let joined = move || own.change(|k| k.join_cluster(new, Some(key)).map(|()| true));
            outcome = blocking(joined).await?;
            if outcome.is_ok() {
                break;
            }
        }
    }
    match outcome {
        Ok(()) => {
            keyring.set_locked(None);
            Ok(())
        }
        Err(ChangeError::Keyring(KeyringError::NoSlotOfKey { .. })) => {
            pipeline.jobs.fail(&JOB.reported_after(RETRY_PAUSE), "", &causes.join(": "));
            // A reset may have replaced the slots and opened the keys meanwhile. It does so in this
            // order, so they are read in the opposite one.
            if keyring.locked() != Some(Locked::NoSlot)
                && shared_keyring(pipeline)?.slots.as_ref() == Some(slots)
            {
                keyring.set_locked(Some(Locked::NoSlot));
            }
            Ok(())
        }
        Err(error) => Err(error.into()),
    }
}

/// Replaces the storage key if it is from before this time.
async fn rotate(pipeline: &Pipeline, unix_ms_requested: u64) -> Result<(), StepError> {
    let keyring = Arc::clone(pipeline.keyring());
    let created = keyring.with_own(|keyring| keyring.storage_keys().last());
    let is_older = matches!(created, Ok(Some((_, created))) if created < unix_ms_requested);
    if !is_older {
        return Ok(());
    }
    let now = unix_ms().max(unix_ms_requested);
    blocking(move || keyring.change(|keyring| keyring.rotate_storage_key(now).map(|_| true)))
        .await??;
    tracing::info!("replaced the key that encrypts new files of this member");
    Ok(())
}

/// Encrypts the keys of all tenants with a new root key, and then removes the old one from the slots, if this member is the
/// leader.
async fn finish_root_rotation(
    pipeline: &Pipeline,
    holder: Option<&dyn KeyHolder>,
    since: &mut Option<Instant>,
) -> Result<(), StepError> {
    let keyring = pipeline.keyring();
    let is_rotating = keyring.with(|keyring| keyring.table().is_rotating());
    if is_rotating != Ok(true) || !pipeline.leadership.borrow().is_leader {
        *since = None;
        return Ok(());
    }
    if since.get_or_insert_with(Instant::now).elapsed() < ADOPTION_TIME {
        return Ok(());
    }
    if let Some(holder) = holder
        && holder.rewrap().await? > 0
    {
        return Ok(());
    }
    let plan = |keyring: &Keyring| (keyring.finish_root_rotation(), keyring.table().version());
    let (table, version) = keyring.with(plan).map_err(RequestError::from)?;
    let table = table.map_err(KeyringError::from)?;
    replace(pipeline, &table, Some(version), vec![]).await?;
    tracing::info!("all keys of tenants are encrypted with the new root key");
    Ok(())
}

/// The slot with which this member opens its keyring at its start, without people.
pub fn own_user(pipeline: &Pipeline) -> Option<SlotUser> {
    let own_key = |keyring: &Keyring| {
        let own = keyring.own_slot()?;
        let slot = keyring.table().slots().iter().find(|slot| slot.id == own)?;
        slot.method.is_automatic().then(|| slot.key.to_bytes())
    };
    let key = pipeline.keyring().with_own(own_key).ok()??;
    Some(SlotUser { member: pipeline.ids.member, key })
}

/// The members that use slots, after one of them uses another slot. Forgets members without a slot that have left.
fn users_after(pipeline: &Pipeline, shared: &SharedKeyring, own: SlotUser) -> Vec<SlotUser> {
    let members = pipeline.store.cluster().members();
    let table = shared.slots.as_ref().and_then(|slots| SlotTable::decode(slots).ok());
    let has_slot = |user: &SlotUser| {
        let mut slots = table.iter().flat_map(SlotTable::slots);
        slots.any(|slot| slot.key.to_bytes() == user.key)
    };
    let is_needed = |user: &&SlotUser| {
        user.member != own.member
            && (has_slot(user) || members.iter().any(|member| member.id == user.member))
    };
    let others = shared.users.iter().filter(is_needed).copied();
    others.chain([own]).collect()
}

/// Lets the other members know which slot this one uses. Nothing else depends on it, so a failure is only repeated.
async fn publish_own_slot(pipeline: &Pipeline, shared: &SharedKeyring) {
    let Some(own) = own_user(pipeline).filter(|own| !shared.users.contains(own)) else {
        return;
    };
    let (true, Ok(tenant)) = (shared.slots.is_some(), TenantName::new(TenantName::DEFAULT)) else {
        return;
    };
    let users = users_after(pipeline, shared, own);
    let change = Intent::feature(SetSlotUsers { users });
    if let Err(error) = pipeline.write(&pipeline.system_context(tenant), change).await {
        tracing::debug!(%error, "could not publish which slot this member uses");
    }
}

/// The slots that a new key file of a member replaces: those of the key files that it has lost. If there is no room for another
/// slot, also one whose members have left the cluster.
///
/// A slot stays if another member may need it. Members of earlier versions do not say what they use.
fn replaced_slots(table: &[Slot], users: &[SlotUser], own: u64, members: &[u64]) -> Vec<SlotId> {
    let is_known = |member: &u64| *member == own || users.iter().any(|user| user.member == *member);
    if !members.iter().all(is_known) {
        return vec![];
    }
    let is_used_only_by = |slot: &Slot, may_lose: &dyn Fn(u64) -> bool| {
        let mut users = users.iter().filter(|user| user.key == slot.key.to_bytes()).peekable();
        users.peek().is_some() && users.all(|user| may_lose(user.member))
    };
    let files = || table.iter().filter(|slot| slot.method == Method::File);
    let lost = files().filter(|slot| is_used_only_by(slot, &|member| member == own));
    let lost: Vec<SlotId> = lost.map(|slot| slot.id).collect();
    if !lost.is_empty() || table.len() < SLOTS_MAX {
        return lost;
    }
    let has_left = |member: u64| !members.contains(&member);
    let unused = files().find(|slot| is_used_only_by(slot, &has_left));
    unused.map(|slot| slot.id).into_iter().collect()
}

/// Plans a slot for the key file of this member, in place of the slot of its lost key file. `keyring` has the keys of the cluster.
pub fn plan_own_slot(
    pipeline: &Pipeline,
    shared: &SharedKeyring,
    keyring: &Keyring,
    slot: &NewSlot,
) -> Result<ReplaceSlots, KeyringError> {
    let (table, own) = (keyring.table(), pipeline.ids.member);
    let members = pipeline.store.cluster().members();
    let members: Vec<u64> = members.iter().map(|member| member.id).collect();
    let replaced = replaced_slots(table.slots(), &shared.users, own, &members);
    let new = keyring.replace_slots(&replaced, slot)?;
    let user = SlotUser { member: own, key: slot.key_id()?.to_bytes() };
    Ok(ReplaceSlots {
        slots: new.encode().into(),
        replaces: Some(table.version()),
        users: users_after(pipeline, shared, user),
    })
}

/// Adds a slot for the key file of this member, so that it can start without people.
async fn add_own_slot(pipeline: &Pipeline) -> Result<(), StepError> {
    let mut sources = KeySources::of(&pipeline.settings);
    let slot = sources.new_slot().await?;
    let keyring = pipeline.keyring();
    let shared = shared_keyring(pipeline)?;
    let planned = keyring.with(|keyring| plan_own_slot(pipeline, &shared, keyring, &slot));
    match planned.map_err(RequestError::from)? {
        Ok(change) => {
            let tenant = TenantName::new(TenantName::DEFAULT).map_err(RequestError::from)?;
            let ctx = pipeline.system_context(tenant);
            pipeline.write(&ctx, Intent::feature(change)).await?;
        }
        Err(KeyringError::SameSecret(_)) => {}
        Err(error) => return Err(StepError::NoOwnSlot(error)),
    }
    let Some(slots) = shared_keyring(pipeline)?.slots else {
        return Ok(());
    };
    adopt(pipeline, &slots).await?;
    // The next root key is opened with this slot, because the one that people have opened may be removed.
    let (keys, _) = sources.keys(&SlotTable::decode(&slots)?).await;
    let keyring = Arc::clone(keyring);
    let use_own = move || {
        let mut keys = keys.into_iter();
        keys.try_for_each(|key| keyring.change(|own| own.use_slot(key).map(|()| false)))
    };
    Ok(blocking(use_own).await??)
}

/// How many parts of audit trails one step encrypts: about a gigabyte.
const AUDIT_PARTS_PER_STEP: usize = 1_000;

/// Continues to encrypt existing data. Returns whether all of it is encrypted.
async fn encrypt(pipeline: &Arc<Pipeline>, wal: &Wal) -> Result<bool, StepError> {
    let progress = measure(pipeline, wal).await?;
    pipeline.keyring().set_progress(progress.clone());
    if progress.is_complete() {
        return Ok(true);
    }
    if progress.log.plain > 0 {
        wal.encrypt();
    }
    let history = pipeline.store.history().clone();
    let (journal, parts) = (pipeline.journal.log().cloned(), pipeline.store.audit_parts().clone());
    blocking(move || {
        history.encrypt();
        parts.encrypt(&OsDisk::new(), AUDIT_PARTS_PER_STEP)?;
        journal.map_or(Ok(()), |journal| journal.encrypt())
    })
    .await??;
    let (_, last_plain) = wal.encryption();
    let dir = snapshots_dir(&pipeline.settings.data_dir());
    let newest = {
        let dir = dir.clone();
        blocking(move || snapshot::latest(&OsDisk::new(), &dir)).await??
    };
    let covered = newest.map(|file| file.applied).unwrap_or_default();
    let needs_snapshot = progress.snapshots.plain > 0 || last_plain > Some(covered);
    if needs_snapshot && last_plain <= Some(pipeline.store.applied()) {
        pipeline.replica.snapshot().await?;
        blocking(move || snapshot::remove_plain(&OsDisk::new(), &dir)).await??;
    }
    if let Some(last) = last_plain {
        pipeline.replica.purge_log(last.index).await;
    }
    Ok(false)
}

async fn measure(pipeline: &Arc<Pipeline>, wal: &Wal) -> Result<EncryptionProgress, StepError> {
    let dir = snapshots_dir(&pipeline.settings.data_dir());
    let mut snapshots = blocking(move || snapshot::encryption(&OsDisk::new(), &dir)).await??;
    let parts = pipeline.store.audit_parts().clone();
    let parts = blocking(move || parts.encryption(&OsDisk::new())).await??;
    snapshots.encrypted += parts.encrypted;
    snapshots.plain += parts.plain;
    let journal = pipeline.journal.log();
    Ok(EncryptionProgress {
        log: wal.encryption().0,
        snapshots,
        journal: journal.map_or_else(Progress::default, AuditLog::encryption),
        history_is_plain: pipeline.store.history().has_plain_values(),
        problem: String::new(),
    })
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StepError> {
    let done = task::spawn_blocking(work).await;
    done.map_err(|_| StepError::Stopping)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_keyring::{Key, Owner};

    use super::*;

    fn key(number: u8) -> Key {
        Key::from_slice(&[number; 32]).unwrap()
    }

    /// Member 1 gets a new key file. `files` are the keys of the slots, `users` pairs of member and key.
    fn replaced(files: u8, users: &[(u64, u8)], members: &[u64]) -> Vec<u32> {
        let slots = (1..=files).map(|number| NewSlot::file(key(number))).collect();
        let keyring = Keyring::create(Owner { cluster: 1, member: 1 }, slots, 1).unwrap();
        let users = users.iter().map(|(member, number)| {
            let key = key(*number).id().unwrap().to_bytes();
            SlotUser { member: *member, key }
        });
        let users: Vec<SlotUser> = users.collect();
        let replaced = replaced_slots(keyring.table().slots(), &users, 1, members);
        replaced.into_iter().map(|slot| slot.0).collect()
    }

    #[test]
    fn only_the_slot_of_a_lost_key_file_is_replaced() {
        let none = Vec::<u32>::new();
        assert_eq!(replaced(2, &[(1, 1)], &[1]), [1], "its own file");
        assert_eq!(replaced(2, &[], &[1]), none, "a file that no member has used");
        assert_eq!(replaced(2, &[(1, 1), (2, 1)], &[1, 2]), none, "a common file");
        assert_eq!(replaced(2, &[(1, 1), (2, 2)], &[1, 2]), [1]);
        assert_eq!(replaced(2, &[(1, 1)], &[1, 2]), none, "member 2 does not say what it uses");
        assert_eq!(
            replaced(2, &[(1, 1), (3, 2)], &[1]),
            [1],
            "member 3 may return after a restore"
        );
    }

    #[test]
    fn a_full_table_loses_the_slot_of_a_member_that_has_left() {
        let all = SLOTS_MAX as u8;
        assert_eq!(replaced(all, &[(9, 4), (8, 5)], &[1]), [4]);
        assert_eq!(replaced(all - 1, &[(9, 4)], &[1]), Vec::<u32>::new(), "there is room");
        assert_eq!(replaced(all, &[(2, 4)], &[1, 2]), Vec::<u32>::new(), "it is still there");
        assert_eq!(replaced(all, &[(9, 4), (1, 2)], &[1]), [2], "its own is enough");
    }
}
