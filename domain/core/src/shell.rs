//! Words of commands that people copy into a shell.

/// Whether a shell leaves the word as it is.
fn is_plain(word: &[u8]) -> bool {
    !word.is_empty()
        && word.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_./:=,@%+".contains(byte))
}

/// Quotes a word if necessary.
pub fn quote(text: &str) -> String {
    if is_plain(text.as_bytes()) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// Quotes any bytes if necessary, in the form `$'..'`.
pub fn quote_bytes(bytes: &[u8]) -> String {
    if is_plain(bytes) {
        return String::from_utf8_lossy(bytes).into_owned();
    }
    let mut word = String::from("$'");
    for byte in bytes {
        match byte {
            b'\'' | b'\\' => word.extend(['\\', char::from(*byte)]),
            _ if byte.is_ascii_graphic() || *byte == b' ' => word.push(char::from(*byte)),
            _ => word += &format!("\\x{byte:02x}"),
        }
    }
    word + "'"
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
        assert_eq!(quote("jwt:idp|ann"), "'jwt:idp|ann'");
    }
}
