//! How the methods of [`Client`] call a service.
//!
//! A new method takes and returns the messages of the API, and is one line of [`calls!`]. Methods
//! with other types convert them around [`Client::call`] or [`Client::change`]. Only encoding and
//! decoding are compiled for each method.

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_api::rpc::method::{self, EncodedRequest, HasRevision, Unary};
use prost::Message;

use super::{Answered, Call, Client};
use crate::error::Result;

impl Client {
    /// Calls a method, with as many attempts as `call` allows.
    pub(crate) async fn call<Q: Message, A: Message + Default>(
        &self,
        call: Call,
        request: Q,
        method: Unary<Q, A>,
    ) -> Result<A> {
        self.call_encoded(&call, method.encode(request)).await?.decode(&call, &method)
    }

    /// Like [`Client::call`]. Also keeps the revision for [`Client::last_revision`].
    pub(crate) async fn change<Q: Message, A: Message + Default + HasRevision>(
        &self,
        call: Call,
        request: Q,
        method: Unary<Q, A>,
    ) -> Result<A> {
        let answer = self.call_encoded(&call, method.encode(request)).await?;
        let answer = answer.decode(&call, &method)?;
        self.record_change(answer.revision());
        Ok(answer)
    }

    /// The part of a call that is the same for all methods.
    pub(crate) fn call_encoded(
        &self,
        call: &Call,
        request: EncodedRequest,
    ) -> BoxFuture<'_, Result<Answered<Bytes>>> {
        Box::pin(self.call_with(call.clone(), request, method::send))
    }
}

impl Answered<Bytes> {
    pub(crate) fn decode<Q: Message, A: Message + Default>(
        self,
        call: &Call,
        method: &Unary<Q, A>,
    ) -> Result<A> {
        // The member has answered, so a write may have taken effect.
        let maybe_applied = call.effect.is_write();
        method
            .decode(self.message)
            .map_err(|status| call.error(status, &self.member, maybe_applied))
    }
}

/// Declares methods of `Client`: request, response, method of the API, constructor of [`Call`], and
/// the name of the operation in errors.
macro_rules! calls {
    ($($(#[$doc:meta])* $name:ident($request:ident) -> $response:ident = $service:ident::$method:ident $effect:ident $what:literal;)+) => {
        impl Client {$(
            $(#[$doc])*
            pub async fn $name(&self, request: api::$request) -> Result<api::$response> {
                calls!(@$effect)(self, Call::$effect($what), request, $service::$method).await
            }
        )+}
    };
    (@write) => { Client::change };
    (@planned_write) => { Client::change };
    (@$effect:ident) => { Client::call };
}
pub(crate) use calls;
