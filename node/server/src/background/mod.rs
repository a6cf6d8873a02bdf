//! Background tasks of a member. They write through the pipeline like any client, so their writes are replicated,
//! authorized and watched. Unless noted, a task only works while this member is the leader. Each reports its persistent
//! failures to [`meridian_member::jobs`].
//!
//! ```text
//!   leases      expires leases and answers renewals ([`meridian_tasks::leases`])
//!   compactor   compacts history by number of revisions, age and space
//!   space       raises and ends the alarm NOSPACE (on every member)
//!   writers     counts the tenants that write (on every member; proposes nothing)
//!   free_memory returns free memory to the system (on every member)
//!   checkpoint  signs the heads of audit trails
//!   retention   prunes the bodies of old audit records
//!   expired_tokens removes tokens a month after their end
//!   halt        copies the halt of the cluster to all tenants
//!   level       gives a new cluster its level of the record formats ([`meridian_tasks::level`])
//!   upgrade     raises the level some days after an upgrade
//!   departed    deletes the published records of removed members
//!   elections   records elections for the console (on every member; proposes nothing)
//!   hosts       keeps the records of the hosts
//!   growth      measures how fast data and audit trails grow (on every member; proposes nothing)
//!   issuers     fetches the keys of identity providers (on every member; proposes nothing)
//!   journal     replicates the audit journal of this member (on every member)
//!   former_journals replicates the journals that this host wrote before a recovery (on every member)
//!   encryption  shares the keyring, and encrypts existing data (on every member)
//!   key_slots   tries and repairs the keys for the next start (on every member)
//!   failures    exports the failing jobs as a metric (on every member; proposes nothing)
//!   placement   moves votes and leadership as the policy requires ([`meridian_tasks::placement`])
//!   overdue     halts automation if work is overdue after a restore
//!   muted       reports that a restored cluster waits for its activation (on every member)
//! ```

pub mod checkpoint;
pub mod compactor;
pub mod departed;
mod elections;
pub mod encryption;
mod expired_tokens;
pub mod failures;
pub mod former_journals;
mod free_memory;
pub mod growth;
pub mod halt;
pub mod hosts;
pub mod issuers;
pub mod journal;
pub mod key_slots;
pub mod last_contact;
pub mod muted;
pub mod overdue;
pub mod retention;
mod revision_ages;
pub mod slot_trial;
pub mod space;
pub mod upgrade;
pub mod writers;

use std::sync::Arc;

use meridian_data_plane::leases::{self, Lessor};
use meridian_member::people;
use meridian_member::pipeline::Pipeline;
use meridian_tasks::level;
use meridian_tasks::placement::Controller;

use self::checkpoint::Signer;
use crate::audit::checkpoints::CheckpointStore;
use crate::audit::export::Exporter;
use crate::audit::signing::publish_key;
use crate::feature::Setup;

/// Starts the background tasks of the store. They end when the member stops.
pub fn start(
    member: &Setup,
    lessor: Arc<Lessor>,
    heads: &Arc<CheckpointStore>,
    controller: Arc<Controller<Pipeline>>,
) {
    member.spawn(leases::run(lessor));
    member.spawn(Arc::clone(&member.backups).run());
    member.spawn(compactor::run(member.pipeline()));
    member.spawn(space::watch(member.pipeline()));
    member.spawn(writers::count(member.pipeline()));
    member.spawn(free_memory::release());
    member.spawn(level::raise(member.pipeline()));
    member.spawn(upgrade::finish_when_due(member.pipeline()));
    member.spawn(departed::forget(member.pipeline()));
    member.spawn(elections::record(member.pipeline()));
    member.spawn(hosts::keep(member.pipeline()));
    member.spawn(people::add_newcomers(member.pipeline()));
    member.spawn(growth::measure(member.pipeline()));
    member.spawn(issuers::fetch_keys(member.pipeline()));
    member.spawn(journal::send(member.pipeline()));
    member.spawn(controller.run());
    member.spawn(failures::publish(member.pipeline()));
    member.spawn(muted::report(member.pipeline()));
    let signer = Signer::new(member.pipeline(), Arc::clone(heads));
    member.spawn(signer.run());
    let signing = member.pipeline();
    member.spawn(async move { publish_key(&signing).await });
    member.spawn(retention::prune_expired(member.pipeline()));
    member.spawn(expired_tokens::remove(member.pipeline()));
    member.spawn(halt::copy(member.pipeline()));
    for sink in &member.pipeline.settings.audit.sinks {
        let exporter = Exporter::new(member.pipeline(), sink.clone());
        member.spawn(exporter.run());
    }
}
