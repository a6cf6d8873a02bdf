//! The former names of types.

use crate::kv::{DeleteResult, PutResult, RangeResult};

/// The former name of [`RangeResult`].
#[deprecated(note = "renamed to `RangeResult`")]
pub type Found = RangeResult;

/// The former name of [`PutResult`].
#[deprecated(note = "renamed to `PutResult`")]
pub type Written = PutResult;

/// The former name of [`DeleteResult`].
#[deprecated(note = "renamed to `DeleteResult`")]
pub type Deleted = DeleteResult;

/// The former name of [`BreakGlassSession`](crate::BreakGlassSession).
#[deprecated(note = "renamed to `BreakGlassSession`")]
pub type Opened = crate::break_glass::BreakGlassSession;
