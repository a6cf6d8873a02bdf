//! The member under test: a process of the program.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use meridian_domain::access::builtin::ROLES;
use parking_lot::Mutex;
use rcgen::SanType;
use serde_json::json;
use test_support::{launcher, ports};
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};

use crate::api::Api;
use crate::oracle::identities::SPIFFE_ID;
use crate::outside::{Authority, IdentityProvider, Receiver};
use crate::tenant::{self, OBSERVER, Tenant};

/// The key of all endpoints, and of the cluster.
pub const KEY: &str = "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2";

/// A running member with authentication, and the systems around it.
pub struct Member {
    pub program: String,
    pub urls: Urls,
    authority: Authority,
    pub provider: IdentityProvider,
    pub receiver: Receiver,
    tenants: AtomicU64,
    server: Mutex<launcher::Member>,
    directory: tempfile::TempDir,
}

pub struct Urls {
    pub http: String,
    https: String,
}

impl Member {
    /// Starts the program under test.
    pub fn start() -> Self {
        let program = std::env::var("MODEL_PROGRAM");
        Self::of(program.unwrap_or_else(|_| test_support::program().to_owned()))
    }

    pub fn of(program: String) -> Self {
        let (directory, receiver) = (tempfile::tempdir().unwrap(), Receiver::start());
        let authority = Authority::new();
        write_settings(directory.path(), &receiver.url, &authority);

        let mut server = prepare(&program, directory.path());
        let urls = Urls { http: server.client.clone(), https: ports::url("https") };
        server.client = format!("{},{}", urls.http, urls.https);
        let member = Self {
            server: Mutex::new(server),
            program,
            urls,
            provider: IdentityProvider::new(),
            tenants: AtomicU64::new(0),
            authority,
            receiver,
            directory,
        };
        member.restart();

        let api = Api::connect(&member.urls.http);
        tenant::secure(&member, &api, "default");
        for role in ROLES.iter().filter(|role| role.cluster) {
            let subject =
                json!({"kind": "SUBJECT_KIND_JWT", "name": format!("test|{}", role.name)});
            let assignment = json!({"role": format!("meridian:{}", role.name)});
            let request = json!({"subject": subject, "assignment": assignment});
            Tenant::default(&member, &api).must("Access.Bind", &request);
        }
        member
    }

    /// The credential of the actor `cluster`, or of one such as `cluster|backup-operator`.
    pub fn cluster_token(&self, actor: &str) -> String {
        let subject = actor.strip_prefix("cluster|").map(|role| format!("test|{role}"));
        self.provider.sign(subject.as_deref().unwrap_or(OBSERVER), json!({}))
    }

    pub fn connect_with_certificate(&self) -> Api {
        let [certificate, key] = self.authority.issue(SanType::URI(SPIFFE_ID.try_into().unwrap()));
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(self.authority.pem()))
            .identity(Identity::from_pem(certificate, key));
        Api::to(&Endpoint::from_shared(self.urls.https.clone()).unwrap().tls_config(tls).unwrap())
    }

    /// A folder for backups.
    pub fn folder(&self) -> String {
        let folder = self.directory.path().join("backups");
        std::fs::create_dir_all(&folder).unwrap();
        folder.display().to_string()
    }

    /// A name that no tenant has had.
    pub fn tenant_name(&self) -> String {
        format!("t{}", self.tenants.fetch_add(1, Ordering::Relaxed))
    }

    /// Kills the process if it runs, and starts it with its data and its ports.
    pub fn restart(&self) {
        let mut server = self.server.lock();
        server.process.kill();
        server.launch(|command| command);
        server.wait_until_ready();
    }
}

fn write_settings(directory: &Path, receiver: &str, authority: &Authority) {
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
    let endpoints = ["prometheus", "pagerduty", "webhook", "jira-service-management"].map(endpoint);
    // The last one also sends webhooks.
    let settings = format!("{}events-secret-file = '{}'\n", endpoints.concat(), key.display());
    write("settings.toml", &settings);

    let [certificate, tls_key] = authority.issue(SanType::IpAddress([127, 0, 0, 1].into()));
    write("tls.crt", &certificate);
    write("tls.key", &tls_key);
    write("ca.crt", &authority.pem());
}

fn prepare(program: &str, directory: &Path) -> launcher::Member {
    let files = [
        ("--cert-file", "tls.crt"),
        ("--key-file", "tls.key"),
        ("--trusted-ca-file", "ca.crt"),
        ("--config", "settings.toml"),
        ("--encryption-key-file", "key"),
    ];
    let files = files.map(|(flag, name)| format!("{flag}={}", directory.join(name).display()));

    let mut server = launcher::Member::new(directory, "default");
    server.program[0] = program.into();
    server.set_flags(&["--client-cert-auth=true"]);
    server.flags.extend(files);
    server
}
