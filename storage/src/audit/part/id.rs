//! The identity of a part: its trail and its records.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use meridian_audit::TILE_HASHES;
use meridian_core::name::TenantId;

/// No part crosses a multiple of this number of records. Stored parts depend on it.
pub const SPAN_RECORDS: u64 = 64 * TILE_HASHES;

/// Which records a part has. All numbers are multiples of the size of a tile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartId {
    pub tenant: TenantId,
    /// The number after its last record.
    pub to: u64,
    /// Its first record.
    pub from: u64,
    /// Of the records before this one, it has only the hashes.
    pub first_body: u64,
}

impl PartId {
    pub fn records(&self) -> Range<u64> {
        self.from..self.to
    }

    /// Its `first_body` after the bodies before `oldest_body` were pruned.
    pub fn first_body_for(&self, oldest_body: u64) -> u64 {
        oldest_body.max(self.from).min(self.to)
    }

    /// Whether `other` is not needed beside this part.
    pub(in crate::audit) fn replaces(&self, other: &Self) -> bool {
        let contains = self.from <= other.from && other.to <= self.to;
        contains && (self.records() != other.records() || self.first_body >= other.first_body)
    }

    fn is_valid(&self) -> bool {
        let Self { from, first_body, to, .. } = *self;
        [from, first_body, to].iter().all(|number| number.is_multiple_of(TILE_HASHES))
            && from < to
            && (from..=to).contains(&first_body)
            && from / SPAN_RECORDS == (to - 1) / SPAN_RECORDS
            && i64::try_from(to).is_ok()
    }
}

/// `TENANT-FROM-FIRST_BODY-TO`, in decimal. This is the name of files and of archived objects.
impl fmt::Display for PartId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { tenant, from, first_body, to } = self;
        write!(f, "{}-{from:012}-{first_body:012}-{to:012}", tenant.0)
    }
}

impl FromStr for PartId {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let mut numbers = text.split('-').map(str::parse::<u64>);
        let mut next = || numbers.next().and_then(Result::ok).ok_or(());
        let tenant = TenantId(u32::try_from(next()?).map_err(drop)?);
        let (from, first_body, to) = (next()?, next()?, next()?);
        let id = Self { tenant, to, from, first_body };
        // Rejects other spellings, and further numbers.
        if id.is_valid() && id.to_string() == text { Ok(id) } else { Err(()) }
    }
}
