//! The background jobs of this member that keep failing.
//!
//! ```text
//!   each attempt of a job --> record --> failed for longer than its patience --> `meridian status`
//!                                                                                alert `JobFails`
//! ```
//!
//! A background job has no caller to return an error to, so it records each result here. A failure
//! ends with the next success. It also ends if it is not repeated, because its subject may be gone.
//! Nothing is stored: after a restart, the job fails again.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The maximum number of failing subjects that are kept for one job.
const SUBJECTS_MAX: usize = 64;
/// The maximum length of a subject or a cause, which can quote another system.
const TEXT_CHARS_MAX: usize = 600;

const STOPPED: Job = Job::new(
    "stopped-task",
    "a background task has stopped",
    "restart the member, and report this defect with its log",
)
.reported_after(Duration::ZERO)
.forgotten_after(Duration::MAX);

/// The description of a job: a constant beside its code.
#[derive(Clone, Copy, Debug)]
pub struct Job {
    /// The label in alerts and metrics.
    pub name: &'static str,
    /// The consequence of a failure, such as "old versions are not compacted".
    pub problem: &'static str,
    pub next_step: &'static str,
    patience: Duration,
    expiry: Duration,
    is_leaders: bool,
    is_about_tenants: bool,
}

impl Job {
    /// A job of every member. It is reported when its attempts have failed for a minute, and
    /// forgotten after five minutes without an attempt.
    pub const fn new(name: &'static str, problem: &'static str, next_step: &'static str) -> Self {
        Self {
            name,
            problem,
            next_step,
            patience: Duration::from_mins(1),
            expiry: Duration::from_mins(5),
            is_leaders: false,
            is_about_tenants: false,
        }
    }

    /// Sets how long attempts must fail. Zero reports the first failure.
    #[must_use]
    pub const fn reported_after(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Sets how long a failure counts. This must exceed the longest pause between two attempts.
    #[must_use]
    pub const fn forgotten_after(self, expiry: Duration) -> Self {
        Self { expiry, ..self }
    }

    /// Failures end with the leadership of this member.
    #[must_use]
    pub const fn of_leader(self) -> Self {
        Self { is_leaders: true, ..self }
    }

    /// Subjects and causes can name tenants, so only callers who may list tenants see them.
    #[must_use]
    pub const fn about_tenants(self) -> Self {
        Self { is_about_tenants: true, ..self }
    }
}

/// A job that keeps failing.
#[derive(Clone, Debug)]
pub struct Failing {
    pub job: Job,
    /// The time since the first failure.
    pub duration: Duration,
    cause: String,
}

impl Failing {
    /// The last error of the subject that has failed for the longest time.
    pub fn cause(&self, sees_tenants: bool) -> &str {
        if self.job.is_about_tenants && !sees_tenants {
            return "`meridian status --cluster` shows the cause to users who may list tenants";
        }
        &self.cause
    }
}

/// The failures of all jobs, by job and subject. Every method may be called from any thread.
#[derive(Debug, Default)]
pub struct Jobs(Mutex<BTreeMap<&'static str, BTreeMap<String, Streak>>>);

/// Failed attempts without a success between them.
#[derive(Debug)]
struct Streak {
    job: Job,
    first: Instant,
    last: Instant,
    cause: String,
    is_reported: bool,
}

impl Streak {
    fn is_current(&self) -> bool {
        self.last.elapsed() < self.job.expiry
    }
}

impl Jobs {
    /// Records the result of an attempt. The error must not contain secrets or values.
    pub fn record<T>(&self, job: &Job, result: &Result<T, impl Display>) {
        self.record_for(job, "", result);
    }

    /// The same for one of several subjects that fail independently, such as tenants or files.
    pub fn record_for<T>(&self, job: &Job, subject: &str, result: &Result<T, impl Display>) {
        match result {
            Ok(_) => self.clear(job, subject),
            Err(error) => self.fail(job, subject, error),
        }
    }

    /// Records a failed attempt. Logs once, when the failure becomes persistent.
    pub fn fail(&self, job: &Job, subject: &str, cause: &dyn Display) {
        let (cause, now) = (shortened(&cause.to_string()), Instant::now());
        let mut all = self.0.lock();
        let streaks = all.entry(job.name).or_default();
        streaks.retain(|_, streak| streak.is_current());
        if streaks.len() >= SUBJECTS_MAX && !streaks.contains_key(subject) {
            return;
        }

        let new =
            Streak { job: *job, first: now, last: now, cause: String::new(), is_reported: false };
        let streak = streaks.entry(subject.to_owned()).or_insert(new);
        if !streak.is_reported && now.duration_since(streak.first) >= job.patience {
            streak.is_reported = true;
            tracing::warn!(job = job.name, subject, cause, "{}; {}", job.problem, job.next_step);
        } else {
            tracing::debug!(
                job = job.name,
                subject,
                cause,
                "an attempt of a background job failed"
            );
        }
        (streak.last, streak.cause) = (now, cause);
    }

    /// Records a success, or that the subject needs no more work.
    pub fn clear(&self, job: &Job, subject: &str) {
        let ended = self.0.lock().get_mut(job.name).and_then(|streaks| streaks.remove(subject));
        if ended.is_some_and(|streak| streak.is_reported) {
            tracing::info!(job = job.name, subject, "a background job no longer fails");
        }
    }

    /// Wraps a task, so that its panic is reported. The member would continue without the task.
    pub fn supervised(self: &Arc<Self>, task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        let jobs = Arc::clone(self);
        Box::pin(async move {
            if AssertUnwindSafe(task).catch_unwind().await.is_err() {
                jobs.fail(&STOPPED, "", &"it has panicked");
            }
        })
    }

    /// The jobs that keep failing, sorted by name.
    pub fn failing(&self, is_leader: bool) -> Vec<Failing> {
        let mut all = self.0.lock();
        let failing = all.values_mut().filter_map(|streaks| {
            streaks.retain(|_, it| it.is_current() && (is_leader || !it.job.is_leaders));
            let reported = streaks.iter().filter(|(_, streak)| streak.is_reported);
            let (subject, oldest) = reported.clone().min_by_key(|(_, streak)| streak.first)?;

            let cause = match (shortened(subject).as_str(), reported.count() - 1) {
                ("", _) => oldest.cause.clone(),
                (subject, 0) => format!("{subject}: {}", oldest.cause),
                (subject, others) => format!("{subject} (and {others} more): {}", oldest.cause),
            };
            Some(Failing { job: oldest.job, duration: oldest.first.elapsed(), cause })
        });
        failing.collect()
    }
}

/// One line of limited length that is safe to print on a terminal.
fn shortened(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).map(|it| if it.is_control() { ' ' } else { it }).collect()
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const JOB: Job = Job::new("sweep", "nothing is swept", "check the disk");

    fn causes(jobs: &Jobs, is_leader: bool, sees_tenants: bool) -> String {
        jobs.failing(is_leader).iter().map(|it| it.cause(sees_tenants)).collect()
    }

    #[tokio::test]
    async fn the_panic_of_a_task_is_reported() {
        let jobs = Arc::new(Jobs::default());
        jobs.supervised(Box::pin(async {})).await;
        assert_eq!(causes(&jobs, false, false), "");

        jobs.supervised(Box::pin(async { std::panic::resume_unwind(Box::new(())) })).await;
        assert_eq!(causes(&jobs, false, false), "it has panicked");
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_reported_from_its_repetition_until_a_success_or_its_expiry() {
        let jobs = Jobs::default();
        jobs.fail(&JOB, "a", &"first");
        jobs.fail(&JOB, "b", &"first");
        advance(JOB.patience).await;
        assert_eq!(causes(&jobs, false, false), "", "one failure is not persistent");

        jobs.fail(&JOB, "a", &"second");
        jobs.fail(&JOB, "b", &"two\nlines");
        assert_eq!(causes(&jobs, false, false), "a (and 1 more): second");

        jobs.clear(&JOB, "a");
        jobs.fail(&JOB, "a", &"a new streak");
        assert_eq!(causes(&jobs, false, false), "b: two lines");

        advance(JOB.expiry).await;
        assert_eq!(causes(&jobs, false, false), "");
    }

    #[tokio::test(start_paused = true)]
    async fn failures_for_tenants_are_limited_and_confidential_and_end_with_the_leadership() {
        let job = JOB.reported_after(Duration::ZERO).of_leader().about_tenants();
        let jobs = Jobs::default();
        for number in 0..1_000 {
            jobs.fail(&job, &format!("acme{number}"), &"full");
        }

        assert_eq!(causes(&jobs, true, true), "acme0 (and 63 more): full");
        assert!(causes(&jobs, true, false).starts_with("`meridian status"));
        assert_eq!(causes(&jobs, false, true), "");
        assert_eq!(causes(&jobs, true, true), "");
    }
}
