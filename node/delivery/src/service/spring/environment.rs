//! Reads the property sources for applications, profiles and labels.
//!
//! ```text
//!   application   checkout              all its documents; checkout/limits: only this document; if there is none with
//!                                       this name, the documents of all applications
//!   profile       prod                  the environment with this name; ignored if there is none today either
//!   label         release/7, 42         the label or revision; `main` and `master` mean the current state
//! ```
//!
//! Each layer of each document is one property source ([`parts`](meridian_domain::config::parts)). The first source
//! wins:
//!
//! ```text
//!   last label       last profile     last application    documents by name    layers, highest first
//!     ..               ..               ..
//!                    first profile
//!                    layers that do not depend on the environment
//!   first label      ..
//! ```
//!
//! This is the order of Spring's own server. Sources of a profile have names that Spring's clients recognise
//! ([`name`](super::name)), so that they override a local `application-PROFILE.yml`, and defaults do not. A layer that
//! several profiles or applications share is one source, below their specific sources. Each label is read at one
//! revision.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_document_http::placement::Placement;
use meridian_documents::secrets::Secrets;
use meridian_domain::access::{self, Action, Principal};
use meridian_domain::config::format::flat::{self, Entry, flatten};
use meridian_domain::config::key::Key;
use meridian_domain::config::layer::{Layer, Place, Target};
use meridian_domain::config::name::{Application, Document, Environment, Profile, RevisionLabel};
use meridian_domain::config::permissions::can_read_any_configuration;
use meridian_domain::config::query::{AllEffective, ResolvedDocument, When};
use meridian_domain::config::reader::{RowReader, Rows as _};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::config::row::ApplicationState;
use meridian_domain::config::validation::flags::is_other_content;
use meridian_domain::config::value::Value;
use meridian_domain::flags;
use meridian_domain::query::LongRead;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_storage::store::Tenant;

use super::name::NameTree;
use super::path::EnvironmentRequest;

/// Maximum number of applications, profiles or labels in a request.
const NAMES_MAX: usize = 16;
/// Maximum number of reads for a request: one for each combination of application, profile and label.
const READS_MAX: usize = 256;
/// Maximum size of all documents of a request, in bytes. Each combination of names has its own documents.
const DOCUMENTS_BYTES_MAX: usize = 64 << 20;
/// The memory for a value in addition to its text, in bytes.
const VALUE_BYTES: usize = 32;
/// The profile of the first request, before a client knows its active profiles.
const DEFAULT: &str = "default";
/// The property with which a client ignores a source unless a profile is active.
const ON_PROFILE: &str = "spring.config.activate.on-profile";

/// Why the sources could not be read.
pub enum SourcesError {
    /// The label does not exist.
    UnknownLabel,
    /// Too many names.
    TooManyNames,
    /// Any other error.
    Request(RequestError),
}

impl From<RequestError> for SourcesError {
    fn from(refusal: RequestError) -> Self {
        Self::Request(refusal)
    }
}

/// A property source: the contribution of one layer.
pub struct Source {
    pub name: String,
    pub layer: Layer,
    /// The values by name.
    pub entries: Vec<Entry>,
    /// The environment that it belongs to; `None` if every profile has it.
    environment: Option<Environment>,
}

/// The configuration of an application.
#[derive(Default)]
pub struct Sources {
    /// The property sources, highest precedence first. Each name is only in one of them.
    pub all: Vec<Source>,
    /// Effective documents. If a name is repeated, the first one wins.
    pub documents: Vec<(Document, Arc<Value>)>,
    /// The newest revision of all sources; `None` if there are none.
    pub revision: Option<Revision>,
    /// The size of all documents that were read.
    pub bytes: usize,
    /// Whether any of the applications exists.
    pub known: bool,
    /// The state that each label means, highest precedence first.
    pub states: Vec<When>,
}

impl Sources {
    /// Limits the sources of the environment `default` to services without another profile. Every client requests this profile
    /// first, and keeps the answer, except for the sources with this condition.
    pub fn limit_default_profile(&mut self) {
        for source in &mut self.all {
            if source.environment.as_ref().is_some_and(|name| name.as_str() == DEFAULT)
                && !source.entries.iter().any(|entry| entry.name == ON_PROFILE)
            {
                let revision = self.revision.unwrap_or_default();
                source.entries.push(Entry {
                    name: ON_PROFILE.into(),
                    value: Value::text(DEFAULT),
                    revision,
                });
            }
        }
    }
}

/// Reads the property sources of a request.
pub async fn read(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    wanted: &EnvironmentRequest,
    placement: &Placement,
) -> Result<Sources, SourcesError> {
    let labels: Vec<Option<&str>> = match &wanted.label {
        Some(labels) => names(labels)?.into_iter().map(Some).collect(),
        None => vec![None],
    };
    let (applications, profiles) = (names(&wanted.application)?, names(&wanted.profiles)?);
    if labels.len() * applications.len() * profiles.len() > READS_MAX {
        return Err(SourcesError::TooManyNames);
    }
    pipeline.catch_up(ctx).await?;
    let tenant = pipeline.known_tenant(ctx)?;
    let mut found = Sources::default();
    for label in labels.iter().rev() {
        let mut reader = Reader {
            pipeline,
            ctx,
            tenant: &tenant,
            placement,
            when: when(*label)?,
            is_now: label.is_none_or(|label| RevisionLabel::PRESENT.contains(&label)),
            label: label.filter(|_| labels.len() > 1),
            bytes: found.bytes,
        };
        let label_sources = reader.sources(wanted).await?;
        found.bytes = reader.bytes;
        found.states.push(reader.when);
        found.all.extend(label_sources.all);
        found.documents.extend(label_sources.documents);
        found.revision = found.revision.max(label_sources.revision);
        found.known |= label_sources.known;
    }
    flat::remove_overridden(found.all.iter_mut().map(|source| &mut source.entries));
    found.all.retain(|source| !source.entries.is_empty());
    Ok(found)
}

fn names(text: &str) -> Result<Vec<&str>, SourcesError> {
    let names: Vec<&str> = text.split(',').map(str::trim).collect();
    if names.len() > NAMES_MAX {
        return Err(SourcesError::TooManyNames);
    }
    Ok(names)
}

fn when(label: Option<&str>) -> Result<When, SourcesError> {
    let Some(label) = label else {
        return Ok(When::Now);
    };
    match label.parse::<Revision>() {
        Ok(revision) if revision > 0 => Ok(When::Revision(revision)),
        _ => RevisionLabel::new(label).map(When::Label).map_err(|_| SourcesError::UnknownLabel),
    }
}

/// The result of a read.
enum ReadResult {
    Documents(Vec<ResolvedDocument>),
    NoApplication,
    NoEnvironment,
}

/// The documents of one application in one environment.
struct ApplicationDocuments<'r> {
    environment: Option<&'r Environment>,
    /// Whether the application exists.
    exists: bool,
    /// Whether only one document was requested.
    is_single: bool,
    /// Profiles that the application includes in every environment.
    profiles: Vec<Profile>,
    documents: Vec<ResolvedDocument>,
}

/// Reads the sources of one label.
struct Reader<'p> {
    pipeline: &'p Pipeline,
    ctx: &'p RequestContext,
    tenant: &'p Arc<Tenant>,
    placement: &'p Placement,
    when: When,
    /// Whether the label means the current state if no label has this name.
    is_now: bool,
    /// The label, if the request has several.
    label: Option<&'p str>,
    /// The size of the documents that were read.
    bytes: usize,
}

impl Reader<'_> {
    async fn sources(&mut self, wanted: &EnvironmentRequest) -> Result<Sources, SourcesError> {
        let applications = names(&wanted.application)?;
        let profiles = names(&wanted.profiles)?;
        let environments = self.environments(&profiles).map_err(RequestError::from)?;
        let is_first_request = profiles == [DEFAULT];
        let (mut all, mut lacking) = (vec![], vec![]);
        let mut is_placed = false;
        for environment in environments.iter().map(Some).chain([None]) {
            // The read without an environment is only used if no profile is an environment.
            if environment.is_none() && is_placed {
                break;
            }
            if environment.is_none() && !is_first_request {
                self.refuse_defaults(&lacking).map_err(RequestError::from)?;
            }
            for application in &applications {
                let seen = self.read(application, environment, is_first_request);
                match seen.await? {
                    ReadResult::Documents(documents) => {
                        is_placed = true;
                        let state = self.application(application).map_err(RequestError::from)?;
                        all.push(ApplicationDocuments {
                            environment,
                            exists: state.is_some(),
                            is_single: application.contains('/'),
                            profiles: state.unwrap_or_default().profiles,
                            documents,
                        });
                    }
                    ReadResult::NoApplication => {}
                    // The environment does not exist for any application.
                    ReadResult::NoEnvironment => {
                        lacking.extend(environment);
                        break;
                    }
                }
            }
        }
        let names = NameTree::new(&profiles, &environments, self.label);
        Ok(collect(&all, &names))
    }

    /// Fails if a profile that the requested state lacks is an environment today. Its service would
    /// otherwise start with the defaults alone.
    fn refuse_defaults(&self, lacking: &[&Environment]) -> Result<(), Rejection> {
        for name in lacking {
            if self.is_environment(name)? {
                return Err(ConfigRejection::NewerEnvironment { name: name.to_string() }.into());
            }
        }
        Ok(())
    }

    /// The profiles that are environments. Others are skipped: reading them would require a permission for an
    /// environment that does not exist.
    fn environments(&self, profiles: &[&str]) -> Result<Vec<Environment>, Rejection> {
        let mut found = vec![];
        for profile in profiles {
            let Ok(name) = Environment::new(profile) else {
                continue;
            };
            // A label may have other environments than the current state.
            if !self.is_now || self.is_environment(&name)? {
                found.push(name);
            }
        }
        Ok(found)
    }

    /// Whether the environment exists in the current state.
    fn is_environment(&self, name: &Environment) -> Result<bool, Rejection> {
        let view = self.tenant.view();
        let held = RowReader::of(&view).get(&Key::Environment(name.clone()))?;
        Ok(held.is_some())
    }

    /// The current state of an application, if it exists.
    fn application(&self, name: &str) -> Result<Option<ApplicationState>, Rejection> {
        let (name, _) = name.split_once('/').unwrap_or((name, ""));
        let view = self.tenant.view();
        RowReader::of(&view).state(&Key::Application(Application::new(name)?))
    }

    async fn read(
        &mut self,
        name: &str,
        environment: Option<&Environment>,
        is_first_request: bool,
    ) -> Result<ReadResult, SourcesError> {
        let (application, document) = match name.split_once('/') {
            Some((application, document)) => (application, Some(document)),
            None => (name, None),
        };
        let document = document.map(Document::new).transpose();
        let (Ok(application), Ok(document)) = (Application::new(application), document) else {
            return Ok(ReadResult::NoApplication);
        };
        loop {
            let query = AllEffective {
                application: application.clone(),
                document: document.clone(),
                target: Target {
                    environment: environment.cloned(),
                    region: self.placement.region.clone(),
                    labels: self.placement.labels.clone(),
                },
                when: self.when.clone(),
            };
            if is_first_request && self.reads_only_elsewhere(&query) {
                return Ok(ReadResult::NoApplication);
            }
            if self.is_unknown_profile(&query).map_err(RequestError::from)? {
                return Ok(ReadResult::NoApplication);
            }
            // A single read barrier for all reads was passed before.
            let read = LongRead(&query);
            let read = self.pipeline.read(self.ctx, &read, Consistency::Serializable);
            let mut answer = match read.await {
                Ok(answer) => answer,
                Err(RequestError::Rejection(Rejection::FutureRevision { .. })) => {
                    return Err(SourcesError::UnknownLabel);
                }
                Err(RequestError::Rejection(rejection)) => match rejection.feature() {
                    Some(ConfigRejection::NotFound { what, .. }) => match *what {
                        "environment" => return Ok(ReadResult::NoEnvironment),
                        "label" if self.is_now => {
                            self.when = When::Now;
                            continue;
                        }
                        "label" => return Err(SourcesError::UnknownLabel),
                        _ => return Ok(ReadResult::NoApplication),
                    },
                    _ => return Err(RequestError::from(rejection).into()),
                },
                Err(refusal) => return Err(refusal.into()),
            };
            let documents = &mut answer.content;
            let revealed =
                Secrets::new(self.pipeline).reveal_documents(self.ctx, environment, documents);
            revealed.await?;
            let values = answer.content.iter().map(|read| &read.value);
            let sizes = values.map(|value| value.bytes() + value.nodes() * VALUE_BYTES);
            self.bytes += sizes.sum::<usize>();
            if self.bytes > DOCUMENTS_BYTES_MAX {
                return Err(RequestError::from(ConfigRejection::TooLarge {
                    what: "the configuration of these applications, profiles and labels".into(),
                    size: self.bytes,
                    unit: "bytes",
                    limit: DOCUMENTS_BYTES_MAX,
                })
                .into());
            }
            if self.when == When::Now {
                self.when = When::Revision(answer.revision);
            }
            return Ok(ReadResult::Documents(answer.content));
        }
    }

    /// Whether the caller has no permission for this query, but may read other configuration.
    ///
    /// Clients first request the profile `default`, and give up if that is rejected. The permission to read one
    /// environment must be sufficient for them, so the first request returns an empty environment in this case.
    fn reads_only_elsewhere(&self, query: &AllEffective) -> bool {
        self.without_permission(query)
            .is_some_and(|principal| can_read_any_configuration(&principal))
    }

    /// Whether the profile of this query is none of the current environments, and the caller may not read an environment
    /// with this name. Without a label, such profiles are skipped before; with one, it is not known yet whether the
    /// environment existed.
    fn is_unknown_profile(&self, query: &AllEffective) -> Result<bool, Rejection> {
        let Some(environment) = query.target.environment.as_ref().filter(|_| !self.is_now) else {
            return Ok(false);
        };
        Ok(!self.is_environment(environment)? && self.without_permission(query).is_some())
    }

    /// The caller, if it is authenticated and has no permission for this query.
    fn without_permission(&self, query: &AllEffective) -> Option<Principal> {
        let view = self.tenant.view();
        // The read itself rejects and audits unauthenticated callers.
        let authenticated = self.pipeline.authn.principal(&view, &self.ctx.requester);
        authenticated.ok().filter(|principal| {
            let permitted = access::authorize(&view, principal, Action::Read(query));
            matches!(permitted, Err(Rejection::Forbidden { .. }))
        })
    }
}

/// Converts documents to property sources.
fn collect(all: &[ApplicationDocuments<'_>], names: &NameTree<'_>) -> Sources {
    let mut found = Sources::default();
    // Lowest precedence first. Each layer is added once, at its lowest position.
    let mut places: BTreeMap<Layer, usize> = BTreeMap::new();
    for of_environment in [false, true] {
        for read in all {
            for resolved in read.documents.iter().rev() {
                if !read.is_single && !has_properties(resolved) {
                    continue;
                }
                for part in &resolved.parts {
                    let environment = read.environment.filter(|_| match &part.layer.place {
                        Place::Defaults => false,
                        Place::Profile(name) => !read.profiles.contains(name),
                        Place::Environment(_) | Place::Region(_) | Place::Labels(_) => true,
                    });
                    if environment.is_some() != of_environment {
                        continue;
                    }
                    let entries = part.leaves.iter().flat_map(flatten);
                    // Without an environment there is no lower source from which a value must be removed.
                    let entries = entries.filter(|e| of_environment || e.value != Value::Null);
                    let place = *places.entry(part.layer.clone()).or_insert_with(|| {
                        found.all.push(Source {
                            name: names.of(&part.layer, environment),
                            layer: part.layer.clone(),
                            entries: vec![],
                            environment: environment.cloned(),
                        });
                        found.all.len() - 1
                    });
                    if let Some(source) = found.all.get_mut(place) {
                        add(&mut source.entries, entries.collect());
                    }
                }
            }
        }
    }
    found.all.reverse();
    let mut documents: Vec<&ResolvedDocument> = vec![];
    for read in all.iter().rev() {
        found.known |= read.exists;
        documents.extend(&read.documents);
    }
    found.revision = documents.iter().map(|resolved| resolved.revision).max();
    // The file for an earlier profile wins over the one for all profiles.
    documents.sort_by_key(|resolved| {
        resolved.parts.iter().all(|part| part.layer.place == Place::Defaults)
    });
    let each = documents.into_iter();
    found.documents =
        each.map(|resolved| (resolved.document.clone(), Arc::clone(&resolved.value))).collect();
    found
}

/// Whether a document consists of properties of its application. Text such as nginx.conf is a file. The definitions of flags are
/// for providers that evaluate them, and the segments in them can name persons.
fn has_properties(resolved: &ResolvedDocument) -> bool {
    let has_flags =
        resolved.document.as_str() == flags::DOCUMENT && !is_other_content(&resolved.value);
    !matches!(*resolved.value, Value::Text(_)) && !has_flags
}

/// Adds the contribution of a layer in another environment, which may have other names and resolved references.
fn add(entries: &mut Vec<Entry>, more: Vec<Entry>) {
    if entries.is_empty() {
        *entries = more;
        return;
    }
    let names: std::collections::BTreeSet<&str> = more.iter().map(|e| e.name.as_str()).collect();
    entries.retain(|entry| !names.contains(entry.name.as_str()));
    entries.extend(more);
}
