//! The messages of descriptions, and of the timeline.

use meridian_domain::change::description::{EffectDescription, Hint, Statement};
use meridian_domain::config::name::{Application, Document, Environment};
use meridian_domain::config::query::{Timeline, TimelineEntry, TimelinePage};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::pending::ExplainedWork;

use super::change::{optional, write_done_change};
use super::v1;

/// Converts a description to its message.
pub fn write(description: EffectDescription) -> v1::EffectDescription {
    v1::EffectDescription {
        statements: description.statements.into_iter().map(statement).collect(),
        hints: description.hints.into_iter().map(hint).collect(),
        omitted: description.omitted as u64,
        hidden: description.has_hidden,
    }
}

/// Converts a hint to its message.
pub fn hint(Hint { kind, text, command }: Hint) -> v1::EffectHint {
    v1::EffectHint { text, kind: kind.name().into(), command }
}

/// Converts the pending work of a document to its message.
pub fn pending_work(ExplainedWork { piece, hint }: ExplainedWork) -> v1::PendingWork {
    v1::PendingWork {
        kind: piece.kind.name.into(),
        paths: piece.touched.values.iter().map(|value| value.path.to_string()).collect(),
        name: piece.name,
        text: hint.text,
        command: hint.command,
    }
}

fn statement(Statement { fact, environments, scope, text }: Statement) -> v1::EffectStatement {
    v1::EffectStatement {
        text,
        subject: fact.subject.name().into(),
        action: fact.action.name().into(),
        application: fact.application.as_ref().map(ToString::to_string).unwrap_or_default(),
        name: fact.name,
        part: fact.part,
        before: fact.before,
        after: fact.after,
        environments: environments.iter().map(ToString::to_string).collect(),
        scope,
        role: fact.role.name().into(),
        version_before: fact.version_before.unwrap_or(0),
    }
}

/// Converts a request for the timeline from its message.
pub fn timeline(request: &v1::ChangeTimelineRequest) -> Result<Timeline, ConfigRejection> {
    Ok(Timeline {
        environment: optional(&request.environment, Environment::new)?,
        is_protected: request.protected,
        application: optional(&request.application, Application::new)?,
        document: optional(&request.document, Document::new)?,
        since_ms: request.since_unix_ms,
        before: request.before_revision,
        limit: request.limit as usize,
        text: request.text.as_str().into(),
    })
}

/// Converts a page of the timeline to its message.
pub fn write_timeline(page: TimelinePage) -> Result<v1::ChangeTimelineResponse, ConfigRejection> {
    let mut changes = vec![];
    for TimelineEntry { past, has_record, description } in page.entries {
        let done = write_done_change(&past, false)?;
        let id = if has_record { done.id } else { String::new() };
        changes.push(v1::DoneChange { id, description: Some(write(description)), ..done });
    }
    Ok(v1::ChangeTimelineResponse { changes, next: page.next })
}
