//! A gRPC client that writes the frames of HTTP/2 itself, for loads of several times what members can answer.
//!
//! With h2, a call costs the generator a third of what a put costs three members, so it could not offer three times their capacity.
//! This client never blocks and needs no tasks. It sends headers as other clients do: once in full, and then as indexes into the table of
//! HPACK. It does not decode headers: a response with a message is an answer, and one without is an error.

use std::collections::HashSet;
use std::io::{self, Read, Write};
use std::net::TcpStream;

use bytes::{Buf as _, BufMut as _, BytesMut};
use prost::Message;

use crate::access::{self, Access};
use crate::error::BenchError;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GO_AWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
/// The flag of the last frame of a stream, and that of an acknowledgement.
const END: u8 = 1;
const END_OF_HEADERS: u8 = 4;
const CANCEL: u32 = 8;
const HEAD_BYTES: usize = 9;
const FIRST_WINDOW: usize = 65_535;
/// The flow control window for responses, large enough that the server never waits for it.
const WINDOW: u32 = 1 << 30;

/// A connection with or without TLS.
trait Socket: Read + Write {}

impl<T: Read + Write> Socket for T {}

fn open(address: &str, access: &Access) -> Result<Box<dyn Socket>, BenchError> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    let Some(tls) = access.tls("h2")? else {
        socket.set_nonblocking(true)?;
        return Ok(Box::new(socket));
    };

    let mut session =
        rustls::ClientConnection::new(tls, access::member_name()).map_err(io::Error::other)?;
    session.complete_io(&mut socket)?;
    socket.set_nonblocking(true)?;
    Ok(Box::new(rustls::StreamOwned::new(session, socket)))
}

/// A connection for calls of one method.
pub struct FrameConnection {
    socket: Box<dyn Socket>,
    /// The headers of the next call.
    headers: Vec<u8>,
    /// The same as indexes.
    indexed: Vec<u8>,
    unsent: BytesMut,
    received: BytesMut,
    next_stream: u32,
    /// The bytes of messages that the server accepts now.
    window: usize,
    /// The open calls whose responses have a message.
    answered: HashSet<u32>,
}

impl FrameConnection {
    /// Connects to a URL like `http://127.0.0.1:2379`.
    pub fn connect(
        url: &str,
        access: &Access,
        path: &str,
        metadata: &[(&str, &str)],
    ) -> Result<Self, BenchError> {
        let address = access::address(url);
        let socket = open(address, access)?;

        // `POST` and `http` are in the static table. The dynamic one begins at 62, with its newest entry.
        let (mut headers, mut indexed) = (vec![0x83, 0x86], vec![0x83, 0x86]);
        let grpc = [("content-type", "application/grpc"), ("te", "trailers")];
        let mut fields =
            [&[(":path", path), (":authority", address)][..], &grpc, metadata].concat();
        fields.extend(access.token.as_deref().map(|token| ("token", token)));
        for (at, (name, value)) in fields.iter().enumerate() {
            headers.push(0x40);
            for text in [name, value] {
                put_header_text(&mut headers, text);
            }
            indexed.push(0x80 | (61 + fields.len() - at) as u8);
        }
        let mut connection = Self {
            socket,
            headers,
            indexed,
            unsent: BytesMut::from(&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..]),
            received: BytesMut::new(),
            next_stream: 1,
            window: FIRST_WINDOW,
            answered: HashSet::new(),
        };
        let stream_window = [&[0, 4][..], &WINDOW.to_be_bytes()].concat();
        put_frame(&mut connection.unsent, SETTINGS, 0, 0, &stream_window);
        put_frame(&mut connection.unsent, WINDOW_UPDATE, 0, 0, &WINDOW.to_be_bytes());
        Ok(connection)
    }

    /// Begins a call with a message that fits into one frame. Returns its stream, or `None` while the server accepts no more.
    pub fn call(&mut self, message: &impl Message) -> Option<u32> {
        let length = message.encoded_len();
        let body = [&[0][..], &(length as u32).to_be_bytes(), &message.encode_to_vec()].concat();
        self.window = self.window.checked_sub(body.len())?;
        let stream = self.next_stream;
        self.next_stream += 2;
        put_frame(&mut self.unsent, HEADERS, END_OF_HEADERS, stream, &self.headers);
        put_frame(&mut self.unsent, DATA, END, stream, &body);
        self.headers.clone_from(&self.indexed);
        Some(stream)
    }

    /// Tells the server that the caller has left.
    pub fn cancel(&mut self, stream: u32) {
        self.answered.remove(&stream);
        put_frame(&mut self.unsent, RESET, 0, stream, &CANCEL.to_be_bytes());
    }

    /// Sends and receives what is possible now. `ended` gets each call that has ended, and whether it was answered.
    pub fn exchange(&mut self, mut ended: impl FnMut(u32, bool)) -> Result<(), BenchError> {
        while !self.unsent.is_empty()
            && let Some(sent) = unless_blocked(self.socket.write(&self.unsent))?
        {
            self.unsent.advance(sent);
        }
        let mut part = [0; 16 << 10];
        while let Some(length) = unless_blocked(self.socket.read(&mut part))? {
            if length == 0 {
                return Err(BenchError::new("the member closed the connection"));
            }
            self.received.extend_from_slice(part.get(..length).unwrap_or_default());
            self.read_frames(&mut ended)?;
        }
        Ok(())
    }

    fn read_frames(&mut self, ended: &mut impl FnMut(u32, bool)) -> Result<(), BenchError> {
        let mut data_bytes = 0;
        while let Some(mut head) = self.received.get(..HEAD_BYTES) {
            let length = head.get_uint(3) as usize;
            let (kind, flags, stream) = (head.get_u8(), head.get_u8(), head.get_u32());
            let Some(mut payload) = self.received.get(HEAD_BYTES..HEAD_BYTES + length) else {
                break;
            };
            match (kind, flags & END != 0) {
                (DATA, _) => {
                    data_bytes += length as u32;
                    self.answered.insert(stream);
                }
                (HEADERS, true) => ended(stream, self.answered.remove(&stream)),
                (SETTINGS, false) => put_frame(&mut self.unsent, SETTINGS, END, 0, &[]),
                (PING, false) => put_frame(&mut self.unsent, PING, END, 0, payload),
                (WINDOW_UPDATE, _) if stream == 0 => {
                    self.window += payload.try_get_u32().unwrap_or(0) as usize;
                }
                (GO_AWAY, _) => {
                    let why = String::from_utf8_lossy(payload.get(8..).unwrap_or_default());
                    return Err(BenchError::new(format!("the member ends the connection: {why}")));
                }
                _ => {}
            }
            self.received.advance(HEAD_BYTES + length);
        }
        if data_bytes > 0 {
            put_frame(&mut self.unsent, WINDOW_UPDATE, 0, 0, &data_bytes.to_be_bytes());
        }
        Ok(())
    }
}

/// Adds a name or a value to a block of headers, without Huffman's code (RFC 7541, section 5.2).
pub fn put_header_text(block: &mut Vec<u8>, text: &str) {
    const PREFIX_MAX: usize = 127;
    block.push(text.len().min(PREFIX_MAX) as u8);
    if let Some(rest) = text.len().checked_sub(PREFIX_MAX) {
        prost::encoding::encode_varint(rest as u64, block);
    }
    block.extend(text.as_bytes());
}

fn put_frame(to: &mut BytesMut, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    to.put_uint(payload.len() as u64, 3);
    to.put_slice(&[kind, flags]);
    to.put_u32(stream);
    to.put_slice(payload);
}

fn unless_blocked(result: io::Result<usize>) -> io::Result<Option<usize>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        other => other.map(Some),
    }
}
