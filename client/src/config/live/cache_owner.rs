//! Which tenant's files of a cache folder belong to a client.
//!
//! Files are stored under the tenant that a member has named. So that a program finds them while no
//! member answers, each writer leaves an empty file as a record of that answer:
//!
//! ```text
//!   FOLDER/tenants/<hash of the claim>-<hash of the endpoints>-<cluster>-<tenant>
//! ```
//!
//! Without an answer, the tenant is the first of:
//!
//! 1. that of the records with the client's claim (`cache_claim.rs`) and endpoints;
//! 2. that of the records with its claim, if they are of one cluster. Not for an empty claim, for
//!    which an agent may select the tenant;
//! 3. that of the option;
//! 4. `default`, for its tokens and for an empty claim, if no record has another tenant.
//!
//! Otherwise, or if these records have several tenants, the owner is in doubt. Records are never
//! replaced, so programs that write at the same time cannot hide a conflict.
//!
//! If members name no tenant and these rules find none, files are stored under a *private* name,
//! which only clients with the same claim and endpoints use.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::OnceLock;

use meridian_core::hex::hex;
use meridian_core::name::TenantName;
use meridian_private_file as private_file;
use sha2::{Digest as _, Sha256};

use crate::config::live::cache_claim::{self, DEFAULT_TOKEN};
use crate::connect::Client;

/// Why a file that may be the client's own is not used.
pub(super) const IN_DOUBT: &str = "it may belong to another tenant or cluster: name the program's \
    tenant (MERIDIAN_TENANT), give each cluster its own folder, or start once while a member \
    answers";
const HAS_CHANGED: &str =
    "the client's tenant or identity has changed: restart the program to use the cache again";
const RECORDS: &str = "tenants";

/// The claim with which a client has first used a cache.
#[derive(Default)]
struct FirstClaim(OnceLock<String>);

/// That a member of a cluster has named a tenant to a client.
struct Record {
    claim: String,
    endpoints: String,
    cluster: u64,
    tenant: String,
}

impl Record {
    fn parse(name: &str) -> Option<Self> {
        let mut parts = name.splitn(4, '-');
        Some(Self {
            claim: parts.next()?.into(),
            endpoints: parts.next()?.into(),
            cluster: u64::from_str_radix(parts.next()?, 16).ok()?,
            tenant: parts.next()?.into(),
        })
    }
}

/// How the tenant of a client is known.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    Answer,
    Records,
    Settings,
}

/// What a client knows about the files of a folder. All methods that take the folder block.
pub(super) struct Owner {
    /// The hashes of claim and endpoints.
    caller: String,
    /// `None` if it is in doubt.
    tenant: Option<(String, Evidence)>,
    /// The clusters from which its files can be. Empty if unknown.
    clusters: BTreeSet<u64>,
    /// The tenants of all records.
    recorded: BTreeSet<String>,
    has_option: bool,
    is_behind_agent: bool,
    /// Zero if no member has answered.
    cluster: u64,
}

impl Owner {
    pub(super) fn of(client: &Client, folder: &Path) -> Result<Self, String> {
        // Values of the earlier tenant can still arrive, or wait to be written.
        let (claim, named) = (cache_claim::of(client), &client.inner().named_tenant);
        let first = client.shared(|_| FirstClaim::default());
        if *first.0.get_or_init(|| claim.clone()) != claim || named.has_changed() {
            return Err(HAS_CHANGED.into());
        }

        let mut endpoints = client.endpoints();
        endpoints.sort_unstable();
        let (claim_hash, endpoints) = (hash(&claim), hash(&endpoints.join(",")));
        let option = client.inner().options.tenant.as_deref();
        let records = read_records(folder).map_err(|error| error.to_string())?;
        let recorded: BTreeSet<_> = records.iter().map(|record| record.tenant.clone()).collect();

        let (mut own, elsewhere): (Vec<_>, Vec<_>) = records
            .into_iter()
            .filter(|record| record.claim == claim_hash || Some(record.tenant.as_str()) == option)
            .partition(|record| record.endpoints == endpoints);
        let has_moved = own.is_empty() && !claim.is_empty();
        if has_moved {
            own = elsewhere;
        }
        let mut clusters: BTreeSet<_> = own.iter().map(|record| record.cluster).collect();
        clusters.remove(&0);

        let tenant = if let Some(name) = client.named_tenant() {
            clusters.clear();
            Some((name, Evidence::Answer))
        } else if let Some(first) = own.first() {
            // At the same endpoints, several clusters are the restores of one.
            let is_clear = own.iter().all(|record| record.tenant == first.tenant)
                && (!has_moved || clusters.len() <= 1);
            is_clear.then_some((first.tenant.as_str(), Evidence::Records))
        } else {
            let is_default = ["", DEFAULT_TOKEN].contains(&claim.as_str())
                && recorded.iter().all(|tenant| tenant == TenantName::DEFAULT);
            let presumed = option.or(is_default.then_some(TenantName::DEFAULT));
            presumed.map(|name| (name, Evidence::Settings))
        };
        Ok(Self {
            caller: format!("{claim_hash}-{endpoints}"),
            tenant: tenant.map(|(name, evidence)| (name.to_owned(), evidence)),
            clusters,
            recorded,
            has_option: option.is_some(),
            is_behind_agent: named.is_behind_agent(),
            cluster: client.cluster().map_or(0, |(_, id)| id),
        })
    }

    /// The name for files of an unknown tenant. No tenant can have it.
    pub(super) fn private(&self) -> String {
        format!("_{}", self.caller)
    }

    /// The tenants under which the client's files can be. If both have one, the first is newer.
    pub(super) fn readable(&self) -> impl Iterator<Item = String> {
        [self.private()].into_iter().chain(self.tenant.iter().map(|(name, _)| name.clone()))
    }

    /// If the owner is in doubt, the tenants whose files may be the client's.
    pub(super) fn doubtful(&self) -> impl Iterator<Item = &str> {
        let all = self.recorded.iter().map(String::as_str).chain([TenantName::DEFAULT]);
        all.filter(|_| self.tenant.is_none())
    }

    /// Whether a file of this cluster can be the client's. Zero is an unknown cluster.
    pub(super) fn accepts(&self, cluster: u64) -> bool {
        cluster == 0 || self.clusters.is_empty() || self.clusters.contains(&cluster)
    }

    /// The tenants of all files that a write or removal makes obsolete.
    pub(super) fn replaced(&self) -> impl Iterator<Item = String> {
        // Without the option, versions up to 0.3 stored the files of every tenant as `default`.
        let was_default = !self.has_option && !self.recorded.contains(TenantName::DEFAULT);
        self.readable().chain(was_default.then(|| TenantName::DEFAULT.to_owned()))
    }

    /// Returns the tenant under which files are written, after its record is on the disk.
    pub(super) fn record(&self, folder: &Path) -> io::Result<String> {
        let tenant = match &self.tenant {
            Some((tenant, Evidence::Records)) => return Ok(tenant.clone()),
            Some((tenant, Evidence::Answer)) => tenant,
            Some((tenant, Evidence::Settings)) if !self.is_behind_agent => tenant,
            _ => return Ok(self.private()),
        };
        let records = folder.join(RECORDS);
        let path = records.join(format!("{}-{:x}-{tenant}", self.caller, self.cluster));
        if !path.exists() {
            DirBuilder::new().recursive(true).mode(0o700).create(&records)?;
            OpenOptions::new().append(true).create(true).mode(0o600).open(&path)?;
            private_file::flush_folder_of(&path)?;
        }
        Ok(tenant.clone())
    }
}

fn read_records(folder: &Path) -> io::Result<Vec<Record>> {
    let entries = match fs::read_dir(folder.join(RECORDS)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(vec![]),
        entries => entries?,
    };
    let mut records = vec![];
    for entry in entries {
        records.extend(Record::parse(&entry?.file_name().to_string_lossy()));
    }
    Ok(records)
}

/// The first 16 hex digits of the SHA-256.
pub(super) fn hash(text: &str) -> String {
    let mut digits = hex(Sha256::digest(text));
    digits.truncate(16);
    digits
}
