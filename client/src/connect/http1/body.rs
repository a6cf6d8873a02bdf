//! The body of a response that has passed HTTP/1, where proxies drop trailers and nobody can ping.
//!
//! Beside the messages of gRPC, it has frames with the flag [`CONTROL`]. An empty one is a heartbeat.
//! The last one has the trailers, as in gRPC-Web.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::{HeaderMap, HeaderName};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use tonic::body::Body;
use tonic::codegen::StdError;

/// A frame begins with one byte of flags and four of length.
const PREFIX_BYTES: usize = 5;
const CONTROL: u8 = 0x80;
const TRAILERS_BYTES_MAX: usize = 1 << 20;
/// Three intervals of heartbeats.
const SILENCE_MAX: Duration = Duration::from_millis(4_500);

/// Converts the body to that of plain gRPC.
pub(super) fn with_trailers(body: Body) -> Body {
    let frames = futures::stream::try_unfold(Some((body, Decoder::default())), async |open| {
        let Some((mut body, mut decoder)) = open else { return Ok::<_, StdError>(None) };
        loop {
            if let Some(frame) = decoder.next()? {
                let open = frame.is_data().then_some((body, decoder));
                return Ok(Some((frame, open)));
            }
            let received = tokio::time::timeout(SILENCE_MAX, body.frame()).await;
            let received = received.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?;
            let frame = received.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))??;
            decoder.buffer.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    });
    Body::new(StreamBody::new(futures::StreamExt::fuse(frames)))
}

#[derive(Default)]
struct Decoder {
    buffer: BytesMut,
    /// The rest of the current message. It is passed on in pieces, so that tonic's limit applies.
    message_bytes: usize,
}

impl Decoder {
    /// `None` if more bytes are needed.
    fn next(&mut self) -> Result<Option<Frame<Bytes>>, StdError> {
        while self.message_bytes == 0 {
            let Some(&[flags, a, b, c, d]) = self.buffer.first_chunk() else { return Ok(None) };
            let length = PREFIX_BYTES + u32::from_be_bytes([a, b, c, d]) as usize;
            if flags != CONTROL {
                self.message_bytes = length;
            } else if length > TRAILERS_BYTES_MAX {
                return Err("the trailers of the response are too large".into());
            } else if length > self.buffer.len() {
                return Ok(None);
            } else {
                let text = self.buffer.split_to(length).split_off(PREFIX_BYTES);
                if !text.is_empty() {
                    return Ok(Some(Frame::trailers(parse_trailers(&text)?)));
                }
            }
        }

        let piece = self.buffer.split_to(self.message_bytes.min(self.buffer.len()));
        self.message_bytes -= piece.len();
        Ok((!piece.is_empty()).then(|| Frame::data(piece.freeze())))
    }
}

fn parse_trailers(text: &[u8]) -> Result<HeaderMap, StdError> {
    let mut trailers = HeaderMap::new();
    for line in String::from_utf8_lossy(text).lines() {
        let (name, value) = line.split_once(':').ok_or("a trailer of the response has no value")?;
        trailers.try_append(name.parse::<HeaderName>()?, value.parse()?)?;
    }
    Ok(trailers)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// A message whose content looks like a heartbeat.
    const MESSAGE: &[u8] = b"\0\0\0\0\x05\x80\0\0\0\0";

    fn in_pieces(bytes: &[u8], size: usize) -> Body {
        let pieces =
            bytes.chunks(size).map(|it| Ok::<_, StdError>(Frame::data(Bytes::from(it.to_vec()))));
        with_trailers(Body::new(StreamBody::new(futures::stream::iter(pieces.collect::<Vec<_>>()))))
    }

    #[tokio::test]
    async fn pieces_of_any_size_give_the_same_response_and_a_cut_one_fails() {
        let sent = [MESSAGE, b"\x80\0\0\0\0", MESSAGE, b"\x80\0\0\0\x0fgrpc-status:7\r\n"].concat();
        for size in 1..sent.len() {
            let received = in_pieces(&sent, size).collect().await.unwrap();
            assert_eq!(received.trailers().unwrap()["grpc-status"], "7");
            assert_eq!(received.to_bytes(), MESSAGE.repeat(2));
            assert!(in_pieces(sent.split_at(size).0, 3).collect().await.is_err());
        }
    }
}
