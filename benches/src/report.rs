//! The results table: medians of both sides, their ratio, and the target.
//!
//! Processor time and memory of the members are columns: each row has them, and they are the best comparison.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::cluster::usage;
use crate::figures::{Figures, figure, median};
use crate::loss::Better;
use crate::rows::Row;

/// A side of the comparison.
#[derive(Clone, Copy)]
pub enum Side {
    Meridian,
    /// etcd, an earlier version, or the floor.
    Other,
}

/// The figures of all runs.
pub struct Report {
    /// None if only Meridian is measured.
    other_version: Option<String>,
    /// Whether to print the targets of the rows, which do not apply to the floor.
    has_targets: bool,
    runs: BTreeMap<(usize, &'static str), [Vec<f64>; 2]>,
    order: Vec<&'static Row>,
}

impl Report {
    pub fn new(other_version: Option<String>, has_targets: bool) -> Self {
        Self { other_version, has_targets, runs: BTreeMap::new(), order: vec![] }
    }

    /// Adds the figures of one run, and what its members used.
    pub fn add(&mut self, row: &'static Row, side: Side, mut figures: Figures) {
        usage::complete(&mut figures);
        if !self.order.iter().any(|known| known.name == row.name) {
            self.order.push(row);
        }
        let index = self.index_of(row);
        for (name, value) in figures {
            let [ours, theirs] = self.runs.entry((index, name)).or_default();
            match side {
                Side::Meridian => ours.push(value),
                Side::Other => theirs.push(value),
            }
        }
    }

    fn target(&self, row: &Row, figure: &str) -> Option<&'static str> {
        let found = row.targets.iter().find(|(of, _)| *of == figure && self.has_targets);
        found.map(|(_, target)| *target)
    }

    fn index_of(&self, row: &Row) -> usize {
        self.order.iter().position(|known| known.name == row.name).unwrap_or(self.order.len())
    }

    /// Describes the figures of a row that are clearly worse than on the other side.
    pub fn losses(&self, row: &Row) -> Vec<String> {
        let of_row = self.runs.iter().filter(|((at, _), _)| *at == self.index_of(row));
        let losses = of_row.filter_map(|((_, name), [ours, theirs])| {
            let target = row.targets.iter().find(|(of, _)| of == name).map_or("", |(_, it)| *it);
            let is_loss = Better::of(name, target)?.is_loss(ours, theirs);
            let (now, earlier) = (figure(median(ours)?), figure(median(theirs)?));
            is_loss.then(|| format!("{}, {name}: {now} instead of {earlier}", row.name))
        });
        losses.collect()
    }

    /// The last figures of a row, on one line.
    pub fn latest(&self, row: &Row) -> String {
        let index = self.index_of(row);
        let mut line = String::new();
        for ((at, name), [ours, theirs]) in &self.runs {
            if *at == index {
                let show = |side: &Vec<f64>| side.last().map_or("-".into(), |v| figure(*v));
                let _ = write!(line, "{name} {} / {}; ", show(ours), show(theirs));
            }
        }
        line
    }

    /// The table of one row.
    pub fn table_of(&self, row: &Row) -> String {
        let mut table = String::new();
        let index = self.index_of(row);
        // Only in the first line of the row.
        let mut columns = usage::COLUMNS.map(|name| self.column(row, name)).join(" | ");
        for ((at, name), [ours, theirs]) in &self.runs {
            if *at != index || usage::COLUMNS.contains(name) {
                continue;
            }
            let (a, b) = (median(ours), median(theirs));
            let ratio = match (a, b) {
                (Some(a), Some(b)) if b != 0.0 => format!("{:.2}", a / b),
                _ => "-".into(),
            };
            let target = self.target(row, name).unwrap_or_default();
            let show = |v: Option<f64>| v.map_or("-".into(), figure);
            let spread = |side: &Vec<f64>| {
                let low = side.iter().copied().fold(f64::INFINITY, f64::min);
                let high = side.iter().copied().fold(f64::NEG_INFINITY, f64::max);
                if side.is_empty() {
                    String::new()
                } else {
                    format!(" ({}-{})", figure(low), figure(high))
                }
            };
            let _ = writeln!(
                table,
                "| {} | {name} | {}{} | {}{} | {ratio} | {target} | {} | {} |",
                row.description,
                show(a),
                spread(ours),
                show(b),
                spread(theirs),
                ours.len().max(theirs.len()),
                std::mem::replace(&mut columns, " | ".into()),
            );
        }
        table
    }

    /// The medians of a figure that is a column: `99 : 185 = 0.54`.
    fn column(&self, row: &Row, name: &'static str) -> String {
        let runs = self.runs.get(&(self.index_of(row), name));
        let [ours, theirs] =
            runs.map(|sides| sides.each_ref().map(|side| median(side))).unwrap_or_default();
        let target = self.target(row, name).map_or(String::new(), |it| format!(" ({it})"));
        match (ours, theirs) {
            (Some(a), Some(b)) if b != 0.0 => {
                format!("{} : {} = {:.2}{target}", figure(a), figure(b), a / b)
            }
            (Some(one), _) | (None, Some(one)) => figure(one),
            (None, None) => "-".into(),
        }
    }

    /// The whole table.
    pub fn table(&self) -> String {
        let mut table = match &self.other_version {
            Some(version) => format!("Against {version}.\n\n"),
            None => String::new(),
        };
        table.push_str(
            "| load | figure | Meridian, median (min-max) | other, median (min-max) | ratio | target | runs |",
        );
        for column in usage::COLUMNS {
            table.push_str(&format!(" {column} |"));
        }
        table.push_str("\n|---|---|---|---|---|---|---|---|---|\n");
        for row in &self.order {
            table.push_str(&self.table_of(row));
        }
        table
    }
}
