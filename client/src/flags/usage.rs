//! The usage of flags: reports of this program, and what all programs have reported.
//!
//! ```text
//!   definitions --counters--> reporter --once a minute--> any member
//! ```
//!
//! A report has names of flags and variants with counts. If it fails, its counts are part of the next one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use meridian_api::v1 as api;
use meridian_api::v1::flag_usage_methods;
use meridian_flags::FlagSet;
use meridian_flags::usage::Counters;

use crate::connect::{Call, Client, Inner, WeakClient};
use crate::error::{Error, Kind, Result};
use crate::restart;

/// The pause before the first report, and after an error.
const INTERVAL: Duration = Duration::from_secs(60);
/// The pause if the members do not support reports. They may be upgraded.
const PAUSE_IF_UNSUPPORTED: Duration = Duration::from_mins(10);

/// How often the flags of an application were evaluated in an environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlagUsage {
    /// By name: the flags that were evaluated in the last year.
    pub flags: BTreeMap<String, FlagEvaluations>,
    /// The start of the counts, at most two weeks ago, in milliseconds since 1970; zero if nothing was counted.
    pub counted_ms: u64,
    /// Since when evaluations are recorded, in milliseconds since 1970; zero if there were none.
    pub since_ms: u64,
    /// When a program last requested all flags at once, in milliseconds since 1970; zero if never. It may use flags that are
    /// not in `flags`.
    pub all_ms: u64,
    /// The members that did not answer, so that evaluations of the last minutes may be missing.
    pub unheard: Vec<String>,
}

/// The evaluations of a flag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FlagEvaluations {
    /// The time of the last one, in milliseconds since 1970.
    pub last_ms: u64,
    /// The number of evaluations by variant. The empty name stands for the default value in the program.
    pub variants: BTreeMap<String, u64>,
}

impl Client {
    /// Returns how often the flags of an application are evaluated. An empty environment stands for programs without one.
    pub async fn flag_usage(&self, application: &str, environment: &str) -> Result<FlagUsage> {
        let request = api::ListFlagUsageRequest {
            application: application.into(),
            environment: environment.into(),
        };
        let answer = self.call(Call::read("flag usage"), request, flag_usage_methods::LIST).await?;
        let flags = answer.flags.into_iter().map(|flag| {
            let variants = flag.variants.into_iter();
            let evaluations = FlagEvaluations {
                last_ms: flag.last_unix_ms,
                variants: variants.map(|it| (it.variant, it.count)).collect(),
            };
            (flag.flag, evaluations)
        });
        Ok(FlagUsage {
            flags: flags.collect(),
            counted_ms: answer.counted_unix_ms,
            since_ms: answer.since_unix_ms,
            all_ms: answer.all_unix_ms,
            unheard: answer.unheard,
        })
    }

    /// Reports evaluations that a program has counted. [`Client::flags`] does this by itself.
    pub async fn report_flag_usage(
        &self,
        request: api::ReportFlagUsageRequest,
    ) -> Result<api::ReportFlagUsageResponse> {
        self.call(Call::change("flag usage report"), request, flag_usage_methods::REPORT).await
    }

    /// Reports the evaluations of this client's flags now, instead of within a minute. For programs that are about to end.
    pub async fn send_flag_usage(&self) -> Result<()> {
        let mut result = Ok(());
        for reporter in Reporters::of(self).all() {
            result = result.and(reporter.send(self).await.map(drop));
        }
        result
    }
}

/// The reporters of a client. They outlive their flags, whose last evaluations are not sent yet.
#[derive(Default)]
struct Reporters(Mutex<Vec<Arc<UsageReporter>>>);

impl Reporters {
    fn of(client: &Client) -> Arc<Self> {
        client.shared(|_| Self::default())
    }

    fn add(&self, reporter: &Arc<UsageReporter>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|known| Arc::strong_count(known) > 1);
        all.push(Arc::clone(reporter));
    }

    fn all(&self) -> Vec<Arc<UsageReporter>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Inner {
    /// The last reports of a client that is being dropped.
    pub(crate) fn take_unsent_usage(&self) -> Vec<api::ReportFlagUsageRequest> {
        let unsent = self.shared.get(Reporters::default).all().into_iter().filter_map(|reporter| {
            let mut counts = std::mem::take(&mut *reporter.unsent.try_lock().ok()?);
            reporter.collect(&mut counts);
            (!counts.is_empty()).then(|| reporter.request(&counts))
        });
        unsent.collect()
    }
}

/// Reports the evaluations of the flags of an application.
pub(crate) struct UsageReporter {
    client: WeakClient,
    application: String,
    environment: String,
    /// Those of the present definitions, and of earlier ones that are still in use.
    counters: Mutex<Vec<Arc<Counters>>>,
    /// Evaluations that no member has yet. Locked while they are sent.
    unsent: tokio::sync::Mutex<Counts>,
    is_running: AtomicBool,
}

/// The number of evaluations by flag and variant.
type Counts = BTreeMap<String, BTreeMap<String, u64>>;

impl UsageReporter {
    pub fn new(client: &Client, application: &str, environment: &str) -> Arc<Self> {
        let reporter = Arc::new(Self {
            client: client.downgrade(),
            application: application.into(),
            environment: environment.into(),
            counters: Mutex::default(),
            unsent: tokio::sync::Mutex::default(),
            is_running: AtomicBool::new(false),
        });
        Reporters::of(client).add(&reporter);
        reporter
    }

    /// Reports the evaluations of newly compiled flags.
    pub fn follow(self: &Arc<Self>, flags: &FlagSet) {
        let mut counters = self.counters.lock().unwrap_or_else(PoisonError::into_inner);
        // Flags that differ only in which are enabled have the same counters.
        let mut known = counters.iter();
        if !known.any(|known| Arc::ptr_eq(known, flags.counters())) {
            counters.push(Arc::clone(flags.counters()));
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current()
            && !self.is_running.swap(true, Ordering::Relaxed)
        {
            let reporter = Arc::clone(self);
            runtime.spawn(async move { restart::after_panics("usage", || reporter.run()).await });
        }
    }

    /// Adds the evaluations since the last call.
    fn collect(&self, counts: &mut Counts) {
        let mut counters = self.counters.lock().unwrap_or_else(PoisonError::into_inner);
        counters.retain(|counters| {
            // Before counting, so that the last evaluations are not lost.
            let is_used = Arc::strong_count(counters) > 1;
            for counted in counters.take() {
                let variants = counts.entry(counted.flag.to_owned()).or_default();
                let variant = counted.variant.unwrap_or_default().to_owned();
                *variants.entry(variant).or_default() += counted.count;
            }
            is_used
        });
    }

    /// Reports the evaluations since the last report. Returns the pause that the member asks for; `None` if there were none.
    async fn send(&self, client: &Client) -> Result<Option<Duration>> {
        let mut counts = self.unsent.lock().await;
        self.collect(&mut counts);
        if counts.is_empty() {
            return Ok(None);
        }
        let sent = client.report_flag_usage(self.request(&counts)).await;
        // Also if a member may have counted it. Missing evaluations are better than invented ones.
        if sent.as_ref().err().is_none_or(Error::outcome_unknown) {
            counts.clear();
        }
        Ok(Some(Duration::from_secs(sent?.interval_seconds.max(1).into())))
    }

    async fn run(self: &Arc<Self>) {
        let mut pause = INTERVAL;
        loop {
            // Not all programs report at the same time.
            tokio::time::sleep(pause.mul_f64(0.5 + 0.5 * rand::random::<f64>())).await;
            // Besides this task and the client, the flags hold it while they follow the cluster.
            let is_followed = Arc::strong_count(self) > 2;
            let Some(client) = self.client.upgrade() else {
                return;
            };
            pause = match self.send(&client).await {
                Ok(asked) => asked.unwrap_or(pause),
                Err(error) if *error.kind() == Kind::Unsupported => PAUSE_IF_UNSUPPORTED,
                Err(error) => {
                    tracing::debug!(%error, "cannot report the usage of feature flags yet");
                    INTERVAL
                }
            };
            if !is_followed
                && self.counters.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
            {
                return;
            }
        }
    }

    fn request(&self, counts: &Counts) -> api::ReportFlagUsageRequest {
        let flags = counts.iter().map(|(flag, variants)| api::FlagUsage {
            flag: flag.clone(),
            last_unix_ms: 0,
            variants: variants
                .iter()
                .map(|(variant, count)| api::FlagVariantCount {
                    variant: variant.clone(),
                    count: *count,
                })
                .collect(),
        });
        api::ReportFlagUsageRequest {
            application: self.application.clone(),
            environment: self.environment.clone(),
            flags: flags.collect(),
        }
    }
}
