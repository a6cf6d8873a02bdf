//! The reads of configuration, and the parts of their answers. [`crate::answer`] defines their permissions and answers
//! them.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_core::revision::Revision;
use meridian_core::words::Words;
use meridian_flags::summary::Summary;

use crate::binding::rows::{SchemaRef, SchemaState};
use crate::change::WaitingChange;
use crate::change::description::EffectDescription;
use crate::change::description::plan_notes::Note;
use crate::change::guard::exception_uses::ExceptionUse;
use crate::change::guard::protection::Restrictions;
use crate::change::history::{ChangedRow, HistoryEntry};
use crate::change::impact::Effect;
use crate::change::impact::affected_environments::SecretEffect;
use crate::change::impact::affected_instances::DocumentVariants;
use crate::change::permissions::permitted::PermittedActions;
use crate::change::plan::ReachedEnvironment;
use crate::change::set::{ChangeSet, Edit};
use crate::change::switches::exported_stops::LayerValue;
use crate::explain::Leaf;
use crate::format::Format;
use crate::key::KeySelector;
use crate::layer::{Layer, Target};
use crate::name::{Application, ChangeId, Document, Environment, SchemaName, SecretName};
use crate::outcome::Outcome;
use crate::parts::Part;
use crate::pointer::Pointer;
use crate::rejection::Violation;
use crate::row::WriteStamp;
use crate::secret::resolve::DocumentSecrets;
use crate::source::Source;
use crate::stop::Switch;
pub use crate::time::When;
use crate::value::Value;
pub use crate::visibility::Disclosure;

/// Reads the effective document for a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effective {
    pub application: Application,
    pub document: Document,
    pub target: Target,
    pub when: When,
    /// Whether to return the origin of every leaf.
    pub explain: bool,
    /// Whether the document is for a format with flat names, where `a.b` and `a: {b: ..}` are the same name.
    pub flat_names: bool,
}

impl Effective {
    /// Reads the present document. A caller may see details of a document if this read is allowed.
    pub fn now(application: &Application, document: &Document, target: &Target) -> Self {
        Self {
            application: application.clone(),
            document: document.clone(),
            target: target.clone(),
            when: When::Now,
            explain: false,
            flat_names: false,
        }
    }
}

/// Reads the effective document for a target without its values: each of them is masked. For callers who may know which
/// values exist, but may not read them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Masked(pub Effective);

/// The answer to [`Effective`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveDocument {
    /// Secrets are masked.
    pub value: Arc<Value>,
    pub secrets: Option<Arc<DocumentSecrets>>,
    /// The newest revision of all rows it depends on.
    pub revision: Revision,
    /// The layers with content, lowest first.
    pub layers: Vec<Layer>,
    /// The origin of every leaf, if requested.
    pub leaves: Vec<Leaf>,
}

/// Reads the origin of the leaves of an effective document, in pages. The leaves are in canonical order, also those that a layer
/// removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExplainedPage {
    pub document: Effective,
    /// Only leaves after this path: that of the last leaf on the previous page.
    pub after: Option<Pointer>,
    /// The maximum number of leaves; zero means no limit.
    pub limit: usize,
    /// Only leaves whose path or effective value contains this text. Upper and lower case are equal.
    pub find: Box<str>,
}

/// The answer to [`ExplainedPage`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeafPage {
    pub leaves: Vec<Leaf>,
    /// The number of leaves on all pages.
    pub count: usize,
    /// The newest revision of all rows on which the document depends.
    pub revision: Revision,
    /// The layers with content, lowest first.
    pub layers: Vec<Layer>,
}

/// Reads a document with feature flags, to evaluate them for the caller. It needs the permission `evaluate` and not `read`.
#[derive(Clone, Debug)]
pub struct FlagDefinitions {
    pub document: Effective,
    /// What the caller has already read, with a revision of the tenant at which it is valid.
    pub known: Option<(Revision, Arc<Outcome>)>,
}

/// Reads the effective documents of an application with their parts, all at one revision. They are ordered by name;
/// documents without a value are omitted. An application that does not exist has the documents of all applications.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllEffective {
    pub application: Application,
    /// Only this document.
    pub document: Option<Document>,
    pub target: Target,
    pub when: When,
}

/// Reads the content of one layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    pub layer: Layer,
    pub when: When,
}

/// The answer to [`Content`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LayerContent {
    pub value: Arc<Value>,
    /// The file with these values, if it is stored.
    pub source: Option<Source>,
    /// The revision of the row.
    pub revision: Revision,
    /// The latest write.
    pub stamp: WriteStamp,
}

/// Lists the documents of an application, with the layers that have content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Documents {
    /// None means documents for all applications.
    pub application: Option<Application>,
}

/// Lists the [stops](crate::stop) in the layers of an application that the caller may read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stops {
    /// None means the layers for all applications.
    pub application: Option<Application>,
}

/// A stop in the answer to [`Stops`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedStop {
    pub switch: Switch,
    /// The change that has made it.
    pub change: ChangeId,
    /// The values with which layers would have its effect; `None` if there are no such values, or if
    /// the caller may not read them.
    pub values: Option<Vec<LayerValue>>,
}

/// Lists the documents of all applications, ordered by application and name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FindDocuments {
    /// Words of the names, like `checkout/limits`; none for all.
    pub words: Words,
    /// Only documents with this name.
    pub document: Option<Document>,
    /// The last document of the previous page; none for the first one.
    pub after: Option<(Option<Application>, Document)>,
    /// The maximum number of documents; zero is the greatest one.
    pub limit: usize,
}

/// The answer to [`FindDocuments`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentPage {
    pub documents: Vec<ListedDocument>,
    /// The last document that was considered; none if there are no more. A page can be empty although others follow.
    pub next: Option<(Option<Application>, Document)>,
}

/// A document with the layers that the caller may see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedDocument {
    pub application: Option<Application>,
    pub document: Document,
    /// The description of the application.
    pub description: Box<str>,
    pub layers: Vec<ListedLayer>,
}

/// Finds configuration by words. Values of secrets are not searched: documents contain only references to them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Search {
    pub words: Words,
    /// The environment whose values come first, and in which flags are shown.
    pub environment: Option<Environment>,
    /// The last document of the previous page; none for the first one.
    pub after: Option<(Option<Application>, Document)>,
    /// The maximum number of results of each kind, at most [`meridian_core::limits::SEARCH_RESULTS_MAX`], which is also the
    /// meaning of zero.
    pub limit: usize,
}

/// The answer to [`Search`], the best results first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SearchPage {
    pub values: Vec<FoundValue>,
    pub flags: Vec<FoundFlag>,
    pub documents: Vec<(Option<Application>, Document)>,
    pub secrets: Vec<SecretName>,
    pub environments: Vec<Environment>,
    pub applications: Vec<Application>,
    /// The last document that was searched; none if there are no more.
    pub next: Option<(Option<Application>, Document)>,
}

/// A value in a layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundValue {
    pub layer: Layer,
    /// An application in which the caller can read the value, if the layer is one of all applications.
    pub application: Option<Application>,
    pub path: Pointer,
    pub value: Value,
}

/// A feature flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundFlag {
    pub application: Application,
    pub name: Box<str>,
    /// The definition in the environment of the search; none if the caller may not read it there.
    pub definition: Option<Value>,
    /// What users get there; empty without a definition.
    pub summary: String,
}

/// Reads what users get from the flags of an application.
#[derive(Clone, Debug)]
pub struct FlagStates {
    pub application: Application,
    pub environment: Option<Environment>,
}

/// The answer to [`FlagStates`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlagOverview {
    /// What users get from each flag, in words.
    pub summaries: BTreeMap<String, Summary>,
    /// Whether the caller may change flags in the layer of the environment, at once or after approval.
    pub may_change: bool,
    /// The same for disabling them, which needs fewer permissions.
    pub may_disable: bool,
}

/// Lists the environments with the latest write of each.
#[derive(Clone, Copy, Debug)]
pub struct Environments;

/// Lists the applications with the latest write of each.
#[derive(Clone, Copy, Debug)]
pub struct Applications;

/// Lists the freeze windows.
#[derive(Clone, Copy, Debug)]
pub struct Freezes;

/// Lists the labels of revisions.
#[derive(Clone, Copy, Debug)]
pub struct Labels;

/// Lists the schemas of the tenant, ordered by name.
#[derive(Clone, Copy, Debug)]
pub struct Schemas;

/// Reads the text of a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schema {
    pub schema: SchemaRef,
}

/// The answer to [`Schema`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaText {
    /// With its version: `limits/3`.
    pub name: Box<str>,
    /// The schema, as JSON.
    pub source: Box<str>,
}

/// Lists the bindings of layers and raw keys to schemas: layers ordered by document, then raw keys.
#[derive(Clone, Copy, Debug)]
pub struct Bindings;

/// Validates a document without storing it. The answer has the violations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    pub schema: SchemaSource,
    pub document: Value,
}

/// Computes the effects of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DryRun {
    pub set: ChangeSet,
}

/// Computes the effects of a waiting change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    pub change: ChangeId,
}

/// Lists the waiting changes.
#[derive(Clone, Copy, Debug)]
pub struct AllWaiting;

/// The maximum number of changes in the answer to [`WaitingPlans`].
pub const WAITING_PLANS_MAX: usize = 20;

/// Computes the effects of the newest waiting changes, up to [`WAITING_PLANS_MAX`]. Changes that the caller may not see are omitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitingPlans {
    /// The number of changes.
    pub count: usize,
}

/// The waiting changes that cannot take effect, with the reasons. Answers for the changes that [`AllWaiting`] lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitingProblems;

/// The hashes with which the caller can approve waiting changes. For a change that is omitted, it is that of its edits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingHashes {
    /// Only this change, which the caller has just proposed. Otherwise the newest ones that [`AllWaiting`] lists.
    pub proposed: Option<ChangeId>,
}

/// Lists applied changes, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Only changes of documents of this application.
    pub application: Option<Application>,
    /// Only changes of this document.
    pub document: Option<Document>,
    /// Only changes before this revision; zero means no limit.
    pub before: Revision,
    /// The maximum number of changes; zero means all.
    pub limit: usize,
    /// Only changes that contain all of these words, in lower or upper case.
    pub text: Box<str>,
}

/// Computes the effects that an applied change had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedEffect {
    pub change: ChangeId,
}

/// Lists the uses of exceptions that nobody has reviewed, newest first.
#[derive(Clone, Copy, Debug)]
pub struct OpenExceptions;

/// A use of an exception in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenException {
    pub change: ChangeId,
    pub at_ms: u64,
    pub revision: Revision,
    pub used: ExceptionUse,
    /// Whether the caller may review it.
    pub may_review: bool,
}

/// Lists the exceptions that environments refuse.
#[derive(Clone, Copy, Debug)]
pub struct Refusals;

/// Reads one applied change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedChange {
    pub change: ChangeId,
}

/// Reads one applied change with its description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedChange(pub AppliedChange);

/// Describes what the caller has just written.
#[derive(Clone, Copy, Debug)]
pub enum Written<'w> {
    /// The configuration already had the requested state.
    Nothing(&'w ChangeId, &'w [Edit]),
    Proposed(&'w ChangeId),
    Applied(&'w ChangeId, &'w [Edit]),
    /// A direct write of a secret, at this revision.
    Secret(&'w SecretName, Revision),
}

/// Lists everything that has reached environments, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// Only this environment and its descendants.
    pub environment: Option<Environment>,
    /// Only environments that need approvals now.
    pub is_protected: bool,
    pub application: Option<Application>,
    pub document: Option<Document>,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub since_ms: u64,
    /// Only entries before this revision; zero means no limit.
    pub before: Revision,
    /// The maximum number of entries; zero means the default.
    pub limit: usize,
    /// Only entries that contain all of these words, in lower or upper case.
    pub text: Box<str>,
}

/// The answer to [`Timeline`].
#[derive(Clone, Debug)]
pub struct TimelinePage {
    pub entries: Vec<TimelineEntry>,
    /// The value of [`Timeline::before`] that continues; zero at the end.
    pub next: Revision,
}

#[derive(Clone, Debug)]
pub struct TimelineEntry {
    pub past: HistoryEntry,
    /// Whether the history has it. Otherwise it is a direct write of a secret.
    pub has_record: bool,
    pub description: EffectDescription,
}

/// The schema of a validation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaSource {
    /// A stored schema, or one of the catalogue.
    Stored(SchemaRef),
    /// The text of a schema; it can refer to stored schemas.
    Text(Box<str>),
}

/// A schema in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedSchema {
    pub name: SchemaName,
    pub state: SchemaState,
    /// The revision of the row.
    pub revision: Revision,
    /// The write of the latest version.
    pub stamp: WriteStamp,
}

/// A binding in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedBinding {
    /// What is bound.
    pub subject: BindingSubject,
    /// The schema.
    pub schema: SchemaRef,
    /// The revision of the binding.
    pub revision: Revision,
    pub stamp: WriteStamp,
}

/// A layer or raw keys that are bound to a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BindingSubject {
    Layer(Layer),
    /// Raw keys, with the format of their values.
    Keys(KeySelector, Format),
}

/// A layer with content in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedLayer {
    pub layer: Layer,
    /// The revision of the row.
    pub revision: Revision,
    /// The latest write.
    pub stamp: WriteStamp,
}

/// An effective document of an application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedDocument {
    pub document: Document,
    /// Secrets are masked.
    pub value: Arc<Value>,
    pub secrets: Option<Arc<DocumentSecrets>>,
    /// The newest revision of all rows it depends on.
    pub revision: Revision,
    /// The contribution of each layer, lowest first.
    pub parts: Vec<Part>,
}

/// The effects of a change, as the result of a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangePreview {
    pub set: ChangeSet,
    pub hash: String,
    pub description: EffectDescription,
    /// The rows that would change.
    pub items: Vec<ChangedRow>,
    /// For each item, the part that the caller may see.
    pub items_shown: Vec<Disclosure>,
    /// The effective documents that would change.
    pub effects: Vec<Effect>,
    /// For each effect, the part that the caller may see.
    pub effects_shown: Vec<Disclosure>,
    /// The paths of the visible differences whose values must not be published.
    pub sensitive_paths: Vec<String>,
    /// The number of effective documents that were checked.
    pub checked: usize,
    /// The affected documents with their variants, for [`crate::change::impact::affected_instances`].
    pub documents: DocumentVariants,
    pub violations: Vec<Violation>,
    /// The secrets of which environments would get another version, as far as the caller may see them.
    pub secrets: Vec<SecretEffect>,
    /// The notes about documents that the caller may see, each with its environments, and whether its values are visible.
    pub notes: Vec<(Note, Vec<Option<Environment>>, bool)>,
    /// Whether there are further notes.
    pub has_more_notes: bool,
    /// The reached environments that the caller may see, protected and frozen ones first.
    pub environments: Vec<ReachedEnvironment>,
    /// See [`effect_hash`](crate::change::guard::approvals::effect_hash).
    pub effect_hash: String,
    /// The required approvals and open freeze windows.
    pub restrictions: Restrictions,
    /// The waiting change, if the query was about one.
    pub waiting: Option<WaitingChange>,
    /// The paths that others have changed since the change was proposed. If there are any, it must be proposed again.
    pub conflicts: Vec<String>,
    /// Other reasons why a waiting change cannot take effect, see [`crate::change::waiting::problems`].
    pub problems: Vec<String>,
    /// Whether the cluster applies the waiting change as soon as it has its approvals.
    pub is_due: bool,
    pub permitted: PermittedActions,
}
