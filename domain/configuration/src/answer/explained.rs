//! The origin of the values of a document: all, or in pages.
//!
//! A page is found in the list of paths. Only its own leaves are explained, so that a page of a large document costs little more
//! than the document itself.

use meridian_access::principal::{Caller, Principal};
use meridian_access::request::{Call, Read, Required};
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use super::{former_parents, query_at};
use crate::explain::{Explanation, Leaf, explain, hide};
use crate::format::json;
use crate::pointer::Pointer;
use crate::query::{self, LeafPage};
use crate::resolve::{Effective, Resolver, no_document};
use crate::value::Value;
use crate::visibility::Visibility;

/// The origin of every leaf, without values of layers that the caller may not read.
pub(super) fn all(effective: &Effective, principal: &Principal) -> Vec<Leaf> {
    visible(explain(effective), principal)
}

fn visible(mut leaves: Vec<Leaf>, principal: &Principal) -> Vec<Leaf> {
    let visibility = Visibility::of(principal);
    hide(&mut leaves, &|layer| visibility.can_read(layer));
    // A removed value must not be visible if the caller may read none of its layers.
    leaves.retain(|leaf| {
        leaf.value.is_some() || leaf.values.iter().any(|value| visibility.can_read(&value.layer))
    });
    leaves
}

impl Read for query::ExplainedPage {
    type Answer = LeafPage;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        self.document.required_permissions(view, caller)
    }

    fn answer(&self, call: Call<'_>) -> Result<LeafPage, Rejection> {
        let query::Effective { application, document, target, when, .. } = &self.document;
        query_at(call.view, when, |rows, past| {
            let found = Resolver::new(rows).effective(application, document, target)?;
            let effective = found.ok_or_else(|| no_document(application, document))?;
            former_parents::check(call, past, (application, document, target), &effective)?;
            let (leaves, count) = self.leaves(&effective, call.principal);
            Ok(LeafPage {
                leaves,
                count,
                revision: effective.revision,
                layers: effective.layer_names(),
            })
        })
    }

    fn is_heavy(&self, _: &dyn View) -> bool {
        true
    }
}

impl query::ExplainedPage {
    /// Whether the page has all leaves.
    pub fn is_whole(&self) -> bool {
        self.after.is_none() && self.limit == 0 && self.find.is_empty()
    }

    /// The leaves of the page, and the number of leaves on all pages.
    fn leaves(&self, effective: &Effective, principal: &Principal) -> (Vec<Leaf>, usize) {
        let explanation = Explanation::of(effective);
        let removed = visible(explanation.removed_leaves(&|_| true), principal);
        let wanted = self.find.to_lowercase();
        let contains = |text: &str| text.to_lowercase().contains(&wanted);
        let is_found = |pointer: &Pointer, value: Option<&Value>| {
            wanted.is_empty()
                || contains(&pointer.to_string())
                || value.is_some_and(|value| contains(&json::write(value)))
        };
        let leaves = explanation.leaves.iter().map(|leaf| (&leaf.0, Ok(leaf)));
        let mut found: Vec<_> =
            leaves.chain(removed.iter().map(|leaf| (&leaf.pointer, Err(leaf)))).collect();
        found.retain(|(pointer, _)| is_found(pointer, explanation.value(pointer)));
        found.sort_by_key(|(pointer, _)| *pointer);
        let count = found.len();
        let begin = self
            .after
            .as_ref()
            .map_or(0, |after| found.partition_point(|(pointer, _)| *pointer <= after));
        let limit = if self.limit == 0 { usize::MAX } else { self.limit };
        let page = found.into_iter().skip(begin).take(limit).map(|(_, leaf)| match leaf {
            Ok(merged) => explanation.leaf(merged),
            Err(removed) => removed.clone(),
        });
        (visible(page.collect(), principal), count)
    }
}
