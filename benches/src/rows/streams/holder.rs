//! The processes with the streams, as the row sees them: see [`super::client`].

use std::net::Ipv4Addr;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use super::client;
use crate::access::Access;
use crate::error::BenchError;

/// How many streams one process holds, below the usual limit of open files.
const STREAMS_MAX: usize = 15_000;
/// How long all streams may need for one step.
const TIMEOUT: Duration = Duration::from_secs(180);

/// Open streams, in several processes. They are closed on drop.
pub struct Holders(Vec<Holder>);

struct Holder {
    /// Killed on drop. It also ends when its standard input is closed.
    _child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Holders {
    /// Opens streams to the members at these addresses.
    pub fn start(
        protocol: &str,
        addresses: &[String],
        access: &Access,
        streams: usize,
    ) -> Result<Self, BenchError> {
        let count = streams.div_ceil(STREAMS_MAX);
        let holders = (0..count).map(|n| {
            let source = Ipv4Addr::new(127, 0, 1, n as u8 + 1).to_string();
            let share = (streams * (n + 1) / count - streams * n / count).to_string();
            let mut child = Command::new(std::env::current_exe()?)
                .args([client::COMMAND, protocol, &source, &share])
                .args(addresses)
                .envs(access.variables())
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            let output = child.stdout.take().ok_or_else(|| BenchError::new("no output"))?;
            Ok::<_, BenchError>(Holder { _child: child, lines: BufReader::new(output).lines() })
        });
        Ok(Self(holders.collect::<Result<_, _>>()?))
    }

    /// Waits until all streams are open. Returns how many were lost, or not opened, until then.
    pub async fn wait_open(&mut self) -> Result<u64, BenchError> {
        let mut lost = 0;
        for line in self.next_lines("open ").await? {
            lost += line.parse::<u64>().map_err(|e| BenchError::new(e.to_string()))?;
        }
        Ok(lost)
    }

    /// Waits until all streams have a change. Returns after how many milliseconds.
    pub async fn wait_change(&mut self, time_us: u64) -> Result<u64, BenchError> {
        let mut last_ms = 0;
        for line in self.next_lines(&format!("change {time_us} ")).await? {
            last_ms = last_ms.max(line.parse().map_err(|_| BenchError::new(&line))?);
        }
        Ok(last_ms)
    }

    /// The rest of the next line with this beginning, of each process.
    async fn next_lines(&mut self, beginning: &str) -> Result<Vec<String>, BenchError> {
        let mut found = vec![];
        for Holder { lines, .. } in &mut self.0 {
            let search = async {
                while let Some(line) = lines.next_line().await? {
                    if let Some(rest) = line.strip_prefix(beginning) {
                        return Ok(rest.to_owned());
                    }
                }
                Err(BenchError::new("a process with streams has ended"))
            };
            let late = || BenchError::new(format!("not all streams report {beginning:?}"));
            found.push(tokio::time::timeout(TIMEOUT, search).await.map_err(|_| late())??);
        }
        Ok(found)
    }
}
