//! Words of commands that people copy into a shell.

/// Quotes a word if necessary.
pub fn quote(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=,@%+".contains(c);
    if !text.is_empty() && text.chars().all(plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_only_if_a_shell_would_change_them() {
        assert_eq!(quote("--data-dir"), "--data-dir");
        assert_eq!(quote("m1=http://127.0.0.1:2380"), "m1=http://127.0.0.1:2380");
        assert_eq!(quote("/my data/m1"), "'/my data/m1'");
        assert_eq!(quote("it's"), r"'it'\''s'");
        assert_eq!(quote(""), "''");
    }
}
