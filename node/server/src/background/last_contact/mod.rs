//! Keeps what a member needs to serve while it is cut off, also after a restart.
//!
//! ```text
//!   last-contact   how old its data is
//!   issuer-keys    the public keys of JWT issuers, which may be behind the same cut
//!   session key    in the cluster; otherwise the first login would have to write it
//! ```
//!
//! A record that is late only makes the data seem older. A strict member writes one record when it
//! is cut off, so that an operator can still set `--max-rules-age` then.

mod file;
mod record;
mod restore;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use meridian_member::authn::issuers::KeySets;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::pipeline::assurance::Contact;
use meridian_runtime::task;
use meridian_storage::wal::Wal;
use meridian_store::access::key;
use tokio::time::Instant;

use self::record::{LastContact, Moment};

const JOB: Job = Job::new(
    "last-contact",
    "after a restart, this member could not serve without its cluster",
    "check the disk and the permissions of the data directory",
);

const CONTACT_FILE: &str = "last-contact";
const KEYS_FILE: &str = "issuer-keys";

/// The longest time between records. A restart can shorten `--max-rules-age` by this much.
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The log flushes its commit index within this time. If it has not, a record is only unusable.
const FLUSH_TIME: Duration = Duration::from_millis(500);

/// How long stored keys of issuers are kept after a start or a cut.
const REFETCH_TIME: Duration = Duration::from_mins(5);

/// Runs until the task is dropped.
pub async fn run(pipeline: Arc<Pipeline>, wal: Wal) {
    let (member, log) = (Arc::clone(&pipeline), wal.clone());
    let keys = task::spawn_blocking(move || load(&member, &log)).await.unwrap_or_default();

    if pipeline.assurance.is_strict() {
        record_cuts(&pipeline, &wal, keys).await;
    } else {
        tokio::join!(record_regularly(&pipeline, &wal, keys), create_session_key(&pipeline));
    }
}

/// Takes over the age of the data from the previous process, and returns its keys. Blocks.
fn load(pipeline: &Pipeline, wal: &Wal) -> KeySets {
    let directory = pipeline.settings.data_dir();
    match restore::age(pipeline, wal, &directory.join(CONTACT_FILE)) {
        Ok(Some(age)) => pipeline.assurance.inherit_age(age),
        Err(reason) if !pipeline.assurance.is_strict() => {
            tracing::warn!(%reason, file = CONTACT_FILE, "this member needs its cluster before it serves");
        }
        Ok(None) | Err(_) => {}
    }

    let keys = file::read(&directory.join(KEYS_FILE)).unwrap_or_else(|error| {
        tracing::warn!(%error, file = KEYS_FILE, "the keys of JWT issuers must be fetched again");
        None
    });
    keys.unwrap_or_default()
}

async fn record_cuts(pipeline: &Pipeline, wal: &Wal, mut keys: KeySets) {
    loop {
        pipeline.assurance.until(|contact| contact == Contact::Expired).await;
        if let Err(error) = record(pipeline, wal, &mut keys, KeySets::new()).await {
            tracing::debug!(%error, "cannot record the last contact with the cluster");
        }
        pipeline.assurance.until(|contact| contact != Contact::Expired).await;
    }
}

async fn record_regularly(pipeline: &Pipeline, wal: &Wal, mut keys: KeySets) {
    let interval = INTERVAL_MAX.min(pipeline.settings.max_rules_age() / 20);
    let mut needed_at = Instant::now();
    loop {
        // Before its first contact, a member may be cut off without knowing it yet.
        let contact = pipeline.contact();
        let is_starting = contact == Contact::Connected && pipeline.replica.current_at().is_none();
        let needs_keys = is_starting || contact != Contact::Connected;
        pipeline.authn.issuers.fall_back_on(needs_keys.then_some(&keys));
        if is_starting || pipeline.data_age().is_none() {
            tokio::time::sleep(FLUSH_TIME).await;
            continue;
        }

        // Keys do not expire during a cut, nor afterwards until there was time to fetch them.
        if needs_keys {
            needed_at = Instant::now();
        } else {
            pipeline.authn.prefetch_issuer_keys();
        }
        let kept = if needed_at.elapsed() < REFETCH_TIME { keys.clone() } else { KeySets::new() };

        let recorded = record(pipeline, wal, &mut keys, kept).await;
        pipeline.jobs.record(&JOB, &recorded);

        let changed = pipeline.assurance.until(|now| now != contact);
        let _ = tokio::time::timeout(interval, changed).await;
    }
}

/// Writes both files. `stored_keys` is the content of the second one, which becomes `keys` and
/// the valid keys.
async fn record(
    pipeline: &Pipeline,
    wal: &Wal,
    stored_keys: &mut KeySets,
    mut keys: KeySets,
) -> io::Result<()> {
    // In this order, the state is at least as new as the record says.
    let (at, Some(age)) = (Moment::now(), pipeline.data_age()) else {
        return Ok(());
    };
    let applied = pipeline.store.applied().index;
    let is_alone = pipeline.is_cut_off() && pipeline.leadership.borrow().leader.is_none();
    let uncommitted = if is_alone { last_index(wal) } else { applied };
    let (cluster, member) = (pipeline.ids.cluster, pipeline.ids.member);
    let contact = LastContact { cluster, member, applied, age, at, uncommitted };

    keys.extend(pipeline.authn.issuers.valid_key_sets());
    let changed_keys = (keys != *stored_keys).then(|| keys.clone());

    tokio::time::sleep(FLUSH_TIME).await;
    let directory = pipeline.settings.data_dir();
    let written = task::spawn_blocking(move || {
        if let Some(keys) = changed_keys {
            file::write(&directory.join(KEYS_FILE), &keys)?;
        }
        file::write(&directory.join(CONTACT_FILE), &contact)
    });
    written.await??;
    *stored_keys = keys;
    Ok(())
}

fn last_index(wal: &Wal) -> u64 {
    let (_, last) = wal.state();
    last.map_or(0, |last| last.index)
}

/// Returns when the key exists. A cluster without authentication needs none.
async fn create_session_key(pipeline: &Pipeline) {
    loop {
        let is_needed = pipeline.joining.is_complete() && pipeline.has_authentication();
        if is_needed && pipeline.cluster_key(key::SESSION).await.is_ok() {
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
