//! Changes that came through Vault's API and are taken back. Terraform does not notice that.

use meridian_core::key::{KeyRange, Space};
use meridian_core::view::View;

use super::hints::EXAMINED_MAX;
use super::{Detail, Hint, HintKind, Selection};
use crate::change::set::{ChangeSet, Edit};
use crate::key::{Key, SecretRowKind};
use crate::name::SecretName;

/// The hint for a waiting change that is declined or withdrawn.
pub fn of_abandoned(set: &ChangeSet) -> Option<Hint> {
    let is_of_vault = |edit: &Edit| matches!(edit, Edit::Prepared(write) if write.has_object());
    set.edits.iter().any(is_of_vault).then(hint)
}

/// The hint for a revert of secrets that a client of Vault has written.
pub(super) fn of_revert(
    selection: &Selection<'_>,
    view: &dyn View,
    edits: &[Edit],
) -> Option<Hint> {
    if !edits.iter().any(|edit| matches!(edit, Edit::Revert { .. })) {
        return None;
    }
    let secrets = selection.rows.iter().filter_map(|(key, _, detail)| match key {
        Key::Secret(name) if !matches!(detail, Detail::Name) => Some(name),
        _ => None,
    });
    secrets.take(EXAMINED_MAX).any(|name| is_in_object(view, name)).then(hint)
}

/// `shop/db/user` is a key of the object `shop/db`, or is an object by itself.
fn is_in_object(view: &dyn View, name: &SecretName) -> bool {
    let own = name.at(None).to_string();
    let parent = own.rsplit_once('/').map(|(parent, _)| parent);
    std::iter::once(own.as_str()).chain(parent).any(|path| {
        let prefix = [&SecretRowKind::Object.prefix(), path.as_bytes(), b"\0"].concat();
        Space::SECRET.count(view, KeyRange::prefix(prefix.into())).is_ok_and(|count| count > 0)
    })
}

fn hint() -> Hint {
    let text = "if Terraform has made this change, its state still includes it, and its next plan \
                misses deleted resources and the values of vault_kv_secret_v2; restore the state \
                from before that run";
    Hint { kind: HintKind::TerraformState, text: text.into(), command: String::new() }
}
