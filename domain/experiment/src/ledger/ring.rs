//! The most recent records of a kind, in a fixed number of rows that are overwritten in turn.
//!
//! Appending rewrites only the last row, so a record adds little more than its size to the log.

use meridian_core::codec::Encoding;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Op;
use meridian_core::view::View;

use crate::rows::{Page, Run, Table};

#[derive(Clone, Copy)]
pub struct Ring {
    pub table: Table,
    pub rows: u64,
    pub records_per_row: u64,
}

impl Ring {
    /// All records, in no particular order.
    pub fn read<T: Encoding>(
        self,
        view: &dyn View,
        run: Run<'_>,
    ) -> Result<impl Iterator<Item = T> + use<T>, Rejection> {
        Ok(self.table.all::<Page<T>>(view, run)?.into_iter().flat_map(|page| page.0))
    }

    /// Appends fewer records than the ring holds. `total` counts all records, including these.
    pub fn append<T: Encoding>(
        self,
        view: &dyn View,
        run: Run<'_>,
        records: Vec<T>,
        total: u64,
    ) -> Result<Vec<Op>, Rejection> {
        let mut position = total - records.len() as u64;
        let (mut records, mut ops) = (records.into_iter(), vec![]);
        while position < total {
            let number = (position / self.records_per_row % self.rows) as u16;
            let used = position % self.records_per_row;
            let begun = if used == 0 { None } else { self.table.get(view, run, number)? };
            let mut page: Page<T> = begun.unwrap_or(Page(vec![]));

            let room = self.records_per_row - used;
            page.0.extend(records.by_ref().take(room as usize));
            ops.push(self.table.put(run, number, &page));
            position += room;
        }
        Ok(ops)
    }
}
