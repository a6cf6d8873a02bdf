//! Signs checkpoints of audit trails: the leader signs the heads of trees that have grown, and replicates the
//! checkpoints.
//!
//! ```text
//!   at each interval, for each tree with new leaves:
//!     does the tree contain the last checkpoints (replicated, and seen by this member)?  no: do not sign, log an error
//!     sign size and root -> store the checkpoint locally, flushed -> AuditCheckpoint
//! ```
//!
//! After a restore, the last checkpoint is that of another cluster. Then the leader first records which tree the trail continues
//! (`Continuation`), so that the first checkpoint of the new cluster covers this record.
//!
//! Signing happens outside apply, on the applied state. Every member stores the checkpoints it sees
//! ([`crate::audit::checkpoints`]), so that a new leader does not depend on the replicated state alone. Without a key no
//! checkpoints are signed, and everything else continues.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_runtime::task;
use meridian_storage::fault::Fault;
use meridian_store::audit::checkpoint::Checkpoint;
use meridian_store::command::AdminCommand;
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::TenantId;
use meridian_store::view::ClusterView;
use tokio::time::Instant;

use crate::audit::checkpoints::CheckpointStore;
use crate::audit::key::SigningKey;
use crate::audit::meter;
use crate::audit::trees::{self, Tree, earlier_tree, origin};

const JOB: Job = Job::new(
    "audit-checkpoints",
    "checkpoints of the audit trail are not stored on this member",
    "check the disk and the permissions of the data directory",
)
.forgotten_after(Duration::from_hours(2));

/// Why a head was not signed.
#[derive(Debug, thiserror::Error)]
enum NotSigned {
    /// The tree does not contain an earlier checkpoint.
    #[error(
        "the tree does not contain the checkpoint of size {size}: signed records were changed or removed"
    )]
    Inconsistent { size: u64 },
    /// This member cannot read its version store.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// Signs checkpoints while this member is the leader.
pub struct Signer {
    pipeline: Arc<Pipeline>,
    heads: Arc<CheckpointStore>,
    key: Option<SigningKey>,
    /// For each tree with leaves that no checkpoint covers: since when.
    unsigned_since: HashMap<TenantId, Instant>,
    /// The trees for which this member has recorded which earlier one they continue.
    continued: HashSet<TenantId>,
}

impl Signer {
    /// A signer that compares trees with the stored checkpoints in `heads`.
    pub fn new(pipeline: Arc<Pipeline>, heads: Arc<CheckpointStore>) -> Self {
        Self {
            pipeline,
            heads,
            key: None,
            unsigned_since: HashMap::new(),
            continued: HashSet::new(),
        }
    }

    /// Runs until the task is aborted.
    pub async fn run(mut self) {
        let interval = self.pipeline.settings.audit.checkpoint_every();
        let mut round = tokio::time::interval(interval);
        round.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            round.tick().await;
            if self.pipeline.store.cluster().level() < level::AUDIT {
                continue;
            }
            let trees = trees::all(&self.pipeline.store);
            self.store_checkpoints(&trees).await;
            if self.pipeline.leadership.borrow().is_leader {
                self.round(trees).await;
            } else {
                self.unsigned_since.clear();
                meter::SIGNING_KEY_MISSING.set(0);
                meter::UNSIGNED_SECONDS.set(0);
            }
        }
    }

    /// Stores the newest checkpoint of every tree.
    async fn store_checkpoints(&self, trees: &[Tree]) {
        let newest: Vec<(TenantId, u64, String)> = trees
            .iter()
            .filter_map(|tree| {
                let checkpoint = tree.trail.checkpoint()?;
                let note = String::from_utf8(checkpoint.note.to_vec()).ok()?;
                Some((tree.tenant, checkpoint.size, note))
            })
            .collect();
        let heads = Arc::clone(&self.heads);
        let existing: HashSet<TenantId> = trees.iter().map(|tree| tree.tenant).collect();
        let stored = task::spawn_blocking(move || {
            heads.retain(|tenant| existing.contains(&tenant));
            heads.store(&newest)
        });
        if let Ok(stored) = stored.await {
            self.pipeline.jobs.record(&JOB, &stored);
        }
    }

    async fn round(&mut self, trees: Vec<Tree>) {
        let cluster = self.pipeline.ids.cluster;
        let needs_checkpoint = |tree: &Tree| {
            is_unsigned(tree) || earlier_tree(cluster, tree.tenant, &tree.trail).is_some()
        };
        let grown: Vec<Tree> = trees.into_iter().filter(needs_checkpoint).collect();
        let unsigned: HashSet<TenantId> = grown.iter().map(|tree| tree.tenant).collect();
        self.unsigned_since.retain(|tenant, _| unsigned.contains(tenant));
        for tree in &grown {
            let since = self.unsigned_since.entry(tree.tenant);
            since.or_insert_with(Instant::now);
        }
        let longest = self.unsigned_since.values().map(Instant::elapsed).max();
        meter::UNSIGNED_SECONDS.set(longest.unwrap_or(Duration::ZERO).as_secs() as i64);
        if grown.is_empty() || !self.load_key() || !self.publish_key().await {
            return;
        }
        for tree in grown {
            if !self.pipeline.leadership.borrow().is_leader {
                return;
            }
            if !self.record_continuation(&tree).await {
                self.sign(tree).await;
            }
        }
    }

    /// Records which earlier tree this one continues, if its last checkpoint is that of another cluster. Returns whether the next
    /// round signs the tree, which then contains the record.
    async fn record_continuation(&mut self, tree: &Tree) -> bool {
        let Some(earlier) = earlier_tree(self.pipeline.ids.cluster, tree.tenant, &tree.trail)
        else {
            self.continued.remove(&tree.tenant);
            return false;
        };
        if !self.continued.insert(tree.tenant) {
            return false;
        }
        match self.pipeline.audit_continuation(tree.tenant, &earlier).await {
            Ok(is_recorded) => {
                tracing::info!(
                    tenant = tree.tenant.0,
                    earlier = earlier.origin,
                    "this audit trail continues an earlier one"
                );
                is_recorded
            }
            Err(error) => {
                tracing::warn!(%error, "could not record which audit trail this one continues");
                false
            }
        }
    }

    /// Loads the key if it is not loaded yet. Returns whether there is one.
    fn load_key(&mut self) -> bool {
        if self.key.is_none() {
            let settings = &self.pipeline.settings;
            let key_file = &settings.audit.key_file;
            match SigningKey::of(self.pipeline.ids, key_file, &settings.data_dir()) {
                Ok(key) => {
                    tracing::info!(key = %key.verifier(), "loaded the key that signs audit checkpoints");
                    self.key = Some(key);
                }
                Err(error) => {
                    tracing::error!(%error, "no key for audit checkpoints: none are signed");
                }
            }
        }
        meter::SIGNING_KEY_MISSING.set(i64::from(self.key.is_none()));
        self.key.is_some()
    }

    /// Publishes the public key to the cluster if necessary. Returns whether the cluster knows it.
    async fn publish_key(&self) -> bool {
        let Some(key) = &self.key else { return false };
        let member = self.pipeline.ids.member;
        let own = (member, key.verifier().public);
        if self.pipeline.store.cluster().signers().contains(&own) {
            return true;
        }
        let (member, key) = own;
        let intent = Intent::Admin(AdminCommand::AuditSigner { member, key });
        self.propose(TenantId::SYSTEM, intent).await
    }

    async fn sign(&self, tree: Tree) {
        let Some(key) = &self.key else { return };
        let cluster = self.pipeline.ids.cluster;
        let tenant = tree.tenant;
        let last = self.heads.newest(tenant);
        let verified = task::spawn_blocking(move || verified_head(cluster, &tree, last.as_ref()));
        let checkpoint = match verified.await {
            Ok(Ok(checkpoint)) => checkpoint,
            Ok(Err(not_signed)) => {
                meter::CHECKPOINTS_REFUSED.inc();
                tracing::error!(tenant = tenant.0, %not_signed, "refused to sign the head of an audit trail");
                return;
            }
            Err(_) => return,
        };
        let note = key.sign(&checkpoint);
        let size = checkpoint.size;
        let heads = Arc::clone(&self.heads);
        let stored = [(tenant, size, note.clone())];
        // Stored before it is published, so that this member never forgets what it has signed.
        let storing = task::spawn_blocking(move || heads.store(&stored));
        if let Ok(Err(error)) = storing.await {
            tracing::error!(%error, "could not store a checkpoint, so it is not published");
            return;
        }
        let intent = Intent::Admin(AdminCommand::AuditCheckpoint {
            cluster: tenant == TenantId::SYSTEM,
            note: note.into(),
            size,
        });
        if self.propose(tenant, intent).await {
            meter::CHECKPOINTS_SIGNED.inc();
        }
    }

    async fn propose(&self, tenant: TenantId, intent: Intent) -> bool {
        let proposer = if tenant == TenantId::SYSTEM { TenantId::DEFAULT } else { tenant };
        let name = self.pipeline.store.tenant(proposer);
        let Some(name) = name.map(|tenant| tenant.record().name.clone()) else {
            return false;
        };
        let ctx = self.pipeline.system_context(name);
        let outcome = self.pipeline.write(&ctx, intent).await;
        if let Err(refusal) = &outcome {
            tracing::debug!(
                tenant = tenant.0,
                code = refusal.code(),
                "could not replicate a checkpoint or key"
            );
        }
        outcome.is_ok()
    }
}

fn is_unsigned(tree: &Tree) -> bool {
    let signed = tree.trail.checkpoint().map_or(0, |known| known.size);
    tree.trail.size() > signed
}

/// The head of a tree, if the tree contains the last known checkpoints. Reads the version store.
fn verified_head(
    cluster: u64,
    tree: &Tree,
    last: Option<&Checkpoint>,
) -> Result<Checkpoint, NotSigned> {
    let replicated = tree.trail.checkpoint();
    let replicated = replicated.map(|checkpoint| (checkpoint.size, checkpoint.root));
    let seen = last.map(|last| (last.size, last.root));
    for (size, root) in replicated.into_iter().chain(seen) {
        if tree.trail.root_at(size)? != Some(root) {
            return Err(NotSigned::Inconsistent { size });
        }
    }
    Ok(Checkpoint {
        origin: origin(cluster, tree.tenant),
        size: tree.trail.size(),
        root: tree.trail.root(),
    })
}
