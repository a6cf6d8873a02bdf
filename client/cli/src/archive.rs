//! Options that name an archive of backups and a point in it.
//!
//! The program reads archives with the storage engine ([`crate::snapshot::Offline`]); this crate only parses the options.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use meridian_client::audit::VerifierKey;

use crate::audit::trusted_keys;
use crate::failure::Failure;
use crate::terminal::time::parse_past;

// Where an archive is. Options that require `from` accept either of these.
#[derive(Clone, Debug, Args)]
#[group(id = "from", multiple = true)]
#[command(group(ArgGroup::new("backup_key").args(["identity", "recovery_file"]).multiple(true)))]
pub struct ArchiveLocation {
    /// The location of the archive of backups: s3://BUCKET/PREFIX?region=REGION, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX, or a folder
    #[arg(long = "from", value_name = "LOCATION", requires = "backup_key")]
    pub location: Option<String>,
    /// The recovery file of `meridian init`, for the location, credentials and keys that no other option names; - is standard input
    #[arg(long, value_name = "FILE")]
    pub recovery_file: Option<PathBuf>,
}

/// How an archive is read. The option `--from` of each command names its location.
#[derive(Clone, Debug, Default, Args)]
pub struct ArchiveAccess {
    /// File with the private key of the backups, as `age-keygen` writes it
    #[arg(long, value_name = "FILE", requires = "from")]
    pub identity: Option<PathBuf>,
    /// File with the credentials for the bucket: like ~/.aws/credentials, a JSON key of Google, or a connection string of Azure
    #[arg(long = "credentials", id = "storage_credentials", value_name = "FILE")]
    pub credentials: Option<PathBuf>,
    /// Certificate authority of the bucket's server, in PEM
    #[arg(long, value_name = "FILE")]
    pub storage_ca: Option<PathBuf>,
    /// The archive of this cluster and epoch; required if there are several, which the error then lists
    #[arg(long, value_name = "CLUSTER/EPOCH", requires = "from")]
    pub archive: Option<String>,
    /// Accept only objects that are signed with this key: name+id+base64, or a file with one per line; can be repeated
    #[arg(long, value_name = "KEY|FILE", requires = "from")]
    pub signed_by: Vec<String>,
}

impl ArchiveAccess {
    /// The keys of `--signed-by`.
    pub fn trusted_keys(&self) -> Result<Vec<VerifierKey>, Failure> {
        trusted_keys(&self.signed_by)
    }
}

/// A point in an archive. The default is the newest one.
#[derive(Clone, Debug, Default, Args)]
#[group(multiple = false)]
pub struct PointOptions {
    /// The state at this time, by the clock of the leader: 2026-01-31T14:00:00Z, or how long ago, such as 2h
    #[arg(long, value_name = "TIME", value_parser = parse_past, requires = "from")]
    pub at: Option<u64>,
    /// The state after the log entry with this index
    #[arg(long, value_name = "LOG-INDEX", requires = "from")]
    pub index: Option<u64>,
    /// The state when a tenant reached this revision
    #[arg(long, value_name = "TENANT@REVISION", value_parser = parse_revision)]
    #[arg(requires = "from")]
    pub revision: Option<TenantRevision>,
}

/// A revision of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantRevision {
    pub tenant: String,
    pub revision: i64,
}

fn parse_revision(text: &str) -> Result<TenantRevision, String> {
    let parts = text.split_once('@').and_then(|(tenant, revision)| {
        let revision = revision.parse().ok().filter(|revision| *revision > 0)?;
        let tenant = tenant.to_owned();
        (!tenant.is_empty()).then_some(TenantRevision { tenant, revision })
    });
    parts.ok_or_else(|| "expected a tenant and its revision, such as shop@1200".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_belongs_to_a_tenant() {
        let shop = TenantRevision { tenant: "shop".into(), revision: 12 };
        assert_eq!(parse_revision("shop@12"), Ok(shop));
        for text in ["shop", "12", "@12", "shop@", "shop@-1", "shop@0", "shop@x"] {
            assert!(parse_revision(text).is_err(), "{text}");
        }
    }
}
