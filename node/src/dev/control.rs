//! The socket through which `meridian dev kill`, `start`, `cut` and `heal` reach a running `dev`.
//!
//! ```text
//!   $TMPDIR/meridian-dev-UID/PORT.socket     request: VERB [NAME]     answer: ok|error TEXT
//! ```
//!
//! Only the user can enter the folder, and both sides check that. Members know nothing of it.

use std::fs::{self, DirBuilder};
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::os::unix::net;
use std::path::PathBuf;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::{sleep, timeout};

use crate::dev::ports::DEFAULT_PORT;

const MESSAGE_BYTES_MAX: u64 = 4096;
/// Requests are served one at a time, so a silent caller must not block the others for long.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A request can wait for the start of the cluster, and then for an election.
const ANSWER_TIMEOUT: Duration = Duration::from_mins(2);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What a running `dev` is asked to do. Without a name, it repairs all members or regions.
#[derive(Debug, PartialEq, Eq)]
pub enum Request {
    Kill(String),
    Start(Option<String>),
    Cut(String),
    Heal(Option<String>),
}

/// What was done, or why not, as text for the user.
pub type Answer = Result<String, String>;

impl Request {
    pub fn new(verb: &str, name: Option<String>) -> Option<Self> {
        match verb {
            "kill" => name.map(Self::Kill),
            "start" => Some(Self::Start(name)),
            "cut" => name.map(Self::Cut),
            "heal" => Some(Self::Heal(name)),
            _ => None,
        }
    }

    fn encode(&self) -> String {
        match self {
            Self::Kill(name) => format!("kill {name}"),
            Self::Start(Some(name)) => format!("start {name}"),
            Self::Start(None) => "start".into(),
            Self::Cut(name) => format!("cut {name}"),
            Self::Heal(Some(name)) => format!("heal {name}"),
            Self::Heal(None) => "heal".into(),
        }
    }

    fn decode(text: &str) -> Option<Self> {
        match text.split_once(' ') {
            Some((verb, name)) => Self::new(verb, Some(name.into())),
            None => Self::new(text, None),
        }
    }
}

/// The socket of a running `dev`. Its file is removed on drop.
pub struct Listener {
    socket: UnixListener,
    path: PathBuf,
}

/// A command that waits for its answer.
pub struct Caller(UnixStream);

impl Listener {
    /// Listens for the cluster whose first member has this port. That port must be known to be
    /// free, because the socket of an earlier `dev` is replaced.
    pub fn bind(port: u16) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(folder())?;
        let path = socket_path(port)?;

        // A `dev` that was killed has left its socket. If it cannot be removed, binding fails.
        let _ = fs::remove_file(&path);
        Ok(Self { socket: UnixListener::bind(&path)?, path })
    }

    /// Waits for the next valid request.
    pub async fn next(&self) -> (Request, Caller) {
        loop {
            let Ok((mut stream, _)) = self.socket.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };

            let mut text = String::new();
            let mut limited = (&mut stream).take(MESSAGE_BYTES_MAX);
            let read = timeout(REQUEST_TIMEOUT, limited.read_to_string(&mut text)).await;
            if let (Ok(Ok(_)), Some(request)) = (read, Request::decode(&text)) {
                return (request, Caller(stream));
            }
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // The next `dev` replaces a socket that remains.
        let _ = fs::remove_file(&self.path);
    }
}

impl Caller {
    pub async fn answer(mut self, answer: &Answer) {
        let text = match answer {
            Ok(text) => format!("ok {text}"),
            Err(text) => format!("error {text}"),
        };
        // The user may have interrupted the command.
        let _ = timeout(REQUEST_TIMEOUT, self.0.write_all(text.as_bytes())).await;
    }
}

/// Sends a request to the `dev` with this port, or else to that in `MERIDIAN_ENDPOINTS`.
pub fn send(request: &Request, port: Option<u16>) -> Answer {
    let endpoints = std::env::var("MERIDIAN_ENDPOINTS").unwrap_or_default();
    let (ports, place) = match port {
        Some(port) => (vec![port], format!("port {port}")),
        None if endpoints.is_empty() => (vec![DEFAULT_PORT], format!("port {DEFAULT_PORT}")),
        None => (local_ports(&endpoints), "the ports in MERIDIAN_ENDPOINTS".into()),
    };

    for port in ports {
        use io::ErrorKind::{ConnectionRefused, NotFound};
        match socket_path(port).and_then(net::UnixStream::connect) {
            Err(error) if matches!(error.kind(), NotFound | ConnectionRefused) => {}
            connected => {
                let answer = connected.and_then(|stream| exchange(&stream, request));
                return answer.map_err(|error| format!("no answer at {place}: {error}"))?;
            }
        }
    }
    Err(format!(
        "no local cluster of this user runs at {place}. Start one with `meridian dev --global` or \
         `meridian dev --nodes 3`, or name the port of its first member with --port"
    ))
}

fn exchange(mut stream: &net::UnixStream, request: &Request) -> io::Result<Answer> {
    stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    stream.write_all(request.encode().as_bytes())?;
    stream.shutdown(Shutdown::Write)?;

    let mut answer = String::new();
    stream.take(MESSAGE_BYTES_MAX).read_to_string(&mut answer)?;
    match answer.split_once(' ') {
        Some(("ok", text)) => Ok(Ok(text.into())),
        Some(("error", text)) => Ok(Err(text.into())),
        _ => Err(io::Error::other("the cluster has stopped")),
    }
}

/// The ports of those endpoints that can belong to a local cluster.
fn local_ports(endpoints: &str) -> Vec<u16> {
    let port = |endpoint: &str| {
        let address = endpoint.trim().trim_start_matches("http://").trim_end_matches('/');
        let (host, port) = address.split_once(':')?;
        port.parse().ok().filter(|_| matches!(host, "127.0.0.1" | "localhost"))
    };
    endpoints.split(',').filter_map(port).collect()
}

fn folder() -> PathBuf {
    std::env::temp_dir().join(format!("meridian-dev-{}", rustix::process::geteuid().as_raw()))
}

/// Fails unless the folder is private: any user can create it in the shared temporary directory.
fn socket_path(port: u16) -> io::Result<PathBuf> {
    let folder = folder();
    let found = fs::symlink_metadata(&folder)?;
    let is_own = found.is_dir() && found.uid() == rustix::process::geteuid().as_raw();
    if !is_own || found.mode() & 0o077 != 0 {
        return Err(io::Error::other(format!(
            "{} is not a private folder of this user; remove it, or set TMPDIR",
            folder.display()
        )));
    }
    Ok(folder.join(format!("{port}.socket")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_of_other_hosts_select_no_local_cluster() {
        let endpoints = "db.example:2379,http://127.0.0.1:7000/,localhost:7010,127.0.0.1";
        assert_eq!(local_ports(endpoints), [7000, 7010]);
    }
}
