//! The instance service: reports of instances, and the state of their documents on all members.
//!
//! ```text
//!   Report   permission to read the documents -> registry of this member
//!   List     registries of all members -> compared with the declared documents -> filtered -> page
//! ```

pub mod collect;
mod effect;
mod pattern;
pub mod running;
mod unreported;

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use meridian_data_plane::service::Answer;
use meridian_documents::context::caller_name;
use meridian_domain::config::name::{Application, Document, Environment};
use meridian_domain::drift::instances::{CheckReport, ComparedDocument, InstanceStates};
use meridian_domain::drift::state::REPORT_INTERVAL_MS;
use meridian_domain::drift::{DocumentState, InstanceName};
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::rejection::Rejection;
use meridian_domain::rollout::rows::next_due_ms;
use meridian_member::authn::credentials::Peer;
use meridian_member::authn::unix_ms;
use meridian_member::context::PROCESS_KEY;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::instance as wire;
use meridian_proto::api::v1::instance_service_server::InstanceService;
use meridian_proto::api::v1::{
    ListInstancesRequest, ListInstancesResponse, ListedInstance, ReportInstanceRequest,
    ReportInstanceResponse,
};
use meridian_proto::peer;
use prost::Message as _;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response};

use self::collect::{FAREWELL, Instance, PAGE_MAX};
use self::pattern::NamePattern;
use crate::audience::Topic;
use crate::instances::Entry;
use crate::{DeliveryState, Programs};

/// The default number of instances on a page.
const LIMIT_DEFAULT: usize = 100;
/// The maximum number of instances on a page.
const LIMIT_MAX: usize = 1_000;
/// The number of instances after which a request ends, even if fewer than requested match its filter.
const EXAMINED_MAX: usize = 20_000;
/// The reports per second that a member should receive after a change.
const REPORTS_PER_SECOND: usize = 700;
/// How often instances report during a rollout, in milliseconds: their counts of errors decide whether it continues.
const ROLLOUT_INTERVAL_MS: u64 = 10_000;
/// How often a process without a stream reports, in milliseconds: nothing else shows that it runs.
const STALE_INTERVAL_MS: u64 = 10_000;
/// The shortest interval, in milliseconds.
const INTERVAL_MS_MIN: u64 = 1_000;
/// The shortest time over which reports after a change are distributed, in milliseconds.
const SPREAD_MS_MIN: usize = 200;
/// The metadata with the exit code of a process that sends its last report.
const EXIT_CODE_KEY: &str = "meridian-exit-code";

pub struct Instances {
    pipeline: Arc<Pipeline>,
    programs: Arc<Programs>,
}

impl Instances {
    pub fn new(delivery: DeliveryState) -> Self {
        Self { pipeline: delivery.pipeline, programs: delivery.programs }
    }
}

/// The key of an instance in the registry. `who` is the authenticated name.
pub fn key_of(application: &Application, instance: &InstanceName, who: &str) -> String {
    format!("{application}/{instance}/{who}")
}

/// The random number of the process that sent a request.
pub fn process_of(metadata: &MetadataMap) -> Option<u64> {
    metadata.get(PROCESS_KEY)?.to_str().ok()?.parse().ok()
}

/// When an instance reports again during a rollout whose step ends after a time. The end of a step needs a report of each instance.
/// A few instances report directly after it, and many as often as before.
fn rollout_interval_ms(left_ms: u64, instances: usize) -> u64 {
    let shortest_ms = (instances * 1_000 / REPORTS_PER_SECOND) as u64;
    let shortest_ms = shortest_ms.clamp(INTERVAL_MS_MIN, ROLLOUT_INTERVAL_MS);
    // Instances shorten the time by up to a tenth.
    let left_ms = left_ms.min(ROLLOUT_INTERVAL_MS);
    let after_ms = (left_ms + left_ms / 8).next_multiple_of(1_000);
    after_ms.clamp(shortest_ms, ROLLOUT_INTERVAL_MS)
}

/// Compares the reports of instances with the declared documents. For each instance, the result has its documents; `None`
/// for those that the caller may not read.
async fn compare(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    instances: &[Instance],
    consistency: Consistency,
) -> Result<Vec<Vec<Option<ComparedDocument>>>, RequestError> {
    let states =
        InstanceStates { reports: instances.iter().map(|instance| &instance.known).collect() };
    Ok(pipeline.read(ctx, &states, consistency).await?.content)
}

/// The filter of a list.
struct Filter {
    application: Option<Application>,
    document: Option<Document>,
    environment: Option<Environment>,
    instance: Option<NamePattern>,
    state: Option<StateFilter>,
}

enum StateFilter {
    /// All states that differ from the declared configuration, without exceptions.
    Drift,
    State(DocumentState),
}

impl Filter {
    fn read(request: &ListInstancesRequest) -> Result<Self, Rejection> {
        fn optional<T, E>(
            text: &str,
            parse: impl Fn(&str) -> Result<T, E>,
        ) -> Result<Option<T>, Rejection>
        where
            Rejection: From<E>,
        {
            let present = (!text.is_empty()).then_some(text);
            Ok(present.map(parse).transpose()?)
        }
        Ok(Self {
            application: optional(&request.application, Application::new)?,
            document: optional(&request.document, Document::new)?,
            environment: optional(&request.environment, Environment::new)?,
            instance: optional(&request.instance, NamePattern::parse)?,
            state: match request.state.as_str() {
                "drift" => Some(StateFilter::Drift),
                state => optional(state, DocumentState::named)?.map(StateFilter::State),
            },
        })
    }

    /// The beginning of the keys of matching instances.
    fn prefix(&self) -> String {
        match (&self.application, &self.instance) {
            (Some(application), Some(NamePattern::Exact(instance))) => {
                format!("{application}/{}/", instance.as_str())
            }
            (Some(application), _) => format!("{application}/"),
            (None, _) => String::new(),
        }
    }

    /// Whether instances can match that have no document of the filter.
    fn has_documents(&self) -> bool {
        self.document.is_some() || self.environment.is_some() || self.state.is_some()
    }

    /// Whether the list contains a document in this environment.
    fn contains(
        &self,
        application: &Application,
        document: &Document,
        environment: Option<&Environment>,
    ) -> bool {
        let Self {
            application: only, document: only_document, environment: only_environment, ..
        } = self;
        only.as_ref().is_none_or(|only| only == application)
            && only_document.as_ref().is_none_or(|only| only == document)
            && only_environment.as_ref().is_none_or(|only| environment == Some(only))
    }

    fn has_name(&self, instance: &InstanceName) -> bool {
        self.instance.as_ref().is_none_or(|only| only.matches(instance))
    }

    fn has_state(&self, compared: &ComparedDocument) -> bool {
        match &self.state {
            None => true,
            Some(StateFilter::Drift) => compared.state.is_drift() && compared.exception.is_none(),
            Some(StateFilter::State(state)) => compared.state == *state,
        }
    }

    /// The instance with its documents; `None` if none of them matches.
    fn select(
        &self,
        instance: &Instance,
        compared: &[Option<ComparedDocument>],
    ) -> Option<ListedInstance> {
        let report = &instance.known.report;
        let documents = report.documents.iter().zip(compared);
        let documents = documents.filter_map(|(reported, compared)| {
            let compared = compared.as_ref()?;
            let environment = reported.target.environment.as_ref();
            let is_selected = self.has_state(compared)
                && self.contains(&report.application, &reported.document, environment);
            is_selected.then(|| wire::document(reported, compared))
        });
        let documents: Vec<_> = documents.collect();
        (!documents.is_empty()).then(|| ListedInstance {
            application: report.application.to_string(),
            instance: report.instance.to_string(),
            who: instance.who().into(),
            address: instance.address.clone(),
            age_ms: instance.age_ms,
            documents,
        })
    }
}

#[meridian_macros::async_service]
impl InstanceService for Instances {
    async fn report(
        &self,
        request: Request<ReportInstanceRequest>,
    ) -> Answer<ReportInstanceResponse> {
        let pipeline = &self.pipeline;
        let ctx = pipeline.context(&request)?;
        let peer = request.extensions().get::<Arc<Peer>>();
        let address = peer.map(|peer| peer.address.to_canonical());
        let process = process_of(request.metadata()).unwrap_or_default();
        let has_succeeded = request.metadata().get(EXIT_CODE_KEY).is_some_and(|code| code == "0");
        let request = request.into_inner();
        let report = wire::report(&request)?;
        let check = CheckReport(&report);
        pipeline.read(&ctx, &check, Consistency::Serializable).await?;

        let tenant = pipeline.known_tenant(&ctx)?;
        let who = caller_name(pipeline, &tenant, &ctx)?;
        let key = key_of(&report.application, &report.instance, &who);
        let number = match request.number {
            0 => unix_ms().saturating_mul(1_000),
            number => number,
        };

        // Programs with the same name, such as those of one host, are one instance, but each of them reports.
        let observers = report.documents.iter().map(|reported| {
            self.programs.audience.count(&Topic {
                tenant: tenant.id(),
                application: report.application.clone(),
                document: reported.document.clone(),
                target: reported.target.clone(),
            })
        });
        let observers = observers.max().unwrap_or_default();
        let registry = &self.programs.instances;
        let counts = &self.programs.request_counts;
        if counts.is_active()
            && let Some(last) = registry.last(tenant.id(), &key, process)
        {
            let (view, now_ms) = (tenant.view(), unix_ms());
            for delay_ms in effect::delays(&view, &last, &report, number / 1_000, now_ms) {
                counts.observe_effect(tenant.id(), delay_ms);
            }
        }
        let entry = Entry {
            process,
            is_last: report.documents.is_empty(),
            number,
            received: Instant::now(),
            address,
            report: Bytes::from(wire::write_report(&report).encode_to_vec()),
        };

        if entry.is_last && Space::ROTATION.count(&tenant.view(), KeyRange::all())? > 0 {
            let (key, entry) = (format!("{FAREWELL}{key}"), Entry { process: 0, ..entry.clone() });
            // If the registry is full, a rotation only waits longer.
            let _ = registry.store_beside_others(tenant.id(), &key, entry, true);
        }

        // A rollout must find the last report of a job or a replaced worker, or the next start counts
        // as a restart. The report alone is no proof: many programs close their client as they fail.
        let due_ms = next_due_ms(&tenant.view(), &report.application)?;
        let is_planned_end = entry.is_last
            && due_ms.is_some()
            && (has_succeeded
                || collect::has_other_process(pipeline, tenant.id(), &key, process).await);
        let count =
            registry.store_beside_others(tenant.id(), &key, entry, is_planned_end)?.max(observers);

        let interval_ms = match due_ms {
            Some(due_ms) => rollout_interval_ms(due_ms.saturating_sub(unix_ms()), count),
            None if collect::is_stale(&report) => STALE_INTERVAL_MS,
            None => REPORT_INTERVAL_MS,
        };
        let spread_ms = (count * 1_000 / REPORTS_PER_SECOND).max(SPREAD_MS_MIN);
        Ok(Response::new(ReportInstanceResponse {
            interval_seconds: (interval_ms / 1_000) as u32,
            spread_ms: spread_ms as u32,
        }))
    }

    async fn list(&self, request: Request<ListInstancesRequest>) -> Answer<ListInstancesResponse> {
        let pipeline = &self.pipeline;
        let ctx = pipeline.context(&request)?;
        let request = request.into_inner();
        let filter = Filter::read(&request)?;
        // Checks the permission before other members are asked, and makes sure that this member is current.
        compare(pipeline, &ctx, &[], Consistency::Linearizable).await?;
        let tenant = pipeline.known_tenant(&ctx)?;
        let limit = match request.limit as usize {
            0 => LIMIT_DEFAULT,
            limit => limit.min(LIMIT_MAX),
        };
        let is_first = request.after.is_empty();
        let mut question = peer::InstanceQuestion {
            tenant: tenant.id().0,
            prefix: filter.prefix(),
            after: request.after,
            limit: if filter.has_documents() || filter.instance.is_some() {
                PAGE_MAX
            } else {
                limit as u32
            },
        };
        let mut response = ListInstancesResponse::default();
        let mut examined = 0;
        'pages: loop {
            let mut page = collect::page(pipeline, &question).await;
            response.unheard.extend(page.unheard);
            examined += page.instances.len().max(page.sound).max(1);
            page.instances.retain(|instance| filter.has_name(&instance.known.report.instance));
            let compared =
                compare(pipeline, &ctx, &page.instances, Consistency::Serializable).await?;
            for (instance, compared) in page.instances.iter().zip(&compared) {
                response.instances.extend(filter.select(instance, compared));
                if response.instances.len() == limit {
                    response.next.clone_from(&instance.key);
                    break 'pages;
                }
            }
            match page.next {
                None => break,
                Some(next) if examined >= EXAMINED_MAX => {
                    response.next = next;
                    break;
                }
                Some(next) => question.after = next,
            }
        }
        response.unheard.sort();
        response.unheard.dedup();
        if is_first && filter.instance.is_none() && filter.state.is_none() {
            unreported::add(pipeline, &ctx, &tenant, &filter, &mut response).await;
        }
        Ok(Response::new(response))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instances_report_at_the_end_of_a_step_unless_there_are_many() {
        for (left_ms, instances, expected) in [
            (u64::MAX, 1, ROLLOUT_INTERVAL_MS),
            (60_000, 1, ROLLOUT_INTERVAL_MS),
            // The instance waits for at least 5.4 seconds.
            (5_000, 1, 6_000),
            (0, 1, INTERVAL_MS_MIN),
            (0, 2_800, 4_000),
            (0, 100_000, ROLLOUT_INTERVAL_MS),
        ] {
            assert_eq!(rollout_interval_ms(left_ms, instances), expected, "{left_ms} {instances}");
        }
    }
}
