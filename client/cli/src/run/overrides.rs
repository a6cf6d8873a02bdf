//! Local values that take the place of Meridian's, for developers.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use meridian_domain::config::format::dotenv;
use meridian_domain::config::format::variables::{self, Case};

use crate::failure::Failure;
use crate::terminal::input;

const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, Args)]
pub(super) struct OverrideOptions {
    /// Use this value instead of Meridian's; without one, the inherited value; can be repeated
    #[arg(long = "override", value_name = "NAME[=VALUE]")]
    overrides: Vec<String>,
    /// Use the values of this env file instead of Meridian's, for example of .env.local
    #[arg(long, value_name = "FILE")]
    override_file: Option<PathBuf>,
}

impl OverrideOptions {
    /// The values by name. Options take precedence over the file.
    pub(super) fn read(&self) -> Result<BTreeMap<String, String>, Failure> {
        let mut found = BTreeMap::new();
        if let Some(file) = &self.override_file {
            let values =
                dotenv::read(&input::read(file, FILE_BYTES_MAX)?).map_err(|it| it.to_string());
            found = values
                .and_then(|values| variables::from_document(&values, None, Case::Exact))
                .map_err(|reason| Failure::usage(reason).within(&file.display().to_string()))?;
        }

        for text in &self.overrides {
            let (name, value) = match text.split_once('=') {
                Some(("", _)) => return Err(Failure::usage("--override needs a name: NAME=VALUE")),
                Some((name, value)) => (name, value.to_owned()),
                None => {
                    let unset =
                        |_| Failure::usage(format!("--override {text}: this variable is not set"));
                    (text.as_str(), std::env::var(text).map_err(unset)?)
                }
            };
            found.insert(name.to_owned(), value);
        }
        Ok(found)
    }
}
