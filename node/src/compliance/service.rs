//! The compliance service: evaluates controls, signs reports, and stores what people confirm.

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_domain::audit::note;
use meridian_domain::compliance::collect::{self, ProcessingDocument, processing_documents};
use meridian_domain::compliance::record::Records;
use meridian_domain::compliance::report::{self, Report, Selection};
use meridian_domain::compliance::request::{
    ChangeRecord, ReadRecords, RecordChange, latest_expiry,
};
use meridian_domain::compliance::signature::SignedReport;
use meridian_domain::compliance::{ComplianceRejection, Day, Standard};
use meridian_domain::subject::Erased;
use meridian_domain::subject::record::newest;
use meridian_domain::view::ClusterView as _;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::{Failure, RequestError};
use meridian_member::threads::at_low_priority;
use meridian_proto::api::v1::compliance_service_server::ComplianceService;
use meridian_proto::api::v1::{
    AttestControlRequest, AttestControlResponse, ExceptControlRequest, ExceptControlResponse,
    GdprReportRequest, GdprReportResponse, GetScopeTagsRequest, GetScopeTagsResponse,
    ListControlsRequest, ListControlsResponse, ProtectControlRequest, ProtectControlResponse,
    RunControlsRequest, RunControlsResponse, ScopeTags, SetScopeTagsRequest, SetScopeTagsResponse,
    WithdrawControlRecordRequest, WithdrawControlRecordResponse,
};
use meridian_report::{ComplianceFormat, ErasureRecord, ReportSubject, TemplateError};
use meridian_runtime::task;
use meridian_server::audit::signing::published_key;
use meridian_storage::store::Tenant;
use tonic::{Request, Response, Status};

use super::wire;
use crate::compliance::turns::Turns;
use crate::compliance::{Collected, Collector};
use crate::subject::Subjects;

/// The maximum number of certificates in a report. Each of them asks all members.
const CERTIFICATES_MAX: usize = 20;

pub struct Compliance {
    pipeline: Arc<Pipeline>,
    collector: Collector,
    subjects: Subjects,
    turns: Turns,
}

/// The results of an evaluation with everything that a report needs.
struct Evaluated {
    tenant: Arc<Tenant>,
    report: Report,
    subject: ReportSubject,
}

fn rejected(rejection: ComplianceRejection) -> RequestError {
    rejection.into()
}

fn invalid(what: &str) -> RequestError {
    rejected(ComplianceRejection::Invalid { what: what.into() })
}

fn during(selection: Selection, from: &str, until: &str) -> Result<Selection, RequestError> {
    let (from, until) = wire::days(from, until).map_err(rejected)?;
    selection.during(from, until, Day::of(unix_ms())).map_err(rejected)
}

fn file_name(about: &str, day: Day, extension: &str) -> String {
    format!("compliance-{about}-{day}.{extension}")
}

fn template_error(error: &TemplateError) -> Status {
    tracing::error!(%error, "a template is wrong");
    Status::internal(error.to_string())
}

/// A record of processing activities for the report.
fn processing(found: &ProcessingDocument) -> serde_json::Value {
    let record: serde_json::Value = serde_json::from_str(&found.json).unwrap_or_default();
    meridian_report::processing(&found.application, &found.environment, &found.missing, &record)
}

impl Compliance {
    pub fn new(collector: Collector) -> Self {
        let pipeline = Arc::clone(&collector.pipeline);
        let subjects = Subjects::new(Arc::clone(&pipeline), Arc::clone(&collector.backups));
        Self { pipeline, collector, subjects, turns: Turns::default() }
    }

    /// Evaluates controls for a caller with the permission to read their results.
    async fn evaluate<T>(
        &self,
        request: &Request<T>,
        selection: Selection,
    ) -> Result<Evaluated, RequestError> {
        // Checks the permission, and passes a read barrier.
        self.pipeline.read_for(request, ReadRecords).await?;
        let ctx = self.pipeline.context(request)?;
        let tenant = self.pipeline.known_tenant(&ctx)?;
        let turn = self.turns.take(tenant.id(), ctx.deadline).await?;
        let (collector, own) = (self.collector.clone(), Arc::clone(&tenant));
        // The evaluation continues when the caller hangs up, and keeps its turn until it ends.
        let evaluated = tokio::spawn(async move {
            let _turn = turn;
            let Collected { facts, trail } =
                collector.collect(&own, Day::of(unix_ms()), selection.clone()).await?;
            let evaluated =
                task::spawn_blocking(move || at_low_priority(|| report::run(&facts, &selection)));
            let report = evaluated.await?;
            Ok::<_, RequestError>((report, trail))
        });
        let (report, trail) = evaluated.await??;
        let subject = ReportSubject {
            cluster: self.pipeline.ids.cluster,
            tenant: tenant.record().name.clone(),
            member_url: self.member_url(),
            trail,
        };
        Ok(Evaluated { tenant, report, subject })
    }

    /// The URL of the first member, so that all members write the same links.
    fn member_url(&self) -> String {
        let members = self.pipeline.store.cluster().members();
        let first = members.iter().filter(|member| !member.client_urls.is_empty());
        let first = first.min_by_key(|member| member.id);
        first.and_then(|member| member.client_urls.first().cloned()).unwrap_or_default()
    }

    /// Signs a report with the key of this member.
    async fn sign(&self, evaluated: &Evaluated, text: &str) -> Result<String, RequestError> {
        let key = published_key(&self.pipeline).await.map_err(|error| {
            tracing::error!(%error, "cannot sign a compliance report");
            invalid("this member has no key for signatures; its log has the reason")
        })?;
        let signed = SignedReport {
            cluster: evaluated.subject.cluster,
            tenant: &evaluated.subject.tenant,
            revision: evaluated.report.revision,
            date: evaluated.report.today,
            trail: evaluated.subject.trail,
            key: key.verifier().to_string(),
        };
        let signed = signed.text(text.as_bytes());
        Ok(note::write(&signed, &[key.signature(signed.as_bytes())]))
    }

    /// Stores a record. Returns the revision.
    async fn change<T>(
        &self,
        request: &Request<T>,
        environment: &str,
        change: Result<RecordChange, ComplianceRejection>,
    ) -> Result<i64, RequestError> {
        let change =
            ChangeRecord { environment: environment.into(), change: change.map_err(rejected)? };
        self.pipeline.write_for(request, change).await
    }

    async fn records<T>(&self, request: &Request<T>) -> Result<Records, RequestError> {
        self.pipeline.read_for(request, ReadRecords).await
    }

    /// The own and the inherited tags. The caller has checked the permission.
    fn scopes<T>(&self, request: &Request<T>) -> Result<Vec<ScopeTags>, RequestError> {
        let tenant = self.pipeline.known_tenant(&self.pipeline.context(request)?)?;
        Ok(wire::scopes(&collect::scope(&tenant.view())?))
    }

    /// The newest erasures of data subjects with their certificates.
    async fn erasures(&self, tenant: &Arc<Tenant>) -> Result<Vec<ErasureRecord>, RequestError> {
        let mut stored = newest(&tenant.view(), CERTIFICATES_MAX)?;
        stored.retain(|stored| stored.erasure.what != Erased::Tenant);
        let mut found = vec![];
        for stored in stored {
            let (number, erased_ms) = (stored.erasure.number, stored.erasure.erased_ms);
            let certificate = self.subjects.certify(tenant, stored, false).await;
            let certificate = certificate.map(|issued| issued.note).unwrap_or_default();
            found.push(ErasureRecord { number, erased_ms, certificate });
        }
        Ok(found)
    }
}

#[meridian_macros::async_service]
impl ComplianceService for Compliance {
    async fn run(&self, request: Request<RunControlsRequest>) -> Answer<RunControlsResponse> {
        let message = request.get_ref();
        let selection = Selection::named(&message.standard, &message.controls).map_err(rejected)?;
        let selection = during(selection, &message.from, &message.until)?;
        let format = match message.format.as_str() {
            "" => None,
            name => {
                let known = ComplianceFormat::named(name);
                Some(known.ok_or_else(|| invalid("the format must be json, html, csv or oscal"))?)
            }
        };
        let evaluated = self.evaluate(&request, selection).await?;
        let report = &evaluated.report;
        let mut response = RunControlsResponse {
            revision: report.revision,
            date: report.today.to_string(),
            from: report.period.from.to_string(),
            until: report.period.until.to_string(),
            ..RunControlsResponse::default()
        };
        match format {
            None => {
                // With thousands of environments, there are hundreds of thousands.
                let tenant = evaluated.subject.tenant.as_str();
                at_low_priority(|| wire::add_results(report, tenant, &mut response));
            }
            Some(format) => {
                let subject = &evaluated.subject;
                let text = at_low_priority(|| meridian_report::compliance(report, subject, format));
                response.report = text.map_err(|error| template_error(&error))?;
                response.signature = self.sign(&evaluated, &response.report).await?;
                let standard = report.standard.map_or("all", Standard::name);
                response.file_name = file_name(standard, report.today, format.extension());
            }
        }
        Ok(Response::new(response))
    }

    async fn list(&self, request: Request<ListControlsRequest>) -> Answer<ListControlsResponse> {
        let standard = Standard::named(&request.get_ref().standard).map_err(rejected)?;
        let records = self.records(&request).await?;
        Ok(Response::new(wire::controls(standard, &records)))
    }

    async fn attest(
        &self,
        request: Request<AttestControlRequest>,
    ) -> Answer<AttestControlResponse> {
        let message = request.get_ref().clone();
        let environment = message.environment.clone();
        let change = wire::attest(message);
        let expires = match &change {
            Ok(RecordChange::Attest { control, expires, .. }) => {
                expires.unwrap_or_else(|| latest_expiry(control, unix_ms())).to_string()
            }
            _ => String::new(),
        };
        let revision = self.change(&request, &environment, change).await?;
        Ok(Response::new(AttestControlResponse { revision, expires }))
    }

    async fn except(
        &self,
        request: Request<ExceptControlRequest>,
    ) -> Answer<ExceptControlResponse> {
        let message = request.get_ref().clone();
        let environment = message.environment.clone();
        let revision = self.change(&request, &environment, wire::except(message)).await?;
        Ok(Response::new(ExceptControlResponse { revision }))
    }

    async fn withdraw(
        &self,
        request: Request<WithdrawControlRecordRequest>,
    ) -> Answer<WithdrawControlRecordResponse> {
        let message = request.get_ref().clone();
        let environment = message.environment.clone();
        let revision = self.change(&request, &environment, wire::withdraw(message)).await?;
        Ok(Response::new(WithdrawControlRecordResponse { revision }))
    }

    async fn protect(
        &self,
        request: Request<ProtectControlRequest>,
    ) -> Answer<ProtectControlResponse> {
        let change = wire::protect(request.get_ref());
        let revision = self.change(&request, "", change).await?;
        Ok(Response::new(ProtectControlResponse { revision }))
    }

    async fn get_scope(
        &self,
        request: Request<GetScopeTagsRequest>,
    ) -> Answer<GetScopeTagsResponse> {
        // Checks the permission, and passes a read barrier.
        self.records(&request).await?;
        Ok(Response::new(GetScopeTagsResponse { scopes: self.scopes(&request)? }))
    }

    async fn set_scope(
        &self,
        request: Request<SetScopeTagsRequest>,
    ) -> Answer<SetScopeTagsResponse> {
        let environment = request.get_ref().environment.clone();
        let change = wire::set_scope(request.get_ref());
        let revision = self.change(&request, &environment, change).await?;
        // This member has applied the change.
        let mut scopes = self.scopes(&request)?.into_iter();
        let scope = scopes.find(|scope| scope.environment == environment);
        let tags = scope.map(|scope| scope.tags).unwrap_or_default();
        Ok(Response::new(SetScopeTagsResponse { revision, tags }))
    }

    async fn gdpr(&self, request: Request<GdprReportRequest>) -> Answer<GdprReportResponse> {
        let is_html = match request.get_ref().format.as_str() {
            "" | "json" => false,
            "html" => true,
            _ => return Err(invalid("the format must be json or html").into()),
        };
        let selection = Selection { standard: Some(Standard::Gdpr), ..Selection::default() };
        let selection = during(selection, &request.get_ref().from, &request.get_ref().until)?;
        let evaluated = self.evaluate(&request, selection).await?;
        let erasures = self.erasures(&evaluated.tenant).await?;
        let (report, subject) = (&evaluated.report, &evaluated.subject);
        // A tenant can have thousands of applications.
        let text = at_low_priority(|| {
            let documents = processing_documents(&evaluated.tenant.view())?;
            let processing: Vec<_> = documents.iter().map(processing).collect();
            let text = meridian_report::gdpr(report, subject, &processing, &erasures, is_html);
            text.map_err(|error| Failure::from(template_error(&error)))
        })?;
        let signature = self.sign(&evaluated, &text).await?;
        let (revision, end) = (report.revision, if is_html { "html" } else { "json" });
        let file_name = file_name("personal-data", report.today, end);
        Ok(Response::new(GdprReportResponse { report: text, signature, revision, file_name }))
    }
}
