//! The member under test: a process of the program, on ports chosen by the operating system.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::api::Api;
use crate::outside::{IdentityProvider, Receiver};
use crate::tenant;

/// The key of both endpoints, and of the cluster.
const KEY: &str = "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2";

/// A running member with authentication, and the systems around it.
pub struct Member {
    pub url: String,
    pub provider: IdentityProvider,
    pub receiver: Receiver,
    tenants: AtomicU64,
    process: Child,
    directory: tempfile::TempDir,
}

impl Member {
    pub fn start() -> Self {
        let (directory, receiver) = (tempfile::tempdir().unwrap(), Receiver::start());
        let process = spawn(directory.path(), &receiver.url);
        let (provider, tenants) = (IdentityProvider::new(), AtomicU64::new(0));
        let mut member =
            Self { url: String::new(), provider, receiver, tenants, process, directory };
        member.url = member.wait_for_url();
        tenant::secure(&member, &Api::connect(&member.url), "default");
        member
    }

    /// A name that no tenant has had.
    pub fn tenant_name(&self) -> String {
        format!("t{}", self.tenants.fetch_add(1, Ordering::Relaxed))
    }

    fn wait_for_url(&mut self) -> String {
        for _ in 0..1200 {
            let log = std::fs::read_to_string(self.directory.path().join("log")).unwrap();
            assert!(self.process.try_wait().unwrap().is_none(), "the member has ended:\n{log}");
            let mut lines = log.split_inclusive('\n').filter(|line| line.ends_with('\n'));
            if let Some(line) = lines.find(|line| line.contains("ready to serve client requests")) {
                let (_, rest) = line.split_once("http://127.0.0.1:").unwrap();
                let port = rest.split(|c: char| !c.is_ascii_digit()).next().unwrap();
                return format!("http://127.0.0.1:{port}");
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        panic!("the member did not become ready");
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn spawn(directory: &Path, receiver: &str) -> Child {
    let write = |name: &str, content: &str| {
        let path = directory.join(name);
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        file.unwrap().write_all(content.as_bytes()).unwrap();
        path
    };
    let key = write("key", KEY);
    let endpoint = |kind: &str| {
        format!(
            "[[endpoints]]\nname = '{kind}'\nkind = '{kind}'\nurl = '{receiver}'\n\
             secret-file = '{}'\ntenants = ['*']\n",
            key.display()
        )
    };
    let settings = write("settings.toml", &(endpoint("pagerduty") + &endpoint("webhook")));
    let program = std::env::var("MODEL_PROGRAM");
    Command::new(program.as_deref().unwrap_or(env!("CARGO_BIN_EXE_meridian")))
        .args(["server", "--wal-segment-bytes", "4194304"])
        .args(["--listen-client-urls", "http://127.0.0.1:0"])
        .args(["--listen-peer-urls", "http://127.0.0.1:0"])
        .args([Path::new("--data-dir"), &directory.join("data")])
        .args([Path::new("--config"), &settings, Path::new("--encryption-key-file"), &key])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::create(directory.join("log")).unwrap())
        .spawn()
        .unwrap()
}
