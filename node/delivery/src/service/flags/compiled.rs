//! Compiled definitions, kept until the document changes.
//!
//! ```text
//!   a request     reads the document only if it may have changed, and otherwise only checks the permission
//!   a follower    gets the document from the result that all its followers share
//!                            '--> a new value is compiled once, the others wait
//! ```
//!
//! Secrets are masked in these definitions. [`super::secrets`] has those for programs.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use arc_swap::ArcSwapOption;
use http::StatusCode;
use meridian_document_http::placement::Placement;
use meridian_domain::config::format::json;
use meridian_domain::config::layer::Target;
use meridian_domain::config::name::{Application, Document, Environment};
use meridian_domain::config::outcome::Outcome;
use meridian_domain::config::query::{Effective, FlagDefinitions};
use meridian_domain::config::value::Value;
use meridian_domain::flag_usage::FlagSetName;
use meridian_domain::flags::{DOCUMENT, KeySource, Problems};
use meridian_domain::name::TenantId;
use meridian_domain::revision::Revision;
use meridian_domain::segment;
use meridian_flagd::{Flags, public};
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::status::problem::Problem;
use meridian_member::threads::{at_low_priority, block_in_place};
use meridian_storage::store::Tenant;
use parking_lot::Mutex;

use super::secrets::RevealedSets;
use crate::audience::outcome::LIGHT_FLAGS_BYTES_MAX;
use crate::flag_usage::FlagUsage;

/// The maximum number of sets of one tenant, and of all.
const TENANT_SETS_MAX: usize = 32;
const SETS_MAX: usize = 1_024;
/// Sets with a region or labels have their own limit in a tenant, so that they displace no others.
const TENANT_PLACED_SETS_MAX: usize = 128;

/// Names a set of flags of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SetName {
    pub application: Application,
    /// None: the defaults of all environments.
    pub environment: Option<Environment>,
    pub placement: Placement,
}

impl SetName {
    fn usage(&self) -> FlagSetName {
        FlagSetName { application: self.application.clone(), environment: self.environment.clone() }
    }

    /// The document with the definitions, and for what it is resolved.
    pub fn document(&self) -> Result<Effective, RequestError> {
        let document = Document::new(DOCUMENT)?;
        let Placement { region, labels } = self.placement.clone();
        let target = Target { environment: self.environment.clone(), region, labels };
        Ok(Effective::now(&self.application, &document, &target))
    }
}

/// The compiled definitions that this member used last.
pub struct CompiledSets {
    pub pipeline: Arc<Pipeline>,
    by_name: Mutex<HashMap<(TenantId, SetName), Arc<Entry>>>,
    /// Counts the uses of all sets, to find the one that was not used for the longest time.
    uses: AtomicU64,
    /// `None` if evaluations do not count as usage of the flags.
    usage: Option<Arc<FlagUsage>>,
}

#[derive(Default)]
pub struct Entry {
    compiled: ArcSwapOption<CompiledSet>,
    /// Those with the values of secrets.
    pub revealed: RevealedSets,
    /// The last flags for public tokens, after those from which they were selected.
    public: tokio::sync::Mutex<Option<(Arc<Flags>, Arc<Flags>)>>,
    /// Locked while a value is compiled.
    work: tokio::sync::Mutex<()>,
    last_use: AtomicU64,
}

/// The result for a value of the document.
struct CompiledSet {
    /// The document, and what it was resolved from.
    outcome: Arc<Outcome>,
    /// The newest revision of the tenant at which the outcome is known to be valid.
    at: AtomicI64,
    result: Result<Arc<Flags>, Problem>,
}

impl CompiledSets {
    pub fn new(pipeline: Arc<Pipeline>, usage: Arc<FlagUsage>) -> Self {
        Self { usage: Some(usage), ..Self::uncounted(pipeline) }
    }

    /// Sets whose evaluations are not usage of the flags.
    pub fn uncounted(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline, by_name: Mutex::default(), uses: AtomicU64::new(0), usage: None }
    }

    /// Returns the flags of an application, if the caller may evaluate them, with the document. Secrets are masked.
    pub async fn masked(
        &self,
        ctx: &RequestContext,
        name: &SetName,
        consistency: Consistency,
    ) -> Result<(Arc<Flags>, Option<Arc<Outcome>>), Problem> {
        let tenant = self.pipeline.store.tenant_named(ctx.tenant.as_str());
        let known = tenant.and_then(|tenant| self.find(&(tenant.id(), name.clone())));
        let known = known.and_then(|entry| entry.compiled.load_full());
        let read = FlagDefinitions {
            document: name.document()?,
            known: known.as_ref().map(|known| {
                let at = known.at.load(Ordering::Relaxed);
                (at, Arc::clone(&known.outcome))
            }),
        };
        let answer = self.pipeline.read(ctx, &read, consistency).await?;
        match (answer.content, known) {
            (Some(outcome), _) => {
                let tenant = self.pipeline.known_tenant(ctx)?.id();
                let outcome = Arc::new(outcome);
                let flags = self.compile(tenant, name, answer.revision, &outcome).await?;
                Ok((flags, Some(outcome)))
            }
            (None, Some(known)) => {
                known.at.fetch_max(answer.revision, Ordering::Relaxed);
                Ok((known.result.clone()?, Some(Arc::clone(&known.outcome))))
            }
            // The read returns nothing only for a known outcome.
            (None, None) => Ok((Arc::default(), None)),
        }
    }

    /// Returns the compiled form of a document that is valid at a revision. The caller has checked the permission.
    pub async fn compile(
        &self,
        tenant: TenantId,
        name: &SetName,
        revision: Revision,
        outcome: &Arc<Outcome>,
    ) -> Result<Arc<Flags>, Problem> {
        let entry = self.entry((tenant, name.clone()));
        if let Some(result) = entry.known(revision, outcome) {
            return result;
        }
        let _alone = entry.work.lock().await;
        if let Some(result) = entry.known(revision, outcome) {
            return result;
        }

        let siblings = self.siblings(tenant, name).into_iter();
        let mut compiled = siblings.filter_map(|sibling| sibling.compiled.load_full());
        let same =
            compiled.find(|held| held.result.is_ok() && has_same_value(&held.outcome, outcome));
        let result = match (same, outcome.value()) {
            (Some(same), _) => same.result.clone(),
            (None, Ok((value, _))) => self.compile_value(tenant, name, value),
            // The document was deleted.
            (None, Err(_)) => Ok(Arc::default()),
        };
        entry.compiled.store(Some(Arc::new(CompiledSet {
            outcome: Arc::clone(outcome),
            at: AtomicI64::new(revision),
            result: result.clone(),
        })));
        result
    }

    /// Compiles definitions, and counts their evaluations.
    pub fn compile_value(
        &self,
        tenant: TenantId,
        name: &SetName,
        value: &Value,
    ) -> Result<Arc<Flags>, Problem> {
        let Some(held) = self.pipeline.store.tenant(tenant) else {
            return Ok(Arc::default());
        };
        Ok(self.counted(tenant, name, compile_document(&held, value)?))
    }

    /// Returns the [part for public tokens](meridian_flagd::public) of the masked flags of a document.
    pub async fn public_part(
        &self,
        tenant: &Arc<Tenant>,
        name: &SetName,
        all: Arc<Flags>,
        outcome: &Outcome,
    ) -> Result<Arc<Flags>, Problem> {
        let entry = self.entry((tenant.id(), name.clone()));
        let mut last = entry.public.lock().await;
        if let Some((_, part)) = last.as_ref().filter(|(of, _)| Arc::ptr_eq(of, &all)) {
            return Ok(Arc::clone(part));
        }

        let same = self.siblings(tenant.id(), name).iter().find_map(|sibling| {
            sibling.public.try_lock().ok()?.clone().filter(|(of, _)| Arc::ptr_eq(of, &all))
        });
        if let Some(same) = same {
            return Ok(Arc::clone(&last.insert(same).1));
        }

        let places = outcome.secrets().into_iter().flat_map(|secrets| secrets.places());
        let secrets: Vec<_> = places.map(|(pointer, _)| pointer.steps()).collect();
        let keys = segment::source(tenant.view());
        let part = at_low_priority(|| {
            let part = public::part(all.definitions(), &secrets);
            // All keys are texts, so this cannot fail.
            compile(&serde_json::to_string(&part).unwrap_or_default(), &keys)
        })?;
        let part = self.counted(tenant.id(), name, part);
        *last = Some((all, Arc::clone(&part)));
        Ok(part)
    }

    fn counted(&self, tenant: TenantId, name: &SetName, flags: Flags) -> Arc<Flags> {
        if let Some(usage) = &self.usage {
            usage.follow(tenant, name.usage(), flags.set());
        }
        Arc::new(flags)
    }

    /// The sets of the same application and environment. Most regions and labels have no flags of
    /// their own, so they can share one compilation.
    fn siblings(&self, tenant: TenantId, name: &SetName) -> Vec<Arc<Entry>> {
        let by_name = self.by_name.lock();
        let siblings = by_name.iter().filter(|((owner, held), _)| {
            *owner == tenant
                && held.application == name.application
                && held.environment == name.environment
        });
        siblings.map(|(_, entry)| Arc::clone(entry)).collect()
    }

    fn find(&self, key: &(TenantId, SetName)) -> Option<Arc<Entry>> {
        let entry = self.by_name.lock().get(key).cloned()?;
        self.use_entry(&entry);
        Some(entry)
    }

    fn use_entry(&self, entry: &Entry) {
        let now = self.uses.fetch_add(1, Ordering::Relaxed);
        entry.last_use.store(now, Ordering::Relaxed);
    }

    /// Finds or adds a set. A tenant with many sets replaces its own ones.
    pub fn entry(&self, key: (TenantId, SetName)) -> Arc<Entry> {
        if let Some(entry) = self.find(&key) {
            return entry;
        }
        let mut by_name = self.by_name.lock();
        let is_plain = key.1.placement.is_empty();
        let own =
            |held: &(TenantId, SetName)| held.0 == key.0 && held.1.placement.is_empty() == is_plain;
        let limit = if is_plain { TENANT_SETS_MAX } else { TENANT_PLACED_SETS_MAX };
        if by_name.keys().filter(|held| own(held)).count() >= limit {
            remove_oldest(&mut by_name, own);
        } else if by_name.len() >= SETS_MAX {
            remove_oldest(&mut by_name, |_| true);
        }
        let entry = Arc::clone(by_name.entry(key).or_default());
        self.use_entry(&entry);
        entry
    }
}

fn remove_oldest(
    by_name: &mut HashMap<(TenantId, SetName), Arc<Entry>>,
    of: impl Fn(&(TenantId, SetName)) -> bool,
) {
    let candidates = by_name.iter().filter(|(key, _)| of(key));
    let oldest = candidates.min_by_key(|(_, entry)| entry.last_use.load(Ordering::Relaxed));
    if let Some(key) = oldest.map(|(key, _)| key.clone()) {
        by_name.remove(&key);
    }
}

impl Entry {
    /// The result for a document, if its value is the last one that was compiled.
    fn known(
        &self,
        revision: Revision,
        outcome: &Arc<Outcome>,
    ) -> Option<Result<Arc<Flags>, Problem>> {
        let held = self.compiled.load_full()?;
        if !has_same_value(&held.outcome, outcome) {
            return None;
        }
        if held.at.load(Ordering::Relaxed) < revision {
            // The next request only checks the permission.
            self.compiled.store(Some(Arc::new(CompiledSet {
                outcome: Arc::clone(outcome),
                at: AtomicI64::new(revision),
                result: held.result.clone(),
            })));
        }
        Some(held.result.clone())
    }
}

pub fn has_same_value(one: &Outcome, other: &Outcome) -> bool {
    match (one.value(), other.value()) {
        (Ok((one, _)), Ok((other, _))) => Arc::ptr_eq(one, other) || one == other,
        _ => false,
    }
}

/// Compiles a document without keeping the result.
pub fn compile_document(tenant: &Arc<Tenant>, value: &Value) -> Result<Flags, Problem> {
    let keys = segment::source(tenant.view());
    let text = block_in_place(|| json::write(value));
    let compile = || compile(&text, &keys);
    if text.len() > LIGHT_FLAGS_BYTES_MAX {
        at_low_priority(compile)
    } else {
        block_in_place(compile)
    }
}

fn compile(text: &str, keys: KeySource<'_>) -> Result<Flags, Problem> {
    Flags::parse_with(text, keys).map_err(|problems| first(&problems))
}

/// The first problem, without its position: the author may have written the document in another format.
fn first(problems: &Problems) -> Problem {
    let problem = problems.iter().next();
    let (pointer, message) = problem.map_or(("", ""), |it| (&*it.pointer, &*it.message));
    Problem {
        status: StatusCode::BAD_REQUEST,
        code: "PARSE_ERROR".into(),
        message: format!("the document `{DOCUMENT}` is invalid at {pointer:?}: {message}"),
        missing: None,
        details: Box::default(),
        hint: Some("see `meridian flag check`".into()),
    }
}
