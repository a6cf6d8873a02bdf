//! The source files of the product as lists of tokens.

use std::path::Path;

use super::root;

/// A file without its comments and tests.
pub(super) struct Source {
    /// Relative to the repository.
    pub(super) path: String,
    tokens: Vec<String>,
}

impl Source {
    /// Paths such as `Code::NotFound`, texts with their quotes, `=>`, and single other characters.
    pub(super) fn tokens(&self) -> Vec<&str> {
        self.tokens.iter().map(String::as_str).collect()
    }
}

/// The Rust files below these folders, in the order of their names.
pub(super) fn read(folders: &[&str]) -> Vec<Source> {
    let mut sources = vec![];
    for folder in folders {
        add(&root().join(folder), &mut sources);
    }
    sources.sort_by(|one, other| one.path.cmp(&other.path));
    sources
}

fn add(path: &Path, sources: &mut Vec<Source>) {
    let name = path.file_name().unwrap().to_string_lossy();
    if ["tests", "tests.rs", "target", "node_modules"].contains(&&*name) {
        return;
    }
    if path.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            add(&entry.unwrap().path(), sources);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let text = std::fs::read_to_string(path).unwrap();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let path = path.strip_prefix(root()).unwrap().display().to_string();
        sources.push(Source { path, tokens: tokens(code) });
    }
}

fn tokens(code: &str) -> Vec<String> {
    let mut found = vec![];
    let mut rest = code.trim_start();
    while !rest.is_empty() {
        let (token, after) = rest.split_at(token_len(rest));
        if !token.starts_with("//") {
            found.push(token.to_owned());
        }
        rest = after.trim_start();
    }
    found
}

/// The length of the first token or comment, in bytes.
fn token_len(code: &str) -> usize {
    let bytes = code.as_bytes();
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let through = |from: usize, end: &str| {
        code[from..].find(end).map_or(code.len(), |at| from + at + end.len())
    };
    match bytes {
        [b'/', b'/', ..] => through(0, "\n"),
        [b'r', b'"', ..] => through(2, "\""),
        [b'r', b'#', b'"', ..] => through(3, "\"#"),
        [b'\'', b'\\', ..] => through(3, "'"),
        [b'\'', _, b'\'', ..] => 3,
        [b'=', b'>', ..] => 2,
        [b'"', ..] => {
            let mut at = 1;
            while bytes.get(at).is_some_and(|byte| *byte != b'"') {
                at += if bytes[at] == b'\\' { 2 } else { 1 };
            }
            code.len().min(at + 1)
        }
        [first, ..] if is_word(first) => {
            let word = bytes.iter().take_while(|byte| is_word(byte)).count();
            match &bytes[word..] {
                [b':', b':', next, ..] if is_word(next) => word + 2 + token_len(&code[word + 2..]),
                _ => word,
            }
        }
        _ => code.chars().next().unwrap().len_utf8(),
    }
}

/// The content of a token that is a text.
pub(super) fn text(token: &str) -> Option<String> {
    let content = token.strip_prefix('"')?.strip_suffix('"')?;
    let mut lines = content.split("\\\n");
    let first = lines.next()?.to_owned();
    Some(lines.fold(first, |text, line| text + line.trim_start()).replace("\\\"", "\""))
}

#[test]
fn comments_and_quotes_in_texts_are_no_tokens() {
    let found = tokens("a::B('\"', r#\"\"\"#) => \"x \\\"// y\\\" \\\n  z\" // \"c\n&'a");
    assert_eq!(found[..7], ["a::B", "(", "'\"'", ",", "r#\"\"\"#", ")", "=>"]);
    assert_eq!(text(&found[7]).unwrap(), "x \"// y\" z");
    assert_eq!(found[8..], ["&", "'", "a"]);
}
