//! The floor of the put rows: what TLS, gRPC and the flushes of three logs cost without a store.
//!
//! A row that is close to its floor cannot gain much from tuning. The floor is one process, so it omits the traffic between members.

mod log;
mod server;

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use test_support::launcher::Process;
use tokio::net::TcpStream;

use crate::Arguments;
use crate::access::{self, Access};
use crate::cluster::{self, Setup, Urls};
use crate::error::BenchError;

/// The first argument of this program when it runs as the server.
const COMMAND: &str = "serve-floor";
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the server, if the arguments of this process ask for it.
pub async fn serve_if_asked() -> Option<Result<(), BenchError>> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [command, address, certificates, dir] = words.as_slice() else {
        return None;
    };
    if command != COMMAND {
        return None;
    }
    Some(server::run(address, &PathBuf::from(certificates), &PathBuf::from(dir)).await)
}

/// A running server. It is killed on drop.
pub struct Floor {
    process: Process,
    pub url: String,
    pub access: Access,
    _dir: tempfile::TempDir,
}

impl Floor {
    /// Starts the server with the certificates of a member.
    pub async fn start(arguments: &Arguments) -> Result<Self, BenchError> {
        cluster::wait_for_idle_disk(&arguments.dir)?;
        let dir = tempfile::TempDir::new_in(&arguments.dir)?;
        let urls = [Urls::new("https")];
        let setup = Setup::write(&arguments.meridian, dir.path(), &urls).await?;
        let [Urls { client: url, .. }] = urls;

        let mut command = Command::new(std::env::current_exe()?);
        command.args([COMMAND, access::address(&url)]).arg(setup.member_folder(0)).arg(dir.path());
        let mut process = Process::new(dir.path().join("floor.log"));
        process.spawn(&mut command)?;

        let deadline = Instant::now() + START_TIMEOUT;
        while TcpStream::connect(access::address(&url)).await.is_err() {
            if process.ended().is_some() || Instant::now() > deadline {
                let log = process.last_lines(5);
                return Err(BenchError::new(format!("the floor did not start:\n{log}")));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(Self { process, url, access: setup.anonymous()?, _dir: dir })
    }

    /// Adds the last lines of the server's log to an error, because clients only learn that puts fail.
    pub fn explain(&self, error: &BenchError) -> BenchError {
        BenchError::new(format!("{error}\n{}", self.process.last_lines(5)))
    }

    pub fn pid(&self) -> Result<u32, BenchError> {
        self.process.id().ok_or_else(|| BenchError::new("the floor has ended"))
    }
}
