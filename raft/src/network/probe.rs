//! A request that shows whether large messages reach a member, and return from it.
//!
//! Heartbeats and handshakes fit into one small packet. So they still pass a link that drops large
//! packets, such as a tunnel with a wrong MTU, while entries do not.

use std::io;

use bytes::Bytes;
use futures::StreamExt as _;
use meridian_record::peer::{self, envelope::Body};
use prost::Message as _;

use crate::network::dial::Dialled;
use crate::network::{frame, progress};

/// More than the largest packet of an Ethernet, and about what TCP sends in its first round trip.
static PADDING: [u8; 12 * 1024] = [0; _];

pub fn request() -> Body {
    Body::Probe(peer::Probe { padding: Bytes::from_static(&PADDING) })
}

/// Probes a new connection. Any response counts: earlier versions refuse the request, but only
/// after all of it has arrived.
pub async fn over(mut dialled: Dialled) -> io::Result<()> {
    let mut bytes = frame::encode(&peer::Envelope { id: 1, body: Some(request()) })?;
    progress::write(&mut dialled.writer, &mut bytes).await?;

    while let Some(frame) = dialled.frames.next().await {
        if peer::Envelope::decode(frame?).map_err(io::Error::other)?.body.is_some() {
            return Ok(());
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}
