//! A `ConfigMap` or `Secret` as a destination, and restarts of the workloads that read it.
//!
//! ```text
//!   1. object:     new data, and meridian/restart-pending = ID      one write
//!   2. workloads:  NAME.KIND.meridian/restart = ID                  in the template of the pods
//!   3. object:     without meridian/restart-pending
//! ```
//!
//! The next agent continues after any step, and repeating step 2 restarts nothing. The ID is random:
//! with a hash, readers of a workload could test guesses of a secret. Each write of an object
//! depends on the version whose owner was checked. The agent never deletes an object.

mod api;
mod content;
pub(super) mod settings;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use meridian_runtime::task;
use tokio::sync::Mutex;

use self::api::{Api, Manifest};
use self::content::Data;
use self::settings::{Kind, ObjectEntry};
use super::delivery::{Destination, Source, Written};
use super::file::AgentConfig;
use crate::run::DocumentValue;

const OWNER: &str = "meridian/owner";
const RESTART_PENDING: &str = "meridian/restart-pending";

pub(super) struct Object {
    api: Api,
    kind: Kind,
    entry: Arc<ObjectEntry>,
    owner: String,
    splay: Duration,
    /// The last content that this process has delivered.
    delivered: Mutex<Option<Data>>,
}

/// The objects of the configuration file.
pub(super) fn objects(plan: &AgentConfig) -> Result<Vec<Object>, String> {
    let Some(cluster) = &plan.kubernetes else { return Ok(vec![]) };
    let api = Api::new(cluster)?;

    let object = |kind, entry: &ObjectEntry| Object {
        api: api.clone(),
        kind,
        entry: Arc::new(entry.clone()),
        owner: cluster.owner.clone(),
        splay: if entry.restart.is_empty() { Duration::ZERO } else { plan.splay },
        delivered: Mutex::default(),
    };
    let config_maps = plan.config_maps.iter().map(|entry| object(Kind::ConfigMap, entry));
    Ok(config_maps.chain(plan.secrets.iter().map(|entry| object(Kind::Secret, entry))).collect())
}

impl Object {
    /// Reads the object. An object of another owner is an error.
    async fn read_own(&self) -> Result<Option<Manifest>, String> {
        let found = self.api.get(self.kind, &self.entry.name).await?;
        if found.as_ref().is_some_and(|it| it.metadata.annotations.get(OWNER) != Some(&self.owner))
        {
            return Err(format!(
                "this agent does not own it: choose another name, or hand it over with \
                 `kubectl annotate --overwrite {self} {OWNER}={}`",
                self.owner
            ));
        }
        Ok(found)
    }

    async fn store(&self, data: Data) -> Result<Written, String> {
        let mut delivered = self.delivered.lock().await;
        let found = self.read_own().await?;
        let is_current = found
            .as_ref()
            .is_some_and(|it| it.data == data && !it.other.contains_key("binaryData"));
        let mut manifest = found.unwrap_or_default();

        // Undoing an edit restarts nothing: otherwise two writers would restart the pods forever.
        let is_change = !is_current && delivered.as_ref() != Some(&data);
        if is_change && !self.entry.restart.is_empty() {
            let id = format!("{:016x}", rand::random::<u64>());
            manifest.metadata.annotations.insert(RESTART_PENDING.into(), id);
        }

        if !is_current {
            if manifest.other.get("immutable") == Some(&true.into()) {
                return Err("it is immutable: create it again without `immutable`".into());
            }
            manifest.metadata.name.clone_from(&self.entry.name);
            manifest.metadata.annotations.insert(OWNER.into(), self.owner.clone());
            manifest.other.remove("binaryData");
            manifest.data = data;
            self.api.put(self.kind, &manifest).await?;
            if !is_change {
                eprintln!("meridian: {self}: it was edited or deleted; its content is restored");
            }
        }

        *delivered = Some(manifest.data);
        let is_pending = manifest.metadata.annotations.contains_key(RESTART_PENDING);
        Ok(if is_change || is_pending { Written::NeedsReload } else { Written::InUse })
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.entry.name)
    }
}

impl Destination for Object {
    fn sources(&self) -> Vec<Source> {
        self.entry.sources()
    }

    fn splay(&self) -> Duration {
        self.splay
    }

    async fn write(&self, documents: Vec<DocumentValue>) -> Result<Written, String> {
        let (kind, entry) = (self.kind, Arc::clone(&self.entry));
        let stays = |reason: String| format!("{reason}; the old content stays");
        let data = task::spawn_blocking(move || content::render(kind, &entry, documents)).await;
        let data = data.unwrap_or_else(|_| Err("rendering was aborted".into())).map_err(stays)?;
        self.store(data).await.map_err(stays)
    }

    async fn reload(&self) -> Result<(), String> {
        let Some(mut manifest) = self.read_own().await? else {
            // The pending restart has gone with it, so the next write must count as a change.
            *self.delivered.lock().await = None;
            return Err("it was deleted meanwhile".into());
        };
        let Some(id) = manifest.metadata.annotations.remove(RESTART_PENDING) else { return Ok(()) };

        // One missing workload must not hold back the others.
        let key = format!("{}.{}.meridian/restart", self.entry.name, self.kind);
        let (mut failures, mut waiting) = (vec![], vec![]);
        for workload in &self.entry.restart {
            let name = format!("{}/{}", workload.kind, workload.name);
            match self.api.annotate_pods(workload, &key, &id).await {
                Ok(true) => {}
                Ok(false) => waiting.push(name),
                Err(reason) => failures.push(format!("{name} was not restarted: {reason}")),
            }
        }
        if !failures.is_empty() {
            return Err(failures.join("; "));
        }

        for name in waiting {
            eprintln!("meridian: {self}: {name} keeps its pods: it is paused, or uses OnDelete");
        }
        self.api.put(self.kind, &manifest).await
    }

    /// Only a request shows an edit. The longest delay does not advance a planned restart.
    async fn look(&self) -> Option<Duration> {
        Some(self.splay)
    }
}
