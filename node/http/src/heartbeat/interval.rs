//! The header by which a client and a server agree on the interval of heartbeats.

use std::time::Duration;

use http::{HeaderMap, HeaderValue};

use crate::lookup::find_header;

/// Proxies commonly close connections that are idle for a minute, some after 30 seconds.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

/// Asks for a shorter interval of heartbeats, in milliseconds. The response has the interval in use.
pub const HEARTBEAT_HEADER: &str = "meridian-heartbeat-ms";

/// Each heartbeat costs a packet for each stream.
const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The interval of heartbeats that a request asks for, within the limits.
pub fn requested_heartbeat(headers: &HeaderMap) -> Option<Duration> {
    let ms = find_header(headers, HEARTBEAT_HEADER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_millis(ms).clamp(HEARTBEAT_INTERVAL_MIN, HEARTBEAT_INTERVAL))
}

/// Tells the client after how much silence it can give up its stream.
pub fn confirm_heartbeat(headers: &mut HeaderMap, requested: Option<Duration>) {
    if let Some(interval) = requested {
        headers.insert(HEARTBEAT_HEADER, HeaderValue::from(interval.as_millis() as u64));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn heartbeats_are_as_frequent_as_requested_within_limits() {
        for (requested, confirmed) in
            [("2000", Some("2000")), ("1", Some("1000")), ("99999", Some("15000")), ("soon", None)]
        {
            let (mut request, mut response) = (HeaderMap::new(), HeaderMap::new());
            request.insert(HEARTBEAT_HEADER, HeaderValue::from_static(requested));
            confirm_heartbeat(&mut response, requested_heartbeat(&request));
            let found = response.get(HEARTBEAT_HEADER).map(|value| value.to_str().unwrap());
            assert_eq!(found, confirmed, "{requested}");
        }
    }
}
