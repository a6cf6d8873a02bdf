//! The layers, bindings and secrets of one environment.
//!
//! Their keys begin with the application, so all keys have to be searched. An index of the environments that have such rows spares
//! empty ones this search.

use std::collections::BTreeSet;

use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;

use crate::derived::{Derived, written_after};
use crate::key::{Key, RowKind};
use crate::name::Environment;
use crate::paths::environment_of;
use crate::reader::{Draft, Rows as _};

/// The index is built anew beyond this number of names, most of which belong to deleted environments.
const NAMES_MAX: usize = 4 * meridian_core::limits::ENVIRONMENTS_MAX;

/// The environments that have or had rows of their own.
#[derive(Default)]
struct Owners {
    names: BTreeSet<Environment>,
    revision: Revision,
}

impl Owners {
    fn contains(&mut self, view: &dyn View, name: &Environment) -> Result<bool, Rejection> {
        self.update(view)?;
        Ok(self.names.contains(name))
    }

    fn update(&mut self, view: &dyn View) -> Result<(), Rejection> {
        if view.revision() <= self.revision {
            return Ok(());
        }
        if self.names.len() > NAMES_MAX {
            *self = Self::default();
        }

        for kind in [RowKind::Binding, RowKind::Content, RowKind::Secret] {
            let rows =
                view.range(&Range { keys_only: true, ..written_after(kind, self.revision) })?.kvs;
            self.names.extend(
                rows.iter().filter_map(|row| environment_of(&Key::decode(&row.key)?).cloned()),
            );
        }
        self.revision = view.revision();
        Ok(())
    }
}

/// The keys of the rows of a kind that belong to an environment after a draft. The change depends on no further ones being written.
pub(crate) fn keys(
    draft: &Draft<'_, '_>,
    kind: RowKind,
    environment: &Environment,
) -> Result<BTreeSet<Key>, Rejection> {
    let (reader, view) = (draft.stored(), draft.untracked());
    reader.depend_on(kind.prefix());
    let is_own = |bytes: &[u8]| {
        RowKind::of(bytes) == Some(kind) && bytes.ends_with(environment.as_str().as_bytes())
    };
    let own = |bytes: &[u8]| {
        is_own(bytes)
            .then(|| Key::decode(bytes))?
            .filter(|key| environment_of(key) == Some(environment))
    };

    // The index knows nothing about the past, but the rows before the latest write are those of the present and of its draft.
    let is_owner = Derived::<Owners>::of(view).lock().contains(view, environment)?;
    let mut found = BTreeSet::new();
    if reader.revision() + 1 < view.revision() || is_owner {
        let all = Range::of(Space::CONFIG, KeyRange::prefix(kind.prefix()));
        let rows = view.range(&Range { keys_only: true, revision: reader.revision(), ..all })?.kvs;
        found.extend(rows.iter().filter_map(|row| own(&row.key)));
    }
    for (key, held) in draft.changed().filter_map(|(bytes, held)| Some((own(bytes)?, held))) {
        if held.is_some() {
            found.insert(key);
        } else {
            found.remove(&key);
        }
    }
    Ok(found)
}
