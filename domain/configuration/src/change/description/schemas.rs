//! Keywords of a new schema that check nothing, and that JSON Schema accepts silently.

use meridian_schema::{catalogue, drafts, format, keyword};

use super::hints::EXAMINED_MAX;
use super::{Hint, HintKind, Selection, listed};
use crate::change::set::Edit;
use crate::change::set::schema::SchemaEdit;
use crate::key::Key;
use crate::name::SchemaName;

pub(super) fn hints(selection: &Selection<'_>, edits: &[Edit]) -> Vec<Hint> {
    let is_readable = |name: &SchemaName| {
        let wanted = Key::Schema(name.clone());
        selection.rows.iter().any(|(key, _, detail)| *key == wanted && detail.is_complete())
    };
    let texts = edits.iter().take(EXAMINED_MAX).flat_map(|edit| match edit {
        Edit::Schema(SchemaEdit::Put { name, source, .. }) if is_readable(name) => {
            sentences(name, source)
        }
        _ => vec![],
    });
    let hint = |text| Hint { kind: HintKind::UncheckedKeywords, text, command: String::new() };
    texts.map(hint).collect()
}

fn sentences(name: &SchemaName, source: &str) -> Vec<String> {
    let mut found = vec![];
    let converted = drafts::converted(source).ok().flatten();
    let stored = serde_json::from_str(converted.as_deref().unwrap_or(source)).unwrap_or_default();

    // A reference to the catalogue enables the checks.
    if format::is_undecided(&stored) && !source.contains(catalogue::PREFIX) {
        found.push(format!(
            "`format` is only an annotation in schema {name}; to check it, add \
             \"{}\": \"assert\" at the top of the schema",
            keyword::FORMATS
        ));
    }

    let unknown = keyword::unknown(&serde_json::from_str(source).unwrap_or_default());
    if !unknown.is_empty() {
        found.push(format!(
            "unknown keywords have no effect in schema {name}: {}",
            listed(&unknown)
        ));
    }
    found
}
