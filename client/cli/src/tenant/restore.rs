//! `meridian tenant restore`: a tenant of an archive as a new tenant of the running cluster.
//!
//! ```text
//!   archive --the program--> view of the tenant --> configuration, keys --ordinary writes--> new tenant
//! ```
//!
//! The new tenant is written like any other, so its limits, its audit trail and its history begin with the restore. Deliberately
//! not restored: access rules and credentials, which would give revoked users access again, and keys of leases, whose
//! holders are gone.

use std::cell::RefCell;
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;
use meridian_client::config::api;
use meridian_client::{Client, KeyValue, Put, Quota, Retention};
use meridian_domain::access::document::auth_state;
use meridian_domain::config::key::{Key, RowKind};
use meridian_domain::config::reader::{RowReader, Rows as _};
use meridian_domain::config::segment::stored_keys;
use meridian_domain::flags::{DOCUMENT, HashedKeys};
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::kv::Range;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::secret::restore::{SecretRow, secret_rows};
use meridian_domain::segment;
use meridian_domain::subject::{origin, record};
use meridian_domain::text::counted;
use meridian_domain::view::View;
use meridian_proto::api::change::write_layer;
use meridian_proto::api::v1::ConfigLayer;
use serde_json::json;

use super::omissions::omissions;
use crate::archive::{ArchiveAccess, ArchiveLocation, PointOptions};
use crate::failure::Failure;
use crate::files::Tree;
use crate::global_options::GlobalOptions;
use crate::out::Out;
use crate::snapshot::{Offline, RunOffline};

/// The maximum number of keys in one transaction.
const KEYS_MAX: usize = 50;
/// A transaction is sent when its keys and values reach this size, in bytes.
const BYTES_MAX: usize = 64 << 10;
/// The pause after each transaction, as a multiple of its duration. Other tenants have the cluster for themselves meanwhile.
const PAUSE: u32 = 3;
const DENIED: &str = "PERMISSION_DENIED";

#[derive(Debug, Args)]
pub struct RestoreTenant {
    /// Name of the tenant in the archive
    pub name: String,
    /// Name of the new tenant
    #[arg(requires = "from")]
    pub new_name: String,
    #[command(flatten)]
    pub from: ArchiveLocation,
    #[command(flatten)]
    pub point: PointOptions,
    #[command(flatten)]
    pub access: ArchiveAccess,
    /// First administrator of the new tenant: spiffe://ID, dns:NAME or cn:NAME. In production mode, it must be the caller
    #[arg(long, value_name = "IDENTITY", default_value = "")]
    admin: String,
    /// Restore a tenant with access rules without an administrator: outside of production mode, everybody can then read it
    #[arg(long)]
    without_access_rules: bool,
    /// The directory for the temporary copy of the cluster, which contains all data in plain text; it must not exist. By
    /// default NEW_NAME.scratch
    #[arg(long, value_name = "DIR")]
    pub scratch: Option<PathBuf>,
}

/// Called with the restored tenant.
#[derive(Clone, Copy)]
pub struct ReadTenant<'a>(pub &'a dyn Fn(&dyn View) -> Result<(), Failure>);

impl fmt::Debug for ReadTenant<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReadTenant")
    }
}

/// What is restored of a tenant.
struct Content {
    /// The id and the time of creation, which distinguish tenants with the same name.
    identity: (u32, SystemTime),
    configuration: Tree,
    /// The edits that stop its flags.
    stops: Vec<api::Edit>,
    segments: Vec<(ConfigLayer, HashedKeys)>,
    omissions: Vec<String>,
    keys: Vec<KeyValue>,
    /// The secrets, sealed, with the encrypted keys of the tenant.
    secrets: Vec<SecretRow>,
    origins: Vec<String>,
    /// Zero if nothing was erased.
    last_erasure_ms: u64,
    /// The number of keys that were attached to leases.
    leased: usize,
    /// Whether the tenant has users, roles or bindings, or requires authentication.
    has_access_rules: bool,
    quota: Quota,
    retention: Retention,
}

impl Content {
    fn read(view: &dyn View, new_name: &str) -> Result<Self, Rejection> {
        let raw = view.range(&Range::of(Space::RAW, KeyRange::all()))?;
        let all = raw.kvs.len();
        let keys = raw.kvs.into_iter().filter(|kv| kv.lease == 0);
        let keys: Vec<KeyValue> = keys.collect();
        let created = UNIX_EPOCH + Duration::from_millis(view.tenant().created.unix_ms);
        Ok(Self {
            identity: (view.tenant().id.0, created),
            configuration: Tree::of_view(view)?,
            stops: Tree::stops_of_view(view)?,
            segments: segments(view)?,
            omissions: omissions(view, new_name)?,
            secrets: secret_rows(view)?,
            origins: origin::of_copy(view)?.into_iter().map(String::from).collect(),
            last_erasure_ms: record::newest(view, 1)?.first().map_or(0, |it| it.erasure.erased_ms),
            leased: all - keys.len(),
            has_access_rules: has_access_rules(view)?,
            keys,
            quota: view.tenant().quota,
            retention: view.tenant().retention,
        })
    }
}

/// The stored keys of segments, with the layers that refer to them.
fn segments(view: &dyn View) -> Result<Vec<(ConfigLayer, HashedKeys)>, Rejection> {
    let reader = RowReader::of(view);
    let mut found = vec![];
    for (key, row) in reader.peek(&RowKind::Content.prefix(), false)? {
        if let Key::Content(layer) = key
            && layer.document.as_str() == DOCUMENT
        {
            let content = row.content()?;
            for (_, stored) in stored_keys(&content) {
                let keys = segment::read(view, &stored, 0)?;
                found.extend(keys.map(|keys| (write_layer(&layer), keys)));
            }
        }
    }
    Ok(found)
}

/// Whether access to the tenant is restricted. The rules revision does not show it: it also counts schemas, protected
/// environments and rules that were deleted.
fn has_access_rules(view: &dyn View) -> Result<bool, Rejection> {
    if auth_state(view)?.enabled {
        return Ok(true);
    }
    for prefix in ["user/", "role/", "bind/"] {
        let range = Range::of(Space::ACCESS, KeyRange::prefix(prefix.into()));
        if !view.range(&Range { limit: 1, keys_only: true, ..range })?.kvs.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl RestoreTenant {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        offline: RunOffline,
        out: &mut Out,
    ) -> Result<(), Failure> {
        let client = global.client()?;
        self.check_new_name(&client).await?;
        let content = RefCell::new(None);
        let read = |view: &dyn View| {
            let found = Content::read(view, &self.new_name)
                .map_err(|rejection| Failure::general(rejection.to_string()))?;
            content.replace(Some(found));
            Ok(())
        };
        offline(Offline::Tenant(self, ReadTenant(&read)), out)?;
        let Some(content) = content.take() else {
            return Err(Failure::general("the archive was not read"));
        };
        // A new tenant without an administrator has no authentication.
        if content.has_access_rules && self.admin.is_empty() && !self.without_access_rules {
            let text = format!("tenant {} has access rules, and they are not restored", self.name);
            return Err(Failure::general(text).hint(
                "name yourself as the administrator of the new tenant with --admin\nif everybody may read it, use \
                 --without-access-rules",
            ));
        }

        // Without limits, so that the restore is not throttled.
        let (quota, retention) = (Quota::default(), Retention::default());
        let created = client.tenant_create_for(&self.new_name, quota, retention, &self.admin).await;
        created.map_err(|error| name_roles(error.into()))?;
        let restored = global.client_for_tenant(&self.new_name)?;
        let written = self.write(&client, &restored, &content).await;
        let name = &self.new_name;
        let (edits, warnings) = match written {
            Ok(written) => written,
            Err(failure) => return Err(self.discard(&client, name_roles(failure)).await),
        };

        for omission in &content.omissions {
            eprintln!("meridian: not restored: {omission}");
        }
        let (keys, leased) = (content.keys.len(), content.leased);
        let json = json!({
            "tenant": name,
            "keys": keys,
            "leased_keys_omitted": leased,
            "configuration_edits": edits,
            "warnings": warnings,
            "not_restored": content.omissions,
        });
        let (keys, edits) = (counted(keys, "key"), counted(edits, "object"));
        let omitted = if leased == 1 { "key of a lease was" } else { "keys of leases were" };
        let next = if *name == self.name {
            String::new()
        } else {
            format!("\nCompare them with `meridian tenant diff {} {name}`", self.name)
        };
        let text = format!(
            "Restored tenant {} as {name}: {keys}, {edits} of configuration; {leased} {omitted} \
                 omitted{next}",
            self.name
        );
        out.done(&json, text)
    }

    /// Deletes the incomplete tenant, which may already hold secrets.
    async fn discard(&self, client: &Client, failure: Failure) -> Failure {
        let name = &self.new_name;
        failure.add_hint(match client.tenant_delete(name).await {
            Ok(()) => format!("the incomplete tenant {name} was deleted"),
            Err(_) => format!(
                "the tenant is not complete: run `meridian tenant delete {name}` before you try \
                 again"
            ),
        })
    }

    /// A warning if the original tenant is gone, and with it the records of its erasures.
    async fn check_original(&self, client: &Client, content: &Content) -> Option<String> {
        let name = &self.name;
        let successor = match client.tenant_show(name).await {
            Ok(present) if (present.id, present.created) == content.identity => return None,
            Ok(_) if *name != self.new_name => ", and another tenant has its name",
            Err(error) if error.code() != Some("TENANT_NOT_FOUND") => return None,
            _ => "",
        };
        Some(format!(
            "tenant {name} of the backup was deleted or belongs to another cluster{successor}; \
             the copy may contain data that was erased later"
        ))
    }

    /// Fails before the archive is read, which can take long.
    async fn check_new_name(&self, client: &Client) -> Result<(), Failure> {
        let name = &self.new_name;
        TenantName::new(name).map_err(|invalid| {
            let rejection = Rejection::from(invalid);
            Failure::usage(rejection.to_string())
        })?;
        // Callers who may not list tenants get the error when the tenant is created.
        if client.tenant_show(name).await.is_ok() {
            let hint = format!(
                "choose another name. If an earlier restore did not finish, run `meridian tenant delete {name}` first"
            );
            return Err(Failure::general(format!("tenant {name} already exists")).hint(hint));
        }
        Ok(())
    }

    /// Makes the new tenant known to certificates of erasures. Returns warnings.
    async fn record_origins(
        &self,
        client: &Client,
        content: &Content,
    ) -> Result<Vec<String>, Failure> {
        let name = &self.new_name;
        let unlisted = |reason: &str| {
            vec![format!("certificates of erasures will not list {name} as a copy: {reason}")]
        };
        let revived = |erasure: &String| {
            format!("{erasure}, but the backup lacks that erasure: repeat it in {name}")
        };
        match client.origins_restore(name, content.origins.clone(), content.last_erasure_ms).await {
            Ok(Some(erasures)) => Ok(erasures.iter().map(revived).collect()),
            Ok(None) => Ok(unlisted("the member has an earlier version")),
            // Everything but secrets can be restored with ordinary writes.
            Err(error) if error.code() == Some(DENIED) && content.secrets.is_empty() => {
                Ok(unlisted("you lack backup.restore on the cluster"))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Writes the content into the new tenant. Returns the number of edits of the configuration, and
    /// the warnings.
    async fn write(
        &self,
        client: &Client,
        restored: &Client,
        content: &Content,
    ) -> Result<(usize, Vec<String>), Failure> {
        let mut warnings = self.record_origins(client, content).await?;
        warnings.extend(self.check_original(client, content).await);
        for warning in &warnings {
            eprintln!("meridian: {warning}");
        }

        // Documents refer to them.
        for rows in batches(&content.secrets, |row| row.key.len() + row.value.len()) {
            client.secrets_restore(&self.new_name, rows.to_vec()).await?;
        }
        for (layer, keys) in &content.segments {
            restored.segment_keys(&layer.application, &layer.place).restore(keys).await?;
        }

        let reason = format!("restored from tenant {} of a backup", self.name);
        let count =
            Box::pin(content.configuration.restore(restored, &content.stops, &reason)).await?;
        for keys in batches(&content.keys, |kv| kv.key.len() + kv.value.len()) {
            let txn = keys.iter().fold(restored.txn(), |txn, kv| {
                txn.then(Put::new(kv.key.to_vec(), kv.value.to_vec()))
            });
            let begun = Instant::now();
            txn.await?;
            tokio::time::sleep(begun.elapsed() * PAUSE).await;
        }
        client.tenant_change(&self.new_name, Some(content.quota), Some(content.retention)).await?;
        Ok((count, warnings))
    }
}

/// A denial names only the permission of one step, so this adds those of the whole command.
fn name_roles(failure: Failure) -> Failure {
    if failure.error_code() == Some("AUTH_FAILED") {
        return failure.hint(
            "passwords and tokens are not valid in the new tenant: run the restore with --cert and \
             --key, and give the identity of that certificate as --admin",
        );
    }
    if failure.error_code() != Some(DENIED) {
        return failure;
    }
    failure.add_hint(
        "a restore needs the roles meridian:backup-operator and meridian:cluster-admin on the \
         cluster, and your own identity as --admin",
    )
}

/// Splits keys into transactions.
fn batches<T>(keys: &[T], size: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let mut batches = vec![];
    let (mut start, mut bytes) = (0, 0);
    for (at, kv) in keys.iter().enumerate() {
        let size = size(kv);
        if at > start && (at - start == KEYS_MAX || bytes + size > BYTES_MAX) {
            batches.extend(keys.get(start..at));
            (start, bytes) = (at, 0);
        }
        bytes += size;
    }
    batches.extend(keys.get(start..).filter(|rest| !rest.is_empty()));
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(values: &[usize]) -> Vec<usize> {
        let batches = batches(values, |bytes| bytes + 1);
        batches.iter().map(|batch| batch.len()).collect()
    }

    #[test]
    fn transactions_have_a_maximum_number_of_keys_and_bytes() {
        assert_eq!(sizes(&[]), Vec::<usize>::new());
        assert_eq!(sizes(&[1; 120]), [50, 50, 20]);
        assert_eq!(sizes(&[BYTES_MAX / 2; 3]), [1, 1, 1]);
        assert_eq!(sizes(&[1, BYTES_MAX * 2, 1]), [1, 1, 1]);
    }
}
