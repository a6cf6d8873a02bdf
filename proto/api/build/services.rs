//! Generates servers and clients that use `src/rpc`. The traits that a server implements are those of tonic.

use std::fmt::Write as _;

use prost_build::{Comments, Method, Service, ServiceGenerator};
use protox::prost_reflect::MethodDescriptor;

/// The package of Meridian's own services. Only their clients use `src/rpc`: programs know those of etcd as tonic's.
pub const PACKAGE: &str = "meridian.v1";

/// Generates the code of services.
pub enum Services {
    /// Servers and clients.
    All,
    /// Only clients, for the services with streams. A client for keys calls other methods by their constants.
    Keys,
}

impl ServiceGenerator for Services {
    fn generate(&mut self, service: Service, code: &mut String) {
        code.push_str(&super::methods::constants(&service));
        let receives_streams = service.methods.iter().any(|m| m.client_streaming);
        let tonic = tonic_prost_build::configure();
        match self {
            Self::Keys if receives_streams => code.push_str(&client(&service)),
            Self::Keys => {}
            Self::All if receives_streams => tonic.service_generator().generate(service, code),
            Self::All => {
                code.push_str(&server(&service));
                if service.package == PACKAGE {
                    code.push_str(&client(&service));
                } else {
                    tonic.build_server(false).service_generator().generate(service, code);
                }
            }
        }
    }
}

/// The elements of `rpc::METHODS`.
pub fn method_list(methods: &[MethodDescriptor]) -> String {
    let mut list = String::from("&[\n");
    for method in methods {
        let kind = match (method.is_client_streaming(), method.is_server_streaming()) {
            (false, false) => "Unary",
            (false, true) => "ServerStream",
            (true, false) => "ClientStream",
            (true, true) => "BidirectionalStream",
        };
        let (service, name) = (method.parent_service().full_name(), method.name());
        let _ = writeln!(
            list,
            "MethodName {{ service: {service:?}, name: {name:?}, kind: MethodKind::{kind} }},"
        );
    }
    list + "]"
}

fn full_name(service: &Service) -> String {
    format!("{}.{}", service.package, service.proto_name)
}

fn server(service: &Service) -> String {
    let (name, module) = (&service.name, snake_case(&service.name));
    let (mut declarations, mut methods) = (String::new(), String::new());
    for method in &service.methods {
        declarations.push_str(&declaration(method));
        let (path, kind) = (path(service, method), kind(method));
        let call = &method.name;
        let _ = writeln!(
            methods,
            "{path:?} => Method::{kind}(move |request| async move {{ service.{call}(request).await }}),"
        );
    }
    let comment = comment(&service.comments);
    let full_name = full_name(service);
    format!(
        "
        /// The server of `{name}`.
        pub mod {module}_server {{
            use crate::rpc::server::{{self, Method, Server}};

            {comment}
            #[tonic::async_trait]
            pub trait {name}: Send + Sync + 'static {{
                {declarations}
            }}

            /// Serves an implementation of [`{name}`].
            pub type {name}Server<T> = Server<Methods, T>;

            /// The methods of [`{name}`].
            pub struct Methods;

            impl<T: {name}> server::Service<T> for Methods {{
                const NAME: &'static str = {full_name:?};

                fn method(service: std::sync::Arc<T>, path: &str) -> Option<Method> {{
                    Some(match path {{
                        {methods}
                        _ => return None,
                    }})
                }}
            }}
        }}
        "
    )
}

/// The declaration of a method in the trait of its service.
fn declaration(method: &Method) -> String {
    let (name, comment) = (&method.name, comment(&method.comments));
    let (request, response) = (&method.input_type, &method.output_type);
    let (stream, response) = if method.server_streaming {
        let stream = format!("{}Stream", method.proto_name);
        let declared = format!(
            "/// The stream of `{name}`.
            type {stream}: tonic::codegen::tokio_stream::Stream<Item = Result<super::{response}, tonic::Status>>
                + Send + 'static;"
        );
        (declared, format!("Self::{stream}"))
    } else {
        (String::new(), format!("super::{response}"))
    };
    format!(
        "
        {stream}
        {comment}
        async fn {name}(&self, request: tonic::Request<super::{request}>)
            -> Result<tonic::Response<{response}>, tonic::Status>;
        "
    )
}

fn client(service: &Service) -> String {
    let (name, module) = (&service.name, snake_case(&service.name));
    let mut methods = String::new();
    for method in &service.methods {
        let (path, kind) = (path(service, method), kind(method));
        let (call, comment) = (&method.name, comment(&method.comments));
        let (request, response) = (&method.input_type, &method.output_type);
        let (request, conversion) = if method.client_streaming {
            (format!("IntoStreamingRequest<Message = super::{request}>"), "into_streaming_request")
        } else {
            (format!("IntoRequest<super::{request}>"), "into_request")
        };
        let response = if method.server_streaming {
            format!("tonic::Streaming<super::{response}>")
        } else {
            format!("super::{response}")
        };
        let _ = writeln!(
            methods,
            "
            {comment}
            pub async fn {call}(&mut self, request: impl tonic::{request})
                -> Result<tonic::Response<{response}>, tonic::Status>
            {{
                self.0.{kind}({path:?}, request.{conversion}()).await
            }}
            "
        );
    }
    let comment = comment(&service.comments);
    format!(
        "
        /// The client of `{name}`.
        pub mod {module}_client {{
            use crate::rpc::client::Client;

            {comment}
            #[derive(Clone, Debug)]
            pub struct {name}Client(Client);

            impl {name}Client {{
                /// A client of the member at the other end of a channel.
                pub fn new(channel: impl Into<crate::rpc::Channel>) -> Self {{
                    Self(Client::new(channel))
                }}

                /// Sets the maximum size of a response, in bytes. The default is 4 MiB.
                #[must_use]
                pub fn max_decoding_message_size(self, limit: usize) -> Self {{
                    Self(self.0.max_decoding_message_size(limit))
                }}

                {methods}
            }}
        }}
        "
    )
}

/// The function of `src/rpc` for methods of this kind.
fn kind(method: &Method) -> &'static str {
    match (method.client_streaming, method.server_streaming) {
        (true, _) => "streaming",
        (false, true) => "server_streaming",
        (false, false) => "unary",
    }
}

pub fn path(service: &Service, method: &Method) -> String {
    format!("/{}/{}", full_name(service), method.proto_name)
}

fn comment(comments: &Comments) -> String {
    let mut text = String::new();
    for line in &comments.leading {
        let _ = writeln!(text, "///{line}");
    }
    text
}

/// The name of a module, field or function for the name of a type or field, as in the code of prost.
pub fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    snake
}
