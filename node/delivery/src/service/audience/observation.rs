//! A watch on an effective document.
//!
//! ```text
//!   rows of the document or access rules changed
//!     -> check the permission  -> get the effective document (shared)  -> differs from the last state?  -> send it
//!                                        '-- the one after a change, if the instance is in the audience of its rollout
//! ```
//!
//! Several successive changes may be sent as one; the last state is always sent.
//!
//! The futures of rare steps are boxed, because each stream copies that of a check at every change.

use std::sync::Arc;

use bytes::Bytes;
use meridian_data_plane::service::etcd::notifier::ChangeNotifier;
use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::document::{
    RevealedDocument, VisibleSecrets, all_places, visible_secrets,
};
use meridian_documents::secrets::recipient::Recipient;
use meridian_domain::access::{Action, Principal, authorize};
use meridian_domain::answer::answer;
use meridian_domain::config::format::json;
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::query::{Effective, FlagDefinitions, When};
use meridian_domain::drift::{ContentDigest, InstanceName};
use meridian_domain::query::Read;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::rollout::Delivery;
use meridian_domain::secret::resolve::DocumentSecrets;
use meridian_domain::view::View as _;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::threads::block_in_place;
use meridian_proto::api::v1::{ConfigLeaf, ConfigRollout, WatchConfigResponse};
use meridian_storage::store::Tenant;
use meridian_storage::store::view::TenantView;

use crate::DeliveryState;
use crate::audience::difference::{DifferenceEncoder, Layout};
use crate::audience::outcome::{
    CachedOutcome, DocumentForm, FlagEngine, ObservedState, SharedOutcome, sum, with_versions,
};
use crate::audience::wakeup::Listener;
use crate::audience::{Observer, ObserverRegistration, Topic};
use crate::service::audience::process::Process;

/// An open watch.
pub struct Observation {
    document: ObservedDocument,
    notifier: ChangeNotifier,
}

/// The caller of a stream, which all its documents share.
pub struct ObservingCaller {
    pub delivery: DeliveryState,
    pub ctx: RequestContext,
    pub tenant: Arc<Tenant>,
    /// None if the client only uses committed values.
    pub participant: Option<Participant>,
    /// Whether the client shows documents to people.
    pub recipient: Recipient,
    /// How the client gets JSON, if it asks for differences.
    pub differences: Option<Layout>,
    /// Whether the client needs no changed leaves beside a difference. A leaf can be a whole list.
    pub omits_changed: bool,
    pub listener: Listener,
}

/// A document that a caller follows, with the state that it has.
pub struct ObservedDocument {
    caller: Arc<ObservingCaller>,
    query: Effective,
    /// See [`WatchParameters::evaluation`].
    evaluation: Option<Box<FlagDefinitions>>,
    form: DocumentForm,
    /// None if the client only uses committed values.
    process: Option<Box<Process>>,
    last: Option<ObservedState>,
    /// None if the client gets whole documents.
    encoder: Option<DifferenceEncoder>,
    /// The rollout from which the last state comes.
    last_rollout: Option<ConfigRollout>,
    /// The change whose values the client keeps ready for a synchronised switch.
    prepared: Option<ChangeId>,
    /// The change whose prepared values have a secret that the caller may not read. This is recorded once.
    refused: Option<ChangeId>,
    /// Whether the caller may not read one of its secrets. This is recorded once.
    is_denied: bool,
    seat: ObserverRegistration,
}

/// An instance that can use values before they are committed.
pub struct Participant {
    pub instance: InstanceName,
    /// Differs after each start of the instance.
    pub process: u64,
}

/// New values for the client that are not committed.
struct Offer {
    change: ChangeId,
    cache: Arc<CachedOutcome>,
    found: Arc<SharedOutcome>,
    rollout: ConfigRollout,
}

/// A response with the whole document.
struct Message {
    answer: WatchConfigResponse,
    /// Its body with masks in place of secrets.
    masked: Bytes,
}

/// The parameters of a watch.
pub struct WatchParameters {
    /// The read of the current document.
    pub query: Effective,
    /// The format of the document.
    pub format: String,
    pub engine: FlagEngine,
    /// The revision of the state that the client has; zero if it has none.
    pub known_revision: Revision,
    /// The checksum of that state; zero if unknown.
    pub known_sum: u32,
}

impl WatchParameters {
    /// Replaces the permission of `query` for a client that gets flags for its engine.
    pub fn evaluation(&self) -> Option<FlagDefinitions> {
        (self.engine == FlagEngine::Flagd)
            .then(|| FlagDefinitions { document: self.query.clone(), known: None })
    }
}

impl ObservingCaller {
    /// Notifies about changes of the permissions of the caller.
    pub fn notifier(&self) -> ChangeNotifier {
        ChangeNotifier::for_rules(&self.delivery.lock_queue, &self.tenant)
    }

    /// Waits until a document or a permission may have changed.
    pub async fn wait_for_change(&self, notifier: &mut ChangeNotifier) -> Result<(), RequestError> {
        tokio::select! {
            () = self.listener.woken() => Ok(()),
            // Wakes up when permissions are revoked, so that the watch ends.
            changed = notifier.next_for_caller(&self.ctx.requester) => changed,
            () = self.delivery.stop.cancelled() => {
                Err(meridian_raft::Unavailable::Stopped.into())
            }
        }
    }

    /// The caller with its present permissions.
    pub fn principal(&self, view: &TenantView) -> Result<Principal, RequestError> {
        let principal = self.delivery.pipeline.authn.principal(view, &self.ctx.requester);
        if let Some(fault) = view.fault() {
            return Err(fault.clone().into());
        }
        Ok(principal?)
    }

    /// Answers a read from the view of a round. The tenant's current view may have a later change,
    /// which the other documents of the round lack.
    pub fn answer<R: Read>(
        &self,
        view: &TenantView,
        principal: &Principal,
        read: &R,
    ) -> Result<R::Answer, RequestError> {
        let compute = || answer(self.ctx.call(view, principal), read);
        let answered = if read.is_heavy(view) { block_in_place(compute) } else { compute() };
        if let Some(fault) = view.fault() {
            return Err(fault.clone().into());
        }
        Ok(answered?.content)
    }
}

impl Observation {
    /// Opens a watch. The caller has checked the permission to read the document.
    pub fn begin(caller: ObservingCaller, parameters: WatchParameters, observer: Observer) -> Self {
        let caller = Arc::new(caller);
        let notifier = caller.notifier();
        Self { document: ObservedDocument::begin(caller, parameters, observer), notifier }
    }

    /// Returns the next message: immediately if the client has no state yet, otherwise after a change.
    pub async fn next(&mut self) -> Result<WatchConfigResponse, RequestError> {
        loop {
            let caller = Arc::clone(&self.document.caller);
            if !self.notifier.has_outdated_rules()? {
                let view = caller.tenant.view();
                let principal = caller.principal(&view)?;
                // Boxed, because the state of a check is several times larger than that of a waiting stream.
                let check = Box::pin(self.document.check_for_change(&view, &principal));
                if let Some(answer) = check.await? {
                    return Ok(answer);
                }
            }
            caller.wait_for_change(&mut self.notifier).await?;
        }
    }
}

impl ObservedDocument {
    /// Follows a document from the state that the client has.
    pub fn begin(
        caller: Arc<ObservingCaller>,
        parameters: WatchParameters,
        observer: Observer,
    ) -> Self {
        let pipeline = &caller.delivery.pipeline;
        let topic = Topic {
            tenant: caller.tenant.id(),
            application: parameters.query.application.clone(),
            document: parameters.query.document.clone(),
            target: parameters.query.target.clone(),
        };
        let process = caller.participant.as_ref().map(|participant| {
            Box::new(Process::connect(
                &caller.delivery.programs,
                &topic,
                participant,
                &observer.requester,
            ))
        });
        // In events, other formats are strings that keep their line feeds.
        let is_json = matches!(&*parameters.format, "" | "json");
        let layout = caller.differences.map(|it| if is_json { it } else { Layout::Unchanged });
        Self {
            process,
            encoder: layout.map(DifferenceEncoder::new),
            evaluation: parameters.evaluation().map(Box::new),
            seat: caller.delivery.programs.audience.join(topic, observer),
            last: client_state(pipeline, &caller.tenant, &caller.ctx, &parameters),
            caller,
            form: DocumentForm {
                format: parameters.format.into(),
                flat_names: parameters.query.flat_names,
                engine: parameters.engine,
            },
            query: parameters.query,
            last_rollout: None,
            prepared: None,
            refused: None,
            is_denied: false,
        }
    }

    /// The read of the current document.
    pub fn query(&self) -> &Effective {
        &self.query
    }

    /// What the caller must be allowed to do.
    pub fn action(&self) -> Action<'_> {
        match &self.evaluation {
            Some(evaluation) => Action::Read(&**evaluation),
            None => Action::Read(&self.query),
        }
    }

    fn recipient(&self) -> Recipient {
        if self.evaluation.is_some() { Recipient::FlagEvaluation } else { self.caller.recipient }
    }

    /// Whether the caller may not read one of its secrets. This is recorded already.
    pub fn has_denied_secret(&self) -> bool {
        self.is_denied
    }

    /// Forgets what the client has, so that it gets the document again.
    pub fn forget(&mut self) {
        (self.last, self.last_rollout, self.prepared) = (None, None, None);
        if let Some(encoder) = &mut self.encoder {
            encoder.forget();
        }
    }

    /// Returns a message if the document differs from the last state.
    pub async fn check_for_change(
        &mut self,
        view: &TenantView,
        principal: &Principal,
    ) -> Result<Option<WatchConfigResponse>, RequestError> {
        let message = self.changed(view, principal).await?;
        if let Some(process) = &mut self.process {
            process.end_first_check();
        }

        let Some(Message { mut answer, masked }) = message else { return Ok(None) };
        if let Some(encoder) = &mut self.encoder {
            encoder.encode(&mut answer, &masked, &self.seat.observed().bases).await;
        }
        if self.caller.omits_changed && answer.difference.is_some() {
            answer.changed.clear();
        }
        Ok(Some(answer))
    }

    async fn changed(
        &mut self,
        view: &TenantView,
        principal: &Principal,
    ) -> Result<Option<Message>, RequestError> {
        // The permission of each observer is checked on its own view; only the effective document is shared.
        let permitted = authorize(view, principal, self.action());
        if let Some(fault) = view.fault() {
            return Err(fault.clone().into());
        }
        permitted?;
        let observed = self.seat.observed();
        let committed = observed.latest.resolve(&observed.topic, view);
        let committed = committed.await?;
        committed.subscribe(&self.caller.listener, &observed.topic, view.revision());
        let offer = self.offer(view, &committed).await?;
        let in_use = offer.as_ref().filter(|offer| !offer.rollout.prepare);
        let (cache, found) = match in_use {
            Some(offer) => (&*offer.cache, &offer.found),
            None => (&observed.latest, &committed),
        };
        let rollout = in_use.map(|offer| offer.rollout.clone());
        let now = self.state(view, principal, found, self.is_denied).await;
        self.is_denied = now.is_err();
        let now = now?;
        let is_change = self.last.as_ref().is_none_or(|last| found.is_change(last, &now));
        if is_change || self.last_rollout != rollout {
            let mut message = self.message(view, cache, found, &now).await?;
            message.answer.rollout.clone_from(&rollout);
            (self.last, self.last_rollout) = (Some(now), rollout);
            return Ok(Some(message));
        }
        // Storing the same `Arc` makes the next comparison cheap.
        self.last = Some(now);
        let Some(offer) = offer.filter(|offer| offer.rollout.prepare) else {
            (self.prepared, self.refused) = (None, None);
            return Ok(None);
        };
        if self.prepared.as_ref() == Some(&offer.change) {
            return Ok(None);
        }
        let is_recorded = self.refused.as_ref() == Some(&offer.change);
        let ready = match self.state(view, principal, &offer.found, is_recorded).await {
            Ok(ready) => ready,
            // The client keeps the committed document, which it may read. Without its confirmation, nobody switches.
            Err(RequestError::Rejection(_)) => {
                self.refused = Some(offer.change);
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        self.refused = None;
        let message = self.message(view, &offer.cache, &offer.found, &ready);
        let mut message = message.await?;
        message.answer.rollout = Some(offer.rollout);
        self.prepared = Some(offer.change);
        Ok(Some(message))
    }

    /// The new values for the client, if a rollout has some that differ from the committed ones.
    async fn offer(
        &self,
        view: &TenantView,
        committed: &SharedOutcome,
    ) -> Result<Option<Offer>, RequestError> {
        let (Some(participant), Some(process)) = (&self.caller.participant, &self.process) else {
            return Ok(None);
        };
        let observed = self.seat.observed();
        let topic = &observed.topic;
        let Some(stored) = observed.rollout.get(topic, view)? else {
            return Ok(None);
        };
        // The new values depend on all rows that their change reads, and on the steps of the rollout.
        self.caller.listener.subscribe_to_all(view.revision());

        let instance = participant.instance.as_str();
        let mut rollout =
            ConfigRollout { change: stored.change.to_string(), ..ConfigRollout::default() };
        match stored.rollout.delivery(instance, &topic.target) {
            Delivery::Committed => return Ok(None),
            Delivery::Prepare => rollout.prepare = true,
            Delivery::Use { from_ms } => rollout.from_unix_ms = from_ms,
        }
        let cache = observed.rollout.candidate(&stored.change);
        let found = cache.resolve_after(topic, view, &stored.change, stored.proposed).await?;
        // A change that does not fit the present rows any more is about to be aborted.
        let is_usable = matches!(found.state(false)?, ObservedState::Document(_));
        if !is_usable || found.has_value_of(committed) {
            return Ok(None);
        }
        if Box::pin(process.is_crashing(&self.caller, &stored)).await {
            return Ok(None);
        }
        Ok(Some(Offer { change: stored.change.clone(), cache, found, rollout }))
    }

    /// What the client may see of a document. Fails if it is a program that may not read all secrets, and records that unless
    /// `is_recorded`.
    async fn state(
        &self,
        view: &TenantView,
        principal: &Principal,
        found: &SharedOutcome,
        is_recorded: bool,
    ) -> Result<ObservedState, RequestError> {
        let state = found.state(self.form.flat_names)?;
        if let (ObservedState::Document(value), Some(secrets)) = (&state, found.secrets()) {
            let environment = self.query.target.environment.as_ref();
            match visible_secrets(view, principal, environment, secrets, self.recipient()) {
                Ok(Some(visible)) => {
                    return Ok(ObservedState::Revealed(Arc::clone(value), visible));
                }
                Ok(None) => {}
                Err(denied) if is_recorded => return Err(denied.into_rejection().into()),
                Err(denied) => {
                    let ObservingCaller { delivery, ctx, tenant, .. } = &*self.caller;
                    let secrets = Secrets::new(&delivery.pipeline);
                    return Err(Box::pin(secrets.deny_secret(tenant, ctx, denied)).await);
                }
            }
        }
        Ok(state)
    }

    /// The message with a state, and with its differences from the last one.
    async fn message(
        &self,
        view: &TenantView,
        cache: &CachedOutcome,
        found: &SharedOutcome,
        now: &ObservedState,
    ) -> Result<Message, RequestError> {
        // The origins of changed values need the permission to read.
        let last = self.last.as_ref().filter(|_| self.evaluation.is_none());
        let before = last.map(ObservedState::masked);
        let answer = cache.answer(found, before.as_ref(), &self.form);
        let mut answer = WatchConfigResponse { read_revision: view.revision(), ..answer.await? };
        let masked = answer.body.clone().unwrap_or_default();
        let Some(secrets) = found.secrets().filter(|_| answer.body.is_some()) else {
            return Ok(Message { answer, masked });
        };
        set_digest(&mut answer, secrets, view.cluster().level());
        answer.masked = all_places(secrets).iter().map(ToString::to_string).collect();
        if let ObservedState::Revealed(value, visible) = now {
            let ObservingCaller { delivery, ctx, tenant, .. } = &*self.caller;
            let revealed = Secrets::new(&delivery.pipeline).reveal_secrets(
                tenant,
                ctx,
                value,
                secrets,
                visible,
                self.recipient(),
            );
            let revealed = Box::pin(revealed).await?;
            add_secrets(&mut answer, &revealed, secrets, visible, last, &self.form)?;
        }
        Ok(Message { answer, masked })
    }
}

/// Fails if this member is cut off, and the client has a later revision from another member. The
/// client would take the older state for a restore, and follow it.
pub fn reject_going_back(
    pipeline: &Pipeline,
    known: Revision,
    own: Revision,
) -> Result<(), RequestError> {
    if known > own && pipeline.is_cut_off() {
        return Err(EtcdError::NoLeader.into());
    }
    Ok(())
}

/// Sets the digest that the client reports.
fn set_digest(answer: &mut WatchConfigResponse, secrets: &DocumentSecrets, level: u32) {
    if let Ok(masked) = ContentDigest::parse(&answer.sha256) {
        answer.sha256 = with_versions(masked, secrets, level).to_string();
    }
    answer.masked_sha256.clone_from(&answer.sha256);
}

/// Puts the values of secrets into a response that was computed for all observers.
fn add_secrets(
    answer: &mut WatchConfigResponse,
    revealed: &RevealedDocument,
    secrets: &DocumentSecrets,
    visible: &VisibleSecrets,
    last: Option<&ObservedState>,
    form: &DocumentForm,
) -> Result<(), RequestError> {
    let RevealedDocument { value: revealed, binary, masked } = revealed;
    answer.binary = binary.iter().map(ToString::to_string).collect();
    answer.masked = masked.iter().map(ToString::to_string).collect();
    let body = form.body(revealed)?;
    answer.sum = sum(&body);
    answer.body = Some(body);
    answer.has_secrets = true;
    for (pointer, mut indexes) in secrets.places() {
        let path = pointer.to_string();
        let value = revealed.at(pointer).map(json::write);
        if let Some(leaf) = answer.changed.iter_mut().find(|leaf| leaf.path == path) {
            leaf.value = value;
            continue;
        }
        // The mask is the same, but a secret may have another version.
        let Some(ObservedState::Revealed(_, before)) = last else {
            continue;
        };
        let is_new = indexes.any(|index| {
            let version = visible.versions.get(index).copied().flatten();
            version.is_some() && !before.versions.contains(&version)
        });
        if is_new {
            answer.changed.push(ConfigLeaf { path, value, ..ConfigLeaf::default() });
        }
    }
    Ok(())
}

/// The state that a resuming client has, reconstructed from its revision. `None` if that is no longer possible, or if
/// the checksum differs, for example because the cluster was restored from a backup.
fn client_state(
    pipeline: &Pipeline,
    tenant: &Arc<Tenant>,
    ctx: &RequestContext,
    parameters: &WatchParameters,
) -> Option<ObservedState> {
    if parameters.known_revision <= 0 {
        return None;
    }
    let query =
        Effective { when: When::Revision(parameters.known_revision), ..parameters.query.clone() };
    let state = match pipeline.answer_from_view(tenant, ctx, &query) {
        Ok(answer) => ObservedState::Document(answer.content.value),
        Err(RequestError::Rejection(Rejection::Feature(rejection))) => {
            ObservedState::Problem(rejection.code())
        }
        Err(_) => return None,
    };
    let is_same = parameters.known_sum == 0
        || block_in_place(|| state.sum(&parameters.format))
            .is_ok_and(|sum| sum == parameters.known_sum);
    is_same.then_some(state)
}
