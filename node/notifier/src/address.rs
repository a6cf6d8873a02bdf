//! Hosts to which members connect.

use rustls::pki_types::ServerName;
use tokio::net::TcpStream;

use crate::Failure;

/// A host with its port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// Without brackets.
    pub host: String,
    pub port: u16,
}

impl Address {
    /// Parses `host:port`, with brackets around an IPv6 address.
    pub fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = bare.unwrap_or(host);
        let is_plain = !host.is_empty() && (bare.is_some() || !host.contains(':'));
        let port = port.parse().ok().filter(|port| *port > 0)?;
        let host = host.to_owned();
        is_plain.then_some(Self { host, port })
    }

    pub async fn connect(&self) -> Result<TcpStream, Failure> {
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await;
        let stream = stream.map_err(|error| self.unreachable(&error))?;
        // Requests are written at once, so delaying packets has no benefit.
        let _ = stream.set_nodelay(true);
        Ok(stream)
    }

    pub fn server_name(&self) -> Result<ServerName<'static>, Failure> {
        ServerName::try_from(self.host.clone())
            .map_err(|_| Failure::Setting(format!("{self}: not a host name for TLS")))
    }

    pub fn unreachable(&self, error: &dyn std::fmt::Display) -> Failure {
        Failure::Unreachable { address: self.to_string(), what: error.to_string() }
    }
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_host_and_a_port() {
        for text in ["db.example.com:5432", "10.0.0.1:1", "[::1]:5432"] {
            let parsed = Address::parse(text).map(|address| address.to_string());
            assert_eq!(parsed.as_deref(), Some(text));
        }
        for text in ["", "db", ":1", "db:", "db:0", "db:70000", "::1:5432", "[]:1"] {
            assert_eq!(Address::parse(text), None, "{text}");
        }
    }
}
