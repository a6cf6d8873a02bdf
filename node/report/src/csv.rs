//! CSV (RFC 4180) for spreadsheets.
//!
//! Spreadsheets execute texts that begin like a formula, so an apostrophe marks them as text. Numbers are written without one.
//!
//! Where the comma is the decimal sign, many separate cells by semicolons, also in files with commas. They ignore quotes within a cell
//! then, so what follows a semicolon, a tab or a line break can begin a cell.

use std::borrow::Cow;

/// The first characters of formulas.
const FORMULA: [char; 4] = ['=', '+', '-', '@'];

/// Characters that can end a cell or a line within a text.
const SEPARATORS: [char; 4] = [';', '\t', '\r', '\n'];

/// A text that people have written.
pub fn text(text: &str) -> Cow<'_, str> {
    let begins_formula = |part: &str| part.trim_start_matches([' ', '"']).starts_with(FORMULA);
    let parts = || text.split_inclusive(SEPARATORS);
    if !parts().any(begins_formula) {
        return text.into();
    }
    let marked = parts().flat_map(|part| [if begins_formula(part) { "'" } else { "" }, part]);
    marked.collect::<String>().into()
}

/// A line. Cells with a separator are quoted, also with those that only some spreadsheets use. The writer of the crate
/// `csv` cannot do this: it quotes either all cells, or those with its one separator.
pub fn line<'c>(cells: impl IntoIterator<Item = Cow<'c, str>>) -> String {
    let quoted = cells.into_iter().map(|cell| {
        if cell.contains([',', '"']) || cell.contains(SEPARATORS) {
            format!("\"{}\"", cell.replace('"', "\"\"")).into()
        } else {
            cell
        }
    });
    quoted.collect::<Vec<Cow<'_, str>>>().join(",") + "\r\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_never_a_formula() {
        let cells = ["=1+1", "@x", "a \"b\", c", "plain"].map(text);
        assert_eq!(line(cells), "'=1+1,'@x,\"a \"\"b\"\", c\",plain\r\n");
    }

    #[test]
    fn no_part_of_a_text_is_a_formula_for_spreadsheets_with_other_separators() {
        for (given, marked) in [
            ("x;=1", "x;'=1"),
            ("x; \"@a\";b", "x;' \"@a\";b"),
            ("\t\r\n=3", "\t\r\n'=3"),
            ("a\t-1\n+2", "a\t'-1\n'+2"),
            ("a; b-c, =d", "a; b-c, =d"),
        ] {
            assert_eq!(text(given), marked);
        }
        assert_eq!(line(["a;b", "c\td"].map(text)), "\"a;b\",\"c\td\"\r\n");
    }
}
