//! Outcomes: resolved documents that can be reused on later views.
//!
//! ```text
//!   resolve -> value + all rows that were read for it
//!                          |
//!   a later view ----------'-- are these rows unchanged? then the value is still valid
//! ```
//!
//! All dependencies of a document are read through one [`RowReader`]: existing and missing layers, environments up to the
//! root, the application with its profiles, bindings, schemas, and the same for every referenced document. Therefore
//! this module does not need to know which changes affect a document.

use std::sync::Arc;

use bytes::Bytes;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;

use crate::change::draft;
use crate::explain::{Leaf, explain_selected};
use crate::layer::Target;
use crate::merge::merge;
use crate::name::{Application, ChangeId, Document};
use crate::parts::with_unique_names;
use crate::pointer::Pointer;
use crate::reader::{ReadSet, RowReader, Rows};
use crate::resolve::{Effective, Resolver, no_document};
use crate::secret::resolve::DocumentSecrets;
use crate::value::Value;

fn resolve(
    rows: &dyn Rows,
    application: &Application,
    document: &Document,
    target: &Target,
) -> Result<Effective, Rejection> {
    let found = Resolver::new(rows).effective(application, document, target)?;
    found.ok_or_else(|| no_document(application, document).into())
}

/// The effective document for a target, or the reason why there is none.
#[derive(Clone, Debug)]
pub struct Outcome {
    result: Result<Effective, Rejection>,
    read_set: Arc<ReadSet>,
}

impl Outcome {
    /// Resolves a document. The caller checks permissions, each time the outcome is used.
    pub fn of(
        view: &dyn View,
        application: &Application,
        document: &Document,
        target: &Target,
    ) -> Self {
        let reader = RowReader::of(view);
        let result = resolve(&reader, application, document, target);
        Self { result, read_set: Arc::new(reader.read_set()) }
    }

    /// Resolves a document as it will be after a waiting change, which has the revision `proposed`.
    pub fn after_change(
        view: &dyn View,
        application: &Application,
        document: &Document,
        target: &Target,
        change: &ChangeId,
        proposed: Revision,
    ) -> Self {
        let reader = RowReader::of(view);
        let result = draft::of_waiting(&reader, change)
            .and_then(|draft| resolve(&draft, application, document, target))
            .map(|mut found| {
                // Rows of a draft have no revision. The document must differ from the present one.
                found.revision = found.revision.max(proposed);
                found
            });
        Self { result, read_set: Arc::new(reader.read_set()) }
    }

    /// Whether the outcome is valid on another view. It may return false although the outcome would be the same.
    pub fn is_valid_for(&self, view: &dyn View) -> Result<bool, Rejection> {
        self.read_set.matches(view)
    }

    /// Whether a change of the row can change the outcome.
    pub fn depends_on(&self, key: &Bytes) -> bool {
        self.read_set.contains(key)
    }

    /// All rows that were read for it.
    pub fn read_set(&self) -> &Arc<ReadSet> {
        &self.read_set
    }

    /// The value, with the newest revision of all rows it depends on; or the reason why there is none.
    pub fn value(&self) -> Result<(&Arc<Value>, Revision), &Rejection> {
        let found = self.result.as_ref();
        found.map(|effective| (&effective.value, effective.revision))
    }

    /// The document as its layers contain it, with references instead of what they refer to; none if there is no document.
    pub fn written(&self) -> Option<Value> {
        let found = self.result.as_ref().ok()?;
        let contents: Vec<&Value> = found.layers.iter().map(|filled| &*filled.content).collect();
        merge(&contents, &found.strategies).map(|merged| merged.value())
    }

    /// The value for formats with flat names: see [`with_unique_names`].
    pub fn value_with_unique_names(&self) -> Option<Arc<Value>> {
        self.result.as_ref().ok().map(with_unique_names)
    }

    /// The secrets of the document, which are masked in its value.
    pub fn secrets(&self) -> Option<&Arc<DocumentSecrets>> {
        self.result.as_ref().ok()?.secrets.as_ref()
    }

    /// The origin of the selected leaves.
    pub fn explain(&self, is_selected: &dyn Fn(&Pointer) -> bool) -> Vec<Leaf> {
        match &self.result {
            Ok(effective) => explain_selected(effective, is_selected),
            Err(_) => vec![],
        }
    }

    /// Shares the value of an earlier outcome if both are equal, so that they can be compared by pointer.
    #[must_use]
    pub fn share_value_of(mut self, before: &Self) -> Self {
        if let (Ok(now), Ok(previous)) = (&mut self.result, &before.result)
            && now.value.is_identical(&previous.value)
        {
            now.value = Arc::clone(&previous.value);
        }
        self
    }
}
