//! The part of a tenant's configuration that a swap of two tenants moves.
//!
//! ```text
//!   moves   environments, applications, content, references, schemas with their versions and bindings
//!   copied  the stored keys of segments that the content refers to; labels still need the old ones
//!   stays   history, labels, waiting changes and their rollouts, which name revisions of the tenant; secrets, which are encrypted for it;
//!           stops of flags, freeze windows, refused exceptions and other settings
//! ```

use meridian_core::key::{KeyRange, Space};

use crate::key::RowKind;
use crate::validation::raw_keys;

/// The rows that move.
pub(crate) const MOVED: &[RowKind] = &[
    RowKind::Application,
    RowKind::Binding,
    RowKind::Content,
    RowKind::Environment,
    RowKind::RawBinding,
    RowKind::Reference,
    RowKind::Schema,
    RowKind::SchemaVersion,
];

/// The ranges of keys that move.
pub fn ranges() -> Vec<(Space, KeyRange)> {
    let rows = MOVED.iter().map(|kind| KeyRange::prefix(kind.prefix()));
    let mut ranges: Vec<_> = rows.map(|range| (Space::CONFIG, range)).collect();
    // This row records whether puts of raw keys are validated, so it moves with the bindings.
    ranges.push((Space::ACCESS, KeyRange::single(raw_keys::marker())));
    ranges
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::key::Key;
    use crate::name::{Application, ChangeId, RevisionLabel};

    #[test]
    fn what_names_revisions_of_the_tenant_stays() {
        let ranges = ranges();
        let moves = |key: Key| {
            let key = key.encode();
            let mut found = ranges.iter().filter(|(space, _)| *space == Space::CONFIG);
            found.any(|(_, range)| range.contains(&key))
        };
        assert!(moves(Key::Application(Application::new("shop").unwrap())));
        assert!(!moves(Key::Label(RevisionLabel::new("v1").unwrap())));
        assert!(!moves(Key::Waiting(ChangeId::new("c1").unwrap())));
        assert!(!moves(Key::Retention));
    }
}
