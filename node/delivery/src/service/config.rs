//! The configuration service: effective documents, their contents and lists, and streams of changes
//! ([`crate::service::audience::observation`]).

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use futures::Stream;
use meridian_data_plane::service::Answer;
use meridian_document_http::event_id::EventId;
use meridian_document_http::sdk::{FLAT, MANIFESTS, SECRETS, wants_definitions, wants_differences};
use meridian_documents::context::caller_name;
use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::document::{SecretPlaces, all_places};
use meridian_documents::secrets::recipient::{Recipient, has_earlier_engine};
use meridian_domain::config::explain::Leaf;
use meridian_domain::config::name::Application;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::query;
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::drift::InstanceName;
use meridian_domain::flags::DOCUMENT as FLAGS;
use meridian_domain::pending::WorkOnDocument;
use meridian_domain::query::LongRead;
use meridian_domain::rejection::Rejection;
use meridian_domain::view::View as _;
use meridian_member::authn::credentials::Peer;
use meridian_member::authn::unix_ms;
use meridian_member::context::{FLAT_NAMES_KEY, INSTANCE_KEY, add_staleness, consistency};
use meridian_member::metering::RequestKind;
use meridian_member::named_tenant;
use meridian_member::pipeline::{Consistency, DatedAnswer};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::config_service_server::ConfigService;
use meridian_proto::api::v1::{
    ConfigLeaf, ExplainConfigRequest, ExplainConfigResponse, FindDocumentsRequest,
    FindDocumentsResponse, GetConfigRequest, GetConfigResponse, GetContentRequest,
    GetContentResponse, ListApplicationsRequest, ListApplicationsResponse, ListDocumentsRequest,
    ListDocumentsResponse, ListEnvironmentsRequest, ListEnvironmentsResponse, ListFreezesRequest,
    ListFreezesResponse, ListLabelsRequest, ListLabelsResponse, ListedApplication,
    ListedEnvironment, ListedFreeze, ListedLabel, PendingWork, SearchConfigRequest,
    SearchConfigResponse, WatchConfigRequest, WatchConfigResponse, WatchDocumentsRequest,
    WatchDocumentsResponse,
};
use meridian_proto::api::{change, config as wire, description, search};
use meridian_storage::store::Tenant;
use tonic::{Request, Response, Status};

use crate::DeliveryState;
use crate::audience::Observer;
use crate::audience::difference::Layout;
use crate::audience::outcome::{FlagEngine, digest, with_versions};
use crate::service::audience::group::{DOCUMENTS_MAX, GroupObservation, Requested};
use crate::service::audience::manifest::ObservedManifest;
use crate::service::audience::observation::{
    Observation, ObservingCaller, Participant, WatchParameters, reject_going_back,
};
use crate::service::audience::secret::ObservedSecret;
use crate::service::instances::process_of;

pub struct Configuration {
    delivery: DeliveryState,
}

impl Configuration {
    /// The work that will change an explained document.
    async fn pending_work(
        &self,
        ctx: &RequestContext,
        page: &query::ExplainedPage,
    ) -> Result<Vec<PendingWork>, RequestError> {
        if page.after.is_some() || page.document.when != query::When::Now {
            return Ok(vec![]);
        }
        let read = WorkOnDocument(page.document.clone());
        let found = self.delivery.pipeline.read(ctx, &read, Consistency::Serializable).await?;
        Ok(found.content.into_iter().map(description::pending_work).collect())
    }

    pub fn new(delivery: DeliveryState) -> Self {
        Self { delivery }
    }
}

/// Converts the leaves of a document. Pauses between the parts of a large one, so that the work ends if the caller has left.
async fn write_leaves(leaves: &[Leaf]) -> Vec<ConfigLeaf> {
    const PART: usize = 500;
    let mut written = Vec::with_capacity(leaves.len());
    for part in leaves.chunks(PART) {
        if !written.is_empty() {
            tokio::task::yield_now().await;
        }
        written.extend(part.iter().map(wire::leaf));
    }
    written
}

/// What the headers of a request say about the program that follows documents.
struct Program {
    address: Option<IpAddr>,
    is_reporting: bool,
    participant: Option<Participant>,
    recipient: Recipient,
    differences: Option<Layout>,
    omits_changed: bool,
}

impl Program {
    fn of<T>(request: &Request<T>) -> Self {
        let metadata = request.metadata();
        let peer = request.extensions().get::<Arc<Peer>>();
        let text = |key| metadata.get(key).and_then(|value| value.to_str().ok());
        let instance = text(INSTANCE_KEY).and_then(|name| InstanceName::new(name).ok());
        let participant = instance.zip(process_of(metadata));
        let is_http = metadata.contains_key("grpcgateway-accept");
        let layout = if is_http { Layout::OneLine } else { Layout::Unchanged };
        Self {
            address: peer.map(|peer| peer.address.to_canonical()),
            is_reporting: metadata.contains_key(INSTANCE_KEY),
            participant: participant.map(|(instance, process)| Participant { instance, process }),
            recipient: Recipient::of(metadata.as_ref()),
            differences: wants_differences(metadata.as_ref()).then_some(layout),
            omits_changed: text("meridian-omit-changed") == Some("true"),
        }
    }

    /// The caller of a stream, and how it is shown to others.
    fn follow(
        self,
        delivery: &DeliveryState,
        mut ctx: RequestContext,
        tenant: Arc<Tenant>,
    ) -> Result<(ObservingCaller, Observer), RequestError> {
        let pipeline = &delivery.pipeline;
        // A session token is valid only for minutes. The stream continues as long as the access rules allow it.
        pipeline.authenticate_for_stream(&mut ctx);
        let observer = Observer {
            requester: caller_name(pipeline, &tenant, &ctx)?,
            address: self.address,
            since_ms: unix_ms(),
            is_reporting: self.is_reporting,
        };
        named_tenant::set(&ctx.tenant);
        let caller = ObservingCaller {
            listener: delivery.programs.audience.wakeups.listen(&tenant),
            delivery: delivery.clone(),
            ctx,
            tenant,
            participant: self.participant,
            recipient: self.recipient,
            differences: self.differences,
            omits_changed: self.omits_changed,
        };
        Ok((caller, observer))
    }
}

/// The documents of a request, each with the content that the caller has.
fn followed_documents(
    request: &Request<WatchDocumentsRequest>,
) -> Result<Vec<(Requested, Option<EventId>)>, Status> {
    let wants_definitions = wants_definitions(request.metadata().as_ref());
    let request = request.get_ref();
    if request.documents.is_empty() || request.documents.len() > DOCUMENTS_MAX {
        let text = format!("meridian: name 1 to {DOCUMENTS_MAX} documents in `documents`");
        return Err(Status::invalid_argument(text));
    }
    let each = request.documents.iter().map(|followed| {
        let known = match &*followed.known {
            "" => None,
            id => Some(EventId::read(id).ok_or_else(|| {
                Status::invalid_argument(
                    "meridian: `known` must be the `id` of an event with the document",
                )
            })?),
        };
        if followed.application == SECRETS {
            return Ok((Requested::Secret(ObservedSecret::new(&followed.document)?), known));
        }
        if followed.application == MANIFESTS {
            let application = config_result(Application::new(&followed.document))?;
            let target = config_result(wire::target(request.target.as_ref()))?;
            let manifest = ObservedManifest::new(application, target);
            return Ok((Requested::Manifest(Box::new(manifest)), known));
        }

        let flat = followed.document.split_once('/').filter(|_| followed.application == FLAT);
        let (application, document) = flat.unwrap_or((&followed.application, &followed.document));
        let mut query = config_result(wire::watch(&WatchConfigRequest {
            application: application.into(),
            document: document.into(),
            target: request.target.clone(),
            ..WatchConfigRequest::default()
        }))?;
        query.flat_names = flat.is_some();
        let is_flagd = wants_definitions && followed.document == FLAGS;
        let engine = if is_flagd { FlagEngine::Flagd } else { FlagEngine::Native };
        let parameters = WatchParameters {
            query,
            format: "json".into(),
            engine,
            known_revision: 0,
            known_sum: 0,
        };
        Ok((Requested::Document(parameters), known))
    });
    each.collect()
}

fn config_result<T>(shown: Result<T, ConfigRejection>) -> Result<T, RequestError> {
    Ok(shown?)
}

#[meridian_macros::async_service]
impl ConfigService for Configuration {
    async fn get(&self, request: Request<GetConfigRequest>) -> Answer<GetConfigResponse> {
        let ctx = self.delivery.pipeline.context(&request)?;
        let (metadata, _, request) = request.into_parts();
        let headers = metadata.into_headers();
        let query = config_result(wire::get(&request))?;
        let consistency = consistency(&headers, request.serializable)?;
        let pipeline = &self.delivery.pipeline;
        // Only a document of the past needs more than a few rows.
        let read = LongRead(&query);
        let mut dated = pipeline.read_with_date(&ctx, &read, consistency).await?;
        let has_secrets = dated.answer.content.secrets.is_some();
        if has_secrets && !consistency.asks_leader() {
            // Secrets are read from the newest data: the credential may have been replaced.
            pipeline.catch_up(&ctx).await?;
            dated = pipeline.read_with_date(&ctx, &read, consistency).await?;
        }
        let DatedAnswer { answer, current_at } = dated;
        let mut found = answer.content;
        let secrets = found.secrets.clone();
        let sha256 = if query.flat_names {
            String::new()
        } else {
            let digest = digest(&found.value)?;
            match &secrets {
                Some(secrets) => {
                    let tenant = pipeline.known_tenant(&ctx)?;
                    with_versions(digest, secrets, tenant.view().cluster().level()).to_string()
                }
                None => digest.to_string(),
            }
        };
        // Explanations are for people, and always masked.
        let places = if query.explain {
            let masked = secrets.as_ref().map(|secrets| all_places(secrets));
            SecretPlaces { binary: vec![], masked: masked.unwrap_or_default() }
        } else {
            let (environment, value) = (query.target.environment.as_ref(), &mut found.value);
            let recipient = Recipient::of(&headers);
            let revealed = Secrets::new(pipeline).reveal_document(
                &ctx,
                environment,
                value,
                secrets.as_ref(),
                recipient,
            );
            revealed.await?
        };
        let pointers = |places: &[Pointer]| places.iter().map(ToString::to_string).collect();
        let mut response = Response::new(GetConfigResponse {
            body: config_result(wire::body(&found.value, &request.format))?,
            revision: found.revision,
            read_revision: answer.revision,
            layers: found.layers.iter().map(change::write_layer).collect(),
            leaves: write_leaves(&found.leaves).await,
            binary: pointers(&places.binary),
            masked: pointers(&places.masked),
            sha256,
        });
        add_staleness(response.metadata_mut(), consistency, current_at);
        named_tenant::set(&ctx.tenant);
        Ok(response)
    }

    async fn get_masked(&self, request: Request<GetConfigRequest>) -> Answer<GetConfigResponse> {
        let ctx = self.delivery.pipeline.context(&request)?;
        let request = request.get_ref();
        let query = query::Masked(config_result(wire::get(request))?);
        let pipeline = &self.delivery.pipeline;
        let answer = pipeline.read(&ctx, &query, Consistency::Linearizable);
        let answer = answer.await?;
        let found = answer.content;
        Ok(Response::new(GetConfigResponse {
            body: config_result(wire::body(&found.value, &request.format))?,
            revision: found.revision,
            read_revision: answer.revision,
            layers: found.layers.iter().map(change::write_layer).collect(),
            leaves: vec![],
            binary: vec![],
            masked: vec![String::new()],
            sha256: String::new(),
        }))
    }

    async fn explain(
        &self,
        request: Request<ExplainConfigRequest>,
    ) -> Answer<ExplainConfigResponse> {
        let pipeline = &self.delivery.pipeline;
        let ctx = pipeline.context(&request)?;
        let query = config_result(wire::explain(request.get_ref()))?;
        if query.is_whole() {
            let answer = pipeline.read(&ctx, &query.document, Consistency::Linearizable).await?;
            let found = answer.content;
            return Ok(Response::new(ExplainConfigResponse {
                body: Some(config_result(wire::body(&found.value, ""))?),
                revision: found.revision,
                read_revision: answer.revision,
                layers: found.layers.iter().map(change::write_layer).collect(),
                count: found.leaves.len() as u32,
                leaves: write_leaves(&found.leaves).await,
                binary: vec![],
                pending: self.pending_work(&ctx, &query).await?,
            }));
        }
        let answer = pipeline.read(&ctx, &query, Consistency::Linearizable).await?;
        let found = answer.content;
        Ok(Response::new(ExplainConfigResponse {
            body: None,
            revision: found.revision,
            read_revision: answer.revision,
            layers: found.layers.iter().map(change::write_layer).collect(),
            count: found.count as u32,
            leaves: write_leaves(&found.leaves).await,
            binary: vec![],
            pending: self.pending_work(&ctx, &query).await?,
        }))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<WatchConfigResponse, Status>> + Send>>;

    async fn watch(&self, request: Request<WatchConfigRequest>) -> Answer<Self::WatchStream> {
        let pipeline = &self.delivery.pipeline;
        let ctx = pipeline.context(&request)?;
        let program = Program::of(&request);
        let has_flat_names = request.metadata().contains_key(FLAT_NAMES_KEY);
        let recipient = program.recipient;
        let (metadata, _, request) = request.into_parts();
        let is_earlier = request.document == FLAGS
            && matches!(&*request.format, "" | "json")
            && has_earlier_engine(metadata.as_ref());
        let mut query = config_result(wire::watch(&request))?;
        query.flat_names |= has_flat_names;
        // One read barrier at the start. Later reads check the current access rules again.
        let mut confirmed = true;
        pipeline.catch_up(&ctx).await?;
        let tenant = pipeline.tenant_confirming(&ctx, &mut confirmed).await?;
        reject_going_back(pipeline, request.known_revision, tenant.view().revision())?;
        match pipeline.read(&ctx, &query, Consistency::Serializable).await {
            Ok(answer) => {
                if let Some(secrets) = &answer.content.secrets {
                    let environment = query.target.environment.as_ref();
                    Secrets::new(pipeline)
                        .visible_secrets(&ctx, environment, secrets, recipient)
                        .await?;
                }
            }
            Err(RequestError::Rejection(Rejection::Feature(_))) => {}
            Err(refusal) => return Err(refusal.into()),
        }
        let (caller, observer) = program.follow(&self.delivery, ctx, tenant)?;
        let requested = WatchParameters {
            query,
            format: request.format,
            engine: if is_earlier { FlagEngine::Earlier } else { FlagEngine::Native },
            known_revision: request.known_revision,
            known_sum: request.known_sum,
        };
        // Boxed, because `unfold` moves its state several times for each message.
        let observation = Box::new(Observation::begin(caller, requested, observer));
        let stream = futures::stream::unfold(Some(observation), |observation| async {
            let mut observation = observation?;
            match observation.next().await {
                Ok(answer) => Some((Ok(answer), Some(observation))),
                Err(refusal) => Some((Err(refusal.into()), None)),
            }
        });
        Ok(Response::new(Box::pin(stream)))
    }

    type WatchDocumentsStream =
        Pin<Box<dyn Stream<Item = Result<WatchDocumentsResponse, Status>> + Send>>;

    async fn watch_documents(
        &self,
        request: Request<WatchDocumentsRequest>,
    ) -> Answer<Self::WatchDocumentsStream> {
        let pipeline = &self.delivery.pipeline;
        let ctx = pipeline.context(&request)?;
        let program = Program::of(&request);
        let documents = followed_documents(&request)?;
        // As for one document.
        let mut confirmed = true;
        pipeline.catch_up(&ctx).await?;
        let tenant = pipeline.tenant_confirming(&ctx, &mut confirmed).await?;
        // Others must not use up the rate limit of the tenant.
        if pipeline.is_known(&tenant, &ctx) {
            pipeline.count(&tenant, RequestKind::Read)?;
        }
        let (caller, observer) = program.follow(&self.delivery, ctx, tenant)?;
        let observation = Box::new(GroupObservation::begin(caller, documents, &observer)?);
        let stream = futures::stream::unfold(Some(observation), |observation| async {
            let mut observation = observation?;
            match observation.next().await {
                Ok(answer) => Some((Ok(answer), Some(observation))),
                Err(refusal) => Some((Err(refusal.into()), None)),
            }
        });
        Ok(Response::new(Box::pin(stream)))
    }

    async fn content(&self, request: Request<GetContentRequest>) -> Answer<GetContentResponse> {
        let query = config_result(wire::content(request.get_ref()))?;
        let found = self.delivery.pipeline.read_for(&request, query).await?;
        Ok(Response::new(config_result(wire::write_content(&found, &request.get_ref().format))?))
    }

    async fn documents(
        &self,
        request: Request<ListDocumentsRequest>,
    ) -> Answer<ListDocumentsResponse> {
        let name = &request.get_ref().application;
        let application = match name.as_str() {
            "" => None,
            name => Some(config_result(Application::new(name))?),
        };
        let query = query::Documents { application };
        let all = self.delivery.pipeline.read_for(&request, query).await?;
        let layers = all.iter().map(wire::listed).collect();
        Ok(Response::new(ListDocumentsResponse { layers }))
    }

    async fn find_documents(
        &self,
        request: Request<FindDocumentsRequest>,
    ) -> Answer<FindDocumentsResponse> {
        let query = config_result(search::find_documents(request.get_ref()))?;
        let page = self.delivery.pipeline.read_for(&request, LongRead(&query)).await?;
        Ok(Response::new(search::document_page(page)))
    }

    async fn environments(
        &self,
        request: Request<ListEnvironmentsRequest>,
    ) -> Answer<ListEnvironmentsResponse> {
        let all = self.delivery.pipeline.read_for(&request, query::Environments).await?;
        let refusals = self.delivery.pipeline.read_for(&request, query::Refusals).await?;
        let refused = |name| refusals.get(name).into_iter().flat_map(|state| &state.exceptions);
        let each = all.iter().map(|(name, state, stamp)| ListedEnvironment {
            refused_exceptions: refused(name).map(|exception| exception.name().into()).collect(),
            accepted_program: refusals
                .get(name)
                .map(|it| it.accepted_program.to_string())
                .unwrap_or_default(),
            name: name.to_string(),
            state: Some(change::write_environment(state)),
            revision: stamp.revision,
            stamp: Some(wire::stamp(stamp)),
        });
        let environments = each.collect();
        Ok(Response::new(ListEnvironmentsResponse { environments }))
    }

    async fn applications(
        &self,
        request: Request<ListApplicationsRequest>,
    ) -> Answer<ListApplicationsResponse> {
        let all = self.delivery.pipeline.read_for(&request, query::Applications).await?;
        let each = all.iter().map(|(name, state, stamp)| ListedApplication {
            name: name.to_string(),
            state: Some(change::write_application(state)),
            revision: stamp.revision,
            stamp: Some(wire::stamp(stamp)),
        });
        let applications = each.collect();
        Ok(Response::new(ListApplicationsResponse { applications }))
    }

    async fn freezes(&self, request: Request<ListFreezesRequest>) -> Answer<ListFreezesResponse> {
        let all = self.delivery.pipeline.read_for(&request, query::Freezes).await?;
        let each = all.iter().map(|(name, state)| ListedFreeze {
            name: name.to_string(),
            state: Some(change::write_freeze(state)),
        });
        let freezes = each.collect();
        Ok(Response::new(ListFreezesResponse { freezes }))
    }

    async fn labels(&self, request: Request<ListLabelsRequest>) -> Answer<ListLabelsResponse> {
        let all = self.delivery.pipeline.read_for(&request, query::Labels).await?;
        let each = all
            .iter()
            .map(|(name, revision)| ListedLabel { name: name.to_string(), revision: *revision });
        let labels = each.collect();
        Ok(Response::new(ListLabelsResponse { labels }))
    }

    async fn search(&self, request: Request<SearchConfigRequest>) -> Answer<SearchConfigResponse> {
        let query = config_result(search::search(request.get_ref()))?;
        let page = self.delivery.pipeline.read_for(&request, LongRead(&query)).await?;
        Ok(Response::new(search::search_page(page)))
    }
}
