//! The encoding of these types in the rows of alerts.

use meridian_core::codec::{Encoding, Reader, StoredRow, Writer};
use meridian_core::{encoding, text_encoding};

use crate::document::Scope;
use crate::label::Id;
use crate::matcher::Matcher;
use crate::schedule::{Order, START_MS_MAX, TURN_SECONDS, Turns};

encoding! {
    struct Id(bytes);
    struct Scope { application, environment }
    struct Turns { order, first, next }
}

impl StoredRow for Turns {}

text_encoding! {
    Matcher: Matcher::stored, Matcher::from_stored;
}

/// Only orders that a schedule can have are valid.
impl Encoding for Order {
    fn write(&self, row: &mut Writer) {
        row.text(self.zone.name());
        row.number(self.start_ms);
        row.number(self.turn_seconds);
        self.users.write(row);
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            zone: row.text()?.parse().ok()?,
            start_ms: row.number().filter(|start_ms| *start_ms <= START_MS_MAX)?,
            turn_seconds: row.number().filter(|seconds| TURN_SECONDS.contains(seconds))?,
            users: Encoding::read(row)?,
        })
    }
}
