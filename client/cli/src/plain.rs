//! Makes text of other people and programs safe for a terminal.

/// Text of people or other programs on one line. Control characters in it could change what a terminal shows.
pub(crate) fn plain(text: &str) -> String {
    without_control(text, "")
}

/// The same for text with several lines.
pub(crate) fn plain_lines(text: &str) -> String {
    without_control(text, "\n")
}

/// Replaces all control characters except `kept`, and those that reverse the order of what follows.
pub(crate) fn without_control(text: &str, kept: &str) -> String {
    let is_active = |c: char| {
        c.is_control() && !kept.contains(c)
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    text.chars().map(|c| if is_active(c) { ' ' } else { c }).collect()
}
