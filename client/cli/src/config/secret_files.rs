//! Secrets that are part of a change. Their values come from files or standard input and are never on the command line.

use std::path::Path;

use clap::Args;
use meridian_client::config::api;

use super::secret_value::read_value;
use crate::failure::Failure;

/// New versions of secrets in a change.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct SecretFiles {
    /// Store a file as a new version of a secret in the same change, for example shop/db=password.txt or shop/db@prod=-
    ///
    /// `-` is standard input; the line break after a value of one line is removed. Documents of the change can refer to the secret. Can be repeated.
    #[arg(long = "secret", value_name = "SECRET=FILE")]
    secrets: Vec<String>,
}

impl SecretFiles {
    /// Reads the files.
    pub(crate) fn edits(&self) -> Result<Vec<api::Edit>, Failure> {
        let mut named = vec![];
        for text in &self.secrets {
            let form = || Failure::usage(format!("{text:?} does not have the form SECRET=FILE"));
            named.push(text.split_once('=').ok_or_else(form)?);
        }
        if named.iter().filter(|(_, file)| *file == "-").count() > 1 {
            let text = "only one secret can be read from standard input";
            return Err(Failure::usage(text));
        }
        let edits = named.into_iter().map(|(name, file)| {
            let value = read_value(Some(Path::new(file)))?;
            if value.is_empty() {
                let remedy = "use `meridian secret put --allow-empty`";
                return Err(crate::terminal::input::empty(&format!("the secret {name}"), remedy));
            }
            Ok(api::Edit::SetSecret(api::SetSecret {
                name: name.into(),
                value: value.into(),
                expected_version: None,
            }))
        });
        edits.collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn values_are_read_from_files() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a=b");
        std::fs::write(&path, "value\n").unwrap();
        let read = |secrets: &[&str]| {
            let secrets = secrets.iter().map(|text| (*text).to_owned()).collect();
            SecretFiles { secrets }.edits()
        };
        let edits = read(&[&format!("shop/db@prod={}", path.display())]).unwrap();
        let expected = api::SetSecret {
            name: "shop/db@prod".into(),
            value: "value".into(),
            expected_version: None,
        };
        assert_eq!(edits, [api::Edit::SetSecret(expected)]);
        for invalid in [&["shop/db"][..], &["shop/db=/missing/file"], &["a/b=-", "a/c=-"]] {
            assert!(read(invalid).is_err(), "{invalid:?}");
        }
    }
}
