//! Secrets in env files, which is how Doppler, Infisical and SOPS export them.

use std::path::PathBuf;

use clap::Args;
use meridian_domain::config::format::{dotenv, json};
use meridian_domain::config::value::{Object, Value};

use super::{ExternalSecret, ExternalSecrets, ImportOptions, read_file};
use crate::config::node_dotenv;
use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(mut_arg("application", |argument| argument.required(true)))]
pub(crate) struct EnvFile {
    /// File with lines NAME=VALUE; - is standard input
    file: PathBuf,
    #[command(flatten)]
    pub(super) options: ImportOptions,
}

impl EnvFile {
    pub(super) fn read(&self) -> Result<ExternalSecrets, Failure> {
        let text = read_file(&self.file)?;
        convert(&text).map_err(|failure| failure.within(&self.file.display().to_string()))
    }
}

fn convert(text: &str) -> Result<ExternalSecrets, Failure> {
    let variables =
        dotenv::read(text.as_bytes()).map_err(|fault| Failure::general(fault.to_string()))?;
    let ambiguous = node_dotenv::differences(text);
    let mut found = ExternalSecrets::default();
    for (name, value) in variables.as_object().into_iter().flat_map(Object::in_order) {
        let value = match value {
            Value::Text(text) => text.to_string(),
            // Numbers keep their notation.
            other => json::write(other),
        };
        found.values.push(ExternalSecret {
            source: name.to_string(),
            name: name.to_string(),
            note: if ambiguous.binary_search(&name.to_string()).is_ok() {
                Some(node_dotenv::NOTE)
            } else {
                value.contains("${").then_some("${..} in the value is not replaced")
            },
            content: value.into_bytes(),
        });
    }
    if found.values.is_empty() {
        return Err(Failure::not_found("there is no variable"));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn values_are_the_texts_that_a_program_would_get() {
        let found = convert("PIN=0012\nRATE=1.10\nexport KEY=\"a\\nb\"\nURL=${HOST}\n").unwrap();
        let values: Vec<(&str, &[u8], bool)> = found
            .values
            .iter()
            .map(|one| (&*one.name, &*one.content, one.note.is_some()))
            .collect();
        let expected: [(&str, &[u8], bool); 4] = [
            ("PIN", b"0012", false),
            ("RATE", b"1.10", false),
            ("KEY", b"a\nb", false),
            ("URL", b"${HOST}", true),
        ];
        assert_eq!(values, expected);
    }
}
