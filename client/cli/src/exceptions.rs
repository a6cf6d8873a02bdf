//! `meridian change exceptions` and `change review`: what has changed protected environments without their approvals.

use meridian_client::Client;
use meridian_client::config::api;
use serde_json::json;

use crate::config::time;
use crate::failure::Failure;
use crate::out::{Out, plain};

/// All uses of exceptions that nobody has reviewed, newest first.
async fn open(client: &Client) -> Result<Vec<api::OpenException>, Failure> {
    let (mut found, mut before_revision) = (vec![], 0);
    loop {
        let request = api::ListExceptionsRequest { limit: u32::MAX, before_revision };
        let page = client.change_exceptions(request).await?;
        if page.unrecorded {
            note!(
                "meridian: uses of exceptions are only listed from `meridian upgrade finish` on; until then, see `meridian config history`"
            );
        }
        found.extend(page.exceptions);
        if page.next == 0 {
            return Ok(found);
        }
        before_revision = page.next;
    }
}

pub(crate) async fn list(client: &Client, out: &mut Out) -> Result<(), Failure> {
    let all = open(client).await?;
    let each = all.iter().map(|one| {
        json!({"id": one.id, "exception": one.exception, "author": one.author, "author_name": one.author_name,
            "at": time(one.unix_ms),
            "revision": one.revision, "reason": one.reason, "environments": one.environments,
            "bypassed": one.bypassed, "may_review": one.may_review})
    });
    let json = json!({"exceptions": each.collect::<Vec<_>>()});
    let lines: Vec<String> = all.iter().map(|one| one.id.clone()).collect();
    let rows = all.into_iter().map(|one| {
        let (at, environments) = (time(one.unix_ms), one.environments.join(", "));
        vec![one.id, one.exception, environments, plain(&one.author_name), at, plain(&one.reason)]
    });
    let header = ["CHANGE", "EXCEPTION", "ENVIRONMENTS", "AUTHOR", "TIME", "REASON"];
    out.list(&json, lines, &header, rows.collect())
}

/// Reviews changes by name, and all uses of the exception `all` that the caller may review.
pub(crate) async fn review(
    client: &Client,
    out: &mut Out,
    ids: &[String],
    all: Option<&String>,
    text: &str,
) -> Result<(), Failure> {
    let mut ids = ids.to_vec();
    if let Some(exception) = all {
        let open = open(client).await?.into_iter();
        ids.extend(
            open.filter(|one| one.may_review && one.exception == *exception).map(|one| one.id),
        );
    }
    for id in &ids {
        client
            .change_review(api::ReviewExceptionRequest { id: id.clone(), text: text.into() })
            .await?;
        out.note(format!("change {id} is reviewed"))?;
    }
    if out.is_json() {
        out.json(&json!({"reviewed": ids}))?;
    } else if ids.is_empty() {
        out.line("there is nothing of this kind that you may review")?;
    }
    Ok(())
}
