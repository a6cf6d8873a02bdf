//! Whether an archive belongs to this cluster.
//!
//! Two clusters have the same id if one is created again with the same URLs and token, or if a file is restored twice with the same
//! epoch. At the same location, the second one finds the archive of the first. It must not continue it, and must not take the
//! backups in it for its own.

use meridian_archive::log::tail;
use meridian_archive::{Archive, ArchiveError, Keys};
use meridian_member::status::RequestError;
use meridian_store::audit::verifier_key::VerifierKey;
use meridian_store::name::TenantName;
use meridian_store::view::ClusterView as _;

use super::Backups;
use super::error::BackupError;
use crate::audit::key::signer_name;

/// Fails if another cluster with the same id has written the archive.
pub(super) async fn check(backups: &Backups, archive: &Archive) -> Result<(), BackupError> {
    let Some(end) = tail(archive).await?.filter(|end| end.successor.is_none()) else {
        return Ok(());
    };
    let pipeline = &backups.pipeline;
    let tenant = TenantName::new(TenantName::DEFAULT).map_err(RequestError::from)?;
    pipeline.barrier(&pipeline.system_context(tenant)).await?;
    // An archive has only committed entries, and a writer begins after its appointment was committed. So both are known here.
    let is_ahead = end.last.index > pipeline.store.applied().index
        || end.writer.appointment > backups.state().writer.number;
    if is_ahead || !is_signed_by_member(backups, archive).await? {
        return Err(BackupError::OtherLog { index: end.last.index });
    }
    Ok(())
}

/// Whether the end of the archive may be signed by a present or former member of this cluster.
async fn is_signed_by_member(backups: &Backups, archive: &Archive) -> Result<bool, ArchiveError> {
    let cluster = backups.pipeline.ids.cluster;
    let signers = backups.pipeline.store.cluster().signers().into_iter();
    let trusted = signers
        .map(|(member, public)| VerifierKey { name: signer_name(cluster, member), public })
        .collect();
    let keys = Keys { trusted, ..Keys::default() };
    match tail(&Archive::new(archive.store().clone(), archive.lineage(), keys)).await {
        // A member without access to its key does not sign.
        Err(ArchiveError::Untrusted { is_signed, .. }) => Ok(!is_signed),
        checked => checked.map(|_| true),
    }
}
