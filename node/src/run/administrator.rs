//! Creates the first administrator of a cluster.
//!
//! ```text
//!   the tenant `default` has no access rules, and this member leads
//!     --initial-admin NAME    NAME gets all permissions, and authentication is required
//!     --initial-admin token   a token with all permissions is written to <data directory>/bootstrap-token (mode 0600)
//! ```
//!
//! This happens at the first start, so that nobody else can become administrator first. Members become ready afterwards, so a
//! script that waits for them finds the token. The token is in a file and not in the log, because logs are often sent elsewhere.
//! It is valid for one day and can be revoked earlier. If the cluster has access rules, nothing happens, regardless of the settings.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::access::change::AccessChange;
use meridian_domain::access::role::{Assignment, ROOT};
use meridian_domain::access::token::{BOOTSTRAP_FILE, Token};
use meridian_domain::access::{document, key};
use meridian_domain::intent::Intent;
use meridian_domain::name::{TenantId, TenantName};
use meridian_private_file as private_file;
use tokio::time::Instant;

use crate::authn::{token, unix_ms};
use crate::pipeline::Pipeline;
use crate::settings::mode::Administrator;
use crate::status::RequestError;

/// The lifetime of the token, in milliseconds.
const TTL_MS: u64 = 24 * 60 * 60 * 1000;
/// Interval of the checks whether the cluster needs an administrator.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Pause after an attempt that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long the readiness of a member waits for the administrator. The leader may have other settings, and never create one.
const WAIT_MAX: Duration = Duration::from_secs(5);

fn has_rules(pipeline: &Pipeline) -> bool {
    let tenant = pipeline.store.tenant(TenantId::DEFAULT);
    tenant.is_some_and(|tenant| tenant.root().rules_revision() != 0)
}

/// Waits until the cluster has the administrator that the settings of this member ask for.
pub async fn wait_until_created(pipeline: &Pipeline) {
    let deadline = Instant::now() + WAIT_MAX;
    let is_expected = pipeline.settings.parse_administrator().is_some();
    while is_expected && !has_rules(pipeline) && Instant::now() < deadline {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Creates the administrator if this member leads. Returns when the cluster has access rules.
pub async fn create_when_needed(
    pipeline: Arc<Pipeline>,
    administrator: Administrator,
    directory: PathBuf,
) {
    let path = directory.join(BOOTSTRAP_FILE);
    let mut written: Option<Box<str>> = None;
    while !has_rules(&pipeline) {
        let leads = pipeline.leadership.borrow().is_leader;
        if leads && let Err(error) = create(&pipeline, &administrator, &path, &mut written).await {
            tracing::warn!(%error, "could not create the first administrator; retrying");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    let (Some(id), Some(tenant)) = (written, pipeline.store.tenant(TenantId::DEFAULT)) else {
        return;
    };
    if matches!(document::token(&tenant.view(), &id), Ok(None)) {
        // Another leader created the administrator first, so this token is not valid.
        let _ = std::fs::remove_file(&path);
        return;
    }
    tracing::warn!(
        file = %path.display(),
        "created a token for the first administrator of this cluster; use it within a day, then delete the file"
    );
}

/// Why the administrator was not created.
#[derive(Debug, thiserror::Error)]
enum CreateError {
    #[error(transparent)]
    Refused(#[from] RequestError),
    #[error("{path}: {source}", path = path.display())]
    File { path: PathBuf, source: io::Error },
}

/// `written` gets the id of the token in the file at `path`, also if the outcome of the write is unknown.
async fn create(
    pipeline: &Pipeline,
    administrator: &Administrator,
    path: &Path,
    written: &mut Option<Box<str>>,
) -> Result<(), CreateError> {
    let name = TenantName::new(TenantName::DEFAULT).map_err(RequestError::from)?;
    let ctx = pipeline.system_context(name);
    // An old local state may have no rules although the cluster has some.
    pipeline.barrier(&ctx).await?;
    if has_rules(pipeline) {
        return Ok(());
    }
    let created = match administrator {
        Administrator::Named(subject) => {
            let change =
                AccessChange::Bootstrap { administrator: Some(subject.clone()), token: None };
            pipeline.write(&ctx, Intent::Access(change)).await?;
            tracing::warn!(administrator = %subject, "created the first administrator of this cluster");
            return Ok(());
        }
        Administrator::Token => {
            let key = pipeline.cluster_key(key::TOKEN).await?;
            token::make(&key, TenantId::DEFAULT)
        }
    };
    // The file is written before the token becomes valid. Otherwise a crash could leave a cluster without any known
    // token.
    write_secret(path, &created.text)
        .map_err(|source| CreateError::File { path: path.to_owned(), source })?;
    *written = Some(created.id.clone());
    let now_ms = unix_ms();
    let issued = Token {
        id: created.id.clone(),
        digest: created.digest,
        holder: "first administrator".into(),
        roles: vec![Assignment::of(ROOT)],
        issued_ms: now_ms,
        expires_ms: now_ms.saturating_add(TTL_MS),
        networks: vec![],
        bound_to: None,
        origin: None,
    };
    let change = AccessChange::Bootstrap { administrator: None, token: Some(issued) };
    pipeline.write(&ctx, Intent::Access(change)).await?;
    Ok(())
}

/// Writes a secret durably to a file with mode 0600.
fn write_secret(path: &Path, secret: &str) -> io::Result<()> {
    // A file of an earlier attempt has no valid token.
    private_file::replace(path, format!("{secret}\n").as_bytes())
}
