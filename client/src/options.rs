//! Client options and their defaults.

use std::time::Duration;

use crate::retry::Policy;

/// Options of a [`Client`](crate::Client). Start from the default and set what differs:
///
/// ```
/// use meridian_client::{Options, Prefer};
/// let options = Options { tenant: Some("team-a".into()), prefer: Prefer::Nearest, ..Options::default() };
/// assert_eq!(options.connections, 4);
/// ```
#[derive(Clone, Debug)]
pub struct Options {
    /// The tenant of all requests. `None` leaves it to the credentials. etcd ignores this option.
    pub tenant: Option<String>,
    /// CA certificate and client certificate. Without a CA certificate, the authorities of the system are trusted.
    pub tls: Option<Tls>,
    /// An authentication token, sent as the metadata `token`.
    pub token: Option<String>,
    /// Whether ranges and watches return only the keys that the caller may read. If false, Meridian rejects a range
    /// that contains other keys. etcd ignores this option.
    pub filtered: bool,
    /// The caller's name for servers without authentication, for development. Servers with authentication reject a name
    /// that differs from the authenticated caller. etcd ignores this option.
    pub acting_as: Option<String>,
    /// The name of this program in the `user-agent` header, in front of the client's own name.
    pub user_agent: Option<String>,
    /// Number of connections to each endpoint, opened on demand. Several connections use more CPU
    /// cores on both sides. For each of them, the client has up to 96 calls in flight; others wait.
    pub connections: usize,
    /// Time limit for opening a connection.
    pub connect_timeout: Duration,
    /// Time limit for a call, including all attempts. For calls that wait or stream (locks, elections, watches,
    /// snapshots) it only limits the start.
    pub timeout: Duration,
    /// Time limit for one attempt of a call that can be repeated. After it, the client tries another member.
    pub attempt_timeout: Duration,
    /// Number of attempts and the pauses between them.
    pub retry: Policy,
    /// Whether writes carry request ids. With them, Meridian applies a repeated write at most once.
    pub request_ids: bool,
    /// How to choose the member for a request.
    pub prefer: Prefer,
    /// Interval of the probes that determine the health, latency and leader of the members. `None` disables probes;
    /// then [`Prefer::Leader`] does not know the leader, and [`Prefer::Nearest`] only knows the latency of calls.
    /// A client that has hardly made calls for a minute probes healthy members only about every 20 s.
    pub probe_interval: Option<Duration>,
    /// Ping interval of connections with open requests. At least 5 s for etcd, which otherwise closes the connection.
    /// Watches and live values at members of Meridian have their own connections, which are pinged every 3 s and closed after 4.5 s of
    /// silence, unless this is longer than the default.
    pub keepalive_interval: Duration,
    /// Time limit for the answer to a ping. After it, the connection is closed.
    pub keepalive_timeout: Duration,
    /// Number of gRPC streams that carry the watches of this client.
    pub watch_streams: usize,
    /// Number of responses that are buffered for each watch. If the buffer is full, the client closes the watch on the
    /// server and resumes it at its revision when the reader has made room.
    pub watch_buffer: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            tenant: None,
            tls: None,
            token: None,
            acting_as: None,
            filtered: false,
            user_agent: None,
            connections: 4,
            connect_timeout: Duration::from_secs(2),
            timeout: Duration::from_secs(10),
            attempt_timeout: Duration::from_millis(2_500),
            retry: Policy::default(),
            request_ids: true,
            prefer: Prefer::Balanced,
            probe_interval: Some(Duration::from_secs(5)),
            keepalive_interval: Duration::from_secs(6),
            keepalive_timeout: Duration::from_secs(3),
            watch_streams: 4,
            watch_buffer: 16,
        }
    }
}

/// How to choose the member for a request, among the healthy members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Prefer {
    /// The less loaded of two random members, by requests in flight and latency. Up to 96
    /// overlapping calls use the same member, which is chosen again every 50 ms.
    #[default]
    Balanced,
    /// The leader, if known. Saves a network hop for writes and linearizable reads.
    Leader,
    /// The member with the lowest latency.
    Nearest,
}

/// A user name and a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The user name.
    pub user: String,
    /// The password, or a JWT with this user as its subject.
    pub password: String,
}

impl std::fmt::Debug for Login {
    /// Omits the password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Certificates in PEM format.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Tls {
    /// The certificate authorities that sign the server certificates. Empty: those of the system.
    pub ca: Vec<u8>,
    /// The client's certificate chain and private key, for servers that require a client certificate.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
    /// The expected name in the server certificate, if it differs from the host of the endpoint.
    pub server_name: Option<String>,
}

impl std::fmt::Debug for Tls {
    /// Omits the private key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tls")
            .field("ca_bytes", &self.ca.len())
            .field("has_identity", &self.identity.is_some())
            .field("server_name", &self.server_name)
            .finish()
    }
}
