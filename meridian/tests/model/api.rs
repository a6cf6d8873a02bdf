//! Calls any gRPC method by its name, with messages as JSON.
//!
//! Names are short: `Change.Approve` is `meridian.v1.ChangeService/Approve`. Fields of bytes are text instead of Base64, so that
//! scripts are readable and the oracle can search responses.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use prost_reflect::{
    DeserializeOptions, DynamicMessage, Kind, MessageDescriptor, MethodDescriptor, SerializeOptions,
};
use serde_json::Value;
use tokio::runtime::Runtime;
use tonic::Status;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::{Channel, Endpoint};

/// A member that does not answer for this long is broken.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// Some streams have nothing to say.
const STREAM_TIMEOUT: Duration = Duration::from_secs(2);

/// All methods of all services, by their short names.
pub static METHODS: LazyLock<BTreeMap<String, MethodDescriptor>> = LazyLock::new(|| {
    let services = meridian_proto::descriptors().services();
    let methods = services.flat_map(|service| service.methods().collect::<Vec<_>>());
    methods.map(|method| (short_name(&path(&method)), method)).collect()
});

/// The response, of a stream the first one; or the text of the error.
pub type Answer = Result<Value, String>;

/// A connection to a member.
pub struct Api {
    runtime: Runtime,
    channel: Channel,
}

impl Api {
    pub fn connect(url: &str) -> Self {
        Self::to(&Endpoint::from_shared(url.to_owned()).unwrap())
    }

    pub fn to(endpoint: &Endpoint) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let channel = runtime.block_on(endpoint.connect()).unwrap();
        Self { runtime, channel }
    }

    pub fn call(&self, headers: &[(&'static str, &str)], method: &str, request: &Value) -> Answer {
        let descriptor = METHODS.get(method).unwrap_or_else(|| panic!("no method {method}"));
        // A client stream, also for methods that expect one message.
        let messages = tokio_stream::iter([encode(&descriptor.input(), request)]);
        let mut request = tonic::Request::new(messages);
        for (name, value) in headers.iter().filter(|(_, value)| !value.is_empty()) {
            request.metadata_mut().insert(*name, value.parse().unwrap());
        }
        let call = async {
            let mut grpc = Grpc::new(self.channel.clone());
            grpc.ready().await.unwrap();
            let path = format!("/{}", path(descriptor)).parse().unwrap();
            let answers = grpc.streaming(request, path, Reflection(descriptor.output())).await?;
            let mut answers = answers.into_inner();
            let first = answers.message().await?;
            if !descriptor.is_server_streaming() {
                // Otherwise the stream is reset, and members close connections with many resets.
                answers.trailers().await?;
            }
            Ok::<_, Status>(first)
        };
        let is_stream = descriptor.is_server_streaming();
        let limit = if is_stream { STREAM_TIMEOUT } else { TIMEOUT };
        match self.runtime.block_on(async { tokio::time::timeout(limit, call).await }) {
            Ok(Ok(Some(message))) => Ok(decode(&descriptor.output(), &message)),
            Ok(Err(status)) => Err(status.message().to_owned()),
            Ok(Ok(None)) | Err(_) if is_stream => Err("no response".into()),
            Ok(Ok(None)) | Err(_) => panic!("{method} has no response"),
        }
    }
}

fn path(method: &MethodDescriptor) -> String {
    format!("{}/{}", method.parent_service().full_name(), method.name())
}

/// The short name of a method such as `meridian.v1.ChangeService/Approve`.
pub fn short_name(path: &str) -> String {
    match path.strip_prefix("meridian.v1.") {
        Some(own) => own.replace("Service/", "."),
        None => path.trim_start_matches("etcdserverpb.").replace('/', "."),
    }
}

/// The elements of a list; none if it is absent.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A text; empty if it is absent.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A number; zero if it is absent.
pub fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_default()
}

fn encode(of: &MessageDescriptor, request: &Value) -> DynamicMessage {
    let message =
        DynamicMessage::deserialize(of.clone(), with_bytes_as_base64(of, request.clone()));
    message.unwrap_or_else(|error| panic!("{request} is no {}: {error}", of.name()))
}

fn decode(of: &MessageDescriptor, message: &DynamicMessage) -> Value {
    let options =
        SerializeOptions::new().use_proto_field_name(true).stringify_64_bit_integers(false);
    let value = message.serialize_with_options(serde_json::value::Serializer, &options);
    with_bytes_as_text(of, value.unwrap())
}

/// Gives the response of an HTTP route the form of that of its method. One with a form of its own stays as it is.
pub fn response_of(method: &str, response: Value) -> Value {
    let (of, options) = (METHODS[method].output(), DeserializeOptions::new());
    let options = options.deny_unknown_fields(false);
    let message = DynamicMessage::deserialize_with_options(of.clone(), &response, &options);
    message.map_or(response, |message| decode(&of, &message))
}

/// Converts a message to the standard JSON form.
pub fn with_bytes_as_base64(of: &MessageDescriptor, mut message: Value) -> Value {
    convert_bytes(of, &mut message, |text| STANDARD.encode(text));
    message
}

/// Converts a message from the standard JSON form, in which bytes are Base64.
pub fn with_bytes_as_text(of: &MessageDescriptor, mut message: Value) -> Value {
    convert_bytes(of, &mut message, |text| {
        String::from_utf8_lossy(&STANDARD.decode(text).unwrap()).into_owned()
    });
    message
}

fn convert_bytes(of: &MessageDescriptor, message: &mut Value, convert: fn(&str) -> String) {
    // These have a JSON form of their own.
    if of.package_name() == "google.protobuf" {
        return;
    }
    for (name, value) in message.as_object_mut().into_iter().flatten() {
        let field = of.get_field_by_name(name).or_else(|| of.get_field_by_json_name(name));
        let Some(field) = field.filter(|field| !field.is_map()) else { continue };
        let elements = match value {
            Value::Array(elements) => elements.as_mut_slice(),
            single => std::slice::from_mut(single),
        };
        for element in elements {
            match field.kind() {
                Kind::Bytes => *element = convert(text(element)).into(),
                Kind::Message(inner) => convert_bytes(&inner, element, convert),
                _ => {}
            }
        }
    }
}

/// A codec for messages that are known by their descriptors. It has that of the responses.
#[derive(Clone)]
struct Reflection(MessageDescriptor);

impl Codec for Reflection {
    type Encode = DynamicMessage;
    type Decode = DynamicMessage;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        self.clone()
    }

    fn decoder(&mut self) -> Self {
        self.clone()
    }
}

impl Encoder for Reflection {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, item: DynamicMessage, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        item.encode(to).unwrap();
        Ok(())
    }
}

impl Decoder for Reflection {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        Ok(Some(DynamicMessage::decode(self.0.clone(), from).unwrap()))
    }
}
