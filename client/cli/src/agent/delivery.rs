//! Keeps one destination up to date: follows its documents, writes, reloads, repeats failed steps,
//! and reports to the cluster.

use std::fmt::Display;
use std::time::Duration;

use futures::future::try_join_all;
use meridian_client::config::Live;
use meridian_client::config::live::Usage;
use meridian_domain::config::format::Format;
use tokio::time::Instant;

use super::file::AgentConfig;
use crate::config::{DocumentPath, Target};
use crate::failure::Failure;
use crate::run::{DocumentValue, Follower, any_changed, random_delay, sleep_until};

/// Pause before a failed step is repeated.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// How often the agent looks for edits of its destinations and templates.
const LOOK_INTERVAL: Duration = Duration::from_secs(30);

/// A place from which programs read. It displays its name. Errors are messages without values.
pub(super) trait Destination: Display {
    /// Its documents; at least one.
    fn sources(&self) -> Vec<Source>;

    /// Upper limit of the random delay before a reload.
    fn splay(&self) -> Duration;

    /// Writes the documents, which are in the order of the sources, unless it has their content.
    async fn write(&self, documents: Vec<DocumentValue>) -> Result<Written, String>;

    /// Makes the programs use the content. The need for it must survive the end of the agent.
    async fn reload(&self) -> Result<(), String>;

    /// Looks for edits. If it must be written again, returns the delay of the reload.
    async fn look(&self) -> Option<Duration>;
}

/// A document of a destination.
pub(super) struct Source {
    /// APPLICATION/DOCUMENT, or the application of secrets.
    pub(super) path: String,
    /// Overrides the agent's environment.
    pub(super) environment: Option<String>,
    pub(super) content: Content,
}

#[derive(Clone, Copy)]
pub(super) enum Content {
    /// A document that will be written in this format.
    Document(Format),
    /// All secrets of an application.
    Secrets,
}

/// The state of a destination after a write.
pub(super) enum Written {
    InUse,
    NeedsReload,
    /// It keeps the content of another writer.
    Edited,
}

/// A destination with its documents.
pub(super) struct Delivery<'d, D> {
    to: &'d D,
    lives: Vec<Live<DocumentValue>>,
}

/// What is left to do for a destination.
#[derive(Default)]
struct Progress {
    next: Option<(Instant, Step)>,
    /// The numbers of the documents' values in the destination.
    numbers: Vec<u64>,
    /// The last message about the destination, which is not repeated.
    message: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Write,
    Reload,
}

impl Progress {
    /// Repeats a step after a pause, and prints the reason unless it is the same as before.
    fn fail(&mut self, step: Step, message: String) {
        if self.message != message {
            eprintln!("meridian: {message}");
        }
        self.message = message;
        self.next = Some((Instant::now() + RETRY_PAUSE, step));
    }
}

impl<'d, D: Destination> Delivery<'d, D> {
    pub(super) async fn open(
        follower: &Follower<'_>,
        plan: &AgentConfig,
        to: &'d D,
    ) -> Result<Self, Failure> {
        let follow = to.sources().into_iter().map(|source| async move {
            let environment = source.environment.as_ref().unwrap_or(&plan.environment);
            let target = Target::new(environment, &plan.region, &plan.labels);
            let Content::Document(format) = source.content else {
                return follower.follow_secrets(&source.path, &target).await;
            };
            let path: DocumentPath = source.path.parse().map_err(Failure::usage)?;
            follower.follow(&path, &target, format).await
        });
        let lives =
            try_join_all(follow).await.map_err(|failure| failure.within(&to.to_string()))?;
        Ok(Self { to, lives })
    }

    /// Waits until the documents can be read.
    pub(super) async fn open_patiently(
        follower: &Follower<'_>,
        plan: &AgentConfig,
        to: &'d D,
    ) -> Self {
        let mut progress = Progress::default();
        loop {
            match Self::open(follower, plan, to).await {
                Ok(opened) => return opened,
                Err(failure) => progress
                    .fail(Step::Write, format!("{}; the old content stays", failure.message())),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Writes and reloads once. Returns whether both have succeeded.
    pub(super) async fn once(&self) -> bool {
        let mut progress = Progress::default();
        self.update(&mut progress, Duration::ZERO).await;
        for live in &self.lives {
            live.kept().await;
        }
        progress.next.is_none()
    }

    pub(super) async fn run(&self) {
        let mut progress = Progress::default();
        self.update(&mut progress, Duration::ZERO).await;

        let mut look = tokio::time::interval(LOOK_INTERVAL);
        loop {
            tokio::select! {
                () = any_changed(&self.lives) => {
                    self.update(&mut progress, random_delay(self.to.splay())).await;
                }
                () = sleep_until(progress.next.map(|(at, _)| at)) => match progress.next.take() {
                    Some((_, Step::Reload)) => self.reload(&mut progress).await,
                    _ => self.update(&mut progress, Duration::ZERO).await,
                },
                _ = look.tick() => {
                    if let Some(delay) = self.to.look().await {
                        self.update(&mut progress, delay).await;
                    }
                }
            }
        }
    }

    /// Updates the destination, and reloads its programs after a delay if it has changed.
    async fn update(&self, progress: &mut Progress, delay: Duration) {
        let current = self.lives.iter().map(Live::get);
        let (numbers, documents) =
            current.map(|found| (found.number(), DocumentValue::clone(&found))).unzip();
        let written = match self.to.write(documents).await {
            Ok(written) => written,
            Err(reason) => {
                self.report(Usage::Failed);
                return progress.fail(Step::Write, format!("{}: {reason}", self.to));
            }
        };

        progress.numbers = numbers;
        let planned = progress.next.take().filter(|(_, step)| *step == Step::Reload);
        match written {
            Written::Edited => return self.report(Usage::Edited),
            Written::InUse => return self.report_applied(progress),
            Written::NeedsReload => {}
        }

        // A reload that is planned already is not delayed again.
        let at = Instant::now() + delay;
        let at = planned.map_or(at, |(planned, _)| planned.min(at));
        if at > Instant::now() {
            progress.next = Some((at, Step::Reload));
        } else {
            self.reload(progress).await;
        }
    }

    async fn reload(&self, progress: &mut Progress) {
        if let Err(reason) = self.to.reload().await {
            self.report(Usage::Failed);
            return progress.fail(Step::Reload, format!("{}: written, but {reason}", self.to));
        }
        eprintln!("meridian: {}: written", self.to);
        self.report_applied(progress);
    }

    /// Tells the cluster that the programs use the content.
    fn report_applied(&self, progress: &mut Progress) {
        progress.message.clear();
        for (live, number) in std::iter::zip(&self.lives, &progress.numbers) {
            live.report_value(*number, Usage::Applied, "");
        }
    }

    /// Tells the cluster about a problem with the destination.
    fn report(&self, usage: Usage) {
        let place = self.to.to_string();
        for live in &self.lives {
            live.report(usage, &place);
        }
    }
}
