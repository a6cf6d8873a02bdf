//! Tables that fit into the terminal.
//!
//! If a table is too wide, its widest column is wrapped. If the other columns leave too little space for that, each row becomes a
//! list of names and values, as in psql with `\x auto`. Output that is not a terminal is never wrapped.

use comfy_table::presets::UTF8_FULL_CONDENSED;
use comfy_table::{ColumnConstraint, Table, Width};

/// A wrapped column is at least this wide.
const WRAPPED_MIN: u16 = 24;

/// Padding and border of each column.
const FRAME: u16 = 3;

/// Longer lines of a cell are cut, in characters. Every row would be as wide, and wrapping takes the square of the length.
const LINE_CHARS_MAX: usize = 2_000;

/// Formats a table for a terminal of `width` characters. Without rows, only its header is shown.
pub(crate) fn format(header: &[&str], rows: &[Vec<String>], width: Option<u16>) -> String {
    let rows = rows.iter().map(|row| row.iter().map(|cell| shorten(cell)).collect());
    let rows: &[Vec<String>] = &rows.collect::<Vec<_>>();
    let mut table = Table::new();
    table.load_style(UTF8_FULL_CONDENSED);
    table.set_header(header);
    table.add_rows(rows);
    let widths = table.column_max_content_widths();
    let Some((widest, content)) = widths.iter().copied().enumerate().max_by_key(|(_, w)| *w) else {
        return table.to_string();
    };
    // The border on the left, and the columns with their frames.
    let total =
        widths.iter().fold(1_u16, |sum, width| sum.saturating_add(width.saturating_add(FRAME)));
    let Some(width) = width.filter(|width| *width < total) else {
        return table.to_string();
    };
    let space = width.saturating_sub(total.saturating_sub(content));
    if space < WRAPPED_MIN && !rows.is_empty() && header.len() > 2 {
        return records(header, rows);
    }
    if let Some(column) = table.column_mut(widest) {
        let with_padding = space.max(WRAPPED_MIN).saturating_add(column.padding_width());
        column.set_constraint(ColumnConstraint::Absolute(Width::Fixed(with_padding)));
    }
    table.to_string()
}

/// Wraps a line between words. Further lines are indented a little more than the first one.
pub(crate) fn wrap(line: &str, width: usize) -> String {
    let words = line.trim_start_matches(' ');
    let indent = line.len() - words.len();
    let (mut wrapped, mut column) = (" ".repeat(indent), indent);
    for (index, word) in words.split(' ').enumerate() {
        let length = word.chars().count();
        if index > 0 && column + 1 + length > width {
            column = indent + 2;
            wrapped += &format!("\n{:column$}", "");
        } else if index > 0 {
            column += 1;
            wrapped.push(' ');
        }
        wrapped += word;
        column += length;
    }
    wrapped
}

fn shorten(cell: &str) -> String {
    let lines = cell.split('\n').map(|line| match line.char_indices().nth(LINE_CHARS_MAX) {
        Some((end, _)) => format!("{}… (see -o json)", line.split_at(end).0),
        None => line.to_owned(),
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Each row as a list of names and values. Empty values are left out.
fn records(header: &[&str], rows: &[Vec<String>]) -> String {
    let names = header.iter().map(|name| name.chars().count()).max();
    let names = names.unwrap_or_default();
    let record = |row: &Vec<String>| {
        let cells = header.iter().zip(row).filter(|(_, cell)| !cell.is_empty());
        let lines = cells.map(|(name, cell)| {
            // Further lines of a value are below its first one.
            let cell = cell.replace('\n', &format!("\n{:names$}  ", ""));
            format!("{name:names$}  {cell}")
        });
        lines.collect::<Vec<_>>().join("\n")
    };
    let records: Vec<String> = rows.iter().map(record).collect();
    records.join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn formatted(width: Option<u16>) -> String {
        let row = |name: &str, text: &str| vec![name.to_owned(), "7".into(), text.into()];
        let rows =
            vec![row("a", "the quick brown fox jumps over the dog\nand sleeps"), row("b", "")];
        format(&["NAME", "NUMBER", "TEXT"], &rows, width)
    }

    #[test]
    fn a_table_is_unchanged_if_it_fits_or_if_there_is_no_terminal() {
        let whole = formatted(None);
        assert!(whole.contains("jumps over the dog"), "{whole}");
        let width = whole.lines().map(|line| line.chars().count()).max();
        let width = width.and_then(|width| u16::try_from(width).ok());
        assert_eq!(formatted(width), whole);
        assert_ne!(formatted(width.map(|width| width - 1)), whole);
    }

    #[test]
    fn the_widest_column_of_a_wide_table_is_wrapped() {
        for width in 44..50 {
            let text = formatted(Some(width));
            assert!(text.starts_with('┌') && text.contains("brown"), "{text}");
            let widest = text.lines().map(|line| line.chars().count()).max();
            assert_eq!(widest, Some(usize::from(width)), "{text}");
        }
    }

    #[test]
    fn prose_is_wrapped_between_words_below_its_indentation() {
        assert_eq!(wrap("  Next: start it again", 13), "  Next: start\n    it again");
        assert_eq!(wrap("unbreakable", 4), "unbreakable");
    }

    #[test]
    fn a_very_long_line_is_cut() {
        let text = format(&["VALUE"], &[vec![format!("{}\nend", "ä".repeat(1 << 20))]], None);
        assert_eq!(text.matches('ä').count(), LINE_CHARS_MAX);
        assert!(text.contains("ä… (see -o json)") && text.contains("end"));
    }

    #[test]
    fn rows_become_lists_if_there_is_no_space_for_columns() {
        assert_eq!(
            formatted(Some(30)),
            "NAME    a\nNUMBER  7\nTEXT    the quick brown fox jumps over the dog\n        and sleeps\n\n\
             NAME    b\nNUMBER  7"
        );
    }
}
