//! The parts of a write that one reader gets, and their statements.
//!
//! Statements are about what environments get. A layer or a secret is described by itself only if the reader sees no effect of it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_core::view::View;
use meridian_flags::comparison::Effort;

use super::access::AccessFact;
use super::values::{self, Origin, member_names};
use super::{
    Action, Detail, EffectDescription, Fact, STATEMENTS_MAX, Statement, Subject, counted, listed,
    rows, served,
};
use crate::change::description::sensitive::Sensitive;
use crate::change::impact::affected_environments::SecretEffect;
use crate::change::impact::touched::Touched;
use crate::change::impact::{Effect, Impact};
use crate::key::Key;
use crate::layer::{Layer, Place, Target};
use crate::name::{Application, Environment, RevisionLabel};
use crate::paths::environment_of;
use crate::pointer::Pointer;
use crate::reader::RowReader;
use crate::row::{ChangedRow, FreezeState};
use crate::stop::Switch;
use crate::value::Value;
use crate::visibility::{Disclosure, Visibility};

/// More environments than these are not named if there are no others.
const ALL_NAMED_MAX: usize = 4;

#[derive(Default)]
pub struct Selection<'c> {
    pub rows: Vec<(Key, &'c ChangedRow, Detail)>,
    pub secrets: Vec<&'c SecretEffect>,
    pub documents: Vec<(&'c Effect, Detail)>,
    pub access: Vec<AccessFact>,
    /// The whole effect; `None` if it was not computed.
    pub impact: Option<&'c Impact>,
    pub has_hidden: bool,
}

impl<'c> Selection<'c> {
    /// Only the rows, which costs little. `detail` returns `None` for those that are hidden.
    pub fn of_rows(all: &'c [ChangedRow], detail: impl Fn(&Key) -> Option<Detail>) -> Self {
        let each = all.iter().filter_map(|row| {
            let key = Key::decode(&row.key)?;
            detail(&key).map(|detail| (key, row, detail))
        });
        let rows: Vec<_> = each.collect();
        Self { has_hidden: rows.len() < all.len(), rows, ..Self::default() }
    }

    /// All that a caller may see.
    pub fn visible(
        view: &dyn View,
        rows: &'c [ChangedRow],
        impact: Option<&'c Impact>,
        visibility: Visibility<'_>,
    ) -> Self {
        let sensitive = match impact {
            Some(impact) => Arc::clone(&impact.sensitive),
            None => Arc::new(Sensitive::without_effect(&RowReader::of(view), rows)),
        };
        let mut found = Self::of_rows(rows, |key| match (key, Detail::of_row(visibility, key)?) {
            (Key::Content(layer) | Key::Switch(Switch { layer, .. }), detail) => {
                Some(detail.in_document(&layer.document, &sensitive))
            }
            (_, detail) => Some(detail),
        });
        let Some(impact) = impact else { return found };
        found.secrets.extend(impact.secrets.iter().filter(|secret| {
            let key = Key::Secret(secret.name.at(secret.environment.clone()));
            visibility.row_disclosure(&key) != Disclosure::Hidden
        }));
        found.documents.extend(impact.effects.iter().filter_map(|effect| {
            let shown = visibility.effective(&effect.application, &effect.document, &effect.target);
            Some((effect, Detail::of(shown)?.in_document(&effect.document, &sensitive)))
        }));
        let (access, has_hidden_access) = AccessFact::visible(&impact.readers, visibility);
        // Whether an edit has an effect says whether it equals the inherited value, so it needs the permission for a plan.
        found.has_hidden |= found.rows.iter().any(|(.., detail)| matches!(detail, Detail::Name))
            || has_hidden_access
            || found.secrets.len() < impact.secrets.len()
            || found.documents.len() < impact.effects.len();
        Self { access, impact: Some(impact), ..found }
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
            && self.secrets.is_empty()
            && self.documents.is_empty()
            && self.access.is_empty()
    }

    /// The effective documents of flags whose values the reader may see.
    pub fn readable_flags(&self) -> Vec<Effect> {
        let readable = self.documents.iter().filter(|(effect, detail)| {
            effect.document.as_str() == meridian_flags::DOCUMENT && detail.is_complete()
        });
        readable.map(|(effect, _)| (*effect).clone()).collect()
    }

    /// The statements, without hints.
    pub fn describe(&self) -> EffectDescription {
        let mut all = Statements::default();
        let (mut settings, edits): (Vec<_>, Vec<_>) = self.rows.iter().partition(|(key, ..)| {
            !matches!(key, Key::Content(_) | Key::Switch(_) | Key::Secret(_))
        });
        settings.sort_by_key(|(key, ..)| {
            !matches!(key, Key::Environment(_) | Key::Refusals(_) | Key::Freeze(_))
        });
        for (key, row, detail) in &settings {
            self.add_row(&mut all, key, row, detail);
        }
        for AccessFact { fact, environment } in &self.access {
            let target = Target { environment: environment.clone(), ..Target::default() };
            all.add_effect(fact.head.clone(), &target, None, || vec![fact.clone()]);
        }
        for secret in &self.secrets {
            let target = Target { environment: secret.environment.clone(), ..Target::default() };
            all.add_effect(format!("secret {}", secret.name), &target, None, || {
                vec![rows::of_secret(secret)]
            });
        }
        self.add_documents(&mut all);
        let secrets: BTreeSet<_> = self.secrets.iter().map(|secret| &secret.name).collect();
        let documents: BTreeSet<_> = (self.documents.iter())
            .flat_map(|(effect, _)| {
                [None, Some(&effect.application)].map(|it| (it, &effect.document))
            })
            .collect();
        for (key, row, detail) in edits {
            match key {
                Key::Secret(name) if secrets.contains(&name.at(None)) => {}
                Key::Content(layer) | Key::Switch(Switch { layer, .. })
                    if documents.contains(&(layer.application.as_ref(), &layer.document)) => {}
                _ => self.add_row(&mut all, key, row, detail),
            }
        }
        let has_no_effect = self
            .impact
            .is_some_and(|it| it.effects.is_empty() && it.secrets.is_empty() && !it.is_partial);
        // A stop also reaches the programs in a rollout or on a label.
        let has_switch = self.rows.iter().any(|(key, ..)| matches!(key, Key::Switch(_)));
        if has_no_effect && !has_switch && settings.is_empty() && !self.has_hidden {
            let head = if self.impact.is_some_and(|it| !it.anticipated.is_empty()) {
                "changes nothing now, but can change what other changes have set by its time"
            } else {
                "nothing changes for anybody"
            };
            let (action, head) = (Action::Unchanged, head.into());
            let fact = Fact { action, head, ..Fact::about(Subject::Nothing, None, "") };
            all.add(String::new(), None, &Scope::Row, || vec![fact]);
        }
        let environments = self.impact.filter(|_| !self.has_hidden).map(|it| it.environments);
        EffectDescription {
            statements: all.found.into_iter().map(|one| one.finish(environments)).collect(),
            hints: vec![],
            omitted: all.omitted.len(),
            has_hidden: self.has_hidden,
            touched: Touched::default(),
        }
    }

    fn add_row(&self, all: &mut Statements, key: &Key, row: &ChangedRow, detail: &Detail) {
        let scope = key.value_layer().map_or(Scope::Row, |it| Scope::Layer(it.place.to_string()));
        let environment = match key {
            Key::Freeze(_) if detail.is_complete() => {
                let [old, new] = rows::states::<FreezeState>(row);
                new.or(old).and_then(|state| state.environment)
            }
            _ => environment_of(key).cloned(),
        };
        all.add(key.to_string(), environment.as_ref(), &scope, || {
            let mut facts = rows::facts(key, row, detail);
            if let (Key::Application(name), None, Some(fact)) = (key, &row.after, facts.first_mut())
            {
                fact.tail = self.deleted_with(name);
            }
            if let Key::Environment(name) = key
                && let Some(numbers @ [old, _]) = self.impact.and_then(|it| it.weakened.get(name))
                && detail.is_complete()
            {
                let about =
                    Fact::about(Subject::Protection, None, name.as_str()).of_part("approvals");
                let fact = about.transition(
                    &format!("{name}: approvals"),
                    numbers.map(|it| Some(it.to_string())),
                );
                let tail = format!(
                    ", because it leaves its protected parent (--approvals {old} keeps them)"
                );
                facts.insert(0, Fact { tail, ..fact });
            }
            facts
        });
    }

    /// The content that an application had.
    fn deleted_with(&self, application: &Application) -> String {
        let (mut documents, mut flags) = (BTreeSet::new(), BTreeSet::new());
        for (key, row, detail) in &self.rows {
            let Key::Content(layer) = key else { continue };
            if layer.application.as_ref() != Some(application) {
                continue;
            }
            if layer.document.as_str() == meridian_flags::DOCUMENT
                && !matches!(detail, Detail::Name)
            {
                let [before, _] = rows::states::<Value>(row);
                let names = member_names(before.as_ref().and_then(|content| content.step("flags")));
                flags.extend(names.into_iter().map(str::to_owned));
            } else {
                documents.insert(&layer.document);
            }
        }
        match (documents.len(), flags.len()) {
            (0, 0) => String::new(),
            (count, 0) => format!(", with {}", counted(count, "document")),
            (0, count) => format!(", with {}", counted(count, "flag")),
            (documents, flags) => {
                format!(", with {} and {}", counted(documents, "document"), counted(flags, "flag"))
            }
        }
    }

    fn add_documents(&self, all: &mut Statements) {
        let mut documents = self.notable_documents();
        let edited = self.rows.iter().filter_map(|(key, ..)| match key.value_layer()? {
            Layer { place: Place::Environment(name), .. } => Some(name),
            _ => None,
        });
        let edited: BTreeSet<&Environment> = edited.collect();

        // Flags are first, and with them the environments that the author has named. A target with
        // a region or labels follows the one without, which may already have its facts.
        documents.sort_by_key(|(effect, _)| {
            let Effect { application, document, target, .. } = effect;
            let is_flags = document.as_str() == meridian_flags::DOCUMENT;
            let is_named = target.environment.as_ref().is_some_and(|name| edited.contains(name));
            (!is_flags, application, document, !(is_flags && is_named), target)
        });

        // Most environments have the same flags, which are compared once.
        let (effort, mut known) = (Effort::new(served::STEPS_MAX), BTreeMap::new());
        for (Effect { application, document, target, label, before, after, .. }, detail) in
            documents
        {
            let sides = [before.as_deref(), after.as_deref()];
            let edits = || {
                values::of_document(Some(application), document, sides, Origin::Effective, detail)
            };
            all.add_effect(format!("{application}/{document}"), target, label.as_ref(), || {
                if document.as_str() != meridian_flags::DOCUMENT {
                    return edits();
                }
                let addresses = sides.map(|side| side.map(std::ptr::from_ref));
                let state = (
                    application,
                    addresses,
                    detail.is_complete(),
                    detail.allows(&Pointer::root(), ""),
                );
                let facts = known.entry(state).or_insert_with(|| {
                    let mut facts = edits();
                    served::add_results(&mut facts, application, sides, detail, &effort);
                    facts
                });
                facts.clone()
            });
        }
    }

    /// Leaves out the documents that only appear or disappear together with their environment.
    pub(super) fn notable_documents(&self) -> Vec<(&'c Effect, &Detail)> {
        let each = self.rows.iter().filter_map(|(key, row, _)| match key {
            Key::Environment(name) => {
                let is_copy = self.impact.is_some_and(|it| it.copies.contains(name));
                (row.after.is_none() || is_copy).then_some(name)
            }
            _ => None,
        });
        let implied: BTreeSet<_> = each.collect();
        let all = self.documents.iter().map(|(effect, detail)| (*effect, detail));
        all.filter(|(it, _)| {
            it.target.environment.as_ref().is_none_or(|name| !implied.contains(name))
        })
        .collect()
    }
}

/// How a sentence names its places.
#[derive(Clone, PartialEq, Eq)]
enum Scope {
    /// Not at all: its subject has them.
    Row,
    Layer(String),
    /// By its environments, these regions and labels, and the label of a revision that programs use.
    Targets(String, Option<RevisionLabel>),
}

/// A statement that can still get further environments.
struct OpenStatement {
    fact: Fact,
    scope: Scope,
    environments: BTreeSet<Option<Environment>>,
}

#[derive(Default)]
struct Statements {
    found: Vec<OpenStatement>,
    /// The objects whose facts were computed, and those of which some are missing.
    begun: BTreeSet<String>,
    omitted: BTreeSet<String>,
}

impl Statements {
    fn add_effect(
        &mut self,
        object: String,
        target: &Target,
        label: Option<&RevisionLabel>,
        facts: impl FnOnce() -> Vec<Fact>,
    ) {
        let region = target.region.iter().map(|name| format!("region {name}"));
        let labels = (!target.labels.is_empty()).then(|| format!("labels {}", target.labels));
        let scope =
            Scope::Targets(region.chain(labels).collect::<Vec<_>>().join(", "), label.cloned());
        self.add(object, target.environment.as_ref(), &scope, facts);
    }

    fn add(
        &mut self,
        object: String,
        environment: Option<&Environment>,
        scope: &Scope,
        facts: impl FnOnce() -> Vec<Fact>,
    ) {
        if self.found.len() >= STATEMENTS_MAX && !self.begun.contains(&object) {
            self.omitted.insert(object);
            return;
        }
        let label = if let Scope::Targets(_, label) = scope { label.clone() } else { None };
        let (environment, unlimited) = (environment.cloned(), Scope::Targets(String::new(), label));
        for fact in facts() {
            let mut same = self.found.iter().filter(|one| one.fact == fact);
            if same.any(|one| one.scope == unlimited && one.environments.contains(&environment)) {
                continue;
            }
            if let Some(one) =
                self.found.iter_mut().find(|one| one.fact == fact && one.scope == *scope)
            {
                one.environments.insert(environment.clone());
            } else if self.found.len() < STATEMENTS_MAX {
                let environments = [environment.clone()].into();
                self.found.push(OpenStatement { fact, scope: scope.clone(), environments });
            } else {
                self.omitted.insert(object.clone());
            }
        }
        self.begun.insert(object);
    }
}

impl OpenStatement {
    /// `existing` is the number of all environments, if the reader may know it.
    fn finish(self, existing: Option<usize>) -> Statement {
        let environments: Vec<Environment> = self.environments.into_iter().flatten().collect();
        let named = match (environments.len(), existing == Some(environments.len())) {
            (0, true) => String::new(),
            (0, false) => " for programs without an environment".into(),
            (count, true) if count > ALL_NAMED_MAX => format!(" in all {count} environments"),
            _ => format!(" in {}", listed(&environments)),
        };
        let (places, scope) = match self.scope {
            Scope::Row => (String::new(), String::new()),
            Scope::Layer(place) => (format!(" at {place}"), place),
            Scope::Targets(limit, Some(label)) => {
                let with = if limit.is_empty() { limit } else { format!(" with {limit}") };
                let scope = format!("programs on label {label}{with}");
                (format!("{named}, only for {scope}"), scope)
            }
            Scope::Targets(limit, None) if limit.is_empty() => (named, limit),
            Scope::Targets(limit, None) => (format!("{named}, only with {limit}"), limit),
        };
        let text = format!("{}{places}{}", self.fact.head, self.fact.tail);
        Statement { fact: self.fact, environments, scope, text }
    }
}
