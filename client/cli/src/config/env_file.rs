//! The options of `config get --format env` for programs that are no dotenv library: .NET and `docker run --env-file`.

use clap::Args;
use meridian_client::config::api;
use meridian_domain::config::format::variables::{Naming, Separator};
use meridian_domain::config::format::{Format, dotenv};

use super::commands::parse_document;
use crate::failure::Failure;

#[derive(Debug, Args)]
pub(super) struct EnvFileOptions {
    /// With --format env: the text between the levels of a name, _ or __ (for .NET)
    #[arg(long, value_name = "TEXT", conflicts_with = "pointer")]
    separator: Option<Separator>,
    /// With --format env: write no quotes, for `docker run --env-file`; not for shells
    #[arg(long, conflicts_with = "pointer")]
    unquoted: bool,
}

impl EnvFileOptions {
    /// Whether this program writes the file, from the JSON of a member.
    pub(super) fn are_used(&self, format: &str) -> Result<bool, Failure> {
        let are_used = self.separator.is_some() || self.unquoted;
        if are_used && Format::named(format) != Some(Format::Env) {
            let text = "--separator and --unquoted are options of env files";
            return Err(Failure::usage(text).hint("add --format env"));
        }
        Ok(are_used)
    }

    /// Replaces the JSON in a response by the env file.
    pub(super) fn convert(&self, found: &mut api::GetConfigResponse) -> Result<(), Failure> {
        let value = parse_document(&found.body, "json")?;
        let naming = Naming { separator: self.separator.unwrap_or_default(), ..Naming::default() };
        let text = if self.unquoted {
            dotenv::write_unquoted(&value, naming)
        } else {
            dotenv::write(&value, naming)
        };
        let failure =
            |why| Failure::general(format!("the document cannot be written as env: {why}"));
        found.body = text.map_err(failure)?.into();
        Ok(())
    }
}
