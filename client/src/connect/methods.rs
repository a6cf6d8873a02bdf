//! How the methods of [`Client`](crate::Client) call a service.
//!
//! A new method takes and returns the messages of the API, and is one line of [`calls!`]. Methods with other types convert them around
//! [`call!`] or [`change!`].

/// Sends a request to a method: `call!(client, Call::read("alert list"), request, AlertServiceClient.list)`.
macro_rules! call {
    ($client:expr, $call:expr, $request:expr, $service:ident.$method:ident) => {{
        let send = |channel, request| async move {
            $service::new(channel).max_decoding_message_size(usize::MAX).$method(request).await
        };
        $client.call($call, $request, send).await
    }};
}
pub(crate) use call;

/// As [`call!`], for methods whose response has the revision of a change. [`Client::last_revision`](crate::Client::last_revision)
/// returns it.
macro_rules! change {
    ($client:expr, $($arguments:tt)*) => {{
        let answer = $crate::connect::call!($client, $($arguments)*);
        answer.inspect(|answer| $client.record_change(answer.revision))
    }};
}
pub(crate) use change;

/// Declares methods of `Client`: request, response, service, method, constructor of [`Call`](super::Call), and the name of the operation
/// in errors.
macro_rules! calls {
    ($($(#[$doc:meta])* $name:ident($request:ident) -> $response:ident = $service:ident.$method:ident $effect:ident $what:literal;)+) => {
        impl Client {$(
            $(#[$doc])*
            pub async fn $name(&self, request: api::$request) -> Result<api::$response> {
                $crate::connect::calls!(@$effect self, Call::$effect($what), request, $service.$method)
            }
        )+}
    };
    (@write $($arguments:tt)*) => { $crate::connect::change!($($arguments)*) };
    (@planned_write $($arguments:tt)*) => { $crate::connect::change!($($arguments)*) };
    (@$effect:ident $($arguments:tt)*) => { $crate::connect::call!($($arguments)*) };
}
pub(crate) use calls;
