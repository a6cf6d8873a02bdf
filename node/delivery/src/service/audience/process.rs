//! A process that takes part in rollouts: that it runs, and whether its instance crashes with the new values.
//!
//! Only a process that finds the values at its start can be the restart after a crash. Others are only counted.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_domain::intent::Intent;
use meridian_domain::rollout::StoredRollout;
use meridian_domain::rollout::request::ExcludeInstance;
use meridian_proto::peer;
use prost::Message as _;

use crate::audience::Topic;
use crate::audience::starts::ASK_START;
use crate::instances::PROCESSES_MAX;
use crate::instances::connections::Connection;
use crate::service::audience::observation::{ObservingCaller, Participant};
use crate::service::instances::{collect, key_of};
use crate::{DeliveryState, Programs};

/// Timeout for asking the leader whether an instance is crashing. The client waits for its first response.
const CRASH_CHECK_TIMEOUT: Duration = Duration::from_millis(500);

/// A process, while it follows a document.
pub struct Process {
    /// The key of its instance in the registry.
    key: String,
    /// Whether the document has not been checked yet: the process may have just started.
    is_new: bool,
    /// Whether its instance was crashing at the last check. The rollout may not know that yet.
    was_crashing: AtomicBool,
    _connection: Connection,
}

impl Process {
    /// `who` is the authenticated name.
    pub fn connect(
        programs: &Programs,
        topic: &Topic,
        participant: &Participant,
        who: &str,
    ) -> Self {
        let key = key_of(&topic.application, &participant.instance, who);
        let place = (key.as_str().into(), participant.process);
        let connection = programs.instances.connections.add(topic.tenant, place);
        Self { key, is_new: true, was_crashing: AtomicBool::new(false), _connection: connection }
    }

    pub fn end_first_check(&mut self) {
        self.is_new = false;
    }

    /// Whether the instance restarts again and again with the values of a change. This is then reported to the rollout.
    pub async fn is_crashing(&self, caller: &ObservingCaller, stored: &StoredRollout) -> bool {
        let Some(Participant { instance, process }) = &caller.participant else {
            return false;
        };
        let (DeliveryState { pipeline, programs, .. }, tenant) =
            (&caller.delivery, caller.tenant.id());
        let (change, instance) = (&stored.change, instance.as_str());
        let (here, _) = programs.instances.connections.page(tenant, &self.key, "", 1);
        let mut start = peer::InstanceStart {
            tenant: tenant.0,
            change: change.to_string(),
            started_unix_ms: stored.started_ms,
            instance: instance.into(),
            process: *process,
            running: here.len() as u32,
        };
        if !self.is_new && !self.was_crashing.load(Ordering::Relaxed) {
            programs.audience.starts.is_crashing(&start, Instant::now());
            return false;
        }
        let mut is_crashing = count_start(&caller.delivery, &start).await;
        if is_crashing {
            // The earlier processes may be workers that are still connected to other members, or have ended as planned.
            let question = peer::InstanceQuestion {
                tenant: tenant.0,
                prefix: self.key.clone(),
                after: String::new(),
                limit: PROCESSES_MAX as u32,
            };
            start.running = collect::page(pipeline, &question).await.sound as u32;
            is_crashing = count_start(&caller.delivery, &start).await;
        }
        self.was_crashing.store(is_crashing, Ordering::Relaxed);
        if !is_crashing {
            return false;
        }
        let exclude =
            Intent::feature(ExcludeInstance { change: change.clone(), instance: instance.into() });
        let name = caller.tenant.record().name.clone();
        tracing::warn!(tenant = %name, %change, instance, "an instance restarts repeatedly with values that are being rolled out; it gets the committed ones");
        let system = pipeline.system_context(name);
        if let Err(error) = pipeline.write(&system, exclude).await {
            tracing::warn!(%change, instance, %error, "cannot tell the rollout about a crashing instance");
        }
        true
    }
}

/// Counts a process here and on the leader, which knows the starts on all members. Returns whether its instance is crashing.
async fn count_start(delivery: &DeliveryState, start: &peer::InstanceStart) -> bool {
    let DeliveryState { pipeline, programs, .. } = delivery;
    if programs.audience.starts.is_crashing(start, Instant::now()) {
        return true;
    }
    let deadline = tokio::time::Instant::now() + CRASH_CHECK_TIMEOUT;
    let start = Bytes::from(start.encode_to_vec());
    let reply = pipeline.replica.request_leader(ASK_START, start, deadline);
    let reply = reply.await.ok();
    let reply = reply.and_then(|reply| peer::InstanceStartReply::decode(reply).ok());
    reply.is_some_and(|reply| reply.crashing)
}
