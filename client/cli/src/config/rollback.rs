//! `meridian config rollback`. The member decides what it restores, and says what still differs.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use meridian_client::Client;
use meridian_client::config::api;

use super::arguments::{ChangeOptions, DocumentPath, check_when, parse_when, wire};
use crate::failure::Failure;
use crate::out::Out;

#[derive(Debug, Args)]
pub(super) struct RollbackArgs {
    /// Restore only this document, as APPLICATION/DOCUMENT; */DOCUMENT: its layers for all applications
    #[arg(conflicts_with = "application")]
    path: Option<DocumentPath>,
    /// The state to restore: a revision, a time such as 2026-01-31T12:00:00+01:00, or a label
    #[arg(long, value_name = "WHEN", value_parser = check_when)]
    to: String,
    /// Restore only documents of this application
    #[arg(long, value_name = "NAME", default_value = "")]
    application: String,
    /// Restore only the layers of this environment and its children
    #[arg(long, short, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    env: Option<String>,
    /// Also restore applications, environments with their approvals, and schemas
    #[arg(long)]
    with_settings: bool,
    #[command(flatten)]
    options: ChangeOptions,
}

impl RollbackArgs {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let edit = self.edit();
        let is_part = matches!(edit, api::Edit::RestorePart(_));
        let submitted = super::submit_edits(client, out, &self.options, vec![edit]).await;
        submitted.map_err(|failure| {
            if is_part {
                crate::connection::older_members::unknown_edit(
                    failure,
                    "a rollback of a document or an environment",
                )
            } else {
                failure
            }
        })
    }

    fn edit(&self) -> api::Edit {
        let layer = self.path.as_ref().map(|path| wire(path, ""));
        let application = layer.as_ref().map_or(&self.application, |it| &it.application).clone();
        let mut to = api::Restore { application, ..api::Restore::default() };
        match parse_when(&self.to) {
            api::When::Revision(revision) => to.revision = revision,
            api::When::UnixMs(unix_ms) => to.unix_ms = unix_ms,
            api::When::Label(label) => to.label = label,
        }

        match (layer, &self.env) {
            (None, None) if self.with_settings => api::Edit::RestoreWithSettings(to),
            (None, None) => api::Edit::Restore(to),
            // Older members reject an unknown edit. Unknown fields of `Restore` they would ignore,
            // and restore everything.
            (layer, environment) => api::Edit::RestorePart(api::RestorePart {
                to: Some(to),
                document: layer.map(|it| it.document).unwrap_or_default(),
                environment: environment.clone().unwrap_or_default(),
                with_settings: self.with_settings,
            }),
        }
    }
}
