//! A watch on several documents of the same target, and on secrets.
//!
//! ```text
//!   change -> a round on one view of the tenant:  document  document ..  revision
//!                                                 '-- only those that have changed
//! ```
//!
//! After a revision, the client has all documents of this revision, so it never sees two documents of different changes. A document
//! that does not exist, or that the caller may not read, does not end the stream: its reason is sent instead, once.
//!
//! A client that reads slowly holds the view of its round. After [`ROUND_TIME_MAX`] the round begins again with a new view, and sends
//! what has changed meanwhile.

use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_data_plane::service::etcd::notifier::ChangeNotifier;
use meridian_document_http::event_id::EventId;
use meridian_document_http::sdk::{FLAT, MANIFESTS, SECRETS};
use meridian_domain::access::{Action, Principal, authorize};
use meridian_domain::rejection::Rejection;
use meridian_domain::view::View as _;
use meridian_member::stale;
use meridian_member::status::RequestError;
use meridian_member::status::problem::Problem;
use meridian_proto::api::v1::{WatchConfigResponse, WatchDocumentsResponse};
use meridian_storage::store::view::TenantView;
use tokio::sync::watch;

use crate::audience::Observer;
use crate::audience::followed::FollowedShare;
use crate::service::audience::manifest::ObservedManifest;
use crate::service::audience::observation::{
    ObservedDocument, ObservingCaller, WatchParameters, reject_going_back,
};
use crate::service::audience::secret::ObservedSecret;

/// Maximum number of documents of a stream.
pub const DOCUMENTS_MAX: usize = 4_096;
/// How long a round may use the same view.
const ROUND_TIME_MAX: Duration = Duration::from_secs(30);
/// Other tasks run after so many documents.
const DOCUMENTS_PER_TURN: usize = 32;

/// An open watch on several documents.
pub struct GroupObservation {
    caller: Arc<ObservingCaller>,
    notifier: ChangeNotifier,
    /// Changes of the keyring, which can end the refusal of a secret.
    keyring_changes: watch::Receiver<u64>,
    documents: Vec<GroupedDocument>,
    /// The current round. `None` while nothing has changed.
    round: Option<Round>,
    /// Whether the client has received a revision.
    has_revision: bool,
    /// Whether the client has received documents after the last revision. It uses them when the next revision arrives, also if the
    /// round ends early.
    has_changes: bool,
    /// Whether the stream was opened while this member was cut off.
    is_stale: bool,
    /// Its documents count for the limit of the tenant.
    _followed: FollowedShare,
}

/// What a request names.
pub enum Requested {
    Document(WatchParameters),
    Manifest(Box<ObservedManifest>),
    Secret(ObservedSecret),
}

enum Observed {
    Document(Box<ObservedDocument>),
    Manifest(Box<ObservedManifest>),
    Secret(ObservedSecret),
}

struct GroupedDocument {
    observed: Observed,
    /// What the client has when it connects.
    known: Option<EventId>,
    /// The code of the last reason for which the caller may not read it.
    denied: Option<String>,
}

/// A pass over all documents on the same view.
struct Round {
    view: TenantView,
    principal: Principal,
    began: Instant,
    /// The next document.
    position: usize,
}

impl GroupObservation {
    /// Opens a watch. Fails if the caller may read none of the documents, or if its tenant follows too many.
    pub fn begin(
        caller: ObservingCaller,
        documents: Vec<(Requested, Option<EventId>)>,
        observer: &Observer,
    ) -> Result<Self, RequestError> {
        let caller = Arc::new(caller);
        let notifier = caller.notifier();
        let view = caller.tenant.view();
        let principal = caller.principal(&view)?;
        let mut denial = None;
        for (requested, _) in &documents {
            match requested.with_action(|action| authorize(&view, &principal, action).map(drop)) {
                Ok(()) => {
                    denial = None;
                    break;
                }
                Err(rejection) => denial = Some((requested, rejection)),
            }
        }
        if let Some((requested, rejection)) = denial {
            requested.with_action(|action| record_denial(&caller, action, &rejection));
            return Err(rejection.into());
        }
        let followed = &caller.delivery.programs.audience.followed;
        let followed = followed.add(caller.tenant.id(), documents.len())?;
        let documents = documents.into_iter().map(|(requested, known)| {
            let observed = match requested {
                Requested::Document(parameters) => {
                    let (caller, observer) = (Arc::clone(&caller), observer.clone());
                    Observed::Document(Box::new(ObservedDocument::begin(
                        caller, parameters, observer,
                    )))
                }
                Requested::Secret(secret) => Observed::Secret(secret),
                Requested::Manifest(manifest) => Observed::Manifest(manifest),
            };
            GroupedDocument { observed, known, denied: None }
        });
        let documents = documents.collect();
        Ok(Self {
            keyring_changes: caller.delivery.pipeline.keyring().changes(),
            caller,
            notifier,
            documents,
            round: None,
            has_revision: false,
            has_changes: false,
            is_stale: stale::is_marked(),
            _followed: followed,
        })
    }

    /// The revision of all documents, and why they may be old.
    fn end_of_round(&self, round: &Round) -> WatchDocumentsResponse {
        let read_revision = round.view.revision();
        let mut response = WatchDocumentsResponse { read_revision, ..Default::default() };
        if self.is_stale {
            (response.id, response.message) = (stale::CODE.into(), stale::NOTICE.into());
        }
        response
    }

    /// Waits until another round may have something new.
    async fn wait_for_change(&mut self) -> Result<(), RequestError> {
        // Keys open without a change of the tenant, at the start or with `keys unseal`.
        let has_refusal = self.documents.iter().any(|document| document.denied.is_some());
        tokio::select! {
            changed = self.caller.wait_for_change(&mut self.notifier) => changed,
            Ok(()) = self.keyring_changes.changed(), if has_refusal => Ok(()),
        }
    }

    /// Returns the next document that has changed, or the revision after all of them.
    pub async fn next(&mut self) -> Result<WatchDocumentsResponse, RequestError> {
        let mut is_due = !self.has_revision;
        loop {
            if self.notifier.has_outdated_rules()? {
                self.round = None;
                self.caller.wait_for_change(&mut self.notifier).await?;
                is_due = true;
                continue;
            }
            let Some(mut round) = self.round.take() else {
                if !is_due {
                    self.wait_for_change().await?;
                }
                self.round = Some(Round::begin(&self.caller)?);
                continue;
            };
            is_due = false;
            if round.began.elapsed() > ROUND_TIME_MAX {
                self.round = Some(Round::begin(&self.caller)?);
                continue;
            }
            let Some(document) = self.documents.get_mut(round.position) else {
                if self.has_changes || !self.has_revision {
                    (self.has_changes, self.has_revision) = (false, true);
                    return Ok(self.end_of_round(&round));
                }
                continue;
            };
            if round.position == 0 {
                // Yielding would put this stream behind all others that the change has woken.
                tokio::task::coop::consume_budget().await;
            } else if round.position.is_multiple_of(DOCUMENTS_PER_TURN) {
                tokio::task::yield_now().await;
            }
            // Boxed, because the state of a check is several times larger than that of a waiting stream.
            let event = Box::pin(document.check(&round, &self.caller)).await?;
            self.has_changes |= event.is_some();
            // Only a participant can get a second event for a document: the values that a rollout prepares. None follows a denial.
            let can_follow = self.caller.participant.is_some() && document.denied.is_none();
            if event.is_none() || !can_follow {
                round.position += 1;
            }
            self.round = Some(round);
            if let Some(event) = event {
                return Ok(event);
            }
        }
    }
}

impl Requested {
    /// Passes on what the caller must be allowed to do.
    fn with_action<T>(&self, check: impl FnOnce(Action<'_>) -> T) -> T {
        match self {
            Self::Document(parameters) => match parameters.evaluation() {
                Some(evaluation) => check(Action::Read(&evaluation)),
                None => check(Action::Read(&parameters.query)),
            },
            Self::Secret(secret) => check(secret.action()),
            Self::Manifest(manifest) => check(manifest.action()),
        }
    }
}

impl Round {
    fn begin(caller: &ObservingCaller) -> Result<Self, RequestError> {
        let view = caller.tenant.view();
        let principal = caller.principal(&view)?;
        Ok(Self { view, principal, began: Instant::now(), position: 0 })
    }
}

impl GroupedDocument {
    /// Returns an event if the document differs from what the client has.
    async fn check(
        &mut self,
        round: &Round,
        caller: &ObservingCaller,
    ) -> Result<Option<WatchDocumentsResponse>, RequestError> {
        let (view, principal, known) = (&round.view, &round.principal, self.known.take());
        let checked = match &mut self.observed {
            Observed::Document(document) => {
                match document.check_for_change(view, principal).await {
                    // The client has the committed values, and gets those that a rollout prepares.
                    Ok(Some(state)) if known.is_some_and(|known| is_known(&state, known)) => {
                        document.check_for_change(view, principal).await
                    }
                    checked => checked,
                }
            }
            Observed::Secret(secret) => {
                Box::pin(secret.check_for_change(view, principal, caller, known)).await
            }
            Observed::Manifest(manifest) => {
                Box::pin(manifest.check_for_change(view, principal, caller, known)).await
            }
        };
        if let Some(known) = known.filter(|_| !matches!(checked, Ok(None))) {
            reject_going_back(&caller.delivery.pipeline, known.revision, view.revision())?;
        }
        match checked {
            Ok(state) => {
                self.denied = None;
                Ok(state.map(|state| self.event(state)))
            }
            // As a denial, it would make the client delete its cached copy instead of renewing its token.
            Err(error @ RequestError::Rejection(Rejection::InvalidToken)) => Err(error),
            Err(RequestError::Rejection(rejection)) => {
                // It is unknown which write ends another kind of refusal.
                if !rejection.is_about_rights() {
                    caller.listener.subscribe_to_all(view.revision());
                }
                match &mut self.observed {
                    Observed::Document(document) => document.forget(),
                    Observed::Secret(secret) => secret.forget(),
                    Observed::Manifest(manifest) => manifest.forget(),
                }
                Ok(self.denial(rejection, caller))
            }
            Err(error) => Err(error),
        }
    }

    fn event(&self, state: WatchConfigResponse) -> WatchDocumentsResponse {
        let (application, document) = match &self.observed {
            Observed::Document(document) => {
                let query = document.query();
                if query.flat_names {
                    (FLAT.into(), format!("{}/{}", query.application, query.document))
                } else {
                    (query.application.to_string(), query.document.to_string())
                }
            }
            Observed::Secret(secret) => (SECRETS.into(), secret.name.clone()),
            Observed::Manifest(manifest) => (MANIFESTS.into(), manifest.application().to_string()),
        };
        let id = EventId { revision: state.read_revision, sum: state.sum };
        let has_content = state.body.is_some() || state.difference.is_some();
        let message = match &*state.problem {
            "" => String::new(),
            _ => "the document, its application or the environment does not exist".into(),
        };
        WatchDocumentsResponse {
            application,
            document,
            id: if has_content { id.to_string() } else { String::new() },
            state: Some(state),
            message,
            ..WatchDocumentsResponse::default()
        }
    }

    /// The event for a document that the caller may not read. `None` if the client knows the reason.
    fn denial(
        &mut self,
        rejection: Rejection,
        caller: &ObservingCaller,
    ) -> Option<WatchDocumentsResponse> {
        let is_denied = rejection.is_about_rights();
        match &self.observed {
            _ if self.denied.is_some() => {}
            Observed::Document(document) if document.has_denied_secret() => {}
            Observed::Document(document) => record_denial(caller, document.action(), &rejection),
            Observed::Secret(secret) => record_denial(caller, secret.action(), &rejection),
            Observed::Manifest(manifest) => record_denial(caller, manifest.action(), &rejection),
        }
        let problem = Problem::from(RequestError::from(rejection));
        let before = self.denied.replace(problem.message.clone());
        if before.as_ref() == Some(&problem.message) {
            return None;
        }
        let state =
            WatchConfigResponse { problem: problem.code.into(), ..WatchConfigResponse::default() };
        let event = self.event(state);
        Some(WatchDocumentsResponse { message: problem.message, denied: is_denied, ..event })
    }
}

/// Whether the client has this state already. The checksum alone could be equal by chance.
fn is_known(state: &WatchConfigResponse, known: EventId) -> bool {
    let is_same = known.sum == state.sum && state.revision <= known.revision;
    state.body.is_some() && state.rollout.is_none() && is_same
}

fn record_denial(caller: &ObservingCaller, action: Action<'_>, rejection: &Rejection) {
    let ObservingCaller { delivery, ctx, tenant, .. } = caller;
    delivery.pipeline.denied_without_waiting(tenant, ctx, action, rejection);
}
