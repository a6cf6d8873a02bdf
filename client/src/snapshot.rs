//! Downloads a verified snapshot of a member with all its data.
//!
//! ```text
//! blob blob blob ... blob sum      the last message is the SHA-256 of all preceding blobs
//! ```

use bytes::Bytes;
use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::maintenance_client::MaintenanceClient;
use sha2::{Digest as _, Sha256};
use tonic::Streaming;
use tonic::metadata::MetadataValue;

use crate::connect::Client;
use crate::error::{Error, Kind, Result};
use crate::retry::Effect;

impl Client {
    /// Starts to download a snapshot from the member at `endpoint`. The snapshot has one revision; writes continue
    /// during the download.
    pub async fn snapshot(&self, endpoint: &str) -> Result<Snapshot> {
        self.snapshot_as(endpoint, "meridian").await
    }

    /// As [`Client::snapshot`], for a member on which that fails with `AUDIT_PART_MISSING`. The
    /// snapshot lacks the audit records that the member lacks, and a restore reports them.
    pub async fn incomplete_snapshot(&self, endpoint: &str) -> Result<Snapshot> {
        self.snapshot_as(endpoint, "meridian-incomplete").await
    }

    async fn snapshot_as(&self, endpoint: &str, format: &'static str) -> Result<Snapshot> {
        let member = self.member_at("snapshot", endpoint)?;
        let mut request = tonic::Request::new(wire::SnapshotRequest {});
        self.add_stream_metadata(request.metadata_mut(), "snapshot").await?;
        // Selects a snapshot of all data. The default is an etcd snapshot file of the tenant.
        let format = MetadataValue::from_static(format);
        request.metadata_mut().insert("meridian-snapshot-format", format);
        let mut service =
            MaintenanceClient::new(member.channel()).max_decoding_message_size(usize::MAX);
        let url = member.url().clone();
        let status =
            |status| Error::from_status("snapshot", status, Effect::Read, Some(url.clone()));
        let opened = tokio::time::timeout(self.inner().options.timeout, service.snapshot(request));
        let stream = match opened.await {
            Ok(Ok(response)) => {
                let checked = self.pool().epoch.check(response.metadata());
                checked.map_err(status)?;
                response.into_inner()
            }
            Ok(Err(error)) => return Err(status(error)),
            Err(_) => {
                return Err(status(crate::retry::timeout_status(self.inner().options.timeout)));
            }
        };
        Ok(Snapshot { stream, sum: Sha256::new(), held: None, done: false, url })
    }
}

/// A snapshot that is being downloaded. It is verified only when [`Snapshot::next`] has returned `None`.
#[derive(Debug)]
pub struct Snapshot {
    stream: Streaming<wire::SnapshotResponse>,
    sum: Sha256,
    /// The last received message. It may be the checksum, so it is returned only after another message has arrived.
    held: Option<Chunk>,
    done: bool,
    url: std::sync::Arc<str>,
}

/// A part of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The content.
    pub bytes: Bytes,
    /// Number of bytes after this chunk.
    pub remaining: u64,
    /// The version of the snapshot format, if the server reports it.
    pub version: String,
}

impl Snapshot {
    /// Returns the next chunk, or `None` after the last one if the checksum is correct. Fails with [`Kind::Damaged`] if
    /// it is not.
    pub async fn next(&mut self) -> Result<Option<Chunk>> {
        while !self.done {
            let message = self.stream.message().await.map_err(|status| {
                Error::from_status("snapshot", status, Effect::Read, Some(self.url.clone()))
            })?;
            let Some(message) = message else {
                self.done = true;
                return self.verify().map(|()| None);
            };
            let chunk = Chunk {
                bytes: message.blob,
                remaining: message.remaining_bytes,
                version: message.version,
            };
            if let Some(data) = self.held.replace(chunk) {
                self.sum.update(&data.bytes);
                return Ok(Some(data));
            }
        }
        Ok(None)
    }

    fn verify(&mut self) -> Result<()> {
        let damaged = |text: &str| Error::of(Kind::Damaged, "snapshot", text);
        let sum = self.held.take().ok_or_else(|| damaged("the snapshot is empty"))?;
        if sum.bytes.as_ref() != self.sum.finalize_reset().as_slice() {
            return Err(damaged("the snapshot is incomplete or damaged; download it again"));
        }
        Ok(())
    }
}
