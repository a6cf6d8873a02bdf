//! Resolving: computing the effective document for a target.
//!
//! The rows of the application, of the environments up to the root, and of the applicable layers are read from
//! [`Rows`]. The layers are merged, with the [stops](crate::stop) of flags above them. Then references are resolved for the same
//! target, and freeze windows delay the steps of ramps.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::{level, limits};

use crate::binding::{BoundSchema, SchemaReader};
use crate::key::{self, Key, RowKind};
use crate::layer::{self, Labels, Layer, Place, Target};
use crate::merge::Strategies;
use crate::name::{Application, Document, Environment, Profile, Region};
use crate::purpose::Purpose;
use crate::ramp_delay::origin::Origins;
use crate::ramp_delay::{self, Window};
use crate::reader::{DecodedRow, Rows, state};
use crate::reference::{self, ReferenceError, ReferenceResolver, ValueLocation};
use crate::rejection::{ChangeLimit, ConfigRejection};
use crate::row::{ApplicationState, EnvironmentState};
use crate::secret::{self, resolve::DocumentSecrets};
use crate::shared::{MergedLayers, SharedValues};
use crate::stop::overlay::{self, Origin, Overlay, Reader, Stops};
use crate::stop::{Switch, SwitchRow};
use crate::value::Value;

pub use crate::shared::FilledLayer;

/// The memory for a document and a target, without the value, in bytes.
const TARGET_BYTES: usize = 512;

pub(crate) type EnvironmentTree = BTreeMap<Environment, EnvironmentState>;

/// An environment and its parents, up to the root. Empty if it does not exist.
pub(crate) fn ancestry<'t>(
    tree: &'t EnvironmentTree,
    leaf: Option<&Environment>,
) -> impl Iterator<Item = (&'t Environment, &'t EnvironmentState)> + use<'t> {
    let first = leaf.and_then(|leaf| tree.get_key_value(leaf));
    std::iter::successors(first, |(_, state)| tree.get_key_value(state.parent.as_ref()?))
        .take(limits::ENVIRONMENT_DEPTH_MAX)
}

/// An effective document.
#[derive(Clone, Debug)]
pub struct Effective {
    /// The value with resolved references. Secrets are masked.
    pub value: Arc<Value>,
    /// The same value with the references to secrets as they are written.
    pub template: Arc<Value>,
    /// The secrets of the value, if it has any.
    pub secrets: Option<Arc<DocumentSecrets>>,
    /// The layers with content, lowest first, and then those with stops.
    pub layers: Arc<[FilledLayer]>,
    /// The merge strategies of the layers.
    pub strategies: Arc<Strategies>,
    /// The newest revision of all rows it depends on.
    pub revision: Revision,
}

impl Effective {
    /// The layers that contribute to the document, each once.
    pub fn layer_names(&self) -> Vec<Layer> {
        let mut names: Vec<Layer> = vec![];
        for filled in self.layers.iter() {
            if !filled.has_stops || !names.contains(&filled.layer) {
                names.push(filled.layer.clone());
            }
        }
        names
    }
}

/// Resolves documents from rows, and caches intermediate results.
pub struct Resolver<'r> {
    rows: &'r dyn Rows,
    /// An application that need not exist.
    optional: Option<Application>,
    environments: OnceCell<EnvironmentTree>,
    chains: RefCell<BTreeMap<Environment, Arc<EnvironmentChain>>>,
    merged: RefCell<BTreeMap<(Application, Document, Target), Option<MergedDocument>>>,
    shared: SharedValues<'r>,
    schemas: SchemaReader<'r>,
    stops: Stops<'r>,
    freeze_windows: OnceCell<Vec<Window>>,
    /// For the rows of a label: the resolver of the present rows, whose stops also hold.
    present: Option<Box<Self>>,
    /// The number of values in all resolved documents, and its limit.
    values: Cell<usize>,
    values_max: usize,
}

/// The environments from the root to the leaf, with the profiles that each includes.
#[derive(Debug, Default)]
struct EnvironmentChain {
    environments: Vec<(Environment, Vec<Profile>)>,
    revision: Revision,
}

/// The merged layers of a document, before references are resolved.
#[derive(Clone, Debug)]
struct MergedDocument {
    mixed: Arc<MergedLayers>,
    /// The stops that can only be applied after the references.
    referred_stops: Vec<Switch>,
    revision: Revision,
}

impl<'r> Resolver<'r> {
    pub fn new(rows: &'r dyn Rows) -> Self {
        Self {
            rows,
            optional: None,
            environments: OnceCell::new(),
            chains: RefCell::default(),
            merged: RefCell::default(),
            shared: SharedValues::new(rows),
            schemas: SchemaReader::new(rows),
            stops: Stops::new(rows),
            freeze_windows: OnceCell::new(),
            present: rows.present().map(|present| Box::new(Self::new(present))),
            values: Cell::new(0),
            values_max: usize::MAX,
        }
    }

    /// Limits the number of values in all documents that are resolved together. Each is compared and validated, and a small document
    /// can exist for thousands of targets and refer to large ones. A text that references create counts as a value per 64 bytes.
    #[must_use]
    pub fn with_values_max(self, values_max: usize) -> Self {
        Self { values_max, ..self }
    }

    /// Resolves the documents of all applications for this one if it does not exist, instead of returning an error.
    #[must_use]
    pub fn with_optional(mut self, application: &Application) -> Self {
        self.optional = Some(application.clone());
        self
    }

    /// Leaves the steps of ramps at their written times.
    #[must_use]
    pub fn without_freezes(self) -> Self {
        Self { freeze_windows: OnceCell::from(vec![]), ..self }
    }

    /// Shows what the readers of a label would get if the present rows were these.
    pub(crate) fn with_present(self, present: &'r dyn Rows) -> Self {
        Self { present: Some(Box::new(Self::new(present))), ..self }
    }

    /// The bindings and schemas of the same rows.
    pub fn schemas(&self) -> &SchemaReader<'r> {
        &self.schemas
    }

    /// The effective document; none if no applicable layer has a value.
    pub fn effective(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
    ) -> Result<Option<Effective>, Rejection> {
        let found = self.merged_document(application, document, target)?;
        let Some(MergedDocument { mixed, referred_stops, mut revision }) = found else {
            return Ok(None);
        };
        let value = if mixed.has_placeholder && reference::has_reference(&mixed.value) {
            let mut merged = |application: &Application, document: &Document| {
                let found = match self.merged_document(application, document, target) {
                    // A missing application has no content, so the error is that of the reference.
                    Err(rejection) if ConfigRejection::is_missing(&rejection, "application") => {
                        None
                    }
                    found => found?,
                };
                Ok::<_, Rejection>(found.map(|found| {
                    revision = revision.max(found.revision);
                    Arc::clone(&found.mixed.value)
                }))
            };
            let mut references = ReferenceResolver::new(&mut merged);
            let followed = references.document(application, document, &mixed.value);
            let created = references.created_bytes();
            let mut followed =
                followed.map_err(|error| unresolved(application, document, target, error))?;
            overlay::stop_referred(&mut followed, &referred_stops);
            self.release_merged(application, document, target);
            self.count_values(&followed, created)?;
            self.share(followed, created)?
        } else {
            Arc::clone(&mixed.value)
        };
        let delayed = self.with_delayed_ramps(application, document, target, &mixed, &value)?;
        let template = match delayed {
            Some((delayed, frozen_at)) => {
                revision = revision.max(frozen_at);
                Arc::new(delayed)
            }
            None => value,
        };
        let has_secrets = mixed.has_placeholder && secret::resolve::has_reference(&template);
        let (value, secrets) = if has_secrets {
            let environments = self.lineage(target.environment.as_ref())?;
            let masked = secret::resolve::apply(self.rows, &environments, &template);
            let (value, secrets, newest) =
                masked.map_err(|error| unresolved(application, document, target, error))?;
            revision = revision.max(newest);
            let secrets = (!secrets.secrets.is_empty()).then(|| Arc::new(secrets));
            (value, secrets)
        } else {
            (Arc::clone(&template), None)
        };
        Ok(Some(Effective {
            value,
            template,
            secrets,
            layers: Arc::clone(&mixed.layers),
            strategies: Arc::clone(&mixed.strategies),
            revision,
        }))
    }

    /// Returns an error if the application or the environment does not exist.
    pub fn check_target(
        &self,
        application: &Application,
        target: &Target,
    ) -> Result<(), Rejection> {
        self.application(application)?;
        if let Some(environment) = &target.environment {
            self.environment_chain(environment)?;
        }
        Ok(())
    }

    /// The state of an application, and the revision that wrote it. Returns an error if the application does not exist.
    fn application(&self, name: &Application) -> Result<(ApplicationState, Revision), Rejection> {
        let held = self.rows.get(&Key::Application(name.clone()))?;
        match state::<ApplicationState>(held.as_ref())? {
            Some(own) => Ok((own, held.map_or(0, |held| held.revision))),
            None if self.optional.as_ref() == Some(name) => Ok((ApplicationState::default(), 0)),
            None => {
                Err(ConfigRejection::NotFound { what: "application", name: name.to_string() }
                    .into())
            }
        }
    }

    /// The schemas that apply to a document for a target, in the order of their layers, lowest first.
    pub fn bound(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
    ) -> Result<Vec<BoundSchema>, Rejection> {
        let all = self.schemas.bindings(None, document)?;
        let own = self.schemas.bindings(Some(application), document)?;
        if all.is_empty() && own.is_empty() {
            return Ok(vec![]);
        }
        let mut found = vec![];
        for place in self.applicable_places(application, document, target)? {
            for (layer, to, _) in all.iter().chain(own.iter()) {
                if layer.place == place {
                    found.push(BoundSchema {
                        layer: layer.clone(),
                        compiled: self.schemas.schema(to)?,
                    });
                }
            }
        }
        Ok(found)
    }

    /// The places that apply to a target, lowest first.
    fn applicable_places(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
    ) -> Result<Vec<Place>, Rejection> {
        let own = self.rows.get(&Key::Application(application.clone()))?;
        let own = state::<ApplicationState>(own.as_ref())?.unwrap_or_default();
        let chain = match &target.environment {
            Some(environment) => self.environment_chain(environment)?,
            None => Arc::default(),
        };
        let mut layers = self.places(application, document)?;
        layers.extend(self.bound_layers(application, document)?);
        layers.extend(self.switched_layers(application, document)?);
        let selectors = selectors(layers.iter());
        let environments = &chain.environments;
        Ok(layer::applicable_places(&own.profiles, environments, target, &selectors))
    }

    /// The layers that apply to a target and have content, lowest first, with the newest revision of all rows that were
    /// read.
    pub fn layers(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
    ) -> Result<(Vec<FilledLayer>, Revision), Rejection> {
        let (own, written_at) = self.application(application)?;
        let chain = match &target.environment {
            Some(environment) => self.environment_chain(environment)?,
            None => Arc::default(),
        };
        let mut written = self.stored_layers(application, document)?;
        let bound = self.bound_layers(application, document)?;
        let selectors = selectors(written.iter().map(|(layer, _)| layer).chain(&bound));
        let places =
            layer::applicable_places(&own.profiles, &chain.environments, target, &selectors);
        let mut revision = chain.revision.max(written_at);
        let mut found = vec![];
        for place in places {
            for owner in [None, Some(application)] {
                let mut all = written.iter();
                let at = all.position(|(layer, _)| {
                    layer.place == place && layer.application.as_ref() == owner
                });
                if let Some((layer, held)) = at.map(|at| written.swap_remove(at)) {
                    revision = revision.max(held.revision);
                    let content = held.content()?;
                    found.push(FilledLayer { layer, held, content, has_stops: false });
                }
            }
        }
        Ok((found, revision))
    }

    /// The stops at the places that apply to a target, also those from which it is exempt.
    pub fn stops(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
    ) -> Result<Vec<SwitchRow>, Rejection> {
        let places = self.applicable_places(application, document, target)?;
        let switches = self.stops.switches(application)?;
        let stops = switches.iter().filter(|row| row.state.is_stop());
        Ok(stops.filter(|row| places.contains(&row.switch.layer.place)).cloned().collect())
    }

    /// Puts the stops of flags above the layers of a target.
    fn add_stops(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
        layers: &mut Vec<FilledLayer>,
    ) -> Result<Overlay, Rejection> {
        let mut overlay = Overlay::default();
        if document.as_str() != meridian_flags::DOCUMENT {
            return Ok(overlay);
        }

        let switches = self.stops.switches(application)?;
        if !switches.is_empty() {
            let reader = Reader {
                application,
                places: &self.applicable_places(application, document, target)?,
            };
            self.stops.add(&switches, Origin::State, reader, layers, &mut overlay);
        }

        let Some(present) = &self.present else { return Ok(overlay) };
        let switches = present.stops.switches(application)?;
        if !switches.is_empty() {
            // A present stop follows the present parents, like its answer and its approvals. An
            // environment that was deleted has only those of the label.
            let exists = present.lineage_if_exists(target.environment.as_ref())?.is_some();
            let places = if exists { present } else { self }.applicable_places(
                application,
                document,
                target,
            )?;
            let flags = match present.merged_document(application, document, target) {
                Err(why) if matches!(why.feature(), Some(ConfigRejection::NotFound { .. })) => None,
                found => found?,
            };

            let origin = Origin::Present(flags.as_ref().map(|it| &*it.mixed.value));
            self.stops.add(
                &switches,
                origin,
                Reader { application, places: &places },
                layers,
                &mut overlay,
            );
        }
        Ok(overlay)
    }

    /// The freeze windows that can alter a document. Readers of a label are subject to the present ones.
    fn freeze_windows(&self, document: &Document) -> Result<&[Window], Rejection> {
        if document.as_str() != meridian_flags::DOCUMENT {
            return Ok(&[]);
        }
        if let Some(present) = &self.present {
            return present.freeze_windows(document);
        }
        if let Some(known) = self.freeze_windows.get() {
            return Ok(known);
        }
        let found = ramp_delay::windows(self.rows)?;
        Ok(self.freeze_windows.get_or_init(|| found))
    }

    /// See [`ramp_delay::apply`].
    fn with_delayed_ramps(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
        merged: &MergedLayers,
        value: &Value,
    ) -> Result<Option<(Value, Revision)>, Rejection> {
        let windows = self.freeze_windows(document)?;
        if windows.is_empty() {
            return Ok(None);
        }

        // As for the guard, the present parents decide which environments a window covers.
        let environment = target.environment.as_ref();
        let lineage =
            match self.present.as_deref().unwrap_or(self).lineage_if_exists(environment)? {
                Some(lineage) => lineage,
                None => self.lineage(environment)?,
            };
        let covers =
            |window: &&Window| window.environment.as_ref().is_none_or(|it| lineage.contains(it));
        let windows = Vec::from_iter(windows.iter().filter(covers));

        let (layers, lists) = (&*merged.layers, BTreeMap::new());
        let layers_of = |of: &ValueLocation| {
            self.layers(&of.application, &of.document, target).map(|(layers, _)| layers)
        };
        let mut origins = Origins { rows: self.rows, layers, layers_of, lists };
        ramp_delay::apply(value, &windows, |pointer, at_s| {
            let (application, document) = (application.clone(), document.clone());
            origins.is_past(&ValueLocation { application, document, pointer }, at_s)
        })
    }

    /// The layers of a document in which a switch has a row.
    fn switched_layers(
        &self,
        application: &Application,
        document: &Document,
    ) -> Result<BTreeSet<Layer>, Rejection> {
        if document.as_str() != meridian_flags::DOCUMENT {
            return Ok(BTreeSet::new());
        }
        let switches = self.stops.switches(application)?;
        let present = self.present.as_ref().map(|it| it.stops.switches(application)).transpose()?;
        let all = switches.iter().chain(present.iter().flat_map(|rows| rows.iter()));
        let layers: BTreeSet<&Layer> = all.map(|row| &row.switch.layer).collect();
        Ok(layers.into_iter().cloned().collect())
    }

    fn merged_document(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
    ) -> Result<Option<MergedDocument>, Rejection> {
        let cache_key = (application.clone(), document.clone(), target.clone());
        if let Some(mixed) = self.merged.borrow().get(&cache_key) {
            return Ok(mixed.clone());
        }
        let (mut layers, revision) = self.layers(application, document, target)?;
        let contents: Vec<&Value> = layers.iter().map(|filled| &*filled.content).collect();
        let (mut strategies, strategies_revision) =
            self.schemas.strategies(application, document, &contents)?;
        // The order of flags has no meaning, and an edit of one flag must not be a change of others.
        let has_flags = document.as_str() == meridian_flags::DOCUMENT;
        strategies.sorts_members = has_flags || self.rows.level() < level::LAYER_SOURCES;
        // The program that read the file saw its nulls. Layers without a file, and Meridian's own readers, never had any.
        strategies.keeps_nulls = !has_flags
            && layers.first().is_some_and(|lowest| lowest.held.has_source())
            && Purpose::of_name(document).is_none();
        let mut revision = revision.max(strategies_revision);
        if strategies.keeps_nulls
            && let Some((schema, bound_at)) = self.schemas.at_defaults(application, document)?
            && Purpose::of_schema(&schema).is_some()
        {
            strategies.keeps_nulls = false;
            revision = revision.max(bound_at);
        }

        let overlay = self.add_stops(application, document, target, &mut layers)?;
        let (referred_stops, revision) = (overlay.referred, revision.max(overlay.revision));

        self.rows.spend(TARGET_BYTES)?;
        let mixed = self.shared.merge(layers, strategies)?;
        if let Some(mixed) = &mixed {
            self.count_values(&mixed.value, 0)?;
        }
        let found = mixed.map(|mixed| MergedDocument { mixed, referred_stops, revision });
        self.merged.borrow_mut().insert(cache_key, found.clone());
        Ok(found)
    }

    /// Returns an equal value that is in memory already, or else this one. Only requests for many documents search for it.
    pub(crate) fn share(
        &self,
        value: Value,
        created_bytes: usize,
    ) -> Result<Arc<Value>, Rejection> {
        if self.values_max == usize::MAX {
            return Ok(Arc::new(value));
        }
        self.shared.keep(value, created_bytes)
    }

    /// Removes a document from the cache after its references were resolved, so that it is counted only once. If other documents
    /// refer to it, it is counted again.
    fn release_merged(&self, application: &Application, document: &Document, target: &Target) {
        if self.values_max == usize::MAX {
            return;
        }
        let cache_key = (application.clone(), document.clone(), target.clone());
        if let Some(Some(found)) = self.merged.borrow_mut().remove(&cache_key) {
            self.values.set(self.values.get().saturating_sub(found.mixed.value.nodes()));
        }
    }

    /// The number of values in all resolved documents, if it is limited.
    pub(crate) fn values(&self) -> usize {
        self.values.get()
    }

    fn count_values(&self, of: &Value, created_bytes: usize) -> Result<(), Rejection> {
        if self.values_max == usize::MAX {
            return Ok(());
        }
        self.values.set(self.values.get() + of.nodes() + created_bytes / 64);
        if self.values.get() <= self.values_max {
            return Ok(());
        }
        Err(too_many_values(self.values_max))
    }

    /// The environments from the root to `leaf`.
    fn environment_chain(&self, leaf: &Environment) -> Result<Arc<EnvironmentChain>, Rejection> {
        if let Some(chain) = self.chains.borrow().get(leaf) {
            return Ok(Arc::clone(chain));
        }
        let mut chain = EnvironmentChain::default();
        let mut next = Some(leaf.clone());
        while let Some(name) = next {
            let held = self.rows.get(&Key::Environment(name.clone()))?;
            let Some(environment) = state::<EnvironmentState>(held.as_ref())? else {
                return Err(ConfigRejection::NotFound {
                    what: "environment",
                    name: name.to_string(),
                }
                .into());
            };
            if chain.environments.iter().any(|(held, _)| *held == name) {
                let name = leaf.to_string();
                return Err(ConfigRejection::EnvironmentCycle { name }.into());
            }
            if chain.environments.len() >= limits::ENVIRONMENT_DEPTH_MAX {
                let (name, limit) = (leaf.to_string(), limits::ENVIRONMENT_DEPTH_MAX);
                return Err(ConfigRejection::EnvironmentTooDeep { name, limit }.into());
            }
            chain.revision = chain.revision.max(held.map_or(0, |held| held.revision));
            chain.environments.push((name, environment.profiles));
            next = environment.parent;
        }
        chain.environments.reverse();
        let chain = Arc::new(chain);
        self.chains.borrow_mut().insert(leaf.clone(), Arc::clone(&chain));
        Ok(chain)
    }

    /// An environment and its parents, up to the root.
    pub fn lineage(&self, leaf: Option<&Environment>) -> Result<Vec<Environment>, Rejection> {
        let Some(leaf) = leaf else {
            return Ok(vec![]);
        };
        let chain = self.environment_chain(leaf)?;
        let names = chain.environments.iter().rev();
        Ok(names.map(|(name, _)| name.clone()).collect())
    }

    /// As [`Self::lineage`], but `None` if the environment does not exist: a change can create or remove it.
    pub fn lineage_if_exists(
        &self,
        leaf: Option<&Environment>,
    ) -> Result<Option<Vec<Environment>>, Rejection> {
        match self.lineage(leaf) {
            Err(rejection) if ConfigRejection::is_missing(&rejection, "environment") => Ok(None),
            found => found.map(Some),
        }
    }

    /// The environment `of` and all its descendants.
    pub fn with_descendants(&self, of: &Environment) -> Result<Vec<Environment>, Rejection> {
        let tree = self.environment_tree()?;
        let names = tree.keys().filter(|name| ancestry(tree, Some(name)).any(|(one, _)| one == of));
        Ok(names.cloned().collect())
    }

    /// All environments, ordered by name.
    pub fn environments(&self) -> Result<Vec<(Environment, EnvironmentState)>, Rejection> {
        Ok(self.environment_tree()?.clone().into_iter().collect())
    }

    pub(crate) fn environment_tree(&self) -> Result<&EnvironmentTree, Rejection> {
        if let Some(known) = self.environments.get() {
            return Ok(known);
        }
        let mut found = BTreeMap::new();
        for (key, held) in self.rows.scan(&RowKind::Environment.prefix())? {
            if let Key::Environment(name) = key {
                found.insert(name, held.state()?);
            }
        }
        Ok(self.environments.get_or_init(|| found))
    }

    /// The merged layers of a document, with references as they are written.
    pub(crate) fn unresolved(
        &self,
        application: &Application,
        document: &Document,
        target: &Target,
    ) -> Result<Option<Arc<Value>>, Rejection> {
        Ok(self
            .merged_document(application, document, target)?
            .map(|it| Arc::clone(&it.mixed.value)))
    }

    /// All applications, ordered by name.
    pub fn applications(&self) -> Result<Vec<(Application, ApplicationState)>, Rejection> {
        let mut found = vec![];
        for (key, held) in self.rows.scan(&RowKind::Application.prefix())? {
            if let Key::Application(name) = key {
                found.push((name, held.state()?));
            }
        }
        Ok(found)
    }

    /// All documents with content for an application, including content for all applications.
    pub fn documents(&self, application: &Application) -> Result<BTreeSet<Document>, Rejection> {
        let mut found = BTreeSet::new();
        for owner in [None, Some(application)] {
            for (key, _) in self.rows.scan(&key::documents(owner))? {
                if let Key::Content(layer) = key {
                    found.insert(layer.document);
                }
            }
        }
        Ok(found)
    }

    /// The layers of a document with content, including those for all applications.
    pub fn places(
        &self,
        application: &Application,
        document: &Document,
    ) -> Result<Vec<Layer>, Rejection> {
        let written = self.stored_layers(application, document)?.into_iter();
        Ok(written.map(|(layer, _)| layer).collect())
    }

    /// As [`Self::applicable_places`], with the rows.
    fn stored_layers(
        &self,
        application: &Application,
        document: &Document,
    ) -> Result<Vec<(Layer, Arc<DecodedRow>)>, Rejection> {
        let mut found = vec![];
        for owner in [None, Some(application)] {
            for (key, held) in self.rows.scan(&key::layers(owner, document))? {
                if let Key::Content(layer) = key {
                    found.push((layer, held));
                }
            }
        }
        Ok(found)
    }

    /// The layers of a document that are bound to a schema.
    fn bound_layers(
        &self,
        application: &Application,
        document: &Document,
    ) -> Result<Vec<Layer>, Rejection> {
        let mut found = vec![];
        for owner in [None, Some(application)] {
            let bindings = self.schemas.bindings(owner, document)?;
            found.extend(bindings.iter().map(|(layer, ..)| layer.clone()));
        }
        Ok(found)
    }

    /// The regions and label combinations for which a document can differ, including differences of referenced
    /// documents.
    pub fn variants(
        &self,
        application: &Application,
        document: &Document,
    ) -> Result<Vec<(Option<Region>, Labels)>, Rejection> {
        self.variants_and_owners(application, document, &mut BTreeSet::new())
    }

    /// As [`Self::variants`]. Adds the environments that have a layer, a binding or a switch of one of these documents to `owners`,
    /// and for flags those with a freeze window.
    pub(crate) fn variants_and_owners(
        &self,
        application: &Application,
        document: &Document,
        owners: &mut BTreeSet<Environment>,
    ) -> Result<Vec<(Option<Region>, Labels)>, Rejection> {
        owners
            .extend(self.freeze_windows(document)?.iter().filter_map(|it| it.environment.clone()));

        let mut seen = BTreeSet::new();
        let mut open = vec![(application.clone(), document.clone())];
        let mut regions = BTreeSet::new();
        let mut selectors = BTreeSet::new();
        while let Some((application, document)) = open.pop() {
            if !seen.insert((application.clone(), document.clone())) {
                continue;
            }
            let mut layers = self.places(&application, &document)?;
            layers.extend(self.bound_layers(&application, &document)?);
            layers.extend(self.switched_layers(&application, &document)?);
            for layer in layers {
                let held = self.rows.get(&Key::Content(layer.clone()))?;
                if let Some(held) = held.filter(|held| held.has_placeholder()) {
                    let content = held.content()?;
                    for (owner, document) in reference::referenced_documents(&content, &document) {
                        open.push((owner.unwrap_or_else(|| application.clone()), document));
                    }
                }
                match layer.place {
                    Place::Region(region) => drop(regions.insert(region)),
                    Place::Labels(labels) => drop(selectors.insert(labels)),
                    Place::Environment(name) => drop(owners.insert(name)),
                    Place::Defaults | Place::Profile(_) => {}
                }
            }
        }
        let selectors: Vec<Labels> = selectors.into_iter().collect();
        let sets = layer::label_combinations(&selectors)?;
        let regions: Vec<Option<Region>> =
            std::iter::once(None).chain(regions.into_iter().map(Some)).collect();
        let each = regions
            .iter()
            .flat_map(|region| sets.iter().map(|labels| (region.clone(), labels.clone())));
        Ok(each.collect())
    }
}

/// The rejection of a request whose documents have more than `limit` values.
pub(crate) fn too_many_values(limit: usize) -> Rejection {
    ConfigRejection::ChangeTooLarge { what: ChangeLimit::Values, limit }.into()
}

/// The rejection for a reference that cannot be resolved.
fn unresolved(
    application: &Application,
    document: &Document,
    target: &Target,
    error: ReferenceError<Rejection>,
) -> Rejection {
    match error {
        ReferenceError::Lookup(rejection) => rejection,
        ReferenceError::Reference { at, reference, why } => ConfigRejection::Reference {
            document: format!("{application}/{document}"),
            target: target.to_string(),
            path: at.to_string(),
            reference,
            why,
        }
        .into(),
    }
}

/// The labels of all layers for labels.
fn selectors<'l>(layers: impl Iterator<Item = &'l Layer>) -> Vec<Labels> {
    let each = layers.filter_map(|layer| match &layer.place {
        Place::Labels(labels) => Some(labels.clone()),
        _ => None,
    });
    each.collect()
}

/// The rejection of a query for a document without a value.
pub(crate) fn no_document(application: &Application, document: &Document) -> ConfigRejection {
    ConfigRejection::NotFound { what: "document", name: format!("{application}/{document}") }
}
