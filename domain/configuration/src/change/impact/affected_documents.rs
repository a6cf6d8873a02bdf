//! The documents that a change affects, with the environments.
//!
//! ```text
//!   changed row                    affected documents
//!   content of one application     the document, in the layer's environment and its descendants, or everywhere
//!   content of all applications    the document of every application
//!   an environment                 all documents in it and its descendants, in the old and the new tree
//!   an application                 its documents, in all environments
//!   a binding, a switch of a flag  as for content of its layer
//!   a new version of a schema      everything that is bound to the latest version, including raw keys
//!   a secret                       the documents that refer to it, in the environments to which another version applies
//! ```
//!
//! Descriptions and approvals of environments and applications affect no document. Documents that refer to an edited value are affected
//! too, and so are all that refer to these.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use meridian_core::limits;
use meridian_core::rejection::Rejection;

use crate::binding::rows::{BindingState, SchemaRef};
use crate::change::history::row_history::RowHistory;
use crate::change::impact::affected_environments::{self, SecretEffect, Sides};
use crate::change::impact::equal_environments::EqualEnvironments;
use crate::key::{self, Key, RowKind};
use crate::layer::{Layer, Place, Target};
use crate::links::{self, Link, Linked, PresentLinks, Referrers};
use crate::name::{Application, Document, Environment, SecretName};
use crate::pointer::Pointer;
use crate::ramp_delay::{self, past_steps};
use crate::reader::{Draft, Rows};
use crate::rejection::{ChangeLimit, ConfigRejection};
use crate::row::{ApplicationState, EnvironmentState, FreezeState, RowState};
use crate::value::Value;

pub(crate) type DocumentName = (Application, Document);

/// `None`: readers without an environment. Most documents of a change share one such set.
type Environments = Rc<BTreeSet<Option<Environment>>>;

/// Documents with the environments in which they may differ.
type Targets = BTreeMap<DocumentName, Environments>;

/// Selects the documents that a reader has asked for, and all to which these refer.
pub(crate) type Focus<'f> = &'f dyn Fn(&Application, &Document) -> bool;

/// Where a search differs from that for the effect of a new change.
#[derive(Clone, Copy, Default)]
pub(crate) struct Extent<'e> {
    /// It has the references that were removed since.
    pub history: Option<&'e RowHistory<'e>>,
    pub focus: Option<Focus<'e>>,
    /// Whether a value also counts as edited if only its layer, and so its author, differs.
    pub counts_authors: bool,
}

/// The documents that a change affects.
#[derive(Default)]
pub(crate) struct AffectedDocuments {
    pub(crate) targets: Targets,
    /// The subset of [`Self::targets`] to which other schemas would apply.
    pub(crate) with_other_schemas: Targets,
    /// Whether some are missing because of the focus.
    pub(crate) is_partial: bool,
}

impl AffectedDocuments {
    /// Compares the rows before and after the change.
    pub(crate) fn find(
        draft: &Draft<'_, '_>,
        sides: Sides<'_, '_>,
        secrets: &[SecretEffect],
        extent: Extent<'_>,
    ) -> Result<Self, Rejection> {
        let mut search = Search {
            draft,
            sides,
            extent,
            links: PresentLinks::of(draft.stored().view()),
            scopes: BTreeMap::new(),
            found: Self::default(),
            anywhere: Targets::new(),
            open: BTreeSet::new(),
        };
        for (bytes, _) in draft.changed() {
            search.add_row(
                &Key::decode(bytes).ok_or(ConfigRejection::Unreadable { what: "a key" })?,
            )?;
        }
        search.add_secrets(secrets)?;
        // A document is only opened again with further environments, so this ends.
        while let Some(name) = search.open.pop_first() {
            search.add_referrers(&name)?;
        }
        Ok(search.found)
    }
}

pub(crate) fn too_many_documents(limit: usize) -> Rejection {
    ConfigRejection::ChangeTooLarge { what: ChangeLimit::Documents, limit }.into()
}

/// Returns whether any of the environments is new for the document.
fn extend(targets: &mut Targets, name: &DocumentName, environments: &Environments) -> bool {
    match targets.get_mut(name) {
        Some(known) if Rc::ptr_eq(known, environments) || environments.is_subset(known) => {
            return false;
        }
        Some(known) => Rc::make_mut(known).extend(environments.iter().cloned()),
        None => drop(targets.insert(name.clone(), Rc::clone(environments))),
    }
    true
}

/// What a reference to a path finds in merged layers: the value, or a text above it, which can be a further reference.
fn referenced<'v>(document: Option<&'v Value>, path: &Pointer) -> Option<(usize, &'v Value)> {
    path.steps().iter().try_fold((0, document?), |(depth, value), step| match value {
        Value::Text(_) => Some((depth, value)),
        _ => Some((depth + 1, value.step(step)?)),
    })
}

/// The value of a layer at a path, or the leaf above it.
fn leaf_or_object<'v>(content: Option<&'v Value>, path: &Pointer) -> Option<&'v Value> {
    path.steps().iter().try_fold(content?, |value, step| {
        value.as_object().map_or(Some(value), |object| object.get(step))
    })
}

/// Where an affected document can differ.
#[derive(Clone, Copy, PartialEq)]
enum Cause {
    /// Only where its merged layers do.
    Content,
    Schema,
    Other,
}

struct Search<'a, 'r> {
    draft: &'a Draft<'a, 'a>,
    sides: Sides<'a, 'r>,
    extent: Extent<'a>,
    links: PresentLinks<'a>,
    /// Each environment with its descendants, and all of them.
    scopes: BTreeMap<Option<Environment>, Environments>,
    found: AffectedDocuments,
    /// The affected documents of which any value may differ.
    anywhere: Targets,
    /// Those whose referrers are still missing.
    open: BTreeSet<DocumentName>,
}

impl Search<'_, '_> {
    /// Adds the documents that refer to changed secrets.
    fn add_secrets(&mut self, secrets: &[SecretEffect]) -> Result<(), Rejection> {
        let mut affected: BTreeMap<&SecretName, BTreeSet<Option<Environment>>> = BTreeMap::new();
        for secret in secrets {
            affected.entry(&secret.name).or_default().insert(secret.environment.clone());
        }

        for (name, environments) in affected {
            // Any layer can get such a reference.
            self.draft.stored().depend_on(RowKind::Content.prefix());
            let (link, environments) =
                ((Linked::Secret(name.clone()), Pointer::root()), Rc::new(environments));
            for layer in self.referrers(&link.0)?.iter().flat_map(|all| all.values().flatten()) {
                self.add_referrer(layer, layer.application.as_ref(), &[&link], &environments)?;
            }
        }
        Ok(())
    }

    /// Adds the document of a layer, for one application or for all.
    fn add_for(
        &mut self,
        application: Option<&Application>,
        document: &Document,
        environments: &Environments,
        cause: Cause,
    ) -> Result<(), Rejection> {
        self.draft.spend(0)?;
        let applications =
            application.map_or_else(|| self.applications(), |it| Ok(vec![it.clone()]))?;
        for application in applications {
            if environments.is_empty() || !self.is_wanted(&application, document) {
                continue;
            }
            let name = (application, document.clone());
            let is_new = extend(&mut self.found.targets, &name, environments);
            if cause == Cause::Schema {
                extend(&mut self.found.with_other_schemas, &name, environments);
            }
            if cause != Cause::Content && extend(&mut self.anywhere, &name, environments) || is_new
            {
                self.open.insert(name);
            }
        }
        if self.found.targets.len() > limits::EFFECTIVE_CHECKED_MAX && !self.draft.is_stop {
            return Err(too_many_documents(limits::EFFECTIVE_CHECKED_MAX));
        }
        Ok(())
    }

    fn is_wanted(&mut self, application: &Application, document: &Document) -> bool {
        let is_wanted = self.extent.focus.is_none_or(|focus| focus(application, document));
        self.found.is_partial |= !is_wanted;
        is_wanted
    }

    fn add_layer(&mut self, layer: &Layer, cause: Cause) -> Result<(), Rejection> {
        let environments = self.scope_of(layer)?;
        self.add_for(layer.application.as_ref(), &layer.document, &environments, cause)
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
            Key::Content(layer) | Key::PastSteps(layer) => self.add_layer(layer, Cause::Content)?,
            Key::Switch(switch) => self.add_layer(&switch.layer, Cause::Content)?,
            Key::Environment(_)
                if self.keeps(key, |state: EnvironmentState| (state.parent, state.profiles))? => {}
            Key::Application(_) if self.keeps(key, |state: ApplicationState| state.profiles)? => {}
            Key::Binding(layer) => self.add_layer(layer, Cause::Schema)?,
            // The bindings of a new schema are rows of the same change.
            Key::Schema(_) if self.draft.stored().get(key)?.is_none() => {}
            Key::Schema(name) => {
                for (key, held) in self.draft.peek(&RowKind::Binding.prefix(), true)? {
                    let follows = SchemaRef::Tenant(name.clone(), None);
                    if let Key::Binding(layer) = key
                        && held.state::<BindingState>()?.to == follows
                    {
                        self.add_layer(&layer, Cause::Schema)?;
                    }
                }
            }
            Key::Environment(name) => {
                let environments = self.scope(Some(name))?;
                for application in self.applications()? {
                    self.add_documents(&application, &environments)?;
                }
            }
            Key::Application(name) => {
                let environments = self.scope(None)?;
                self.add_documents(name, &environments)?;
            }
            Key::Freeze(_) => {
                // Other writes of a window only delay steps, or are guarded as its early end.
                let (stored, new) = (self.draft.stored(), self.draft.state(key)?);
                if let Some(old) = stored.state::<FreezeState>(key)?
                    && ramp_delay::may_release(stored, &old, new.as_ref(), self.draft.at_ms)?
                {
                    let layer = Layer {
                        application: None,
                        document: Document::new(meridian_flags::DOCUMENT)?,
                        place: old.environment.map_or(Place::Defaults, Place::Environment),
                    };
                    self.add_layer(&layer, Cause::Other)?;
                }
            }
            Key::Applied { .. }
            | Key::History { .. }
            | Key::LayerState(..)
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
        environments: &Environments,
    ) -> Result<(), Rejection> {
        let mut documents = self.sides.before.documents(application)?;
        documents.extend(self.sides.after.documents(application)?);
        for document in documents {
            self.add_for(Some(application), &document, environments, Cause::Other)?;
        }
        Ok(())
    }

    fn applications(&self) -> Result<Vec<Application>, Rejection> {
        let mut found = BTreeSet::new();
        for resolver in [self.sides.before, self.sides.after] {
            found.extend(resolver.applications()?.into_iter().map(|(name, _)| name));
        }
        Ok(found.into_iter().collect())
    }

    /// The environments to which a layer can apply.
    fn scope_of(&mut self, layer: &Layer) -> Result<Environments, Rejection> {
        self.scope(if let Place::Environment(name) = &layer.place { Some(name) } else { None })
    }

    /// An environment and its descendants, or all environments.
    fn scope(&mut self, top: Option<&Environment>) -> Result<Environments, Rejection> {
        if let Some(known) = self.scopes.get(&top.cloned()) {
            return Ok(Rc::clone(known));
        }
        let found = Rc::new(match top {
            Some(name) => affected_environments::with_descendants(self.sides, name)?,
            None => affected_environments::all_environments(self.sides)?,
        });
        self.scopes.insert(top.cloned(), Rc::clone(&found));
        Ok(found)
    }

    /// The layers that may have had a link before the change. Those that get one are affected anyway.
    fn referrers(&self, linked: &Linked) -> Result<Vec<Arc<Referrers>>, Rejection> {
        let former = self.extent.history.and_then(|history| history.former_referrers(linked));
        Ok(self.links.referrers(linked)?.into_iter().chain(former).collect())
    }

    /// Adds the documents that refer to values of an affected document that may differ.
    fn add_referrers(
        &mut self,
        name @ (application, document): &DocumentName,
    ) -> Result<(), Rejection> {
        let environments = self.found.targets.get(name).cloned().unwrap_or_default();
        for owner in [None, Some(application)] {
            self.draft.stored().depend_on(key::references(owner, document));
            let linked = Linked::Document(owner.cloned(), document.clone());
            let tables = self.referrers(&linked)?;
            let mut kept: BTreeSet<&Pointer> = tables.iter().flat_map(|it| it.keys()).collect();
            self.retain_unchanged(name, &environments, &mut kept)?;

            // For a ramp, an equal time differs if only one of its layers lists it as past.
            let is_of_flags = |layer: &Layer| layer.document.as_str() == meridian_flags::DOCUMENT;
            let all = tables.iter().flat_map(|it| it.iter());
            let of_flags = Vec::from_iter(all.filter(|(_, layers)| layers.iter().any(is_of_flags)));
            if !of_flags.is_empty() && past_steps::exist(self.draft, application, document)? {
                for (path, _) in of_flags {
                    kept.remove(path);
                }
            }

            let paths =
                tables.iter().flat_map(|it| it.iter()).filter(|(path, _)| !kept.contains(path));
            let edited: Vec<(Link, _)> =
                paths.map(|(path, layers)| ((linked.clone(), path.clone()), layers)).collect();
            let mut layers: BTreeMap<&Layer, Vec<&Link>> = BTreeMap::new();
            for (link, referring) in &edited {
                for layer in *referring {
                    if layer
                        .application
                        .as_ref()
                        .is_none_or(|it| self.is_wanted(it, &layer.document))
                    {
                        layers.entry(layer).or_default().push(link);
                    }
                }
            }
            for (layer, links) in layers {
                let own = layer.application.as_ref().or(owner.is_none().then_some(application));
                self.add_referrer(layer, own, &links, &environments)?;
            }
        }
        Ok(())
    }

    /// Adds the document of a layer if that really has one of these links.
    fn add_referrer(
        &mut self,
        layer: &Layer,
        application: Option<&Application>,
        links: &[&Link],
        environments: &Environments,
    ) -> Result<(), Rejection> {
        let key = Key::Content(layer.clone());
        let held = self.draft.stored().get(&key)?;
        let own = held.map(|held| links::of_row(&key, &held)).transpose()?.unwrap_or_default();
        if !links.iter().any(|link| own.contains(link)) {
            return Ok(());
        }

        let scope = self.scope_of(layer)?;
        let reached = if environments.is_subset(&scope) {
            Rc::clone(environments)
        } else {
            Rc::new(&**environments & &*scope)
        };
        self.add_for(application, &layer.document, &reached, Cause::Other)
    }

    /// Keeps the paths at which references find the same as before, for all targets in these environments.
    fn retain_unchanged(
        &self,
        name @ (application, document): &DocumentName,
        environments: &Environments,
        paths: &mut BTreeSet<&Pointer>,
    ) -> Result<(), Rejection> {
        let Sides { before, after } = self.sides;
        // Referring documents also get the regions and labels of this one, whose number is limited.
        if paths.is_empty()
            || self.anywhere.contains_key(name)
            || before.variants(application, document)? != after.variants(application, document)?
        {
            paths.clear();
            return Ok(());
        }

        for (key, after) in self.draft.changed().filter(|_| self.extent.counts_authors) {
            if let Some(ref key @ Key::Content(ref layer)) = Key::decode(key)
                && layer.document == *document
            {
                let [old, new] = [self.draft.stored().get(key)?.as_ref(), after]
                    .map(|held| held.map(|it| it.content()).transpose());
                let (old, new) = (old?, new?);
                // A list has one author for all of its elements.
                paths.retain(|path| {
                    leaf_or_object(old.as_deref(), path) == leaf_or_object(new.as_deref(), path)
                });
            }
        }

        let ((equal, variants), mut classes) =
            (EqualEnvironments::of(self.sides, name)?, BTreeSet::new());
        for environment in environments.iter().filter(|it| classes.insert(equal.class(it.as_ref())))
        {
            for (region, labels) in variants.iter().cloned() {
                let target = Target { environment: environment.clone(), region, labels };
                // The comparison of the document reports the reason.
                let [Ok(old), Ok(new)] =
                    [before, after].map(|it| it.unresolved(application, document, &target))
                else {
                    paths.clear();
                    return Ok(());
                };
                paths.retain(|path| match [&old, &new].map(|it| referenced(it.as_deref(), path)) {
                    [Some(old), Some(new)] => old.0 == new.0 && old.1.is_identical(new.1),
                    [old, new] => old == new,
                });
            }
        }
        Ok(())
    }
}
