//! The documents that a change affects, with the environments.
//!
//! ```text
//!   changed row                    affected documents
//!   content of one application     the document, in the layer's environment and its descendants, or everywhere
//!   content of all applications    the document of every application
//!   an environment                 all documents in it and its descendants, in the old and the new tree
//!   an application                 its documents, in all environments
//!   a binding                      as for content of its layer
//!   a new version of a schema      everything that is bound to the latest version, including raw keys
//!   a secret                       the documents that refer to it, in the environments to which another version applies
//! ```
//!
//! Descriptions and approvals of environments and applications affect no document. Documents that refer to an affected document, directly or indirectly, are affected too.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::limits;
use meridian_core::rejection::Rejection;

use crate::binding::rows::{BindingState, SchemaRef};
use crate::change::affected_environments::{self, SecretEffect, Sides};
use crate::key::{self, Key, RowKind};
use crate::layer::{Layer, Place};
use crate::name::{Application, Document, Environment, SecretName};
use crate::reader::{Draft, Rows};
use crate::rejection::ConfigRejection;
use crate::resolve::Resolver;
use crate::row::{ApplicationState, EnvironmentState, RowState};
use crate::secret::usage::referenced_secrets;

/// A document and an environment in which it may differ. `None`: readers without an environment.
pub(super) type DocumentTarget = (Application, Document, Option<Environment>);

/// The documents that a change affects.
#[derive(Default)]
pub(super) struct AffectedDocuments {
    pub(super) targets: BTreeSet<DocumentTarget>,
    /// The subset of [`Self::targets`] to which other schemas would apply.
    pub(super) with_other_schemas: BTreeSet<DocumentTarget>,
}

impl AffectedDocuments {
    /// Compares the rows before and after the change.
    pub(super) fn find<'r>(
        draft: &Draft<'_, '_>,
        before: &Resolver<'r>,
        after: &Resolver<'r>,
        secrets: &[SecretEffect],
    ) -> Result<Self, Rejection> {
        let mut search = Search { draft, before, after, found: Self::default() };
        for (bytes, _) in draft.changed() {
            let Some(key) = Key::decode(bytes) else {
                return Err(ConfigRejection::Unreadable { what: "a key" }.into());
            };
            search.add_row(&key)?;
        }
        search.add_secrets(secrets)?;
        search.add_referrers()?;
        Ok(search.found)
    }
}

pub(super) fn too_many_documents() -> Rejection {
    ConfigRejection::TooMany {
        what: "effective documents affected by one change",
        limit: limits::EFFECTIVE_CHECKED_MAX,
    }
    .into()
}

fn targets(
    applications: &[Application],
    document: &Document,
    environments: &[Option<Environment>],
) -> impl Iterator<Item = DocumentTarget> {
    applications.iter().flat_map(move |application| {
        let each = environments.iter();
        each.map(move |environment| (application.clone(), document.clone(), environment.clone()))
    })
}

struct Search<'a, 'r> {
    draft: &'a Draft<'a, 'a>,
    before: &'a Resolver<'r>,
    after: &'a Resolver<'r>,
    found: AffectedDocuments,
}

impl Search<'_, '_> {
    /// Adds the documents that refer to changed secrets. Reads the whole configuration once, however many secrets there are.
    fn add_secrets(&mut self, secrets: &[SecretEffect]) -> Result<(), Rejection> {
        if secrets.is_empty() {
            return Ok(());
        }
        let mut affected: BTreeMap<&SecretName, Vec<Option<Environment>>> = BTreeMap::new();
        for secret in secrets {
            affected.entry(&secret.name).or_default().push(secret.environment.clone());
        }
        for (key, held) in self.draft.peek(&RowKind::Content.prefix(), true)? {
            let Key::Content(layer) = key else {
                continue;
            };
            if !held.has_placeholder() {
                continue;
            }
            let names = referenced_secrets(&*held.content()?);
            let mut environments = names.iter().filter_map(|name| affected.get(name)).peekable();
            if environments.peek().is_none() {
                continue;
            }
            let environments: BTreeSet<&Option<Environment>> = environments.flatten().collect();
            let (applications, mut reached) = self.scope_of(&layer)?;
            reached.retain(|environment| environments.contains(environment));
            self.add(&applications, &layer.document, &reached)?;
        }
        Ok(())
    }

    /// The applications and environments to which a layer applies.
    fn scope_of(
        &self,
        layer: &Layer,
    ) -> Result<(Vec<Application>, Vec<Option<Environment>>), Rejection> {
        let applications = match &layer.application {
            Some(application) => vec![application.clone()],
            None => self.applications()?,
        };
        let environments = match &layer.place {
            Place::Environment(name) => self.descendants(name)?,
            _ => self.all_environments()?,
        };
        Ok((applications, environments))
    }

    /// Adds a document of some applications in some environments. One layer can reach millions, so the limit is checked here.
    fn add(
        &mut self,
        applications: &[Application],
        document: &Document,
        environments: &[Option<Environment>],
    ) -> Result<(), Rejection> {
        self.draft.spend(0)?;
        for target in targets(applications, document, environments) {
            self.found.targets.insert(target);
            if self.found.targets.len() > limits::EFFECTIVE_CHECKED_MAX {
                return Err(too_many_documents());
            }
        }
        Ok(())
    }

    fn add_bound_layer(&mut self, layer: &Layer) -> Result<(), Rejection> {
        let (applications, environments) = self.scope_of(layer)?;
        self.add(&applications, &layer.document, &environments)?;
        let bound = targets(&applications, &layer.document, &environments);
        self.found.with_other_schemas.extend(bound);
        Ok(())
    }

    /// Whether a part of a row is the same before and after the change. False if the row is created or removed.
    fn keeps<S: RowState, P: PartialEq>(
        &self,
        key: &Key,
        part: fn(S) -> P,
    ) -> Result<bool, Rejection> {
        let before = self.draft.stored().state(key)?.map(part);
        Ok(before.is_some() && before == self.draft.state(key)?.map(part))
    }

    fn add_row(&mut self, key: &Key) -> Result<(), Rejection> {
        match key {
            Key::Content(layer) => {
                let (applications, environments) = self.scope_of(layer)?;
                self.add(&applications, &layer.document, &environments)?;
            }
            Key::Environment(_)
                if self.keeps(key, |state: EnvironmentState| (state.parent, state.profiles))? => {}
            Key::Application(_) if self.keeps(key, |state: ApplicationState| state.profiles)? => {}
            Key::Binding(layer) => self.add_bound_layer(layer)?,
            Key::Schema(name) => {
                for (key, held) in self.draft.peek(&RowKind::Binding.prefix(), true)? {
                    let follows = SchemaRef::Tenant(name.clone(), None);
                    if let Key::Binding(layer) = key
                        && held.state::<BindingState>()?.to == follows
                    {
                        self.add_bound_layer(&layer)?;
                    }
                }
            }
            Key::Environment(name) => {
                let environments = self.descendants(name)?;
                for application in self.applications()? {
                    self.add_documents(&application, &environments)?;
                }
            }
            Key::Application(name) => {
                let environments = self.all_environments()?;
                self.add_documents(name, &environments)?;
            }
            Key::Freeze(_)
            | Key::Applied { .. }
            | Key::History { .. }
            | Key::Retention
            | Key::Label(_)
            | Key::Waiting(_)
            | Key::Withdrawal
            | Key::Rollout(_)
            | Key::EndedRollout { .. }
            | Key::RawBinding(_)
            | Key::SchemaVersion(..)
            | Key::Secret(_)
            | Key::Detection(_)
            | Key::Refusals(_)
            | Key::Exception { .. }
            | Key::Exchange
            | Key::Setting { .. }
            | Key::Reference { .. } => {}
        }
        Ok(())
    }

    fn add_documents(
        &mut self,
        application: &Application,
        environments: &[Option<Environment>],
    ) -> Result<(), Rejection> {
        let mut documents = self.before.documents(application)?;
        documents.extend(self.after.documents(application)?);
        for document in documents {
            self.add(std::slice::from_ref(application), &document, environments)?;
        }
        Ok(())
    }

    fn applications(&self) -> Result<Vec<Application>, Rejection> {
        let mut found = BTreeSet::new();
        for resolver in [self.before, self.after] {
            found.extend(resolver.applications()?.into_iter().map(|(name, _)| name));
        }
        Ok(found.into_iter().collect())
    }

    fn all_environments(&self) -> Result<Vec<Option<Environment>>, Rejection> {
        let sides = Sides { before: self.before, after: self.after };
        Ok(affected_environments::all_environments(sides)?.into_iter().collect())
    }

    fn descendants(&self, name: &Environment) -> Result<Vec<Option<Environment>>, Rejection> {
        let sides = Sides { before: self.before, after: self.after };
        Ok(affected_environments::with_descendants(sides, name)?.into_iter().collect())
    }

    /// Adds all documents that refer to affected documents, directly or indirectly.
    fn add_referrers(&mut self) -> Result<(), Rejection> {
        let mut open: Vec<DocumentTarget> = self.found.targets.iter().cloned().collect();
        while let Some((application, document, environment)) = open.pop() {
            for owner in [None, Some(&application)] {
                for (key, _) in self.draft.scan(&key::references(owner, &document))? {
                    let Key::Reference { from, .. } = key else {
                        continue;
                    };
                    let applications = match (from.application, owner) {
                        (Some(application), _) => vec![application],
                        (None, None) => vec![application.clone()],
                        (None, Some(_)) => self.applications()?,
                    };
                    for application in applications {
                        let target = (application, from.document.clone(), environment.clone());
                        if self.found.targets.insert(target.clone()) {
                            open.push(target);
                        }
                    }
                    if self.found.targets.len() > limits::EFFECTIVE_CHECKED_MAX {
                        return Err(too_many_documents());
                    }
                }
            }
        }
        Ok(())
    }
}
