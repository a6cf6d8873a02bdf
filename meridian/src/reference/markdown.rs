//! Plain texts of the program as Markdown.

/// Escapes what Markdown would interpret, except code in backticks.
pub(super) fn escape(text: &str) -> String {
    let prose = |part: &str| {
        let part = part.replace('\\', r"\\").replace('<', "&lt;");
        part.replace('*', r"\*").replace("](", r"]\(").replace("__", r"\_\_")
    };
    let parts = text.split('`').enumerate();
    let parts: Vec<String> =
        parts.map(|(at, part)| if at % 2 == 0 { prose(part) } else { part.to_owned() }).collect();
    parts.join("`")
}

/// The text with a full stop.
pub(super) fn sentence(text: &str) -> String {
    let text = text.trim();
    if text.is_empty() || text.ends_with(['.', ':', '?']) {
        text.to_owned()
    } else {
        format!("{text}.")
    }
}

/// A help text with several paragraphs. Indented lines become blocks of code.
pub(super) fn paragraphs(text: &str) -> String {
    let mut page = String::new();
    let mut is_code = false;
    for line in text.trim_end().lines() {
        if !line.is_empty() && line.starts_with("  ") != is_code {
            is_code = !is_code;
            page.truncate(page.trim_end().len());
            page += if is_code { "\n\n```text\n" } else { "\n```\n\n" };
        }
        page += &line.strip_prefix("  ").map_or_else(|| escape(line), str::to_owned);
        page.push('\n');
    }
    page + if is_code { "```\n\n" } else { "\n" }
}

/// Names as code, separated by commas.
pub(super) fn codes(names: impl IntoIterator<Item: AsRef<str>>) -> String {
    let names: Vec<String> = names.into_iter().map(|name| format!("`{}`", name.as_ref())).collect();
    names.join(", ")
}

/// A table and an empty line; nothing without rows.
pub(super) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let line = |row: [String; N]| {
        let cells = row
            .map(|cell| cell.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', r"\|"));
        format!("| {} |\n", cells.join(" | "))
    };
    let rows: String = rows.into_iter().map(line).collect();
    if rows.is_empty() {
        return rows;
    }
    format!("| {} |\n|{}\n{rows}\n", header.join(" | "), "---|".repeat(N))
}
