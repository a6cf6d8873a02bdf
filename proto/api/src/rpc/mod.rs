//! gRPC services and clients whose machinery is compiled once.
//!
//! The code that tonic generates instantiates its codecs, streams and bodies for every method. With two hundred methods,
//! that was a third of the machine code of the server and of the command line. Here tonic sees the same types for all of
//! them: the bytes of a received message, and an [`Outgoing`] message of any type. Only the conversion depends on the
//! method.
//!
//! `build/services.rs` generates the code that uses this module. tonic generates the servers that receive streams, and
//! the clients of etcd's services. Without the feature `full`, tonic generates nothing.

mod channel;
pub mod client;
pub mod method;
#[cfg(feature = "full")]
pub mod server;
#[cfg(feature = "full")]
mod unary;

#[cfg(test)]
mod tests;

use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

pub use self::channel::{Channel, Fallback};

/// All methods of all services. The [descriptors](crate::DESCRIPTORS) have them too, but need several MB of memory.
pub const METHODS: &[MethodName] = include!(concat!(env!("GENERATED"), "/methods.rs"));

/// A method of a service.
#[derive(Clone, Copy, Debug)]
pub struct MethodName {
    /// The name of the service with its package.
    pub service: &'static str,
    pub name: &'static str,
    pub kind: MethodKind,
}

/// Who sends a stream of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MethodKind {
    Unary,
    ServerStream,
    ClientStream,
    BidirectionalStream,
}

/// The initial size of the buffer of a call. A stream that waits for changes keeps it until its next message, so tonic's default of 8 KiB
/// would be a large part of the memory of many streams. Larger messages get a buffer of their size.
const BUFFER_BYTES: usize = 512;
/// Messages are collected up to this size and sent together.
const SENT_BYTES: usize = 4 << 10;

fn buffer_settings() -> BufferSettings {
    BufferSettings::new(BUFFER_BYTES, SENT_BYTES)
}

/// The size of the prefix of a message: one byte for its compression, four for its length.
const PREFIX_BYTES: usize = 5;

/// An encoded message of any type, after its prefix.
#[derive(Clone)]
pub struct Outgoing(Bytes);

impl Outgoing {
    #[expect(clippy::needless_pass_by_value, reason = "it is the argument of `map`")]
    fn new(message: impl Message) -> Self {
        let length = message.encoded_len();
        let mut framed = Vec::with_capacity(PREFIX_BYTES + length);
        framed.put_u8(0);
        // A longer message is rejected before it is sent.
        framed.put_u32(length as u32);
        message.encode_raw(&mut framed);
        Self(framed.into())
    }

    /// The message without its prefix.
    fn encoded(&self) -> &[u8] {
        self.0.get(PREFIX_BYTES..).unwrap_or_default()
    }
}

/// Sends any message and receives bytes.
#[derive(Clone, Copy, Debug, Default)]
struct AnyMessage;

impl Codec for AnyMessage {
    type Encode = Outgoing;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for AnyMessage {
    type Item = Outgoing;
    type Error = Status;

    fn encode(&mut self, message: Outgoing, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(message.encoded());
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffer_settings()
    }
}

impl Decoder for AnyMessage {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffer_settings()
    }
}

fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, Status> {
    M::decode(bytes).map_err(|error| Status::internal(error.to_string()))
}
