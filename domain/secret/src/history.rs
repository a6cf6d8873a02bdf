//! Rewriting a record of the history of changes, to remove a secret from it.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Required};
use meridian_configuration::change::history::Record;
use meridian_configuration::key::Key;
use meridian_configuration::name::SecretName;
use meridian_configuration::paths::path;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::row::{Row, RowState as _};
use meridian_configuration::secret::SecretRejection;
use meridian_core::key::{KeyRange, Space};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op, Operand, Txn, compare};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::read::reveal_permission;

/// Replaces the changed rows in a record of history. Author, time and revision stay as they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewriteHistory {
    /// The secret that the record contained. The result tells the caller where its value was.
    pub secret: SecretName,
    /// The key of the record, and the revision of its row.
    pub key: Key,
    pub revision: Revision,
    pub record: Record,
}

/// The permissions for removing a secret from the history.
pub fn required_to_rewrite(secret: &SecretName) -> Requirements {
    Requirements::from_iter([reveal_permission(secret), path(Verb::Destroy, "history".into())])
}

impl FeatureWrite for RewriteHistory {
    fn describe(&self) -> Description {
        removal_of(&self.secret)
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required_to_rewrite(&self.secret))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let Self { key, revision, record, .. } = self;
        let held = RowReader::of(call.view).get(key)?;
        let Some(held) = held.filter(|held| held.revision == *revision) else {
            return Err(SecretRejection::OtherKeys.into());
        };
        let stamps = held.kept_stamp().into_iter().collect();
        let row = Row::new(record.encode(), stamps);
        let unchanged =
            Compare::equal(Space::CONFIG, KeyRange::single(key.encode()), Operand::Mod(*revision));
        let put = Op::put(Space::CONFIG, key.encode(), row.encode());
        Ok(Txn::guarded(vec![unchanged], vec![put]))
    }

    /// A record can be as large as the change that has written it.
    fn growth(&self) -> usize {
        4
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Replaces a series of earlier states of a large layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RewriteStates {
    pub secret: SecretName,
    /// The result of `Cleaner::series`.
    pub txn: Txn,
}

impl FeatureWrite for RewriteStates {
    fn describe(&self) -> Description {
        removal_of(&self.secret)
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required_to_rewrite(&self.secret))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        for guard in &self.txn.compares {
            let row = Space::CONFIG.row(call.view, guard.range.start.clone())?;
            if !compare::holds(guard, row.as_ref()) {
                return Err(SecretRejection::OtherKeys.into());
            }
        }
        Ok(self.txn.clone())
    }

    /// A series can be as large as the change that has begun it.
    fn growth(&self) -> usize {
        4
    }
}

fn removal_of(secret: &SecretName) -> Description {
    Description::new(format!("remove the value of the secret {secret} from the history"))
}
