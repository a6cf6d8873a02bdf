//! The configuration that people run.
//!
//! Meridian's is the result of `meridian init`: TLS, authentication, audit, encrypted files and continuous backups. etcd gets the same
//! certificates, mutual TLS between its members, and authentication with its default tokens, which are its cheapest.
//! The loads run as a user with a role, because both products check less for `root`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use meridian_proto::authpb;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::auth_client::AuthClient;

use super::{Product, Urls};
use crate::access::{self, Access};
use crate::error::BenchError;

const USER: &str = "program";
const PASSWORD: &str = "the password of the comparison";

/// The files of `meridian init`.
pub struct Setup {
    program: PathBuf,
    folder: PathBuf,
}

impl Setup {
    pub async fn write(program: &Path, dir: &Path, members: &[Urls]) -> Result<Self, BenchError> {
        let dir = dir.canonicalize()?;
        let setup = Self { program: program.into(), folder: dir.join("setup") };
        let backups = dir.join("backups");
        fs::create_dir(&backups)?;

        let mut arguments = vec![format!("--backups={}", backups.display())];
        for (i, urls) in members.iter().enumerate() {
            arguments.push(format!("--member=m{i}={}", access::address(&urls.client)));
        }
        setup.init(&arguments).await?;
        Ok(setup)
    }

    async fn init(&self, arguments: &[String]) -> Result<(), BenchError> {
        let mut command = tokio::process::Command::new(&self.program);
        command.arg("init").args(arguments).arg("--directory").arg(&self.folder);
        let done = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
        if !done.status.success() {
            let error = String::from_utf8_lossy(&done.stderr);
            return Err(BenchError::new(format!("`meridian init` failed: {error}")));
        }
        Ok(())
    }

    /// The folder with the certificates and settings of a member.
    pub fn member_folder(&self, i: usize) -> PathBuf {
        self.folder.join(format!("m{i}"))
    }

    /// Does the work of a member's `install.sh` within the folder of the run. Returns the file with its settings.
    pub fn install(&self, i: usize, data: &Path) -> Result<String, BenchError> {
        let folder = self.member_folder(i).display().to_string();
        let file = format!("{folder}/node.toml");
        fs::write(&file, fs::read_to_string(&file)?.replace("/etc/meridian", &folder))?;

        fs::create_dir(data)?;
        if i == 0 {
            fs::write(data.join("found-cluster"), "")?;
        }
        Ok(file)
    }

    /// The flags with which a member of etcd uses the certificates.
    pub fn etcd_flags(&self, i: usize) -> [(&'static str, String); 5] {
        let file = |name| self.member_folder(i).join(name).display().to_string();
        [
            ("--cert-file", file("tls.crt")),
            ("--key-file", file("tls.key")),
            ("--peer-cert-file", file("tls.crt")),
            ("--peer-key-file", file("tls.key")),
            // With an authority, etcd requires certificates from its peers.
            ("--peer-trusted-ca-file", file("ca.pem")),
        ]
    }

    pub fn anonymous(&self) -> Result<Access, BenchError> {
        Ok(Access { authority: Some(fs::read_to_string(self.folder.join("ca.pem"))?), token: None })
    }

    /// Completes a started cluster, and creates the user of the loads.
    pub async fn finish(&self, product: Product, url: &str) -> Result<(), BenchError> {
        let mut roles = vec![USER];
        match product {
            Product::Meridian => {
                self.init(&["finish".into()]).await?;
                roles.push("meridian:editor");
            }
            Product::Etcd => {
                let mut auth = AuthClient::new(self.anonymous()?.channel(url).await?);
                add_user(&mut auth, "root", &self.root_password()?, &["root"]).await?;
                auth.auth_enable(pb::AuthEnableRequest {}).await?;
            }
        }

        let mut auth = AuthClient::new(self.root(url).await?.channel(url).await?);
        let all_keys = authpb::Permission {
            perm_type: authpb::permission::Type::Readwrite.into(),
            key: "a".into(),
            range_end: "{".into(),
        };
        auth.role_add(pb::AuthRoleAddRequest { name: USER.into() }).await?;
        let grant = pb::AuthRoleGrantPermissionRequest { name: USER.into(), perm: Some(all_keys) };
        auth.role_grant_permission(grant).await?;
        add_user(&mut auth, USER, PASSWORD, &roles).await
    }

    /// Logs in as the user of the loads.
    pub async fn user(&self, url: &str) -> Result<Access, BenchError> {
        self.log_in(url, USER, PASSWORD).await
    }

    /// Logs in as the administrator.
    pub async fn root(&self, url: &str) -> Result<Access, BenchError> {
        self.log_in(url, "root", &self.root_password()?).await
    }

    fn root_password(&self) -> Result<String, BenchError> {
        Ok(fs::read_to_string(self.folder.join("root-password"))?.trim().into())
    }

    async fn log_in(&self, url: &str, name: &str, password: &str) -> Result<Access, BenchError> {
        let anonymous = self.anonymous()?;
        let login = pb::AuthenticateRequest { name: name.into(), password: password.into() };
        let session = AuthClient::new(anonymous.channel(url).await?).authenticate(login).await?;
        Ok(Access { token: Some(session.into_inner().token), ..anonymous })
    }
}

async fn add_user(
    auth: &mut AuthClient<access::Channel>,
    name: &str,
    password: &str,
    roles: &[&str],
) -> Result<(), BenchError> {
    let user = pb::AuthUserAddRequest {
        name: name.into(),
        password: password.into(),
        ..Default::default()
    };
    auth.user_add(user).await?;
    for &role in roles {
        let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: role.into() };
        auth.user_grant_role(grant).await?;
    }
    Ok(())
}
