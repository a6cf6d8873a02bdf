//! Conversions between `meridian.v1.FlagService` and the domain.

use meridian_domain::change::set::Edit;
use meridian_domain::config::format::json;
use meridian_domain::config::key::Key;
use meridian_domain::config::layer::Place;
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::config::query::{Disclosure, FlagOverview, FlagStates};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::flag_edit::{
    FlagChange, FlagChanges, FlagEdits, FlagFields, FlagHistory, Launch, Operation, PreparedEdits,
    Rollout, RuleChange, Switch,
};

use super::change::{difference, document, optional, write_done_change, write_layer};
use super::v1;

/// Converts a request from its message.
pub fn edits(request: v1::FlagEditsRequest) -> Result<FlagEdits, ConfigRejection> {
    use v1::flag_edits_request::Operation as Wire;
    let operation =
        request.operation.ok_or(ConfigRejection::Incomplete { what: "an operation" })?;
    let operation = match operation {
        Wire::Create(create) => Operation::Create(fields(create)),
        Wire::Set(set) => Operation::Set(fields(set)),
        Wire::Rule(rule) => Operation::Rule(rule_change(rule)),
        Wire::Rollout(share) => Operation::Rollout(rollout(share)),
        Wire::Switch(v1::FlagSwitch { on, everywhere, pin }) => {
            Operation::Switch(Switch { on, everywhere, pin })
        }
        Wire::Remove(v1::FlagRemoval {}) => Operation::Remove,
        Wire::Replace(text) => Operation::Replace(document(text.as_bytes(), "json")?),
        Wire::Segment(text) => Operation::Segment(document(text.as_bytes(), "json")?),
    };
    let place = optional(&request.place, Place::parse)?.unwrap_or(Place::Defaults);
    let launch = match request.launch {
        None => None,
        Some(launch) => Some(Launch {
            place: optional(&launch.place, Place::parse)?.unwrap_or_else(|| place.clone()),
            rules: launch.rules.into_iter().map(rule_change).collect(),
            rollout: launch.rollout.map(rollout),
        }),
    };
    Ok(FlagEdits {
        application: Application::new(&request.application)?,
        place,
        name: request.name,
        base: request.base,
        operation,
        launch,
    })
}

/// Converts the change of a rule from its message.
pub fn rule_change(rule: v1::FlagRuleChange) -> RuleChange {
    RuleChange {
        rule: rule.rule,
        serve: rule.serve,
        split: rule.split,
        attributes: rule.attributes,
        segments: rule.segments,
        condition: rule.condition,
        percent: rule.percent,
        by: rule.by,
        before: rule.before,
        enabled: rule.enabled,
        remove: rule.remove,
    }
}

fn rollout(rollout: v1::FlagRollout) -> Rollout {
    Rollout {
        rule: rollout.rule,
        percent: rollout.percent,
        variant: rollout.variant,
        ramp: rollout.ramp,
        split: rollout.split,
        by: rollout.by,
        others: rollout.others,
        enable: rollout.enable,
    }
}

fn fields(fields: v1::FlagFields) -> FlagFields {
    FlagFields {
        variants: fields.variants,
        default: fields.default_variant,
        off: fields.off_variant,
        description: fields.description,
        owner: fields.owner,
        expires: fields.expires,
        remove_variants: fields.remove_variants,
        assign: fields.assign,
        unassign: fields.unassign,
        require: fields.require,
        remove_requirements: fields.remove_requirements,
        is_public: fields.is_public,
    }
}

/// Converts the edits of an operation to their message. Operations only edit the content of layers.
pub fn write_edits(prepared: PreparedEdits) -> v1::FlagEditsResponse {
    use v1::config_edit::Edit as Wire;
    let edits = prepared.edits.iter().map(|edit| match edit {
        Edit::SetContent { layer, content, base, .. } => Some(Wire::SetContent(v1::SetContent {
            layer: Some(write_layer(layer)),
            body: json::write_in_order(content).into(),
            format: "json".into(),
            base: *base,
        })),
        Edit::SetPath { layer, pointer, value } => Some(Wire::SetPath(v1::SetPath {
            layer: Some(write_layer(layer)),
            path: pointer.to_string(),
            value: json::write_in_order(value),
        })),
        Edit::UnsetPath { layer, pointer } => Some(Wire::UnsetPath(v1::UnsetPath {
            layer: Some(write_layer(layer)),
            path: pointer.to_string(),
        })),
        _ => None,
    });
    let edits = edits.map(|edit| v1::ConfigEdit { edit }).collect();
    v1::FlagEditsResponse { edits, notices: prepared.notices }
}

/// Converts a request for the states of flags from its message.
pub fn states(request: &v1::FlagStatesRequest) -> Result<FlagStates, ConfigRejection> {
    Ok(FlagStates {
        application: Application::new(&request.application)?,
        environment: optional(&request.environment, Environment::new)?,
    })
}

/// Converts the states of flags to their message.
pub fn write_states(found: FlagOverview) -> v1::FlagStatesResponse {
    let FlagOverview { summaries, may_change, may_disable } = found;
    let flags = summaries.into_iter().map(|(flag, summary)| v1::FlagState {
        flag,
        summary: summary.words,
        uniform: summary.is_uniform,
    });
    v1::FlagStatesResponse { flags: flags.collect(), may_change, may_disable }
}

/// Converts a request for the history of a flag from its message.
pub fn history(request: v1::FlagHistoryRequest) -> Result<FlagHistory, ConfigRejection> {
    Ok(FlagHistory {
        application: Application::new(&request.application)?,
        name: Some(request.name).filter(|name| !name.is_empty()),
        before: request.before_revision,
    })
}

/// Converts the changes of flags to their message.
pub fn write_history(found: FlagChanges) -> Result<v1::FlagHistoryResponse, ConfigRejection> {
    let changes: Result<Vec<_>, _> = found.changes.into_iter().map(write_change).collect();
    Ok(v1::FlagHistoryResponse { changes: changes?, next: found.next })
}

fn write_change(found: FlagChange) -> Result<v1::FlagChange, ConfigRejection> {
    let mut change = write_done_change(&found.entry, false)?;
    change.description = Some(super::description::write(found.description));
    for (layer, leaves) in found.layers {
        change.items.push(v1::ChangeItem {
            layer: Some(write_layer(&layer)),
            what: Key::Content(layer).to_string(),
            differences: leaves.iter().map(|leaf| difference(leaf, Disclosure::Full)).collect(),
        });
    }
    Ok(v1::FlagChange { flag: found.flag, change: Some(change) })
}
