//! `meridian config history`: applied changes with the values that they changed.
//!
//! The list of changes has no values, because they need another permission. Each change is therefore requested
//! separately. If the caller may not read its values, the entry of the list is shown.

use clap::Args;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use meridian_client::config::api;
use meridian_client::{Client, Error, Kind};
use meridian_domain::{flags, shell};
use serde_json::json;

use super::show::{changes_json, show_changes};
use crate::failure::Failure;
use crate::out::Out;

/// Maximum number of concurrent requests.
const AT_ONCE: usize = 8;

#[derive(Debug, Args)]
pub(super) struct HistoryArgs {
    /// Show only changes of this APPLICATION or APPLICATION/DOCUMENT
    #[arg(value_name = "APPLICATION[/DOCUMENT]", default_value = "")]
    of: String,
    /// Maximum number of changes to show; 0 is no limit
    #[arg(long, default_value_t = 50)]
    limit: u32,
    /// Show only changes before this revision, to continue a list
    #[arg(long, value_name = "REVISION", default_value_t = 0, hide_default_value = true)]
    before: i64,
    /// Show only changes with all of these words: people, reasons, tickets, documents, environments
    #[arg(long, value_name = "WORDS", default_value = "", hide_default_value = true)]
    find: String,
    /// Show everything that has reached this environment or its children, also inherited values and all secrets
    #[arg(long, value_name = "NAME")]
    env: Option<String>,
    /// Show everything since this time, for example 1h for the last hour, also all secrets
    #[arg(long, value_name = "TIME", value_parser = crate::terminal::time::parse_past)]
    since: Option<u64>,
}

impl HistoryArgs {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        if self.env.is_some() || self.since.is_some() {
            return self.timeline(client, out).await;
        }
        run(client, out, &self.of, &self.find, self.limit, self.before).await
    }

    async fn timeline(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let (application, document) = self.of.split_once('/').unwrap_or((&self.of, ""));
        let limit = if self.limit == 0 { u32::MAX } else { self.limit };
        let (mut changes, mut before) = (vec![], Some(self.before));
        while let Some(before_revision) = before.filter(|_| changes.len() < limit as usize) {
            let request = api::ChangeTimelineRequest {
                environment: self.env.clone().unwrap_or_default(),
                protected: false,
                application: application.into(),
                document: document.into(),
                since_unix_ms: self.since.unwrap_or(0),
                before_revision,
                limit: limit - changes.len() as u32,
                text: self.find.clone(),
            };
            let page = client.change_timeline(request).await?;
            changes.extend(page.changes);
            before = Some(page.next).filter(|next| *next > 0);
        }
        out.show(&json!({"changes": changes_json(&changes), "next": before}), |out| {
            show_changes(out, &changes)?;
            if let Some(before) = before {
                note!("meridian: there may be older changes: add --before {before}, or --limit 0");
            }
            Ok(())
        })
    }
}

/// Shows the changes of an application (`APP`) or document (`APP/DOC`), or all changes if `of` is empty. `find`: words that they must
/// contain.
async fn run(
    client: &Client,
    out: &mut Out,
    of: &str,
    find: &str,
    limit: u32,
    before: i64,
) -> Result<(), Failure> {
    let (application, document) = of.split_once('/').unwrap_or((of, ""));
    // One more shows whether there are older ones; zero is no limit.
    let requested = if limit == 0 { 0 } else { limit.saturating_add(1) };
    let (application_name, document_name) = (application.to_owned(), document.to_owned());
    let mut listed = if find.is_empty() {
        let request = api::ChangeHistoryPageRequest {
            application: application_name,
            document: document_name,
            before_revision: before,
            limit: requested,
        };
        client.change_history_page(request).await?.changes
    } else {
        let request = api::SearchChangesRequest {
            application: application_name,
            document: document_name,
            before_revision: before,
            limit: requested,
            text: find.into(),
        };
        client.change_search(request).await?.changes
    };
    let has_more = limit != 0 && listed.len() > limit as usize;
    if has_more {
        listed.truncate(limit as usize);
    }
    let next = listed.last().filter(|_| has_more).map(|change| change.revision);
    let detailed = stream::iter(listed).map(|change| with_values(client, change));
    let mut changes: Vec<_> = detailed.buffered(AT_ONCE).try_collect().await?;
    // Programs get all edits of each change, because the line about the others is not one.
    let json = json!({"changes": changes_json(&changes), "next": next});
    for change in &mut changes {
        keep_edits_of(change, application, document);
    }
    let has_others = !document.is_empty()
        && find.is_empty()
        && has_indirect_changes(client, application, document, before).await;
    out.show(&json, |out| {
        show_changes(out, &changes)?;
if has_others {
note!("meridian: these are the edits of its layers; references, secrets or settings have changed it, too: add --env NAME");
}
        if let Some(next) = next {
            let command = next_command(of, find, next);
            note!("meridian: there are older changes: `{command}` shows the next {limit}, --limit 0 all");
        }
        Ok(())
    })
}

/// Whether one of the latest changes of a document has edited none of its layers.
async fn has_indirect_changes(
    client: &Client,
    application: &str,
    document: &str,
    before_revision: i64,
) -> bool {
    let request = api::ChangeTimelineRequest {
        application: application.into(),
        document: document.into(),
        before_revision,
        ..Default::default()
    };
    let is_own = |item: &api::ChangeItem| {
        item.layer.as_ref().is_some_and(|layer| {
            layer.document == document && ["", application].contains(&layer.application.as_str())
        })
    };
    let page = client.change_timeline(request).await.unwrap_or_default();
    page.changes.iter().any(|change| !change.items.iter().any(is_own))
}

/// The command that continues with older changes.
fn next_command(of: &str, find: &str, before: i64) -> String {
    let mut command = "meridian config history".to_owned();
    if !of.is_empty() {
        command += &format!(" {}", shell::quote(of));
    }
    if !find.is_empty() {
        command += &format!(" --find {}", shell::quote(find));
    }
    command + &format!(" --before {before}")
}

async fn with_values(client: &Client, listed: api::DoneChange) -> Result<api::DoneChange, Error> {
    let request =
        api::ChangeHistoryRequest { id: listed.id.clone(), ..api::ChangeHistoryRequest::default() };
    match client.change_history(request).await {
        Ok(mut found) => Ok(found.changes.pop().unwrap_or(listed)),
        // The retention may have removed the change meanwhile.
        Err(error) if matches!(error.kind(), Kind::Denied | Kind::NotFound) => Ok(listed),
        Err(error) => Err(error),
    }
}

/// Removes the edits of other documents from a change, and adds their number.
fn keep_edits_of(change: &mut api::DoneChange, application: &str, document: &str) {
    if application.is_empty() {
        return;
    }
    let is_selected = |item: &api::ChangeItem| {
        item.layer.as_ref().is_some_and(|layer| {
            (layer.application.is_empty() || layer.application == application)
                && (document.is_empty() || layer.document == document)
        })
    };
    if !change.items.iter().any(is_selected) {
        return;
    }
    let before = change.items.len();
    change.items.retain(is_selected);
    let others = before - change.items.len();
    if let Some(description) = &mut change.description {
        description.statements.retain(|one| {
            let own = match one.subject.as_str() {
                "flag" | "rule" | "rollout" | "segment" => flags::DOCUMENT,
                "value" | "document" => &one.name,
                _ => return others == 0,
            };
            ["", application].contains(&&*one.application) && ["", own].contains(&document)
        });
        if others > 0 {
            description.omitted = others as u64;
        }
    }
    if others > 0 {
        let s = if others == 1 { "" } else { "s" };
        change.items.push(api::ChangeItem {
            what: format!("and {others} other edit{s}"),
            ..api::ChangeItem::default()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_command_can_be_copied_into_a_shell() {
        assert_eq!(next_command("", "", 7), "meridian config history --before 7");
        assert_eq!(
            next_command("shop/limits", "$(reboot) it's", 7),
            r"meridian config history shop/limits --find '$(reboot) it'\''s' --before 7"
        );
    }

    #[test]
    fn edits_of_other_documents_are_omitted_and_counted() {
        let item = |application: &str, document: &str| api::ChangeItem {
            what: format!("{application}/{document}"),
            layer: Some(api::ConfigLayer {
                application: application.into(),
                document: document.into(),
                place: "defaults".into(),
            }),
            differences: vec![],
        };
        let shown = |application, document| {
            let mut change = api::DoneChange {
                items: vec![item("shop", "limits"), item("", "limits"), item("a", "b")],
                ..api::DoneChange::default()
            };
            keep_edits_of(&mut change, application, document);
            let what: Vec<_> = change.items.into_iter().map(|item| item.what).collect();
            what.join(", ")
        };
        assert_eq!(shown("shop", "limits"), "shop/limits, /limits, and 1 other edit");
        assert_eq!(shown("a", "b"), "a/b, and 2 other edits");
        assert_eq!(shown("", ""), "shop/limits, /limits, a/b");
    }
}
