//! `meridian auth`: enables and disables authentication in a tenant.
//!
//! As in etcd, authentication requires a user `root` with the role `root`, so that somebody can disable it again.
//!
//! ```text
//! enable   user root exists?      --no--> create it, with a password from a file or standard input
//!          it has the role root?  --no--> assign it
//!          enable authentication: from now on, every request needs credentials
//! ```

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::access::{Assignment, Subject};
use serde_json::json;

use super::failure::Failure;
use super::global_options::GlobalOptions;
use super::out::Out;
use meridian_domain::access::token::{BOOTSTRAP_FILE, BOOTSTRAP_TTL_MS};

/// The name of the required user and of the required role, as in etcd.
const ROOT: &str = "root";

#[derive(Debug, Args)]
pub(super) struct Auth {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Enable authentication: every request then needs a user, a token or a certificate
    ///
    /// Creates the user `root` if it does not exist, and assigns the role `root` to it. The password is read from
    /// --password-file, or else from standard input.
    Enable {
        /// Create `root` without a password: only a certificate with this common name can log in as root
        #[arg(long)]
        no_password: bool,
    },
    /// Disable authentication: every client that reaches a member then has all permissions
    Disable,
    /// Show whether authentication is enabled
    Status,
    /// Print the token for the first administrator, which a member in production mode writes to its data directory
    ///
    /// Reads a file on this host and sends nothing. Only the first leader of the cluster has this file, for one day.
    BootstrapToken {
        /// The data directory of the member
        #[arg(long, env = "MERIDIAN_DATA_DIR", value_name = "DIR")]
        #[arg(default_value = "default.meridian")]
        data_dir: PathBuf,
    },
}

impl Auth {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Enable { no_password } => enable(global, out, *no_password).await?,
            Verb::Disable => {
                global.client()?.auth_disable().await?;
                report(out, false, "authentication is disabled")?;
            }
            Verb::Status => {
                let status = global.client()?.auth_status().await?;
                let json = json!({
                    "enabled": status.enabled, "revision": status.revision,
                });
                out.show(&json, |out| {
                    let state = if status.enabled { "enabled" } else { "disabled" };
                    Ok(out.line(format!("authentication is {state}"))?)
                })?;
            }
            Verb::BootstrapToken { data_dir } => bootstrap_token(out, data_dir)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn enable(global: &GlobalOptions, out: &mut Out, no_password: bool) -> Result<(), Failure> {
    let client = global.client_before_authentication()?;
    if client.auth_status().await?.enabled {
        return report(out, true, "authentication is already enabled");
    }
    let root = client.access_users().await?;
    let root = root.into_iter().find(|user| *user.name == *ROOT);
    match &root {
        Some(root) if root.has_password || no_password => {}
        Some(_) => {
            return Err(Failure::general(
                "the user root has no password, so nobody could log in as root",
            )
            .hint(
                "set one with `meridian access user set-password root`, or add --no-password if \
                         certificates with the common name root are in use",
            ));
        }
        None => create_root(global, &client, no_password).await?,
    }
    let has_role = root.is_some_and(|root| root.roles.contains(&Assignment::of(ROOT)));
    if !has_role {
        let subject = Subject::User(ROOT.into());
        client.access_bind(&subject, &Assignment::of(ROOT)).await?;
    }
    client.auth_enable().await?;
    report(out, true, "authentication is enabled; log in with --user root")?;
    note!(
        "Create break-glass shares now, with `meridian break-glass make`: they restore access if nobody can log in as root."
    );
    Ok(())
}

async fn create_root(
    global: &GlobalOptions,
    client: &Client,
    no_password: bool,
) -> Result<(), Failure> {
    let password = if no_password { None } else { Some(global.new_password(ROOT)?) };
    client.access_user_create(ROOT, password.as_deref()).await?;
    Ok(())
}

fn report(out: &mut Out, enabled: bool, text: &str) -> Result<(), Failure> {
    out.done(&json!({"enabled": enabled}), text)
}

fn bootstrap_token(out: &mut Out, data_dir: &std::path::Path) -> Result<(), Failure> {
    const NEW_TOKEN: &str = "without an administrator, get a new token: `meridian break-glass open --data-dir DIR --reason TEXT`";
    let (path, shown) = (data_dir.join(BOOTSTRAP_FILE), data_dir.display());
    // A running member deletes the file when the token ends.
    let written = path.metadata().and_then(|metadata| metadata.modified()).ok();
    let age = written.and_then(|written| written.elapsed().ok());
    if age.is_some_and(|age| age.as_millis() >= u128::from(BOOTSTRAP_TTL_MS)) {
        let message = format!("the bootstrap token in {shown} has expired");
        return Err(Failure::not_found(message).hint(NEW_TOKEN));
    }
    match std::fs::read_to_string(&path) {
        Ok(token) => Ok(out.line(token.trim())?),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let failure = Failure::not_found(format!("there is no bootstrap token in {shown}"));
            let hint = "only the first leader of the cluster has it, for one day, unless --initial-admin names an administrator";
            Err(failure.hint(hint).add_hint(NEW_TOKEN))
        }
        Err(error) => Err(Failure::io(&format!("cannot read {}", path.display()), &error)),
    }
}
