//! Administrators by way of the data directory: the first one of a cluster, and access after the loss of all credentials.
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
//!
//! Data from a file in etcd's format with authentication has no rules revision yet. The restore leaves the file
//! `needs-administrator`: the default is then a token, and no client is served before it exists.
//!
//! Later, `meridian break-glass open --data-dir` puts a request into the directory, and the member answers with a break-glass session
//! in a file that only its own user can read. That user has the data and the keys of the member anyway.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use meridian_member::authn::{token, unix_ms};
use meridian_member::directory::{remove_durably, write_durably};
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::mode::Administrator;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::threads::block_in_place;
use meridian_private_file as private_file;
use meridian_runtime::task;
use meridian_store::access::change::AccessChange;
use meridian_store::access::role::{Assignment, ROOT};
use meridian_store::access::shares::{ANSWER_FILE, REQUEST_FILE};
use meridian_store::access::token::{BOOTSTRAP_FILE, BOOTSTRAP_TTL_MS, Token};
use meridian_store::access::{document, key};
use meridian_store::audit::record::{TEXT_BYTES_MAX, truncate};
use meridian_store::intent::Intent;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::view::ClusterView as _;
use meridian_store_proto::api::v1::OpenResponse;
use serde::Deserialize;
use serde_json::json;
use tokio::io::AsyncReadExt as _;
use tokio::time::Instant;

use crate::service::break_glass::open_session;

const JOB: Job = Job::new(
    "first-administrator",
    "the cluster has no administrator",
    "check the disk and the permissions of the data directory",
)
.of_leader();

/// Interval of the checks of the files in the data directory.
const FILE_INTERVAL: Duration = Duration::from_secs(1);
/// How much of such a file is read.
const FILE_BYTES_MAX: u64 = 64 << 10;
/// Interval of the checks whether the cluster needs an administrator.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Pause after an attempt that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long the readiness of a member waits for the administrator. The leader may have other settings, and never create one.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The file that exists until a cluster with protected data has access rules.
const MARK: &str = "needs-administrator";

/// Makes the member of a data directory enable authentication, whatever its settings are.
pub fn require(directory: &Path) -> io::Result<()> {
    write_durably(directory, MARK, b"")
}

fn is_required(directory: &Path) -> bool {
    directory.join(MARK).exists()
}

/// Whether clients must wait for the first administrator: the directory [`require`]s one, or the
/// settings name one for restored data.
pub(super) fn is_awaited(pipeline: &Pipeline, directory: &Path) -> bool {
    let is_restored = pipeline.store.cluster().epoch().number > 0;
    let is_named = pipeline.settings.parse_administrator().is_some();
    is_required(directory) || (is_restored && is_named && !has_rules(pipeline))
}

fn has_rules(pipeline: &Pipeline) -> bool {
    let tenant = pipeline.store.tenant(TenantId::DEFAULT);
    tenant.is_some_and(|tenant| tenant.root().rules_revision() != 0)
}

/// Waits until the cluster has the administrator that the settings or the data directory ask for.
pub async fn wait_until_created(pipeline: &Pipeline, directory: &Path) {
    let deadline = Instant::now() + WAIT_MAX;
    let is_expected = pipeline.settings.parse_administrator().is_some();
    let must_wait = || is_required(directory) || (is_expected && Instant::now() < deadline);
    while !has_rules(pipeline) && must_wait() {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Creates the first administrator if the settings name one, and then watches the data directory.
pub async fn run(pipeline: Arc<Pipeline>, directory: PathBuf) {
    let first = async {
        let is_marked = is_required(&directory);
        let named = pipeline.settings.parse_administrator();
        if let Some(administrator) = named.or(is_marked.then_some(Administrator::Token)) {
            create_when_needed(&pipeline, &administrator, &directory).await;
        }
        if is_marked {
            // If the mark stays, the next start only waits for a leader before it serves clients.
            let directory = directory.clone();
            let _ = task::spawn_blocking(move || remove_durably(&directory, MARK)).await;
        }
        remove_token_when_invalid(&pipeline, &directory.join(BOOTSTRAP_FILE)).await;
    };
    tokio::join!(first, answer_requests(&pipeline, &directory));
}

async fn answer_requests(pipeline: &Pipeline, directory: &Path) {
    loop {
        tokio::time::sleep(FILE_INTERVAL).await;
        if let Err(error) = answer_request(pipeline, directory).await {
            tracing::warn!(%error, "could not answer the break-glass request in the data directory");
            tokio::time::sleep(WAIT_MAX).await;
        }
    }
}

/// Creates the administrator if this member leads. Returns when the cluster has access rules.
async fn create_when_needed(pipeline: &Pipeline, administrator: &Administrator, directory: &Path) {
    let path = directory.join(BOOTSTRAP_FILE);
    let mut written: Option<Box<str>> = None;
    while !has_rules(pipeline) {
        let leads = pipeline.leadership.borrow().is_leader;
        if leads && let Err(error) = create(pipeline, administrator, &path, &mut written).await {
            tracing::warn!(%error, "could not create the first administrator; retrying");
            pipeline.jobs.fail(&JOB, "", &error);
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    pipeline.jobs.clear(&JOB, "");

    // If another leader has created the administrator first, this token is not valid.
    if written.is_some_and(|id| is_valid(pipeline, &id)) {
        tracing::warn!(
            file = %path.display(),
            "created a token for the first administrator of this cluster; use it within a day to create a lasting administrator"
        );
    }
}

/// Whether a token is stored and has not expired. If that cannot be read, it counts as valid.
fn is_valid(pipeline: &Pipeline, id: &str) -> bool {
    let Some(tenant) = pipeline.store.tenant(TenantId::DEFAULT) else {
        return true;
    };
    match document::token(&tenant.view(), id) {
        Ok(stored) => stored.is_some_and(|stored| stored.is_alive(unix_ms())),
        Err(_) => true,
    }
}

/// Deletes the file with the bootstrap token when that has expired or was revoked, so that no command prints it any more.
async fn remove_token_when_invalid(pipeline: &Pipeline, path: &Path) {
    let Ok(text) = read(path).await else {
        return;
    };
    let Some(parts) = token::read(text.trim_ascii()) else {
        return;
    };
    while !has_rules(pipeline) || is_valid(pipeline, parts.id) {
        tokio::time::sleep(FILE_INTERVAL).await;
    }
    let _ = tokio::fs::remove_file(path).await;
}

/// What `meridian break-glass open --data-dir` writes.
#[derive(Deserialize)]
struct Request {
    tenant: Option<String>,
    reason: String,
}

/// Answers the request in the data directory, if there is one.
async fn answer_request(pipeline: &Pipeline, directory: &Path) -> io::Result<()> {
    let path = directory.join(REQUEST_FILE);
    // Other tasks report a data directory that cannot be used.
    if tokio::fs::metadata(&path).await.is_err() {
        return Ok(());
    }
    let text = read(&path).await;
    // A request opens at most one session.
    tokio::fs::remove_file(&path).await?;
    let answer = match open(pipeline, serde_json::from_slice(&text?)?).await {
        Ok(opened) => json!({"token": opened.token, "expires_unix_ms": opened.expires_unix_ms}),
        Err(error) => json!({"error": error.to_string()}),
    };
    let path = directory.join(ANSWER_FILE);
    task::spawn_blocking(move || write_secret(&path, &answer.to_string())).await?
}

async fn open(pipeline: &Pipeline, request: Request) -> Result<OpenResponse, RequestError> {
    let Request { tenant, reason } = request;
    if reason.trim().is_empty() {
        return Err(EtcdError::ReasonMissing.into());
    }
    let name = TenantName::new(tenant.as_deref().unwrap_or(TenantName::DEFAULT))?;
    let mut ctx = pipeline.system_context(name);
    ctx.reason =
        format!("through the data directory of {}: {reason}", pipeline.settings.name).into();
    truncate(&mut ctx.reason, TEXT_BYTES_MAX);
    pipeline.barrier(&ctx).await?;
    let tenant = pipeline.known_tenant(&ctx)?;
    let generation = document::shares(&tenant.view())?.map_or(0, |shares| shares.generation);
    open_session(pipeline, &tenant, &ctx, generation, None).await
}

async fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut text = vec![];
    tokio::fs::File::open(path).await?.take(FILE_BYTES_MAX).read_to_end(&mut text).await?;
    Ok(text)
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
    block_in_place(|| write_secret(path, &created.text))
        .map_err(|source| CreateError::File { path: path.to_owned(), source })?;
    *written = Some(created.id.clone());
    let now_ms = unix_ms();
    let issued = Token {
        id: created.id.clone(),
        digest: created.digest,
        holder: "first administrator".into(),
        roles: vec![Assignment::of(ROOT)],
        issued_ms: now_ms,
        expires_ms: now_ms.saturating_add(BOOTSTRAP_TTL_MS),
        networks: vec![],
        bound_to: None,
        origin: None,
        public: None,
    };
    let change = AccessChange::Bootstrap { administrator: None, token: Some(issued) };
    pipeline.write(&ctx, Intent::Access(change)).await?;
    Ok(())
}

/// Writes a secret durably to a file with mode 0600.
fn write_secret(path: &Path, secret: &str) -> io::Result<()> {
    private_file::replace(path, format!("{secret}\n").as_bytes())
}
