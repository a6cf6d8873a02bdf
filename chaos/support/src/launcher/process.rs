//! The process of a server, and the log of all its starts.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use super::{PATIENCE, within};

/// A server that runs or is stopped. It is killed when dropped, and a failing test shows its log.
pub struct Process {
    child: Option<Child>,
    log: PathBuf,
    /// The length of the log before the last start.
    earlier_bytes: usize,
}

impl Process {
    /// A server that does not run yet.
    pub fn new(log: PathBuf) -> Self {
        Self { child: None, log, earlier_bytes: 0 }
    }

    /// Starts the command, with all its output appended to the log.
    pub fn spawn(&mut self, command: &mut Command) -> io::Result<()> {
        if self.ended().is_none() && self.is_started() {
            return Err(io::Error::other(format!("the server of {} runs", self.log.display())));
        }

        let log = File::options().create(true).append(true).open(&self.log)?;
        self.earlier_bytes = log.metadata()?.len() as usize;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.child = Some(command.spawn()?);
        Ok(())
    }

    /// Whether it was started, and has since been neither killed nor seen to end.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// The process id, while it [is started](Self::is_started).
    pub fn id(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends a signal. Fails if the server is not started.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        let child = self.child.as_ref().ok_or(io::ErrorKind::NotFound)?;
        Ok(kill_process(Pid::from_child(child), signal)?)
    }

    /// `kill -9`, if it runs.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // It may have ended by itself.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// The exit status, if the process has ended by itself. It is reported once.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        self.child = None;
        Some(status)
    }

    /// Waits until the process ends by itself.
    pub fn wait_for_end(&mut self) -> ExitStatus {
        within(PATIENCE, "the server ends", || self.ended())
    }

    /// Waits for a condition, and panics at once if the process ends before.
    pub fn wait_until(&mut self, what: &str, is_so: impl Fn(&Self) -> bool) {
        within(PATIENCE, what, || {
            if is_so(self) {
                return Some(());
            }
            let ended = self.ended();
            assert!(self.is_started(), "{what}: the server ended with {ended:?}:\n{}", self.log());
            None
        });
    }

    /// Waits until the log of the last start contains a text.
    pub fn wait_for_log(&mut self, text: &str) {
        self.wait_until(&format!("the log has {text:?}"), |process| process.log().contains(text));
    }

    /// The log since the last start.
    pub fn log(&self) -> String {
        self.log_from(self.earlier_bytes)
    }

    /// The log of all starts.
    pub fn whole_log(&self) -> String {
        self.log_from(0)
    }

    /// The end of the log of all starts.
    pub fn last_lines(&self, count: usize) -> String {
        let log = self.whole_log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(count)..].join("\n")
    }

    fn log_from(&self, offset: usize) -> String {
        let bytes = fs::read(&self.log).unwrap_or_default();
        String::from_utf8_lossy(bytes.get(offset..).unwrap_or_default()).into_owned()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("{} ends with:\n{}", self.log.display(), self.last_lines(200));
        }
    }
}
