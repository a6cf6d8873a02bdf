//! The published key of this member, and its signatures on texts other than checkpoints: backups, and certificates of erasures.
//!
//! Every member publishes its key soon after its first start, so that keys that somebody saves in advance include those of members
//! that sign something for the first time later.

use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_store::command::AdminCommand;
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::TenantName;
use meridian_store::view::ClusterView;

use super::key::{KeyError, SigningKey};

const JOB: Job = Job::new(
    "audit-key",
    "this member cannot sign audit checkpoints and backups",
    "put its key back where `--audit-key-file` says",
);

/// The interval of attempts to publish the key.
const RETRY: Duration = Duration::from_millis(500);
/// The longest pause between attempts. Without a key file, only a person can end the wait.
const RETRY_MAX: Duration = Duration::from_mins(1);

/// Publishes the key of this member as soon as the cluster supports it. Ends when it is published.
pub async fn publish_key(pipeline: &Pipeline) {
    let mut pause = RETRY;
    loop {
        tokio::time::sleep(pause).await;
        if pipeline.store.cluster().level() < level::AUDIT {
            continue;
        }
        let key = published_key(pipeline).await;
        pipeline.jobs.record(&JOB, &key);
        if key.is_ok_and(|key| is_published(pipeline, &key)) {
            return;
        }
        pause = (2 * pause).min(RETRY_MAX);
    }
}

fn is_published(pipeline: &Pipeline, key: &SigningKey) -> bool {
    let own = (pipeline.ids.member, key.verifier().public);
    pipeline.store.cluster().signers().contains(&own)
}

/// The key with which this member signs. Publishes the public key if necessary, so that the signatures can be verified.
pub async fn published_key(pipeline: &Pipeline) -> Result<SigningKey, KeyError> {
    let settings = &pipeline.settings;
    let key = SigningKey::of(pipeline.ids, &settings.audit.key_file, &settings.data_dir())?;
    let own = (pipeline.ids.member, key.verifier().public);
    let is_old = pipeline.store.cluster().level() < level::AUDIT;
    let is_known = is_old || is_published(pipeline, &key);
    if let Ok(tenant) = TenantName::new(TenantName::DEFAULT)
        && !is_known
    {
        let (member, key) = own;
        let ctx = pipeline.system_context(tenant);
        let intent = Intent::Admin(AdminCommand::AuditSigner { member, key });
        if let Err(refusal) = pipeline.write(&ctx, intent).await {
            tracing::debug!(
                code = refusal.code(),
                "could not publish the key that signs audit checkpoints"
            );
        }
    }
    Ok(key)
}
