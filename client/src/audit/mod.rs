//! The audit trail: read, search, prove, export, and verify offline.
//!
//! ```text
//! cluster --audit_tail, audit_search--> entries       records, with the bytes that were hashed
//!         --audit_prove, audit_grown--> proofs        checked by the client against a trusted root
//!         --audit_export--------------> file --verify--> Verified, or the first invalid record
//! ```
//!
//! Statements of the server alone are no proof. [`InclusionProof::check`] and [`ConsistencyProof::check`] recompute the
//! roots, and [`verify`] does this for a complete file. Keep a checkpoint outside of the cluster: it reveals a
//! rewritten trail even if the attacker has the signing keys of the cluster.

mod tail;
pub mod verify;

use bytes::Bytes;
use meridian_api::hashes as convert;
use meridian_api::v1 as api;
use meridian_api::v1::audit_methods;
use meridian_api::v1::audit_service_client::AuditServiceClient;
use meridian_audit::proof::{root_from_inclusion, verify_consistency};
use meridian_audit::record::Record;
use meridian_audit::tree::{Hash, leaf_hash};
use tonic::Streaming;

pub use meridian_api::v1::AuditSearchRequest as Search;
pub use meridian_audit::checkpoint::Checkpoint;
pub use meridian_audit::verifier_key::VerifierKey;
pub use tail::Tail;

use crate::connect::{Call, Client};
use crate::error::{Error, Kind, Result};
use crate::retry::Effect;

/// The former name of [`InclusionProof`].
#[deprecated(note = "renamed to `InclusionProof`")]
pub type Proven = InclusionProof;

/// The former name of [`ConsistencyProof`].
#[deprecated(note = "renamed to `ConsistencyProof`")]
pub type Grown = ConsistencyProof;

/// The former name of [`TrailState`].
#[deprecated(note = "renamed to `TrailState`")]
pub type Standing = TrailState;

/// The former name of [`ExportChunk`].
#[deprecated(note = "renamed to `ExportChunk`")]
pub type Piece = ExportChunk;

/// A record of the audit trail.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// Index of the record in the tree.
    pub index: u64,
    /// The encoded record, which was hashed.
    pub bytes: Bytes,
    /// The decoded record.
    pub record: Record,
}

/// A page of search results.
#[derive(Clone, Debug, PartialEq)]
pub struct Page {
    /// The matching records, in order.
    pub entries: Vec<Entry>,
    /// The position after this page, for the next request.
    pub cursor: u64,
    /// Whether the cursor has reached the end of the trail.
    pub done: bool,
    /// Number of records in the tree.
    pub size: u64,
    /// Index of the first record whose body is not pruned.
    pub oldest: u64,
}

/// A proof that a record is included in a tree.
#[derive(Clone, Debug, PartialEq)]
pub struct InclusionProof {
    /// Index of the record.
    pub index: u64,
    /// Number of records in the tree.
    pub size: u64,
    /// The encoded record, if it is not pruned and the caller may read it.
    pub bytes: Option<Bytes>,
    /// The leaf hash of the record.
    pub leaf: Hash,
    /// The hashes on the path to the root.
    pub path: Vec<Hash>,
    /// The root of the tree, according to the server.
    pub root: Hash,
    /// The signed checkpoint of this size, if there is one.
    pub checkpoint: Option<String>,
    /// The keys for the signatures of the checkpoint, according to the server.
    pub keys: Vec<String>,
}

impl InclusionProof {
    /// Whether the record, its leaf and the path result in `root`.
    pub fn check(&self, root: &Hash) -> bool {
        let matches = self.bytes.as_deref().is_none_or(|bytes| leaf_hash(bytes) == self.leaf);
        matches
            && root_from_inclusion(self.leaf, self.index, self.size, &self.path).as_ref()
                == Some(root)
    }
}

/// A proof that a tree only had records appended since an earlier size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsistencyProof {
    /// Number of records in the older tree.
    pub from: u64,
    /// Number of records in the newer tree.
    pub to: u64,
    /// The hashes of the proof.
    pub path: Vec<Hash>,
    /// The root of the newer tree, according to the server.
    pub root: Hash,
}

impl ConsistencyProof {
    /// Whether the newer tree begins with the older tree that has the root `old_root`.
    pub fn check(&self, old_root: &Hash) -> bool {
        verify_consistency(self.from, self.to, old_root, &self.root, &self.path)
    }
}

/// The current state of an audit tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrailState {
    /// The name of the tree, as in its checkpoints.
    pub origin: String,
    /// Number of records.
    pub size: u64,
    /// The root of the tree.
    pub root: Hash,
    /// Index of the first record whose body is not pruned.
    pub oldest: u64,
    /// The signed checkpoints that the member has, ordered by size.
    pub checkpoints: Vec<String>,
    /// The keys for their signatures.
    pub keys: Vec<String>,
}

/// An export file that is being downloaded. Read it with [`Export::next`] until the end.
#[derive(Debug)]
pub struct Export {
    stream: Streaming<api::AuditExportResponse>,
    url: std::sync::Arc<str>,
}

/// A part of an export file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportChunk {
    /// The content.
    pub bytes: Bytes,
    /// Number of records in the file up to the end of this chunk.
    pub records: u64,
    /// Total number of records in the file.
    pub records_total: u64,
}

impl Export {
    /// Returns the next chunk, or `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<ExportChunk>> {
        let failed = |status| {
            Error::from_status("audit export", status, Effect::Read, Some(self.url.clone()))
        };
        let message = self.stream.message().await.map_err(failed)?;
        Ok(message.map(|chunk| ExportChunk {
            bytes: chunk.bytes,
            records: chunk.records,
            records_total: chunk.records_total,
        }))
    }
}

impl Client {
    /// Searches the audit trail and returns one page. Repeat the call with the returned cursor until [`Page::done`] is
    /// true; pages before that may be empty.
    pub async fn audit_search(&self, search: &Search) -> Result<Page> {
        const OPERATION: &str = "audit search";
        let page = self.call(Call::read(OPERATION), search.clone(), audit_methods::SEARCH).await?;
        Ok(Page {
            entries: entries(OPERATION, page.entries)?,
            cursor: page.cursor,
            done: page.done,
            size: page.size,
            oldest: page.oldest,
        })
    }

    /// Returns a proof that the record `index` is included in the tree with `size` records. Zero selects the newest
    /// checkpoint. `cluster` selects the trail of the cluster instead of the tenant's.
    pub async fn audit_prove(
        &self,
        index: u64,
        size: u64,
        cluster: bool,
    ) -> Result<InclusionProof> {
        const OPERATION: &str = "audit prove";
        let request = api::AuditProveRequest { index, size, cluster };
        let proof = self.call(Call::read(OPERATION), request, audit_methods::PROVE).await?;
        Ok(InclusionProof {
            index: proof.index,
            size: proof.size,
            bytes: Some(proof.record).filter(|bytes| !bytes.is_empty()),
            leaf: hash(OPERATION, &proof.leaf)?,
            path: path(OPERATION, &proof.path)?,
            root: hash(OPERATION, &proof.root)?,
            checkpoint: Some(proof.checkpoint).filter(|note| !note.is_empty()),
            keys: proof.keys,
        })
    }

    /// Returns a proof that the tree with `to` records (zero: all) begins with the tree with `from` records.
    pub async fn audit_grown(&self, from: u64, to: u64, cluster: bool) -> Result<ConsistencyProof> {
        const OPERATION: &str = "audit consistency";
        let request = api::AuditConsistencyRequest { from, to, cluster };
        let proof = self.call(Call::read(OPERATION), request, audit_methods::CONSISTENCY).await?;
        Ok(ConsistencyProof {
            from: proof.from,
            to: proof.to,
            path: path(OPERATION, &proof.path)?,
            root: hash(OPERATION, &proof.root)?,
        })
    }

    /// Returns the current tree, the checkpoints with at least `from` records, and the keys.
    pub async fn audit_checkpoints(&self, from: u64, cluster: bool) -> Result<TrailState> {
        const OPERATION: &str = "audit checkpoints";
        let request = api::AuditCheckpointsRequest { from, cluster };
        let response =
            self.call(Call::read(OPERATION), request, audit_methods::CHECKPOINTS).await?;
        Ok(TrailState {
            origin: response.origin,
            size: response.size,
            root: hash(OPERATION, &response.root)?,
            oldest: response.oldest,
            checkpoints: response.checkpoints,
            keys: response.keys,
        })
    }

    /// Starts to download an export file with the records `from..to`. Zero as `to` selects all records that a
    /// checkpoint covers.
    pub async fn audit_export(&self, from: u64, to: u64, cluster: bool) -> Result<Export> {
        const OPERATION: &str = "audit export";
        let request = api::AuditExportRequest { from, to, cluster };
        let (stream, url, _) = self
            .open(OPERATION, request, |channel, request| async move {
                AuditServiceClient::new(channel)
                    .max_decoding_message_size(usize::MAX)
                    .export(request)
                    .await
            })
            .await?;
        Ok(Export { stream, url })
    }

    /// Deletes the bodies of the records before `before`. Returns the index of the first record that still has its
    /// body.
    pub async fn audit_prune(&self, before: u64, cluster: bool) -> Result<u64> {
        let request = api::AuditPruneRequest { before, cluster };
        let pruned = self.change(Call::write("audit prune"), request, audit_methods::PRUNE).await?;
        Ok(pruned.oldest)
    }

    /// Returns the gaps of the audit trail and the records that are not replicated yet.
    pub async fn audit_gaps(&self, cluster: bool) -> Result<api::AuditGapsResponse> {
        let request = api::AuditGapsRequest { cluster };
        self.call(Call::read("audit gaps"), request, audit_methods::GAPS).await
    }

    /// Records all lost journals on the trail of the cluster, and returns them. They are no longer reported as gaps.
    pub async fn audit_acknowledge_gaps(&self, reason: &str) -> Result<Vec<api::AuditJournal>> {
        let request = api::AuditAcknowledgeGapsRequest { reason: reason.into() };
        let call = Call::write("audit acknowledge");
        Ok(self.change(call, request, audit_methods::ACKNOWLEDGE_GAPS).await?.journals)
    }

    /// Opens a stream at the first member that accepts it. Returns it with the URL of the member and the generation of its
    /// cluster.
    async fn open<Q, A, F, R>(
        &self,
        operation: &'static str,
        request: Q,
        send: F,
    ) -> Result<(Streaming<A>, std::sync::Arc<str>, u64)>
    where
        Q: Clone,
        F: Fn(meridian_api::rpc::Channel, tonic::Request<Q>) -> R,
        R: Future<Output = std::result::Result<tonic::Response<Streaming<A>>, tonic::Status>>,
    {
        let timeout = self.inner().options.timeout;
        let mut tried_members = vec![];
        let mut has_renewed = false;
        loop {
            let member = self.choose_member(&crate::connect::Destination::Any, &tried_members);
            let url = member.url().clone();
            let mut attempt = tonic::Request::new(request.clone());
            let session = self.add_stream_metadata(attempt.metadata_mut(), operation).await?;
            let sent = tokio::time::timeout(timeout, send(member.channel(), attempt)).await;
            let status = match sent {
                Ok(Ok(response)) => match self.pool().epoch.check(response.metadata()) {
                    Ok(generation) => return Ok((response.into_inner(), url, generation)),
                    Err(status) => status,
                },
                Ok(Err(status)) => status,
                Err(_) => crate::retry::timeout_status(timeout),
            };
            if !has_renewed && self.forget_session(&session, &status).await {
                has_renewed = true;
                continue;
            }
            self.record_failure(&member, &status);
            let error = Error::from_status(operation, status, Effect::Read, Some(url.clone()));
            tried_members.push(url);
            if !error.is_retryable() || tried_members.len() >= self.pool().members().len() {
                return Err(error);
            }
        }
    }
}

fn damaged(operation: &'static str, reason: &str) -> Error {
    Error::of(Kind::Damaged, operation, reason)
}

fn hash(operation: &'static str, wire: &[u8]) -> Result<Hash> {
    convert::hash(wire).ok_or_else(|| damaged(operation, "the response contains an invalid hash"))
}

fn path(operation: &'static str, wire: &[Bytes]) -> Result<Vec<Hash>> {
    convert::hashes(wire).ok_or_else(|| damaged(operation, "the response contains an invalid hash"))
}

fn entries(operation: &'static str, wire: Vec<api::AuditEntry>) -> Result<Vec<Entry>> {
    let entry = |wire: api::AuditEntry| {
        let record = meridian_api::record::audit::decode(&wire.record).map_err(|error| {
            let reason = format!("cannot decode record {}: {error}", wire.index);
            damaged(operation, &reason).with_source(error)
        })?;
        Ok(Entry { index: wire.index, bytes: wire.record, record })
    };
    wire.into_iter().map(entry).collect()
}
