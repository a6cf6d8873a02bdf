//! The rule of an experiment: reading its split, and changing the rule as a change of configuration.
//!
//! Rules are a list, which a layer replaces as a whole. A change therefore writes all rules of the flag to the layer of the
//! environment, as they are in effect there. Other environments keep theirs.

use std::collections::BTreeMap;

use meridian_access::request::Call;
use meridian_access::request::FeatureWrite as _;
use meridian_configuration::change::set::{ChangeSet, Edit};
use meridian_configuration::change::{ChangeOperation, ConfigIntent};
use meridian_configuration::format::json;
use meridian_configuration::layer::{Layer, Place, Target};
use meridian_configuration::name::{Application, ChangeId, Document};
use meridian_configuration::outcome::Outcome;
use meridian_configuration::pointer::Pointer;
use meridian_configuration::rejection::ConfigRejection;
use meridian_configuration::value::Value;
use meridian_core::rejection::Rejection;
use meridian_core::text::excerpt;
use meridian_core::txn::Txn;
use meridian_core::view::View;
use meridian_flags::DOCUMENT;
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::definition::{FlagDefinition, Percent, RuleDefinition};
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use crate::definition::Definition;
use crate::rejection::ExperimentRejection;
use crate::state::{Arm, Assignment, Experiment};
use crate::warning::Warning;

/// The maximum number of variants of an experiment.
const ARMS_MAX: usize = 8;

/// What an experiment does with its rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleChange<'a> {
    Enable,
    Disable,
    /// All units of the rule get this variant.
    Serve(&'a str),
}

impl RuleChange<'_> {
    /// The command that makes the same change, and has the options for approvals and emergencies.
    pub(crate) fn command(self, application: &Application, definition: &Definition) -> String {
        let Definition { flag, rule, environment, .. } = definition;
        let options = match self {
            Self::Enable => "--enable".into(),
            Self::Disable => "--disable".into(),
            Self::Serve(variant) => format!("--enable --serve {variant}"),
        };
        format!("meridian flag rule {application}/{flag} {rule} --env {environment} {options}")
    }
}

/// The id, reason and urgency of a change of configuration.
#[derive(Clone, Copy, Debug)]
pub struct ChangeContext<'a> {
    pub id: &'a ChangeId,
    pub reason: &'a str,
    pub bypasses_approval: bool,
}

/// The rule with which an experiment works.
pub struct FlagRule<'a> {
    application: &'a Application,
    definition: &'a Definition,
    /// The flag, with the values of its references. It has no rules if it is not valid.
    flag: FlagDefinition,
    /// All rules of the flag that are in effect in the environment, with their references, so that these stay in the layer.
    rules: Vec<Value>,
    /// The position of the rule.
    at: usize,
}

pub fn document() -> Result<Document, Rejection> {
    Ok(Document::new(DOCUMENT)?)
}

fn pointer(definition: &Definition) -> Pointer {
    let flag = Pointer::root().child("flags").child(&definition.flag);
    flag.child("rules")
}

fn rules(flags: &Value, definition: &Definition) -> Vec<Value> {
    match flags.at(&pointer(definition)) {
        Some(Value::List(rules)) => rules.clone(),
        _ => vec![],
    }
}

/// How the rule of a running experiment differs from its start. Each difference prevents a verdict.
pub fn differences(
    rule: Option<&FlagRule<'_>>,
    experiment: &Experiment,
    start: Option<Assignment>,
) -> Vec<Warning> {
    let Some(rule) = rule.filter(|rule| rule.has_split(experiment)) else {
        return vec![Warning::ChangedSplit];
    };
    let mut found = vec![];
    if start.is_some_and(|start| start.fingerprint != rule.fingerprint()) {
        found.push(Warning::Reassigned);
    }
    if start.is_some_and(|start| start.values != rule.values(experiment)) {
        found.push(Warning::ChangedValues);
    }
    found
}

impl<'a> FlagRule<'a> {
    pub fn read(
        view: &dyn View,
        application: &'a Application,
        definition: &'a Definition,
    ) -> Result<Self, Rejection> {
        let target =
            Target { environment: Some(definition.environment.clone()), ..Target::default() };
        let outcome = Outcome::of(view, application, &document()?, &target);
        let (flags, _) = outcome.value().map_err(Clone::clone)?;
        let mut found = Self::in_document(flags, application, definition)
            .ok_or_else(|| rejected(definition, "the flag has no such rule in the environment"))?;

        // If the lengths differ, the whole list is a reference.
        let written = outcome.written().as_ref().map(|flags| rules(flags, definition));
        if let Some(mut written) = written.filter(|it| it.len() == found.rules.len()) {
            if let (Some(own @ Value::Text(_)), Some(rule)) =
                (written.get_mut(found.at), found.rules.get(found.at))
            {
                // The rule is one.
                *own = rule.clone();
            }
            found.rules = written;
        }
        Ok(found)
    }

    /// The rule in an effective document of flags, if that has it.
    pub fn in_document(
        flags: &Value,
        application: &'a Application,
        definition: &'a Definition,
    ) -> Option<Self> {
        let rules = rules(flags, definition);
        let at = rules.iter().position(|rule| {
            let name = rule.as_object().and_then(|rule| rule.get("name"));
            matches!(name, Some(Value::Text(name)) if **name == *definition.rule)
        })?;

        let flag = flags.at(&Pointer::root().child("flags").child(&definition.flag));
        let flag = flag.and_then(|flag| serde_json::from_str(&json::write(flag)).ok());
        Some(Self { application, definition, flag: flag.unwrap_or_default(), rules, at })
    }

    /// Reads the rule, if it still exists.
    pub fn find(
        view: &dyn View,
        application: &'a Application,
        definition: &'a Definition,
    ) -> Result<Option<Self>, Rejection> {
        match Self::read(view, application, definition) {
            Err(rejection) if is_missing(&rejection) => Ok(None),
            found => found.map(Some),
        }
    }

    fn rule(&self) -> Option<&RuleDefinition> {
        self.flag.rules.get(self.at)
    }

    /// Disables the rule. Nothing changes if it does not exist any more.
    pub fn disable(
        call: Call<'_>,
        application: &'a Application,
        definition: &'a Definition,
        by: ChangeContext<'_>,
    ) -> Result<Txn, Rejection> {
        match Self::find(call.view, application, definition)? {
            Some(rule) => rule.change(call, RuleChange::Disable, by),
            None => Ok(Txn::guarded(vec![], vec![])),
        }
    }

    /// Whether the variants have the same shares as at the start.
    pub fn has_split(&self, experiment: &Experiment) -> bool {
        self.arms().is_ok_and(|(arms, unit)| {
            let weights = arms.iter().map(|arm| (&*arm.variant, u64::from(arm.weight)));
            experiment.has_split(&unit, weights)
        })
    }

    /// Equal for splits that give every unit the same variant. It is stored, so it must not change.
    pub fn fingerprint(&self) -> u64 {
        let parts = self.rule().and_then(|rule| rule.split.as_deref()).unwrap_or_default();
        let total: u128 = parts.iter().map(|part| u128::from(part.weight)).sum();
        let (mut bounds, mut end) = (Vec::<(&str, u64)>::new(), 0_u128);
        for part in parts.iter().filter(|part| part.weight > 0) {
            end += u128::from(part.weight);
            bounds.pop_if(|(name, _)| *name == part.name);
            bounds.push((&part.name, ((end << 32) / total) as u64));
        }

        let seed = self.rule().and_then(|rule| rule.seed.as_deref());
        let seed = seed.unwrap_or(&self.definition.flag);
        xxh3_64(json!([seed, self.flag.hashing.unwrap_or_default(), bounds]).to_string().as_bytes())
    }

    /// The hash of the values of the variants that take part. It is stored, so it must not change.
    pub fn values(&self, experiment: &Experiment) -> u64 {
        let values: Vec<_> =
            experiment.arms.iter().map(|arm| self.flag.variants.get(&*arm.variant)).collect();
        let mut values = json!(values);
        values.sort_all_objects();
        xxh3_64(values.to_string().as_bytes())
    }

    /// The reasons why users who meet the rule's condition get no variant from it.
    pub fn obstacles(&self) -> Vec<Warning> {
        let Some(rule) = self.rule() else { return vec![] };
        let mut found = vec![];
        if self.flag.killed || self.flag.enabled == Some(false) {
            found.push(Warning::FlagDisabled);
        }
        if rule.enabled == Some(false) {
            found.push(Warning::RuleDisabled);
        }

        let general = self.flag.rules.iter().take(self.at).find(|earlier| {
            let is_for_all = earlier.condition.is_none() && earlier.by.is_none();
            is_for_all
                && earlier.enabled != Some(false)
                && earlier.ramp.is_none()
                && final_share(earlier) == Percent::WHOLE
        });
        found.extend(general.map(|earlier| Warning::Shadowed { rule: earlier.name.clone() }));
        if final_share(rule) < Percent::WHOLE {
            found.push(Warning::Partial { share: final_share(rule).to_string() });
        }
        found
    }

    /// The warning if the rule is enabled, and does not serve only the chosen variant.
    pub fn unserved(&self, chosen: &str) -> Option<Warning> {
        let rule = self.rule().filter(|rule| rule.enabled != Some(false))?;
        let is_served = match &rule.split {
            Some(parts) => parts.iter().all(|part| part.weight == 0 || part.name == chosen),
            None => rule.serve.as_deref() == Some(chosen),
        };
        let command = RuleChange::Serve(chosen).command(self.application, self.definition);
        (!is_served).then_some(Warning::Unserved { command })
    }

    /// The variants of the split with their weights, the control first, and the attribute that identifies a unit.
    pub fn arms(&self) -> Result<(Vec<Arm>, Box<str>), Rejection> {
        let definition = self.definition;
        let wrong = |what| Rejection::from(rejected(definition, what));
        let rule = self.rule().ok_or_else(|| wrong("the rule is not valid"))?;
        let split = rule.split.as_ref();
        let split = split.ok_or_else(|| wrong("the rule has no split"))?;
        // A variant can have several parts.
        let mut weights: BTreeMap<&str, u64> = BTreeMap::new();
        for part in split {
            *weights.entry(&part.name).or_default() += u64::from(part.weight);
        }
        weights.retain(|_, weight| *weight > 0);
        let control = weights.remove(&*definition.control);
        let control = control.ok_or_else(|| wrong("the split does not contain the control"))?;
        let others = weights.into_iter();
        let arms = std::iter::once((&*definition.control, control)).chain(others);
        let arms: Vec<Arm> = arms
            .map(|(variant, weight)| Arm {
                variant: variant.into(),
                weight: u32::try_from(weight).unwrap_or(u32::MAX),
            })
            .collect();
        match arms.len() {
            0 | 1 => Err(wrong("the split has only one variant")),
            2..=ARMS_MAX => Ok((arms, rule.by.as_deref().unwrap_or(TARGETING_KEY).into())),
            _ => Err(wrong("the split has more than eight variants")),
        }
    }

    /// Plans the change of the rule. Without a difference, the transaction is empty.
    pub fn change(
        mut self,
        call: Call<'_>,
        change: RuleChange<'_>,
        by: ChangeContext<'_>,
    ) -> Result<Txn, Rejection> {
        let Some(Value::Object(rule)) = self.rules.get_mut(self.at) else {
            return Ok(Txn::guarded(vec![], vec![]));
        };
        let before = rule.clone();
        match change {
            RuleChange::Enable => {
                rule.remove("enabled");
            }
            RuleChange::Disable => {
                rule.set("enabled", Value::Bool(false));
            }
            RuleChange::Serve(variant) => {
                rule.remove("enabled");
                rule.remove("split");
                rule.set("serve", Value::text(variant));
            }
        }
        if *rule == before {
            return Ok(Txn::guarded(vec![], vec![]));
        }
        let layer = Layer {
            application: Some(self.application.clone()),
            document: document()?,
            place: Place::Environment(self.definition.environment.clone()),
        };
        let edit = Edit::SetPath {
            layer,
            pointer: pointer(self.definition),
            value: Value::List(self.rules),
        };
        let set =
            ChangeSet { reason: by.reason.into(), ..ChangeSet::new(by.id.clone(), vec![edit]) };
        let planned = if by.bypasses_approval {
            meridian_configuration::change::plan::stop_experiment(call.view, call.now_ms, &set)?
        } else {
            let command = change.command(self.application, self.definition);
            let commit = ConfigIntent { operation: ChangeOperation::Commit(set) };
            commit.plan(call).map_err(|rejection| with_command(rejection, &command))?
        };
        if planned == Txn::default() {
            return Ok(Txn::guarded(vec![], vec![]));
        }
        Ok(planned)
    }
}

/// Names the command to which the guard's advice applies. The commands that change an experiment
/// can neither propose a change nor break the glass.
fn with_command(rejection: Rejection, command: &str) -> Rejection {
    let Some(mut refusal) = rejection.feature::<ConfigRejection>().cloned() else {
        return rejection;
    };
    if let ConfigRejection::ApprovalNeeded { next, .. } | ConfigRejection::Frozen { next, .. } =
        &mut refusal
    {
        let advice = rejection.hint().unwrap_or_default();
        *next = Some(format!(
            "change the rule with `{command}`, then repeat this command. For that change: {advice}"
        ));
    }
    refusal.into()
}

/// The share of the units to which a rule applies, after the last step of its ramp.
fn final_share(rule: &RuleDefinition) -> Percent {
    let last_step = rule.ramp.as_ref().and_then(|steps| steps.last());
    last_step.map(|step| step.percent).or(rule.percent).unwrap_or(Percent::WHOLE)
}

fn rejected(definition: &Definition, what: &'static str) -> ExperimentRejection {
    ExperimentRejection::Rule {
        flag: excerpt(&definition.flag).into(),
        rule: excerpt(&definition.rule).into(),
        what,
    }
}

/// Whether the document or the rule does not exist.
fn is_missing(rejection: &Rejection) -> bool {
    let has_no_rule = matches!(rejection.feature(), Some(ExperimentRejection::Rule { .. }));
    let has_no_document = matches!(rejection.feature(), Some(ConfigRejection::NotFound { .. }));
    has_no_rule || has_no_document
}
