//! What the members of a restored cluster need besides its data: flags and keys that are not part of it.
//!
//! The settings of a member are flags and files. Some of them follow from the data: a cluster with a keyring was encrypted, and one
//! with backups in a bucket had credentials for it.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use meridian_domain::backup::Setting;
use meridian_domain::backup::rows::SETTING_KEY;
use meridian_domain::codec::StoredRow as _;
use meridian_domain::key::Space;
use meridian_domain::name::TenantId;
use meridian_domain::revision::LogId;
use meridian_member::keyring::key_file::KeyFile;
use meridian_server::backup::secrets::NeededKeys;
use meridian_storage::fault::Fault;
use meridian_storage::machine::Machine;
use meridian_storage::row::{Rows, Version};

/// The key of the row with the slots of the keyring; see `domain/encryption`.
const KEYRING_KEY: &[u8] = b"keyring";

/// The rows of the cluster from which flags follow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SourceSettings {
    /// The slots that open the secrets; `None` if the cluster was not encrypted.
    slots: Option<Bytes>,
    backup: Option<Bytes>,
}

impl SourceSettings {
    /// Reads the rows of a state.
    pub fn of(machine: &Machine) -> Self {
        let Some(cluster) = machine.store().tenant(TenantId::DEFAULT) else {
            return Self::default();
        };
        let root = cluster.root();
        let row =
            |key| root.live(Space::CLUSTER, key).map(|cell| Bytes::copy_from_slice(cell.value()));
        Self { slots: row(KEYRING_KEY), backup: row(SETTING_KEY) }
    }

    fn follow(&mut self, tenant: TenantId, version: &Version) {
        if tenant != TenantId::DEFAULT || version.space != Space::CLUSTER {
            return;
        }
        let value = || version.after.as_ref().map(|after| after.value.clone());
        match &*version.key {
            KEYRING_KEY => self.slots = value(),
            SETTING_KEY => self.backup = value(),
            _ => {}
        }
    }

    fn keys(&self) -> Option<NeededKeys> {
        // The first byte is the version of the row.
        NeededKeys::of(self.slots.as_ref()?.get(1..)?)
    }

    /// The flags for `meridian server`.
    pub fn flags(&self) -> Vec<String> {
        let mut flags = vec![];
        if self.slots.is_some() {
            flags.push("--encryption".to_owned());
        }
        if self.keys().is_some_and(|keys| keys.has_key_service && !keys.has_key_file) {
            flags.push("--encryption-kms-socket SOCKET".to_owned());
        }
        let backup = self.backup.as_deref().and_then(Setting::decode);
        if backup.is_some_and(|backup| backup.location.contains("://")) {
            flags.push("--backup-credentials-file FILE".to_owned());
        }
        flags
    }

    /// The key file of a member with this data directory. `None` if no key file opens the secrets.
    pub fn key_file(&self, data_dir: &Path) -> Option<PathBuf> {
        self.keys().filter(|keys| keys.has_key_file).map(|_| KeyFile::of("", data_dir).path)
    }

    /// What must happen before secrets can be read, for a member with this data directory. `None` if the cluster has none.
    pub fn next_step(&self, data_dir: &Path) -> Option<String> {
        let keys = self.keys()?;
        let copy = self.key_file(data_dir).map(|path| {
            let path = path.display();
            format!("copy the key file to {path} and make it readable for its owner only")
        });
        let enable =
            "enable that key in the key service, and name its plugin with --encryption-kms-socket";
        let before: Vec<&str> =
            copy.as_deref().into_iter().chain(keys.has_key_service.then_some(enable)).collect();

        let unseal = "`meridian keys unseal` after the start";
        let steps = match before.join("; or ") {
            before if before.is_empty() => format!("Run {unseal}"),
            before if keys.has_manual_slot || keys.has_key_file => {
                format!("Before the start, {before}; or run {unseal}")
            }
            before => format!("Before the start, {before}"),
        };
        Some(format!(
            "The secrets of this cluster are encrypted, and can be read only with {}. {steps}",
            keys.text
        ))
    }
}

/// Rows that are observed while they are copied.
pub(crate) struct ObservedRows<'a> {
    rows: &'a mut dyn Rows,
    pub settings: SourceSettings,
}

impl<'a> ObservedRows<'a> {
    pub fn new(rows: &'a mut dyn Rows) -> Self {
        Self { rows, settings: SourceSettings::default() }
    }
}

impl Rows for ObservedRows<'_> {
    fn applied(&self) -> LogId {
        self.rows.applied()
    }

    fn facts(&mut self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        self.rows.facts()
    }

    fn versions(
        &mut self,
        each: &mut dyn FnMut(TenantId, Version) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let settings = &mut self.settings;
        self.rows.versions(&mut |tenant, version| {
            settings.follow(tenant, &version);
            each(tenant, version)
        })
    }
}
