//! `meridian access ... --dry-run`: prints who would gain and who would lose permissions.

use meridian_client::Client;
use meridian_client::access::{AccessChange, Effect, HeldGrant, Preview};
use serde_json::{Value, json};

use super::{departure, hints_json, show};
use crate::failure::Failure;
use crate::out::{Out, plain};

pub(super) async fn run(
    client: &Client,
    out: &mut Out,
    change: Option<AccessChange>,
) -> Result<(), Failure> {
    let change = change.ok_or_else(|| {
        Failure::usage("this command has no effect on permissions that --dry-run could show").hint(
            "use it with `role put` and `delete`, `grant`, `bind add` and `remove`, `user delete`, `disable` and `enable`, \
             `token issue` and `revoke`",
        )
    })?;
    let preview = client.access_preview(&change).await?;
    let json = to_json(out, &preview);
    out.show(&json, |out| {
        let lines = lines(&preview);
        if lines.is_empty() {
            out.line("nobody gains or loses permissions")?;
        }
        for line in lines {
            out.line(line)?;
        }
        Ok(())
    })
}

fn lines(preview: &Preview) -> Vec<String> {
    let mut lines = vec![];
    for change in &preview.subjects {
        // A new token has no id yet.
        let subject = if change.subject.name() == "-" {
            "the new token".to_owned()
        } else {
            change.subject.to_string()
        };
        lines.extend(describe(&subject, &change.gained, "gains", "is denied"));
        lines.extend(describe(&subject, &change.lost, "loses", "is no longer denied"));
        let listed = change.gained.len() + change.lost.len();
        let more = (change.gained_count + change.lost_count).saturating_sub(listed);
        if more > 0 {
            lines.push(format!("{subject}: {more} more grants differ"));
        }
    }
    let listed = preview.subjects.len();
    let others = preview.subjects_count.saturating_sub(listed);
    if others > 0 {
        lines.push(format!("{others} more subjects have a changed role"));
    }
    lines.extend(preview.departure.iter().flat_map(departure::lines));
    lines.extend(preview.warnings.iter().map(|warning| plain(&format!("note: {warning}"))));
    lines
}

/// One line for all grants that differ only in their scope, for example
/// `user:ann gains read, list on raw:a/, raw:b/ (shop until 2027-01-01T00:00:00Z)`.
fn describe(subject: &str, grants: &[HeldGrant], allowed: &str, denied: &str) -> Vec<String> {
    let mut groups: Vec<([String; 2], Vec<String>)> = vec![];
    for held in grants {
        let verb = match held.grant.effect {
            Effect::Allow => allowed,
            Effect::Deny => denied,
        };
        let verbs = held.grant.verbs.to_string().replace(',', ", ");
        let common = [format!("{verb} {verbs}"), show::assignment(&held.assignment)];
        let scope = held.grant.scope.to_string();
        match groups.iter_mut().find(|(known, _)| *known == common) {
            Some((_, scopes)) => scopes.push(scope),
            None => groups.push((common, vec![scope])),
        }
    }

    let each = groups.into_iter().map(|([what, assigned], scopes)| {
        format!("{subject} {what} on {} ({assigned})", scopes.join(", "))
    });
    each.collect()
}

fn to_json(out: &Out, preview: &Preview) -> Value {
    let grants = |held: &[HeldGrant]| -> Vec<Value> {
        let each = held.iter().map(|held| {
            json!({
                "role": held.role,
                "grant": show::grant_json(out, &held.grant),
                "assignment": show::assignment_json(out, &held.assignment),
            })
        });
        each.collect()
    };
    let subjects = preview.subjects.iter().map(|change| {
        json!({
            "subject": change.subject.to_string(),
            "gained": grants(&change.gained),
            "gained_count": change.gained_count,
            "lost": grants(&change.lost),
            "lost_count": change.lost_count,
        })
    });
    json!({
        "subjects": subjects.collect::<Vec<_>>(),
        "subjects_count": preview.subjects_count,
        "warnings": preview.warnings,
        "hints": hints_json(&preview.hints),
        "departure": preview.departure.as_ref().map(departure::to_json),
    })
}
