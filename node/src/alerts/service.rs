//! The alert service. The leader evaluates rules and delivers notifications (`node/src/alerts`).

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_domain::alert::rejection::AlertRejection;
use meridian_domain::alert::{
    AcknowledgeAlert, CreateSilence, EndSilence, ListAlerts, ListSilences, ListUndelivered, OnCall,
    ResendNotification, Scope, ShowAlert, TestReceiver,
};
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_proto::api::v1::alert_service_server::AlertService;
use meridian_proto::api::v1::{
    AcknowledgeAlertRequest, AcknowledgeAlertResponse, CreateSilenceRequest, CreateSilenceResponse,
    EndSilenceRequest, EndSilenceResponse, ListAlertsRequest, ListAlertsResponse,
    ListSilencesRequest, ListSilencesResponse, OnCallRequest, OnCallResponse, ResendRequest,
    ResendResponse, ShowAlertRequest, ShowAlertResponse, TestReceiverRequest, TestReceiverResponse,
    UndeliveredRequest, UndeliveredResponse,
};
use tonic::{Request, Response};

use super::wire;

pub struct Alerts {
    pipeline: Arc<Pipeline>,
}

fn optional(text: &str) -> Option<Box<str>> {
    (!text.is_empty()).then(|| text.into())
}

impl Alerts {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }
}

#[meridian_macros::async_service]
impl AlertService for Alerts {
    async fn list(&self, request: Request<ListAlertsRequest>) -> Answer<ListAlertsResponse> {
        let message = request.get_ref();
        let state = message.state.as_str();
        if !state.is_empty() && !wire::STATES.contains(&state) {
            let what = format!("the state is one of: {}", wire::STATES.join(", "));
            let invalid = Rejection::from(AlertRejection::Invalid { what });
            return Err(invalid.into());
        }
        let read = ListAlerts { application: optional(&message.application) };
        let found = self.pipeline.read_for(&request, read).await?;
        Ok(Response::new(wire::list(&found, state)))
    }

    async fn show(&self, request: Request<ShowAlertRequest>) -> Answer<ShowAlertResponse> {
        let read = ShowAlert { id: request.get_ref().id.as_str().into() };
        let found = self.pipeline.read_for(&request, read).await?;
        Ok(Response::new(wire::details(&found)))
    }

    async fn acknowledge(
        &self,
        request: Request<AcknowledgeAlertRequest>,
    ) -> Answer<AcknowledgeAlertResponse> {
        let (message, now_ms) = (request.get_ref(), unix_ms());
        let remind_ms = u64::from(message.remind_after_seconds) * 1_000;
        let acknowledge = AcknowledgeAlert {
            id: message.id.as_str().into(),
            until_ms: (remind_ms > 0).then(|| now_ms + remind_ms),
        };
        let revision = self.pipeline.write_for(&request, acknowledge).await?;
        Ok(Response::new(AcknowledgeAlertResponse { revision }))
    }

    async fn silence(
        &self,
        request: Request<CreateSilenceRequest>,
    ) -> Answer<CreateSilenceResponse> {
        let (message, now_ms) = (request.get_ref(), unix_ms());
        let starts_ms = match message.starts_unix_ms {
            0 => now_ms,
            starts_ms => starts_ms,
        };
        let duration_ms = u64::from(message.duration_seconds) * 1_000;
        let matchers = message.matchers.iter();
        let silence = CreateSilence {
            application: message.application.as_str().into(),
            matchers: matchers.map(|matcher| matcher.as_str().into()).collect(),
            starts_ms,
            ends_ms: starts_ms.saturating_add(duration_ms),
            comment: message.comment.as_str().into(),
        };
        let ctx = self.pipeline.context(&request)?.at(now_ms);
        let created = self.pipeline.write_answered(&ctx, silence).await?;
        let (id, revision) = (created.content.to_string(), created.revision);
        Ok(Response::new(CreateSilenceResponse { id, revision }))
    }

    async fn end_silence(&self, request: Request<EndSilenceRequest>) -> Answer<EndSilenceResponse> {
        let end = EndSilence { id: request.get_ref().id.as_str().into() };
        let revision = self.pipeline.write_for(&request, end).await?;
        Ok(Response::new(EndSilenceResponse { revision }))
    }

    async fn list_silences(
        &self,
        request: Request<ListSilencesRequest>,
    ) -> Answer<ListSilencesResponse> {
        let found = self.pipeline.read_for(&request, ListSilences).await?;
        Ok(Response::new(ListSilencesResponse {
            silences: found.iter().map(wire::silence).collect(),
        }))
    }

    async fn undelivered(
        &self,
        request: Request<UndeliveredRequest>,
    ) -> Answer<UndeliveredResponse> {
        let found = self.pipeline.read_for(&request, ListUndelivered).await?;
        Ok(Response::new(UndeliveredResponse {
            notifications: found.iter().map(wire::notification).collect(),
        }))
    }

    async fn resend(&self, request: Request<ResendRequest>) -> Answer<ResendResponse> {
        let resend = ResendNotification { id: request.get_ref().id.as_str().into() };
        let revision = self.pipeline.write_for(&request, resend).await?;
        Ok(Response::new(ResendResponse { revision }))
    }

    async fn test(&self, request: Request<TestReceiverRequest>) -> Answer<TestReceiverResponse> {
        let message = request.get_ref();
        let test = TestReceiver {
            scope: Scope {
                application: message.application.as_str().into(),
                environment: message.environment.as_str().into(),
            },
            receiver: optional(&message.receiver),
        };
        let now_ms = unix_ms();
        let id = test.id(now_ms).to_string();
        let ctx = self.pipeline.context(&request)?.at(now_ms);
        let revision = self.pipeline.write(&ctx, Intent::feature(test)).await?.revision;
        Ok(Response::new(TestReceiverResponse { id, revision }))
    }

    async fn on_call(&self, request: Request<OnCallRequest>) -> Answer<OnCallResponse> {
        let read = OnCall { application: optional(&request.get_ref().application) };
        let found = self.pipeline.read_for(&request, read).await?;
        Ok(Response::new(OnCallResponse { shifts: found.iter().map(wire::shift).collect() }))
    }
}
