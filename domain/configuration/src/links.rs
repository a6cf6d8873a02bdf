//! Links: what a row takes from other rows, and an index from each linked value or secret to the layers that refer to it.
//!
//! The index only adds entries, so all views can share it. A reader checks each entry against the layer in its own view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_core::key::{KeyRange, Space};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;
use meridian_secret_value::reference as secret_reference;

use crate::binding::rows::{BindingState, SchemaRef};
use crate::derived::{Derived, written_after};
use crate::key::{self, Key, RowKind};
use crate::layer::Layer;
use crate::name::{Application, Document, Environment, SchemaName, SecretName};
use crate::pointer::Pointer;
use crate::reader::DecodedRow;
use crate::reference::{self, Piece};
use crate::rejection::ConfigRejection;
use crate::row::{self, EnvironmentState, Row};
use crate::secret::referenced::SecretReference;
use crate::value::Value;

/// The index is built anew when it has doubled and has this many further entries, because most may be outdated.
const SPARE_ENTRIES: usize = 10_000;

/// What a link leads to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Linked {
    /// Without an application: a layer of all applications refers to the document of each.
    Document(Option<Application>, Document),
    /// Without an environment.
    Secret(SecretName),
    Schema(SchemaName),
    Parent(Environment),
}

/// With the path of the value in a document.
pub(crate) type Link = (Linked, Pointer);

/// The layers that refer to each path of one document, or to one secret.
pub(crate) type Referrers = BTreeMap<Pointer, BTreeSet<Layer>>;

pub(crate) fn of_row(key: &Key, held: &DecodedRow) -> Result<BTreeSet<Link>, ConfigRejection> {
    let linked = match key {
        Key::Content(layer) if held.has_placeholder() => {
            let mut found = BTreeSet::new();
            add_references(layer, &*held.content()?, &mut found);
            return Ok(found);
        }
        Key::Binding(_) => match held.state::<BindingState>()?.to {
            SchemaRef::Tenant(name, _) => Some(Linked::Schema(name)),
            SchemaRef::Catalogue(_) => None,
        },
        Key::Environment(_) => held.state::<EnvironmentState>()?.parent.map(Linked::Parent),
        _ => None,
    };
    Ok(linked.map(|it| (it, Pointer::root())).into_iter().collect())
}

fn add_references(layer: &Layer, value: &Value, found: &mut BTreeSet<Link>) {
    match value {
        Value::List(list) => list.iter().for_each(|element| add_references(layer, element, found)),
        Value::Object(object) => {
            object.iter().for_each(|(_, member)| add_references(layer, member, found));
        }
        Value::Text(text) if text.contains('$') => {
            for piece in reference::pieces(text).ok().flatten().unwrap_or_default() {
                if let Piece::Reference(text) = piece
                    && let Some((owner, document)) =
                        reference::referenced_document(text, &layer.document)
                {
                    let path = text.split_once('#').and_then(|(_, path)| Pointer::parse(path));
                    let owner = owner.or_else(|| layer.application.clone());
                    found.insert((Linked::Document(owner, document), path.unwrap_or_default()));
                }
            }
            for piece in secret_reference::pieces(text) {
                if let secret_reference::Piece::Secret(text) = piece
                    && let Ok(secret) = SecretReference::parse(text)
                {
                    found.insert((Linked::Secret(secret.name), Pointer::root()));
                }
            }
        }
        _ => {}
    }
}

/// Whether an edit can have removed a link from a layer. It does not parse the states.
pub(crate) fn may_be_lost(before: &[u8], after: Option<&[u8]>) -> bool {
    fn placeholders(state: &[u8]) -> impl Iterator<Item = (Option<&str>, bool)> {
        let text = std::str::from_utf8(row::split_content(state).0).unwrap_or_default();
        // A further dollar sign escapes the next placeholder.
        let parts = text.split("${").enumerate();
        parts.map(|(at, part)| (part.split('}').next().filter(|_| at > 0), part.ends_with('$')))
    }
    row::has_placeholder(before)
        && !placeholders(before).eq(placeholders(after.unwrap_or_default()))
}

/// Links of layers, by their targets.
#[derive(Default)]
pub(crate) struct LinkTable {
    referrers: BTreeMap<Linked, Arc<Referrers>>,
    entries: usize,
}

impl LinkTable {
    pub(crate) fn add(&mut self, layer: &Layer, (linked, path): Link) {
        let referrers = Arc::make_mut(self.referrers.entry(linked).or_default());
        self.entries += usize::from(referrers.entry(path).or_default().insert(layer.clone()));
    }

    pub(crate) fn get(&self, linked: &Linked) -> Option<Arc<Referrers>> {
        self.referrers.get(linked).cloned()
    }
}

#[derive(Default)]
struct LinkIndex {
    table: LinkTable,
    revision: Revision,
    entries_max: usize,
}

impl LinkIndex {
    fn update(&mut self, view: &dyn View) -> Result<(), Rejection> {
        if view.revision() <= self.revision {
            return Ok(());
        }
        if self.table.entries > self.entries_max {
            *self = Self::default();
        }

        for row in view.range(&written_after(RowKind::Content, self.revision))?.kvs {
            if row.value.contains(&b'$')
                && let Some(ref key @ Key::Content(ref layer)) = Key::decode(&row.key)
            {
                for link in of_row(key, &DecodedRow::new(0, Row::decode(&row.value)?))? {
                    self.table.add(layer, link);
                }
            }
        }
        if self.revision == 0 {
            self.entries_max = 2 * self.table.entries + SPARE_ENTRIES;
        }
        self.revision = view.revision();
        Ok(())
    }
}

/// The links of the present layers of a view, and perhaps outdated ones.
pub(crate) struct PresentLinks<'v> {
    view: &'v dyn View,
    index: Arc<Derived<LinkIndex>>,
}

impl<'v> PresentLinks<'v> {
    pub(crate) fn of(view: &'v dyn View) -> Self {
        Self { view, index: Derived::of(view) }
    }

    pub(crate) fn referrers(&self, linked: &Linked) -> Result<Option<Arc<Referrers>>, Rejection> {
        // Nobody refers to most documents. Their changes, such as kill switches, never wait for the index.
        if let Linked::Document(owner, document) = linked
            && Space::CONFIG
                .count(self.view, KeyRange::prefix(key::references(owner.as_ref(), document)))?
                == 0
        {
            return Ok(None);
        }
        let mut index = self.index.lock();
        index.update(self.view)?;
        Ok(index.table.get(linked))
    }
}
