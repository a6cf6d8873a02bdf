//! Version 1: without a variant, the flag is not found.
//!
//! flagd answers a disabled flag with the zero value of its type. The clients with this version (Java 0.11, Rust 0.3) would return
//! it instead of the default value in the program.

use futures::StreamExt as _;
use futures::stream::BoxStream;
use meridian_domain::flags::Context;
use meridian_domain::flags::protocol::flagd::{AnyValue, Resolution};
use meridian_proto::flagd::evaluation_v1::service_server::Service;
use meridian_proto::flagd::evaluation_v1::{
    AnyFlag, EventStreamRequest, EventStreamResponse, ResolveAllRequest, ResolveAllResponse,
    ResolveBooleanRequest, ResolveBooleanResponse, ResolveFloatRequest, ResolveFloatResponse,
    ResolveIntRequest, ResolveIntResponse, ResolveObjectRequest, ResolveObjectResponse,
    ResolveStringRequest, ResolveStringResponse, any_flag,
};
use meridian_runtime::clock::unix_s;
use tonic::{Request, Response, Status};

use super::{Answer, Evaluation, read_context};
use crate::events::events;
use crate::{Flags, is_page, split, structs};

impl<T> Answer<T> {
    fn take_value(&mut self) -> Result<T, Status> {
        self.value.take().ok_or_else(|| {
            Status::not_found(
                "the flag is disabled or has no default variant, so that the program uses its own default value",
            )
        })
    }
}

fn resolve_all(flags: &Flags, context: &Context) -> ResolveAllResponse {
    let results = flags.set().resolve_all(context, unix_s());
    ResolveAllResponse {
        flags: results.map(|(name, found)| (name.to_owned(), result(&found))).collect(),
        metadata: Some(structs::from_json(flags.set().metadata())),
    }
}

fn result(found: &Resolution<'_, AnyValue<'_>>) -> AnyFlag {
    let value = found.value.map(|value| match value {
        AnyValue::Bool(value) => any_flag::Value::BoolValue(value),
        AnyValue::String(text) => any_flag::Value::StringValue(text.to_owned()),
        AnyValue::Double(number) => any_flag::Value::DoubleValue(number),
        AnyValue::Object(members) => any_flag::Value::ObjectValue(structs::from_json(members)),
    });
    AnyFlag {
        reason: found.reason.into(),
        variant: found.variant.into(),
        value,
        metadata: Some(structs::from_json(found.metadata)),
    }
}

#[tonic::async_trait]
impl Service for Evaluation {
    async fn resolve_all(
        &self,
        request: Request<ResolveAllRequest>,
    ) -> Result<Response<ResolveAllResponse>, Status> {
        let (head, message) = split(request);
        let flags = self.source.flags(&head, "", None).await?;
        let context = read_context(message.context)?;
        // Thousands of flags take milliseconds.
        let results = self.in_turn(move || resolve_all(&flags, &context)).await?;
        Ok(Response::new(results))
    }

    async fn resolve_boolean(
        &self,
        request: Request<ResolveBooleanRequest>,
    ) -> Result<Response<ResolveBooleanResponse>, Status> {
        let (head, message) = split(request);
        let query = self.query(&head, message.flag_key, message.context);
        let mut found = query.await?.boolean()?;
        Ok(Response::new(ResolveBooleanResponse {
            value: found.take_value()?,
            reason: found.reason.into(),
            variant: found.variant,
            metadata: Some(found.metadata),
        }))
    }

    async fn resolve_string(
        &self,
        request: Request<ResolveStringRequest>,
    ) -> Result<Response<ResolveStringResponse>, Status> {
        let (head, message) = split(request);
        let query = self.query(&head, message.flag_key, message.context);
        let mut found = query.await?.string()?;
        Ok(Response::new(ResolveStringResponse {
            value: found.take_value()?,
            reason: found.reason.into(),
            variant: found.variant,
            metadata: Some(found.metadata),
        }))
    }

    async fn resolve_float(
        &self,
        request: Request<ResolveFloatRequest>,
    ) -> Result<Response<ResolveFloatResponse>, Status> {
        let (head, message) = split(request);
        let query = self.query(&head, message.flag_key, message.context);
        let mut found = query.await?.float()?;
        Ok(Response::new(ResolveFloatResponse {
            value: found.take_value()?,
            reason: found.reason.into(),
            variant: found.variant,
            metadata: Some(found.metadata),
        }))
    }

    async fn resolve_int(
        &self,
        request: Request<ResolveIntRequest>,
    ) -> Result<Response<ResolveIntResponse>, Status> {
        let (head, message) = split(request);
        let query = self.query(&head, message.flag_key, message.context);
        let mut found = query.await?.int()?;
        Ok(Response::new(ResolveIntResponse {
            value: found.take_value()?,
            reason: found.reason.into(),
            variant: found.variant,
            metadata: Some(found.metadata),
        }))
    }

    async fn resolve_object(
        &self,
        request: Request<ResolveObjectRequest>,
    ) -> Result<Response<ResolveObjectResponse>, Status> {
        let (head, message) = split(request);
        let query = self.query(&head, message.flag_key, message.context);
        let mut found = query.await?.object()?;
        Ok(Response::new(ResolveObjectResponse {
            value: Some(found.take_value()?),
            reason: found.reason.into(),
            variant: found.variant,
            metadata: Some(found.metadata),
        }))
    }

    type EventStreamStream = BoxStream<'static, Result<EventStreamResponse, Status>>;

    async fn event_stream(
        &self,
        request: Request<EventStreamRequest>,
    ) -> Result<Response<Self::EventStreamStream>, Status> {
        let (head, _) = split(request);
        // Pages have no cache, and evaluate all flags again after each event.
        let events = events(self.source.follow(&head, None).await?, !is_page(&head));
        let messages = events.map(|event| {
            let event = event?;
            Ok(EventStreamResponse { r#type: event.kind.into(), data: event.data })
        });
        Ok(Response::new(messages.boxed()))
    }
}
