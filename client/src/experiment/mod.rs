//! Experiments with feature flags: which variant is better, measured with the events of an application. Meridian only.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! use meridian_client::flags::Context;
//!
//! let flags = client.config("checkout").environment("prod").flags().or_default().await?;
//! let events = client.events("checkout", "prod");
//!
//! let ann = Context::new("ann").with("plan", "pro");
//! if flags.boolean("new-basket", &ann, false) {
//!     // show the new basket
//! }
//! events.exposure("new-basket", &ann);
//! events.track("purchase", &ann, 49.90);
//! # Ok(()) }
//! ```
//!
//! The other functions manage experiments. They use the messages of the protobuf package `meridian.v1`.

mod events;

use std::time::Duration;

pub(crate) use events::EventQueues;
pub use events::EventSender;
pub use meridian_api::v1::{
    Experiment, ExperimentComparison, ExperimentDefinition, ExperimentMetric,
    ExperimentMetricReport, ExperimentReport, ExperimentUnits, ExperimentVariant, FlagRuleChange,
    TrackEventsRequest, TrackEventsResponse, TrackedEvent,
};

use meridian_api::v1 as api;
use meridian_api::v1::experiment_methods;

use crate::connect::{Call, Client};
use crate::error::Result;

/// The time limit for reporting events.
const TRACK_TIMEOUT: Duration = Duration::from_secs(20);

impl Client {
    /// Creates an experiment, whose name has the form `application/name`. It does not count events yet.
    pub async fn experiment_create(
        &self,
        name: impl Into<String>,
        definition: ExperimentDefinition,
    ) -> Result<()> {
        let request =
            api::CreateExperimentRequest { experiment: name.into(), definition: Some(definition) };
        let call = Call::write("experiment create");
        self.change(call, request, experiment_methods::CREATE).await.map(drop)
    }

    /// Enables the rule of an experiment, begins to count events, and permits its guardrails to serve
    /// the control.
    pub async fn experiment_start(&self, name: impl Into<String>) -> Result<()> {
        let experiment = name.into();
        let request = api::StartExperimentRequest { experiment, definition: None, rule: None };
        let call = Call::write("experiment start");
        self.change(call, request, experiment_methods::START).await.map(drop)
    }

    /// Creates and starts an experiment in one change, which can also add or change its rule. Returns
    /// warnings about that rule. To propose the change, use [`Client::with_guard`].
    pub async fn experiment_launch(
        &self,
        name: impl Into<String>,
        definition: ExperimentDefinition,
        rule: Option<FlagRuleChange>,
    ) -> Result<Vec<String>> {
        let (experiment, definition) = (name.into(), Some(definition));
        let request = api::StartExperimentRequest { experiment, definition, rule };
        let call = Call::write("experiment start");
        Ok(self.change(call, request, experiment_methods::START).await?.warnings)
    }

    /// Ends an experiment, and gives the control to the users of its rule unless `keep_rule` is set.
    pub async fn experiment_stop(&self, name: impl Into<String>, keep_rule: bool) -> Result<()> {
        let request = api::StopExperimentRequest { experiment: name.into(), keep_rule };
        let call = Call::write("experiment stop");
        self.change(call, request, experiment_methods::STOP).await.map(drop)
    }

    /// Chooses a variant. The rule then serves it to all of its users, unless `keep_rule` is set.
    pub async fn experiment_decide(
        &self,
        name: impl Into<String>,
        variant: impl Into<String>,
        keep_rule: bool,
    ) -> Result<()> {
        let request = api::DecideExperimentRequest {
            experiment: name.into(),
            variant: variant.into(),
            keep_rule,
        };
        let call = Call::write("experiment decide");
        self.change(call, request, experiment_methods::DECIDE).await.map(drop)
    }

    /// Removes an experiment with its results. The rule stays as it is.
    pub async fn experiment_remove(&self, name: impl Into<String>) -> Result<()> {
        let experiment = name.into();
        let request = api::RemoveExperimentRequest { experiment };
        let call = Call::write("experiment remove");
        self.change(call, request, experiment_methods::REMOVE).await.map(drop)
    }

    /// Returns the visible experiments of an application, or of all if it is empty.
    pub async fn experiments(&self, application: impl Into<String>) -> Result<Vec<Experiment>> {
        let application = application.into();
        let request = api::ListExperimentsRequest { application };
        let call = Call::read("experiment list");
        Ok(self.call(call, request, experiment_methods::LIST).await?.experiments)
    }

    /// Returns an experiment with its results, which are valid at any time.
    pub async fn experiment(
        &self,
        name: impl Into<String>,
    ) -> Result<(Experiment, ExperimentReport)> {
        let experiment = name.into();
        let request = api::ExperimentStatusRequest { experiment };
        let call = Call::read("experiment status");
        let answer = self.call(call, request, experiment_methods::STATUS).await?;
        let experiment = answer.experiment.unwrap_or_default();
        Ok((experiment, answer.report.unwrap_or_default()))
    }

    /// Reports events, and returns when they are counted. [`Client::events`] does this in the background.
    pub async fn track_events(&self, request: TrackEventsRequest) -> Result<TrackEventsResponse> {
        // The answer waits for the next write of the experiment, so that an attempt must not end early.
        let call = Call::change("experiment events").within(TRACK_TIMEOUT);
        self.call(call, request, experiment_methods::TRACK).await
    }

    /// Returns a sender of events of an application in an environment. It never blocks the program.
    pub fn events(
        &self,
        application: impl Into<String>,
        environment: impl Into<String>,
    ) -> EventSender {
        EventSender::start(self.clone(), application.into(), environment.into())
    }
}
