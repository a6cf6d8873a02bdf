//! Creates and sends snapshots for `Maintenance.Snapshot`.
//!
//! ```text
//!   meridian-snapshot-format: (absent)     one tenant, as a snapshot file of etcd
//!                             meridian     all tenants and all data, as a snapshot file of Meridian
//!                             meridian-incomplete     the same, even if audit records are missing
//! ```
//!
//! All are created from a new snapshot of this member, and sent in pieces. For etcd's format a temporary file is
//! written first, if the disk has space for twice the size of the snapshot, because pages are never full. The file is
//! padded with zeroes to a multiple of 512 bytes, by which etcd's clients recognize a complete snapshot. The SHA-256 of
//! everything follows at the end.
//!
//! A file occupies disk space until its client has read it. So a download ends if the client reads less than a megabyte in a minute.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt as _};
use meridian_member::authn::Requester;
use meridian_member::directory;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::turns::Turn;
use meridian_raft::Unavailable;
use meridian_runtime::task;
use meridian_storage::disk::{Disk, EncryptedDisk, OsDisk};
use meridian_storage::export;
use meridian_storage::export::access::{Access, RULE_PREFIXES};
use meridian_storage::fault::Fault;
use meridian_storage::snapshot::{self, Outgoing};
use meridian_store::access::change::AccessChange;
use meridian_store::access::principal::Subject;
use meridian_store::access::role::{Assignment, ROOT};
use meridian_store::access::{Action, document, user};
use meridian_store::intent::Intent;
use meridian_store::key::{KeyRange, Space};
use meridian_store::kv::Range;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::view::View as _;
use meridian_store_proto::etcdserverpb as pb;
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::metadata::{MetadataMap, MetadataValue};

/// The metadata key for the format.
pub const FORMAT_KEY: &str = "meridian-snapshot-format";
/// The size of a piece in bytes, as in etcd.
const PIECE_BYTES: usize = 32 << 10;
/// The size of a snapshot without its hash is a multiple of this. etcd's clients check it.
const SECTOR_BYTES: u64 = 512;

/// The number of pieces that a client must read in [`PROGRESS_TIME`]: a megabyte.
const PROGRESS_PIECES: usize = 32;
const PROGRESS_TIME: Duration = Duration::from_secs(60);

/// Timeout of the read barrier before a snapshot.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// A counter for unique names of temporary files.
static NEXT_FILE: AtomicU64 = AtomicU64::new(0);

/// The format of a snapshot file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// etcd's format, with one tenant.
    Etcd,
    /// Meridian's format, with all data.
    Meridian,
    /// The same, without the audit records that this member lacks.
    Incomplete,
}

impl Format {
    /// The format that the caller requests.
    pub fn from_metadata(metadata: &MetadataMap) -> Result<Self, RequestError> {
        match metadata.get(FORMAT_KEY).map(MetadataValue::as_bytes) {
            None | Some(b"etcd") => Ok(Self::Etcd),
            Some(b"meridian") => Ok(Self::Meridian),
            Some(b"meridian-incomplete") => Ok(Self::Incomplete),
            Some(_) => Err(EtcdError::NotSupported {
                what: "this meridian-snapshot-format (use etcd or meridian)",
            }
            .into()),
        }
    }
}

/// Who may use a copy of a tenant; `None` if everybody may use the tenant itself.
fn access(
    pipeline: &Pipeline,
    tenant: TenantId,
    requester: &Requester,
) -> Result<Option<Access>, Rejection> {
    // The snapshot may still contain a tenant that has just been deleted.
    let Some(found) = pipeline.store.tenant(tenant) else { return Ok(Some(Access::default())) };
    let view = found.view();
    if !pipeline.authn.is_enabled(&view)? {
        return Ok(None);
    }

    // A copy needs only the permission to read all keys. Password hashes can be attacked offline, so
    // they are only for a caller who can take over every account anyway.
    let (subject, assignment) = (Subject::User(user::ROOT.into()), Assignment::of(ROOT));
    let assign_root = Intent::Access(AccessChange::Assign { subject, assignment });
    if pipeline.permits(&found, requester, Action::Write(&assign_root)).is_err() {
        return Ok(Some(Access::default()));
    }

    // The file contains no policy. Without the one that restricts their logins, users would gain access.
    let policy = document::policy(&view)?;
    if !policy.proofs.is_any() || !policy.networks.is_empty() {
        return Ok(Some(Access::default()));
    }

    // Likewise, administrators could raise their own permissions without a second person.
    let mut rules = vec![];
    if !document::requires_second_person(&view)? {
        for prefix in RULE_PREFIXES {
            let rows = view.range(&Range::of(Space::ACCESS, KeyRange::prefix(prefix.into())))?;
            rules.extend(rows.kvs.into_iter().map(|row| (row.key, row.value)));
        }
    }

    // etcd gives this password all permissions. In Meridian, the name alone has none.
    let root = document::user(&view, user::ROOT)?;
    let root = root.filter(|root| root.roles.contains(&Assignment::of(ROOT)));
    let root_hash = root.and_then(|root| pipeline.authn.etcd_roots.hash(tenant, &root));
    Ok(Some(Access { root_hash, rules }))
}

/// A snapshot file that is being sent.
pub struct OutgoingSnapshot {
    outgoing: Arc<Outgoing>,
    /// The size of the file including the padding.
    size: u64,
    sent: u64,
    hash: Sha256,
    done: bool,
    _download: Option<Turn>,
}

impl OutgoingSnapshot {
    /// Creates a snapshot in the requested format and opens it.
    pub async fn create(
        pipeline: &Pipeline,
        tenant: TenantId,
        requester: &Requester,
        format: Format,
        download: Option<Turn>,
    ) -> Result<Self, RequestError> {
        // The barrier ensures that the snapshot has all writes that any member acknowledged before the call. If it
        // fails, the local state is used: when the other members are lost, this snapshot is especially important.
        if let Err(not_now) = pipeline.replica.read_barrier(Instant::now() + BARRIER_TIMEOUT).await
        {
            tracing::warn!(%not_now, "the snapshot is created from the local state and may lack the newest writes");
        }
        let applied = pipeline.replica.snapshot().await?;
        let access =
            if format == Format::Etcd { access(pipeline, tenant, requester)? } else { None };
        let dir = directory::snapshots_dir(&pipeline.settings.data_dir());
        let (seal, store) = (pipeline.keyring().seal(), pipeline.store.clone());
        let outgoing = task::spawn_blocking(move || {
            // Snapshots and temporary files are encrypted; what is sent to the client is not.
            let disk = EncryptedDisk::new(Arc::new(OsDisk::new()), seal);
            // The new snapshot, or a later one.
            let newest = snapshot::latest(&disk, &dir)?.filter(|file| file.applied >= applied);
            let file = newest.ok_or_else(|| Fault::Inconsistent {
                what: format!("the snapshot of {applied} is gone"),
            })?;
            let (parts, reserve) = (store.audit_parts(), store.history().reserve_bytes());
            match format {
                Format::Meridian => return snapshot::complete(&disk, &file, parts, reserve),
                Format::Incomplete => return snapshot::attach_parts(&disk, &file, parts, reserve),
                Format::Etcd => {}
            }

            let (available, reserve) = (disk.available_space(&dir)?, file.bytes.saturating_mul(2));
            if available < reserve {
                return Err(Fault::DiskFull { path: dir, available, reserve });
            }
            let mut rows = snapshot::open(&disk, &file.path)?;
            // Files with this extension are deleted at the next start, in case of a crash.
            let number = NEXT_FILE.fetch_add(1, Ordering::Relaxed);
            let path = dir.join(format!("etcd-{number}.partial"));
            export::etcd(&disk, &path, &mut rows, tenant, access.as_ref())
        })
        .await??;
        Ok(Self {
            size: outgoing.size().next_multiple_of(SECTOR_BYTES),
            outgoing: Arc::new(outgoing),
            sent: 0,
            hash: Sha256::new(),
            done: false,
            _download: download,
        })
    }

    /// The pieces, and the reason if the download ends early.
    pub fn into_stream(self) -> impl Stream<Item = Result<pb::SnapshotResponse, Status>> {
        let (pieces, received) = mpsc::channel(1);
        // Bounded: one task for each turn of a download.
        let sending = tokio::spawn(self.send(pieces));
        let end = async {
            let error = match sending.await {
                Ok(Ok(())) => return None,
                Ok(Err(error)) => error,
                Err(_) => Unavailable::Stopped.into(),
            };
            Some(Err(error.into()))
        };
        let end = futures::stream::once(end).filter_map(futures::future::ready);
        ReceiverStream::new(received).map(Ok).chain(end)
    }

    /// Sends all pieces. Ends early if the client is gone or too slow.
    async fn send(
        mut self,
        pieces: mpsc::Sender<pb::SnapshotResponse>,
    ) -> Result<(), RequestError> {
        loop {
            let next_pieces = async {
                for _ in 0..PROGRESS_PIECES {
                    let Some(piece) = self.next().await? else {
                        return Ok(false);
                    };
                    if pieces.send(piece).await.is_err() {
                        return Ok(false);
                    }
                }
                Ok::<_, RequestError>(true)
            };
            match timeout(PROGRESS_TIME, next_pieces).await {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) => return Ok(()),
                Ok(Err(error)) => return Err(error),
                Err(_) => {
                    tracing::warn!(
                        "ended the download of a snapshot: the client has read less than a megabyte in a minute"
                    );
                    return Err(EtcdError::DeadlineExceeded.into());
                }
            }
        }
    }

    /// Returns the next piece, or `None` at the end.
    async fn next(&mut self) -> Result<Option<pb::SnapshotResponse>, RequestError> {
        if self.done {
            return Ok(None);
        }
        if self.sent == self.size {
            self.done = true;
            let hash = Bytes::copy_from_slice(&self.hash.finalize_reset());
            return Ok(Some(self.piece(hash)));
        }
        let (outgoing, at) = (Arc::clone(&self.outgoing), self.sent);
        let read = task::spawn_blocking(move || outgoing.read(at, PIECE_BYTES)).await??;
        let full = usize::try_from(self.size - at).unwrap_or(usize::MAX).min(PIECE_BYTES);
        let blob = if read.len() < full {
            let mut padded = BytesMut::from(read);
            padded.resize(full, 0);
            padded.freeze()
        } else {
            read
        };
        self.hash.update(&blob);
        self.sent += blob.len() as u64;
        Ok(Some(self.piece(blob)))
    }

    fn piece(&self, blob: Bytes) -> pb::SnapshotResponse {
        pb::SnapshotResponse {
            header: None,
            remaining_bytes: self.size - self.sent,
            blob,
            version: export::STORAGE_VERSION.into(),
        }
    }
}
