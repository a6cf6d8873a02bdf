//! Restoring the secrets of a tenant from a backup, as they are: sealed, with the encrypted keys of the tenant.
//!
//! The keys have an id of their own and not that of the tenant, so a cluster with the same root key can open them in another
//! tenant. Whoever can restore a whole backup can read everything in it, so this needs the same permission.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::{Exception, Reach};
use meridian_access::request::{Call, FeatureWrite, Required};
use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::rejection::ConfigRejection;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
pub use meridian_secret_value::SecretRow;

fn space(row: &SecretRow) -> Space {
    if row.is_sealed { Space::SECRET } else { Space::CONFIG }
}

fn is_valid(row: &SecretRow) -> bool {
    row.is_sealed || matches!(Key::decode(&row.key), Some(Key::Secret(_)))
}

/// All rows of the secrets of a tenant.
pub fn secret_rows(view: &dyn View) -> Result<Vec<SecretRow>, Rejection> {
    let read = |space, range| view.range(&Range::of(space, range)).map(|found| found.kvs);
    let row = |kv: KeyValue, is_sealed| SecretRow { key: kv.key, value: kv.value, is_sealed };
    let sealed = read(Space::SECRET, KeyRange::all())?.into_iter();
    let versions = read(Space::CONFIG, KeyRange::prefix(RowKind::Secret.prefix()))?.into_iter();
    let rows = sealed.map(|kv| row(kv, true));
    Ok(rows.chain(versions.map(|kv| row(kv, false))).collect())
}

/// Writes rows that do not exist yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreSecrets {
    pub rows: Vec<SecretRow>,
}

impl FeatureWrite for RestoreSecrets {
    fn describe(&self) -> Description {
        Description::new("restore secrets from a backup")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let needed = Requirement::new(Verb::BackupRestore, Target::Cluster);
        Ok(Requirements::from_iter([needed]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::direct("restore secrets from a backup", Some(Exception::SecretRestore))
    }

    /// The permission is one of the cluster. The member checks it in the tenant `default`, and writes to the other tenant
    /// itself.
    fn is_allowed_for_system(&self) -> bool {
        true
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (mut compares, mut ops) = (vec![], vec![]);
        for row in &self.rows {
            if !is_valid(row) {
                return Err(ConfigRejection::Unreadable { what: "a secret" }.into());
            }
            let range = KeyRange::single(row.key.clone());
            if !call.view.range(&Range::of(space(row), range.clone()))?.kvs.is_empty() {
                return Err(ConfigRejection::Exists {
                    what: "secret",
                    name: "of this backup".into(),
                }
                .into());
            }
            compares.push(Compare::equal(space(row), range, Operand::Mod(0)));
            ops.push(Op::put(space(row), row.key.clone(), row.value.clone()));
        }
        Ok(Txn::guarded(compares, ops))
    }
}
