//! The interval of heartbeats in streams of HTTP. [`meridian_http::HeartbeatTimer`] sends them.
//!
//! Clients give up a stream after three times the interval that the response confirms. Each heartbeat is a packet, and packets are all
//! that idle programs cost. So a member with many connections sends as few as it can while clients still notice within five seconds
//! that it is frozen:
//!
//! | connections | confirmed | sent every | clients give up after |
//! |---|---|---|---|
//! | few | 1 s | 1 s | 3 s |
//! | many | 1.5 s | 3 s | 4.5 s |

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::Response;
use meridian_http::{HEARTBEAT_INTERVAL, Heartbeat, confirm_heartbeat};
use meridian_member::metrics;

/// The heartbeats of so many connections need about 0.2 % of a core.
const FEW_CONNECTIONS: i64 = 200;
/// The shortest interval that a member with more connections confirms.
const CROWDED_INTERVAL: Duration = Duration::from_millis(1_500);

/// Adds heartbeats to a stream, and confirms their interval if the client has requested one.
pub fn add(response: &mut Response<Body>, text: Bytes, requested: Option<Duration>) {
    let (confirmed, interval) =
        intervals(requested.unwrap_or(HEARTBEAT_INTERVAL), metrics::CONNECTIONS.get());
    confirm_heartbeat(response.headers_mut(), requested.and(Some(confirmed)));
    response.extensions_mut().insert(Heartbeat { text, interval });
}

/// The interval to confirm, and the one at which to send.
fn intervals(requested: Duration, connections: i64) -> (Duration, Duration) {
    if connections > FEW_CONNECTIONS && requested < CROWDED_INTERVAL {
        (CROWDED_INTERVAL, CROWDED_INTERVAL * 2)
    } else {
        (requested, requested)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_of_a_crowded_member_notice_its_silence_within_five_seconds() {
        let second = Duration::from_secs(1);
        assert_eq!(intervals(second, FEW_CONNECTIONS), (second, second));
        assert_eq!(intervals(second * 2, 10_000), (second * 2, second * 2));
        let (confirmed, sent) = intervals(second, 10_000);
        let patience = confirmed * 3;
        assert!(sent > second * 2 && sent + second < patience && patience < second * 5);
    }
}
