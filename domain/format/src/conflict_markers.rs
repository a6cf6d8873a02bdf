//! The markers that Git leaves in a file after a merge with conflicts.
//!
//! Properties, texts and multi-line strings would store them as content. Only new input is checked.
//! The parsers accept markers, because stored files must stay readable.

use super::{ParseError, encoding};

/// `=======` is absent, because it also underlines headings.
const MARKERS: [&str; 3] = ["<<<<<<<", "|||||||", ">>>>>>>"];

/// Fails at the first marker in a file of any format and encoding.
pub fn reject(bytes: &[u8]) -> Result<(), ParseError> {
    let text =
        encoding::decode(bytes, usize::MAX).unwrap_or_else(|_| String::from_utf8_lossy(bytes));
    let is_marker = |line: &str| {
        let rest = MARKERS.iter().find_map(|marker| line.strip_prefix(marker));
        // Git always writes a label. Without one, the line can be a row of empty columns.
        rest.is_some_and(|rest| rest.starts_with(' '))
    };

    let why = "this is a conflict marker of Git; resolve the conflict and remove its markers";
    text.lines().position(is_marker).map_or(Ok(()), |at| Err(ParseError::new(at + 1, 1, why)))
}
