//! The sandbox around a test bed: its own network, mounts, processes and temporary files.
//!
//! No device leads out of its network. When its first process ends, the kernel kills all others,
//! and removes the namespaces and devices. That also happens when the program that has started
//! the sandbox is killed.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::{env, io};

use super::BedError;

/// Exists only inside. It has the id of the first process, as seen from outside.
const MARKER: &str = "/run/chaos-sandbox";

pub fn is_inside() -> bool {
    Path::new(MARKER).exists()
}

/// Runs this program with other arguments in a new sandbox, and waits for it.
pub fn run_self(arguments: impl IntoIterator<Item = OsString>) -> Result<ExitStatus, BedError> {
    if !rustix::process::geteuid().is_root() {
        return Err(BedError::NotRoot);
    }

    let program = env::current_exe().map_err(|error| BedError::Io("find this program", error))?;
    Command::new("setpriv")
        .args(["--pdeathsig", "TERM", "bash", "-c", include_str!("sandbox.sh"), "sandbox"])
        .arg(program)
        .args(arguments)
        .status()
        .map_err(|error| BedError::Io("start setpriv, which is part of util-linux", error))
}

/// Writes a script with which other terminals run commands in this sandbox.
pub(super) fn write_entrance(path: &Path) -> io::Result<()> {
    let process = fs::read_to_string(MARKER)?;
    let process = process.trim();
    let script = format!(
        r#"#!/bin/sh
[ $# -ge 2 ] || {{ echo "usage: $0 HOST|REGION|observer COMMAND..." >&2; exit 2; }}
[ -e /proc/{process}/root{MARKER} ] || {{ echo "this network has ended" >&2; exit 1; }}
unset http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY
place=$1
shift
exec nsenter --target {process} --mount --pid env --chdir "$PWD" nsenter --net="/run/netns/$place" "$@"
"#
    );
    fs::write(path, script)?;
    fs::set_permissions(path, Permissions::from_mode(0o755))
}
