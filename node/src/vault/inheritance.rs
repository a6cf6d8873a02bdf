//! Inheritance between environments, which clients of Vault do not know: warnings name it.

use meridian_domain::secret::object::inheritance::{Inheritance, ReadInheritance};
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::Problem;

use super::Vault;

/// The maximum number of keys in a warning, and of warnings about environments.
const NAMED_MAX: usize = 20;

impl Vault {
    /// The warning about the inherited keys that a write is about to override. Some clients change
    /// one key by reading and writing all, and the copies miss the next rotation of the originals.
    pub(super) async fn warning_before(
        &self,
        ctx: &RequestContext,
        read: &ReadInheritance,
        written: &[&str],
    ) -> Result<Option<String>, Problem> {
        if read.0.environment.is_none() || written.is_empty() {
            return Ok(None);
        }
        let found = self.pipeline.read(ctx, read, Consistency::newest(ctx.allows_stale)).await?;
        let mut keys = found.content.inherited;
        keys.retain(|key| written.contains(&&**key));
        Ok(listed(&keys).map(|keys| {
            format!("this namespace gets its own values, and no longer inherits: {keys}")
        }))
    }

    /// The warnings after a write of some keys; without keys, of the whole object.
    pub(super) async fn warnings_after(
        &self,
        ctx: &RequestContext,
        read: &ReadInheritance,
        written: &[&str],
    ) -> Vec<String> {
        // The write has taken effect, so its answer must not be an error.
        let Ok(found) = self.pipeline.read(ctx, read, Consistency::newest(ctx.allows_stale)).await
        else {
            return vec!["it is not known which keys are inherited: read the object".into()];
        };
        let Inheritance { inherited, overridden, .. } = found.content;
        let unreached = overridden.into_iter().filter_map(|(environment, mut keys)| {
            keys.retain(|key| written.is_empty() || written.contains(&&**key));
            let keys = listed(&keys)?;
            Some(format!("the namespace {environment} keeps its own values of: {keys}"))
        });
        about_inherited(&inherited).into_iter().chain(unreached.take(NAMED_MAX)).collect()
    }
}

/// The warning about inherited keys, if there are any.
pub(super) fn about_inherited(keys: &[Box<str>]) -> Option<String> {
    Some(format!(
        "this namespace inherits these keys, and follows their changes: {}",
        listed(keys)?
    ))
}

pub(super) fn listed(keys: &[Box<str>]) -> Option<String> {
    match keys.split_at_checked(NAMED_MAX) {
        Some((first, rest)) if !rest.is_empty() => {
            Some(format!("{} and {} more", first.join(", "), rest.len()))
        }
        _ => (!keys.is_empty()).then(|| keys.join(", ")),
    }
}
