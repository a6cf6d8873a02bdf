//! Computes an effective document once for all its observers.
//!
//! ```text
//!   an observer wakes up with a view      --cached result, if it is valid for the view-->         Found
//!                                         --otherwise one observer resolves, the others wait-->
//!   Found + last state of the observer    --computed once: changes with their origin, as text-->  answer
//! ```
//!
//! A cached result is only used if everything it was read from is unchanged in the observer's view
//! ([`Outcome::is_valid_for`]). So an observer never sees a document that is older or newer than its view, on which its
//! permission was checked before. The cache exists as long as the document has observers.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use meridian_documents::secrets::document::VisibleSecrets;
use meridian_domain::change::description::diff::diff;
use meridian_domain::config::explain::hide;
use meridian_domain::config::format::json;
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::outcome::Outcome;
use meridian_domain::config::value::Value;
use meridian_domain::drift::ContentDigest;
use meridian_domain::flags::{earlier, flagd};
use meridian_domain::level::SECRET_VERSIONS_IN_REPORTS;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::secret::Class;
use meridian_domain::secret::resolve::DocumentSecrets;
use meridian_domain::view::View as _;
use meridian_member::status::RequestError;
use meridian_member::threads::{at_low_priority, block_in_place};
use meridian_proto::api::config as wire;
use meridian_proto::api::v1::{ConfigLeaf, WatchConfigResponse};
use meridian_storage::store::view::TenantView;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::Topic;
use super::wakeup::{Listener, Subject};

/// Maximum number of cached responses per result: one for each form and previous state of observers.
const ANSWERS_MAX: usize = 8;
/// Compiling longer definitions of flags has a low priority, so that it does not slow down other tenants. In bytes.
pub const LIGHT_FLAGS_BYTES_MAX: usize = 64 << 10;

/// The state that an observer was sent: a document, or the reason why there is none.
#[derive(Clone, Eq)]
pub enum ObservedState {
    /// The effective document. Secrets are masked.
    Document(Arc<Value>),
    /// A masked document, and for each of its secrets the version that the observer sees. The values are not kept.
    Revealed(Arc<Value>, Arc<VisibleSecrets>),
    /// The code of the reason.
    Problem(&'static str),
}

/// Another order of members is another state, because programs can depend on it.
impl PartialEq for ObservedState {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Document(one), Self::Document(other)) => one.is_identical(other),
            (Self::Revealed(one, seen), Self::Revealed(other, other_seen)) => {
                one.is_identical(other) && seen == other_seen
            }
            (Self::Problem(one), Self::Problem(other)) => one == other,
            _ => false,
        }
    }
}

/// The last result for a document.
#[derive(Default)]
pub struct CachedOutcome {
    found: ArcSwapOption<SharedOutcome>,
    /// Locked by the observer that computes a result for all.
    work: tokio::sync::Mutex<()>,
}

/// The result of resolving a document.
pub struct SharedOutcome {
    outcome: Arc<Outcome>,
    /// The value for observers with flat names.
    flat: OnceLock<Option<Arc<Value>>>,
    /// The value of the previous result, if it is another one.
    replaced: Weak<Value>,
    /// The newest revision at which the result is known to be valid.
    at: AtomicI64,
    answers: Mutex<Vec<CachedResponse>>,
}

/// How an observer receives a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentForm {
    /// The name of the format.
    pub format: Box<str>,
    /// Whether the document has only one value for each flat name.
    pub flat_names: bool,
    pub engine: FlagEngine,
}

/// What evaluates the flags of a document, if that needs them in another form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlagEngine {
    /// The document stays as it is.
    Native,
    /// A Rust client of version 0.1.
    Earlier,
    /// An engine for flagd's logic.
    Flagd,
}

impl DocumentForm {
    /// Encodes a document.
    pub fn body(&self, value: &Value) -> Result<Bytes, Rejection> {
        let convert = match self.engine {
            FlagEngine::Native => return Ok(wire::body(value, &self.format)?),
            FlagEngine::Earlier => earlier::reduced,
            FlagEngine::Flagd => |text: &str| Some(flagd::for_sdk(text)),
        };
        let text = json::write(value);
        let is_heavy = text.len() > LIGHT_FLAGS_BYTES_MAX;
        match if is_heavy { at_low_priority(|| convert(&text)) } else { convert(&text) } {
            Some(converted) => Ok(converted.into()),
            None => Ok(wire::body(value, &self.format)?),
        }
    }
}

struct CachedResponse {
    before: Option<ObservedState>,
    form: DocumentForm,
    answer: WatchConfigResponse,
}

impl CachedOutcome {
    /// Resolves the document on a view.
    pub async fn resolve(
        &self,
        topic: &Topic,
        view: &TenantView,
    ) -> Result<Arc<SharedOutcome>, RequestError> {
        self.resolve_by(view, || {
            Outcome::of(view, &topic.application, &topic.document, &topic.target)
        })
        .await
    }

    /// Resolves the document as it will be after a waiting change, which has the revision `proposed`.
    pub async fn resolve_after(
        &self,
        topic: &Topic,
        view: &TenantView,
        change: &ChangeId,
        proposed: Revision,
    ) -> Result<Arc<SharedOutcome>, RequestError> {
        let (application, document, target) = (&topic.application, &topic.document, &topic.target);
        self.resolve_by(view, || {
            Outcome::after_change(view, application, document, target, change, proposed)
        })
        .await
    }

    async fn resolve_by(
        &self,
        view: &TenantView,
        resolve: impl FnOnce() -> Outcome,
    ) -> Result<Arc<SharedOutcome>, RequestError> {
        if let Some(found) = self.known(view)? {
            return Ok(found);
        }
        let _alone = self.work.lock().await;
        if let Some(found) = self.known(view)? {
            return Ok(found);
        }
        let outcome = resolve();
        check_fault(view)?;
        let before = self.found.load_full();
        let outcome = match &before {
            Some(before) => outcome.share_value_of(&before.outcome),
            None => outcome,
        };
        let replaced = match (before.as_ref().map(|it| it.outcome.value()), outcome.value()) {
            (Some(Ok((old, _))), Ok((new, _))) if !old.is_identical(new) => Arc::downgrade(old),
            _ => Weak::new(),
        };

        let revision = view.revision();
        let found = Arc::new(SharedOutcome {
            replaced,
            outcome: Arc::new(outcome),
            flat: OnceLock::new(),
            at: AtomicI64::new(revision),
            answers: Mutex::default(),
        });
        // A result for an older view than the cached one is not cached.
        if before.is_none_or(|before| before.at.load(Ordering::Relaxed) < revision) {
            self.found.store(Some(Arc::clone(&found)));
        }
        Ok(found)
    }

    /// The cached result, if it is valid for the view.
    fn known(&self, view: &TenantView) -> Result<Option<Arc<SharedOutcome>>, RequestError> {
        let Some(found) = self.found.load_full() else {
            return Ok(None);
        };
        let revision = view.revision();
        if found.at.load(Ordering::Relaxed) != revision {
            let holds = found.outcome.is_valid_for(view);
            check_fault(view)?;
            if !holds? {
                return Ok(None);
            }
            found.at.fetch_max(revision, Ordering::Relaxed);
        }
        Ok(Some(found))
    }

    /// The response for an observer whose last state was `before`. The caller must set `read_revision`.
    pub async fn answer(
        &self,
        found: &SharedOutcome,
        before: Option<&ObservedState>,
        form: &DocumentForm,
    ) -> Result<WatchConfigResponse, RequestError> {
        if let Some(answer) = found.answered(before, form) {
            return Ok(answer);
        }
        let _alone = self.work.lock().await;
        if let Some(answer) = found.answered(before, form) {
            return Ok(answer);
        }
        let answer = block_in_place(|| answer(found, before, form))?;
        let mut answers = found.answers.lock();
        if answers.len() < ANSWERS_MAX {
            answers.push(CachedResponse {
                before: before.cloned(),
                form: form.clone(),
                answer: answer.clone(),
            });
        }
        Ok(answer)
    }
}

impl SharedOutcome {
    pub fn outcome(&self) -> &Arc<Outcome> {
        &self.outcome
    }

    /// The secrets of the document, if it has any.
    pub fn secrets(&self) -> Option<&Arc<DocumentSecrets>> {
        self.outcome.secrets()
    }

    /// Wakes a stream when the result, which is valid at `revision`, may have changed.
    pub fn subscribe(&self, listener: &Listener, topic: &Topic, revision: Revision) {
        listener.subscribe(Subject::Document(topic.clone()), self.outcome.read_set(), revision);

        // An erasure need not change the rows of the document.
        let mut secrets = self.secrets().into_iter().flat_map(|all| &all.secrets);
        if secrets.any(|secret| secret.version.class == Class::Personal) {
            listener.subscribe_to_all(revision);
        }
    }

    /// Whether another result has the same value. Masks are equal although they can hide different secrets.
    pub fn has_value_of(&self, other: &Self) -> bool {
        let has_same_secrets = self.outcome.secrets() == other.outcome.secrets();
        match (self.outcome.value(), other.outcome.value()) {
            (Ok((value, _)), Ok((other, _))) => value.is_identical(other) && has_same_secrets,
            _ => false,
        }
    }

    /// Whether two states differ. Most observers step from the previous result to this one, and
    /// then need not compare the documents again.
    pub fn is_change(&self, last: &ObservedState, now: &ObservedState) -> bool {
        use ObservedState::{Document, Revealed};
        if let (Document(old) | Revealed(old, _), Document(new) | Revealed(new, _)) = (last, now)
            && std::ptr::eq(self.replaced.as_ptr(), Arc::as_ptr(old))
            && self.outcome.value().is_ok_and(|(own, _)| Arc::ptr_eq(own, new))
        {
            return true;
        }
        last != now
    }

    /// The value that observers receive.
    fn value(&self, flat_names: bool) -> Result<(&Arc<Value>, Revision), &Rejection> {
        let (value, revision) = self.outcome.value()?;
        let unique = || self.outcome.value_with_unique_names();
        let flat = flat_names.then(|| self.flat.get_or_init(unique).as_ref());
        Ok((flat.flatten().unwrap_or(value), revision))
    }

    /// The new state of an observer.
    pub fn state(&self, flat_names: bool) -> Result<ObservedState, RequestError> {
        match self.value(flat_names) {
            Ok((value, _)) => Ok(ObservedState::Document(Arc::clone(value))),
            // A missing document or environment may be created later, so this does not end the watch.
            Err(Rejection::Feature(rejection)) => Ok(ObservedState::Problem(rejection.code())),
            Err(rejection) => Err(rejection.clone().into()),
        }
    }

    fn answered(
        &self,
        before: Option<&ObservedState>,
        form: &DocumentForm,
    ) -> Option<WatchConfigResponse> {
        let answers = self.answers.lock();
        let mut answers = answers.iter();
        let found = answers.find(|cached| cached.form == *form && cached.before.as_ref() == before);
        found.map(|found| found.answer.clone())
    }
}

impl ObservedState {
    /// The state without secrets, which observers with different permissions share.
    #[must_use]
    pub fn masked(&self) -> Self {
        match self {
            Self::Revealed(value, _) => Self::Document(Arc::clone(value)),
            other => other.clone(),
        }
    }

    /// The checksum of the state in a format, which identifies the state for clients.
    pub fn sum(&self, format: &str) -> Result<u32, Rejection> {
        Ok(match self {
            Self::Document(value) | Self::Revealed(value, _) => sum(&wire::body(value, format)?),
            Self::Problem(code) => sum(code.as_bytes()),
        })
    }
}

/// The checksum of a document in a response.
pub fn sum(reply: &[u8]) -> u32 {
    let sum = Sha256::digest(reply);
    sum.first_chunk().map_or(0, |first| u32::from_be_bytes(*first))
}

/// Fails if the view met a fault of the version store, because its results are not reliable then.
fn check_fault(view: &TenantView) -> Result<(), RequestError> {
    match view.fault() {
        Some(fault) => Err(fault.clone().into()),
        None => Ok(()),
    }
}

fn answer(
    found: &SharedOutcome,
    before: Option<&ObservedState>,
    form: &DocumentForm,
) -> Result<WatchConfigResponse, RequestError> {
    let outcome = &found.outcome;
    let (value, revision): (&Arc<Value>, Revision) = match found.value(form.flat_names) {
        Ok(found) => found,
        Err(Rejection::Feature(rejection)) => {
            return Ok(WatchConfigResponse {
                problem: rejection.code().into(),
                sum: sum(rejection.code().as_bytes()),
                ..WatchConfigResponse::default()
            });
        }
        Err(rejection) => return Err(rejection.clone().into()),
    };
    let changed = match before {
        None => vec![],
        Some(ObservedState::Document(before) | ObservedState::Revealed(before, _)) => {
            changed(Some(before), value, outcome)
        }
        Some(ObservedState::Problem(_)) => changed(None, value, outcome),
    };
    let body = form.body(value)?;
    // Instances report the hash of the whole document as JSON.
    let (whole, _) = outcome.value().map_err(Clone::clone)?;
    let is_reported = whole.is_identical(value)
        && form.engine == FlagEngine::Native
        && matches!(&*form.format, "" | "json");
    let sha256 = if is_reported { ContentDigest::of(&body) } else { digest(whole)? };
    let sha256 = sha256.to_string();
    Ok(WatchConfigResponse {
        sum: sum(&body),
        body: Some(body),
        revision,
        changed,
        // Released clients hash the document themselves if this is empty.
        masked_sha256: if is_reported { String::new() } else { sha256.clone() },
        sha256,
        ..WatchConfigResponse::default()
    })
}

/// Identifies a document in reports: the hash of its text as JSON.
pub fn digest(value: &Value) -> Result<ContentDigest, Rejection> {
    Ok(ContentDigest::of(&wire::body(value, "json")?))
}

/// The digest of a document with secrets. It differs for each version of a secret, which members of older versions do not expect.
pub fn with_versions(
    masked: ContentDigest,
    secrets: &DocumentSecrets,
    level: u32,
) -> ContentDigest {
    if level >= SECRET_VERSIONS_IN_REPORTS {
        meridian_domain::drift::digest_with_secrets(masked, secrets)
    } else {
        masked
    }
}

/// The changed values with their origin. Removed values have no origin.
fn changed(before: Option<&Value>, after: &Value, outcome: &Outcome) -> Vec<ConfigLeaf> {
    let differences = diff(before, Some(after));
    // The pointers below a place follow directly after it.
    let mut leaves = outcome.explain(&|place| {
        let from = differences.partition_point(|difference| difference.pointer < *place);
        let first = differences.get(from);
        first.is_some_and(|difference| place.is_prefix_of(&difference.pointer))
    });
    // The response is shared by all observers, so values of other documents are always hidden.
    hide(&mut leaves, &|_| false);
    let each = differences.iter().map(|difference| {
        let path = difference.pointer.to_string();
        let origin = leaves.iter().find(|leaf| leaf.pointer.is_prefix_of(&difference.pointer));
        match origin {
            Some(leaf) => ConfigLeaf {
                path,
                value: difference.after.as_ref().map(json::write),
                ..wire::leaf(leaf)
            },
            None => ConfigLeaf { path, ..ConfigLeaf::default() },
        }
    });
    each.collect()
}
