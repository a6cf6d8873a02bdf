//! The instances that are known to have an earlier value of a rotated secret.
//!
//! Instances report documents, so a program that reads the secret directly is not known. One that
//! has fallen silent counts until the members forget it: it may only have lost its connection.

use std::collections::BTreeSet;

use meridian_data_plane::service::instances::collect::{self, Instance, PAGE_MAX};
use meridian_domain::drift::instances::{ComparedDocument, InstanceStates};
use meridian_domain::drift::{DocumentState, ReportedDocument};
use meridian_domain::name::TenantName;
use meridian_domain::revision::Revision;
use meridian_domain::rotation::{StoredRotation, UsesWithSecret};
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_proto::peer;

/// The maximum number of pages of instances that are examined.
const PAGES_MAX: usize = 20;

/// Their names, as `application/instance`.
pub(super) async fn with_old_value(
    pipeline: &Pipeline,
    tenant: &TenantName,
    stored: &StoredRotation,
) -> Result<BTreeSet<String>, RequestError> {
    let mut question = peer::InstanceQuestion {
        tenant: pipeline.known_tenant(&pipeline.system_context(tenant.clone()))?.id().0,
        prefix: String::new(),
        after: String::new(),
        limit: PAGE_MAX,
    };
    let mut names = BTreeSet::new();
    for _ in 0..PAGES_MAX {
        let page = collect::page(pipeline, &question).await;
        if !page.instances.is_empty() {
            names.extend(select(pipeline, tenant, stored, &page.instances).await?);
        }
        let Some(next) = page.next else { break };
        question.after = next;
    }
    Ok(names)
}

async fn select(
    pipeline: &Pipeline,
    tenant: &TenantName,
    stored: &StoredRotation,
    instances: &[Instance],
) -> Result<Vec<String>, RequestError> {
    let ctx = pipeline.system_context(tenant.clone());
    let states = InstanceStates { reports: instances.iter().map(|it| &it.known).collect() };
    let states = pipeline.read(&ctx, &states, Consistency::Serializable).await?.content;

    let mut behind = vec![];
    for (instance, documents) in instances.iter().zip(states) {
        let report = &instance.known.report;
        for (reported, compared) in report.documents.iter().zip(documents) {
            if compared.is_some_and(|it| is_behind(reported, &it, stored.secret_revision)) {
                let used = (&report.application, &reported.document, &reported.target);
                behind.push((report.instance.as_str(), used));
            }
        }
    }

    let uses = behind.iter().map(|(_, used)| *used).collect();
    let read = UsesWithSecret { secret: &stored.secret, uses };
    let with_secret = pipeline.read(&ctx, &read, Consistency::Serializable).await?.content;
    behind.retain(|(_, used)| with_secret.contains(used));
    Ok(behind.iter().map(|(name, (application, ..))| format!("{application}/{name}")).collect())
}

/// Whether the program may use content from before a revision.
fn is_behind(reported: &ReportedDocument, compared: &ComparedDocument, revision: Revision) -> bool {
    let is_old = match compared.last_state {
        // The content that they report has not reached the program.
        DocumentState::Failed | DocumentState::Edited => true,
        DocumentState::Updating | DocumentState::Outdated | DocumentState::Rejected => {
            !compared.is_in_rollout && (1..revision).contains(&reported.revision)
        }
        _ => false,
    };
    is_old && compared.exception.is_none()
}
