//! Env files for readers that are no dotenv library.
//!
//! No syntax gives `it's$ecret9` to all readers. So a file is either written for one [`Reader`], or
//! for [dotenv libraries](super::dotenv) with a [`warning`] that names the variables in question.

use std::fmt::Write as _;

use super::dotenv;
use super::variables::{self, Naming};
use crate::value::Value;

/// The maximum number of variables that a warning names for one reader. It is also a header,
/// for which proxies have little room, so long names are cut.
const NAMES_MAX: usize = 20;
const NAME_BYTES_MAX: usize = 48;

/// The program that will read an env file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reader {
    /// The libraries of Node and Python.
    #[default]
    Dotenv,
    /// A POSIX shell.
    Shell,
    /// `env_file` of Docker Compose.
    Compose,
    /// `docker run --env-file`.
    Docker,
}

impl std::str::FromStr for Reader {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "dotenv" => Ok(Self::Dotenv),
            "shell" => Ok(Self::Shell),
            "compose" => Ok(Self::Compose),
            "docker" => Ok(Self::Docker),
            _ => Err("the reader is dotenv, shell, compose or docker"),
        }
    }
}

impl Reader {
    /// Writes the variables of a document. The error names a variable that this reader cannot get.
    pub fn write(self, document: &Value, naming: Naming) -> Result<String, Box<str>> {
        let quote: fn(&str) -> String = match self {
            Self::Dotenv => return dotenv::write(document, naming),
            Self::Docker => return dotenv::write_unquoted(document, naming),
            Self::Shell => |value| format!("'{}'", value.replace('\'', r"'\''")),
            Self::Compose => |value| {
                let escapes =
                    [("\\", r"\\"), ("\"", "\\\""), ("$", "$$"), ("\n", r"\n"), ("\r", r"\r")];
                let escaped = escapes
                    .iter()
                    .fold(value.to_owned(), |text, (from, to)| text.replace(from, to));
                format!("\"{escaped}\"")
            },
        };

        let mut text = String::new();
        for (name, value) in variables::in_order(document, None, naming)? {
            if self == Self::Shell && name.contains('.') {
                return Err(format!(
                    "a shell cannot set {name}, which has a dot; use `meridian run`"
                )
                .into());
            }
            let _ = writeln!(text, "{name}={}", quote(&value));
        }
        Ok(text)
    }
}

/// Names the variables of a file of [`dotenv::write`] that a common reader would change. It has no
/// values, and is one line of ASCII.
pub fn warning(file: &str) -> Option<String> {
    let assignments = dotenv::assignments(file)?;
    let lines =
        assignments.iter().filter_map(|it| file.get(it.begins..it.value.end)?.split_once('='));
    let readers: [(&str, fn(&str, &str) -> bool, &str); 3] = [
        ("a shell", |name, form| name.contains('.') || shell_changes(form), "--reader shell"),
        ("Compose", |_, form| compose_changes(form), "--reader compose"),
        ("python-dotenv", |_, form| form.contains("${"), "its option interpolate=False"),
    ];

    let parts = readers.into_iter().filter_map(|(reader, changes, remedy)| {
        let mut changed = lines.clone().filter(|(name, form)| changes(name, form));
        let names: Vec<&str> = changed
            .by_ref()
            .take(NAMES_MAX)
            .map(|(name, _)| name.get(..NAME_BYTES_MAX).unwrap_or(name))
            .collect();
        let more = if changed.next().is_some() { " and more" } else { "" };
        (!names.is_empty())
            .then(|| format!("{reader} would change {}{more} (use {remedy})", names.join(", ")))
    });
    Some(parts.collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty())
}

fn shell_changes(form: &str) -> bool {
    match form.chars().next() {
        Some('\'') => false,
        Some('"') => form.contains(['$', '\\']),
        // A value is only written without quotes if it has quotes or backslashes itself.
        _ => true,
    }
}

fn compose_changes(form: &str) -> bool {
    match form.chars().next() {
        Some('\'') => false,
        Some('"') => form.contains('$') || form.contains(r"\0"),
        _ => form.contains('$'),
    }
}
