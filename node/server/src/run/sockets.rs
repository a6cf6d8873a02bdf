//! Listening sockets. They are bound before data is loaded, so that a start fails quickly if a port is in use.
//!
//! A name such as `localhost` may resolve to several addresses. The member listens on all of them, because clients may
//! choose any.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::net::SocketAddr;

use futures::future::join_all;
use meridian_data_plane::connection::listen::{Encryption, Socket, UnixFile, pause_after};
use meridian_member::settings::Settings;
use meridian_member::settings::check::{self, Address, ListenAddress};
use tokio::net::{TcpListener, TcpSocket, lookup_host};

use crate::run::Failure;

/// The length of the system's queue of connections that are not accepted yet.
const BACKLOG: u32 = 4096;

/// A listening socket with its URL.
pub struct ListeningSocket<S> {
    /// The index of the URL in the setting.
    pub url: usize,
    pub encryption: Encryption,
    pub socket: S,
}

/// The sockets of all ports of a member.
pub struct Sockets {
    pub clients: Vec<ListeningSocket<Socket>>,
    /// Those of `--listen-client-http-urls`.
    pub http: Vec<ListeningSocket<Socket>>,
    pub flags: Vec<ListeningSocket<Socket>>,
    pub metrics: Vec<ListeningSocket<Socket>>,
    pub peers: Vec<TcpListener>,
}

impl Sockets {
    pub async fn bind(settings: &Settings) -> Result<Self, Failure> {
        let client = &settings.client;
        Ok(Self {
            clients: clients("listen-client-urls", &client.listen_urls).await?,
            http: clients("listen-client-http-urls", &client.listen_http_urls).await?,
            flags: clients("listen-flagd-urls", &settings.flags.listen_urls).await?,
            metrics: clients("listen-metrics-urls", &settings.log.listen_metrics_urls).await?,
            peers: peers(&settings.peer.listen_urls).await?,
        })
    }
}

/// Listens on URLs for clients or metrics. `flag` is the name of the setting for errors.
async fn clients(flag: &str, urls: &[String]) -> Result<Vec<ListeningSocket<Socket>>, Failure> {
    let mut all: Vec<ListeningSocket<Socket>> = vec![];
    let mut taken = vec![];
    for (number, url) in urls.iter().enumerate() {
        let place = check::parse_listen_address(url)?;
        let encryption = if place.is_secure() { Encryption::Required } else { Encryption::None };
        let sockets: Vec<Socket> = match place {
            ListenAddress::Network(address) => {
                let bound = bind_network(flag, url, &address, &mut taken).await?;
                // As in etcd, http:// and https:// URLs may share an address.
                for earlier in &mut all {
                    let is_shared =
                        earlier.socket.address().is_some_and(|at| bound.shared.contains(&at));
                    if is_shared && earlier.encryption != encryption {
                        earlier.encryption = Encryption::Optional;
                    }
                }
                bound.sockets.into_iter().map(Socket::Network).collect()
            }
            ListenAddress::Unix(path, _) => {
                let file = UnixFile::bind(path).map_err(|error| bind_error(flag, url, &error))?;
                vec![Socket::Unix(file)]
            }
        };
        all.extend(sockets.into_iter().map(|socket| ListeningSocket {
            url: number,
            encryption,
            socket,
        }));
    }
    Ok(all)
}

/// Listens on the URLs of the peer port.
async fn peers(urls: &[String]) -> Result<Vec<TcpListener>, Failure> {
    let mut all = vec![];
    let mut taken = vec![];
    for url in urls {
        let address = check::parse_address(url)?;
        let bound = bind_network("listen-peer-urls", url, &address, &mut taken).await?;
        all.extend(bound.sockets);
    }
    Ok(all)
}

/// Closes each new connection at once. A member does this until it can answer, so that members that start at the same time and ask
/// each other do not wait.
pub async fn close_connections(listeners: &[TcpListener]) -> Infallible {
    join_all(listeners.iter().map(close_all)).await;
    pending().await
}

async fn close_all(listener: &TcpListener) -> Infallible {
    loop {
        if let Err(error) = listener.accept().await {
            pause_after(&error).await;
        }
    }
}

/// The sockets of one URL.
struct BoundUrl {
    sockets: Vec<TcpListener>,
    /// Addresses of this URL on which the member listens already for an earlier one.
    shared: Vec<SocketAddr>,
}

/// Listens on every address of a URL, except those that an earlier URL has `taken`.
async fn bind_network(
    flag: &str,
    url: &str,
    url_address: &Address,
    taken: &mut Vec<SocketAddr>,
) -> Result<BoundUrl, Failure> {
    let addresses = lookup_host(url_address.authority())
        .await
        .map_err(|error| Failure::Address(format!("--{flag}: cannot resolve {url}: {error}")))?;
    let mut sockets: Vec<TcpListener> = vec![];
    let mut shared = vec![];
    let mut failed = None;
    for mut address in addresses {
        // If the system chooses the port, all addresses use the same one.
        if let (0, Some(first)) = (url_address.port, sockets.first()) {
            address.set_port(first.local_addr().map_or(0, |first| first.port()));
        }
        if address.port() != 0 && taken.contains(&address) {
            shared.push(address);
            continue;
        }
        match listen(address) {
            Ok(socket) => {
                taken.push(address);
                sockets.push(socket);
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                return Err(bind_error(flag, url, &error));
            }
            // For example an IPv6 address on a host without IPv6.
            Err(error) => failed = Some(error),
        }
    }
    match failed {
        _ if !shared.is_empty() || !sockets.is_empty() => Ok(BoundUrl { sockets, shared }),
        Some(error) => Err(bind_error(flag, url, &error)),
        None => Err(Failure::Address(format!("--{flag}: {url} resolves to no address"))),
    }
}

fn bind_error(flag: &str, url: &str, error: &io::Error) -> Failure {
    Failure::Address(if error.kind() == io::ErrorKind::AddrInUse {
        format!(
            "--{flag}: {url}: address already in use by another process. Stop that process, or choose another port"
        )
    } else {
        format!("--{flag}: cannot listen on {url}: {error}")
    })
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[tokio::test]
    async fn a_host_name_is_bound_at_each_of_its_addresses() {
        let expected: Vec<_> = lookup_host("localhost:0").await.unwrap().collect();
        let possible = expected.iter().filter(|address| listen(**address).is_ok()).count();
        let urls = ["http://localhost:0".to_owned()];
        let bound = peers(&urls).await.unwrap();
        assert_eq!(bound.len(), possible);
        let ports: std::collections::BTreeSet<_> =
            bound.iter().map(|socket| socket.local_addr().unwrap().port()).collect();
        assert_eq!(ports.len(), 1);
    }

    #[tokio::test]
    async fn duplicate_addresses_are_bound_once() {
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let urls = [format!("http://localhost:{port}"), format!("http://127.0.0.1:{port}")];
        let bound = peers(&urls).await.unwrap();
        assert!(!bound.is_empty());
        let Err(Failure::Address(error)) = peers(&urls[1..]).await else {
            panic!("the port is taken");
        };
        assert!(error.contains("already in use"), "{error}");
    }

    #[tokio::test]
    async fn plain_and_encrypted_urls_share_an_address() {
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let plain = format!("http://127.0.0.1:{port}");
        let encrypted = format!("https://127.0.0.1:{port}");
        for (urls, expected) in [
            ([&plain, &encrypted], Encryption::Optional),
            ([&encrypted, &plain], Encryption::Optional),
            ([&encrypted, &encrypted], Encryption::Required),
            ([&plain, &plain], Encryption::None),
        ] {
            let urls = urls.map(Clone::clone);
            let bound = clients("listen-client-urls", &urls).await.unwrap();
            let encryption: Vec<_> = bound.iter().map(|socket| socket.encryption).collect();
            assert_eq!(encryption, [expected], "{urls:?}");
        }
    }

    #[tokio::test]
    async fn the_unix_socket_of_a_stopped_process_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("etcd.sock");
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        assert!(path.exists(), "the file outlives its process");
        let urls = [format!("unix://{}", path.display())];
        let bound = clients("listen-client-urls", &urls).await.unwrap();
        assert!(clients("listen-client-urls", &urls).await.is_err(), "it is in use");
        drop(bound);
        assert!(!path.exists());
    }
}
