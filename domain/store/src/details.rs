//! What features add to the answers of the store.

use meridian_access::change::{AccessChange, HolderList, Preview};
use meridian_access::principal::Caller;
use meridian_access::query::{Holders, PreviewChange};
use meridian_access::request::{Call, Read, Required};
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use crate::overdue::Overdue;

/// Pure functions that answer in place of the store. The default has the answers without features.
#[derive(Clone, Copy, Debug)]
pub struct Details {
    /// The effect of a change of the access rules, such as the work that a leaving person abandons.
    pub preview: fn(Call<'_>, &PreviewChange) -> Result<Preview, Rejection>,
    /// The holders of a permission, including those who get the same data in another place.
    pub holders: fn(Call<'_>, &Holders) -> Result<HolderList, Rejection>,
    /// What the leader would do at once in a tenant.
    pub overdue: fn(Call<'_>) -> Result<Vec<Overdue>, Rejection>,
    /// The name of a row in words. `None` if its key is the name.
    pub row_name: fn(Space, &[u8]) -> Option<String>,
}

impl Default for Details {
    fn default() -> Self {
        Self {
            preview: |call, read| read.answer(call),
            holders: |call, read| read.answer(call),
            overdue: |_| Ok(vec![]),
            row_name: |_, _| None,
        }
    }
}

impl Details {
    pub fn preview_of(&self, change: AccessChange) -> Detailed<PreviewChange> {
        Detailed { read: PreviewChange(change), answer: self.preview }
    }

    pub fn holders_of(&self, read: Holders) -> Detailed<Holders> {
        Detailed { read, answer: self.holders }
    }
}

/// A read of the store that a feature answers. It needs the same permissions.
pub struct Detailed<R: Read> {
    read: R,
    answer: fn(Call<'_>, &R) -> Result<R::Answer, Rejection>,
}

impl<R: Read> std::fmt::Debug for Detailed<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.read.fmt(f)
    }
}

impl<R: Read> Read for Detailed<R> {
    type Answer = R::Answer;

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        self.read.required_permissions(view, caller)
    }

    fn answer(&self, call: Call<'_>) -> Result<R::Answer, Rejection> {
        (self.answer)(call, &self.read)
    }

    fn takes_turn(&self, view: &dyn View) -> bool {
        self.read.takes_turn(view)
    }
}
