//! Answering a read: the same order of checks as for a write.

use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use crate::access::{Action, authorize};
use crate::query::{Call, Read};

/// The answer to a read, with the revision of the view it was read from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer<T> {
    /// The tenant's revision in that view.
    pub revision: Revision,
    pub content: T,
}

/// Answers a read from the view of the call. Pure.
pub fn answer<R: Read>(call: Call<'_>, read: &R) -> Result<Answer<R::Answer>, Rejection> {
    authorize(call.view, call.principal, Action::Read(read))?;
    Ok(Answer { revision: call.view.revision(), content: read.answer(call)? })
}
