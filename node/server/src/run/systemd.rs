//! Reports the state of the member to systemd, for units with `Type=notify`. etcd's units have this type.
//!
//! The protocol is in `sd_notify(3)`: a datagram to the Unix socket that `NOTIFY_SOCKET` names. Without this variable,
//! nobody waits for a report.

use std::ffi::OsStr;
use std::io;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Asks for a day until the member is ready. Recovery of a large store takes longer than the usual 90 seconds, and a
/// restart would begin it again.
pub fn report_start() {
    report("EXTEND_TIMEOUT_USEC=86400000000");
}

/// Sets the line that `systemctl status` shows; an empty one removes it.
pub fn report_status(text: &str) {
    report(&format!("STATUS={}", text.replace('\n', " ")));
}

/// Reports that the member serves clients.
pub fn report_ready() {
    report("READY=1");
}

fn report(state: &str) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else {
        return;
    };
    if let Err(error) = send(&socket, state) {
        tracing::warn!(%error, ?socket, state, "could not report the state of this member to systemd");
    }
}

fn send(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        #[cfg(target_os = "linux")]
        Some(name) => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address)?;
    Ok(())
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_report_reaches_a_socket_with_a_path_or_an_abstract_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify").into_os_string();
        let name = dir.path().display().to_string();
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        for (socket, receiver) in [
            (path.clone(), UnixDatagram::bind(&path).unwrap()),
            (format!("@{name}").into(), UnixDatagram::bind_addr(&address).unwrap()),
        ] {
            send(&socket, "READY=1").unwrap();
            let mut report = [0; 16];
            let length = receiver.recv(&mut report).unwrap();
            assert_eq!(report.get(..length), Some(b"READY=1".as_slice()));
        }
    }
}
