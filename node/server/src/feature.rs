//! How features add their tasks, services and answers to a member.
//!
//! Each feature has a function `install`, which gets the [`Setup`] of a starting member. The program
//! calls them all from its [`Features`].

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use meridian_data_plane::routes::{DataPlane, HttpPaths};
use meridian_data_plane::service::caller::HttpCallers;
use meridian_member::pipeline::{Extensions, Pipeline};
use meridian_raft::Unavailable;
use meridian_store::plan::Checks;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use crate::backup::Backups;
use crate::hooks::Hooks;

/// Everything that a member has besides the store.
pub struct Features {
    /// These exist before any task runs, so that no write can miss a check.
    pub extensions: Extensions,
    pub install: Box<dyn FnOnce(&mut Setup) + Send>,
}

impl Features {
    /// For tests of the store. Such a member must not get the data of a real cluster, because it
    /// would skip the approvals and schemas in that data.
    pub fn none() -> Self {
        let extensions = Extensions { checks: Checks::NONE, observer: None };
        Self { extensions, install: Box::new(|_| ()) }
    }
}

/// Answers a request of another member, from its body and its deadline.
pub(crate) type MemberMethod =
    Box<dyn Fn(Bytes, Instant) -> BoxFuture<'static, Result<Bytes, Unavailable>> + Send + Sync>;

/// Adds HTTP paths. They call the gRPC services, so they are created after all of those.
pub(crate) type AddPaths = Box<dyn FnOnce(&HttpCallers, &mut HttpPaths) + Send>;

/// A member that is starting: the parts that features use, and what they have added so far.
pub struct Setup {
    pub pipeline: Arc<Pipeline>,
    pub data_plane: DataPlane,
    pub backups: Arc<Backups>,
    /// The beginning of the member's uptime.
    pub started: std::time::Instant,
    /// Cancelled when the member stops.
    pub stop: CancellationToken,
    pub hooks: Hooks,
    pub(crate) tasks: TaskTracker,
    pub(crate) routes: Routes,
    pub(crate) paths: Vec<AddPaths>,
    pub(crate) member_methods: BTreeMap<u16, MemberMethod>,
}

impl Setup {
    pub fn pipeline(&self) -> Arc<Pipeline> {
        Arc::clone(&self.pipeline)
    }

    /// Runs a background task until the member stops.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // One type for all tasks, so that tokio's code for tasks is compiled once.
        let task = self.pipeline.jobs.supervised(Box::pin(task));
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(task));
    }

    /// Runs a task that watches [`Self::stop`] itself. The member waits for it to finish its work.
    pub fn spawn_finishing(&self, task: BoxFuture<'static, ()>) {
        self.tasks.spawn(self.pipeline.jobs.supervised(task));
    }

    /// Adds gRPC services to the client port; see also [`add_service`](crate::add_service).
    pub fn add_grpc(&mut self, add: impl FnOnce(Routes) -> Routes) {
        self.routes = add(std::mem::take(&mut self.routes));
    }

    /// Adds HTTP paths to the client port.
    pub fn add_http(&mut self, add: impl FnOnce(&HttpCallers, &mut HttpPaths) + Send + 'static) {
        self.paths.push(Box::new(add));
    }

    /// Answers the requests of other members that have the number `method`.
    pub fn add_member_method<F>(
        &mut self,
        method: u16,
        answer: impl Fn(Bytes, Instant) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<Bytes, Unavailable>> + Send + 'static,
    {
        let boxed: MemberMethod = Box::new(move |body, deadline| Box::pin(answer(body, deadline)));
        let earlier = self.member_methods.insert(method, boxed);
        assert!(earlier.is_none(), "two features use the member method {method}");
    }
}

/// Adds a generated gRPC server to a [`Setup`], with the message limits of the member.
#[macro_export]
macro_rules! add_service {
    ($setup:expr, $server:expr) => {{
        let server = meridian_data_plane::bounded!($setup.pipeline, $server);
        $setup.add_grpc(|routes| routes.add_service(server));
    }};
}
