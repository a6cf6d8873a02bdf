//! Messages about changes tell a team only what has happened.

use serde_json::Value;

use super::Violation;
use super::ledger::Ledger;
use super::view::View;
use crate::api::{number, text};

/// Judges a request to an outside service, if it is a message of this tenant.
pub fn check(
    tenant: &str,
    request: &str,
    view: &View,
    ledger: &Ledger,
) -> Result<Option<&'static str>, Violation> {
    let body = request.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    let message: Value = serde_json::from_str(body).unwrap_or_default();
    let (data, Some(event)) = (&message["data"], text(&message["type"]).strip_prefix("change."))
    else {
        return Ok(None);
    };
    // The leader may have applied a change since the last view.
    if data["tenant"] != tenant || number(&data["revision"]) > view.revision {
        return Ok(None);
    }
    let id = text(&data["change"]);
    let has_happened = match event {
        "proposed" => ledger.change(id).is_some(),
        "approved" => !ledger.approvals(id).is_empty(),
        "applied" | "emergency" | "kill-switch" | "secret-replaced" => ledger.applied.contains(id),
        _ => true,
    };
    if !has_happened {
        return Err(Violation::new("a message tells what has not happened", body));
    }
    Ok(Some("message about a change"))
}
