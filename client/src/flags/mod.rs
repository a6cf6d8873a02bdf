//! Feature flags, evaluated in the program.
//!
//! ```no_run
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! use meridian_client::flags::Context;
//!
//! let flags = client.flags("checkout").environment("prod").cache("/var/cache/checkout").await?;
//! if flags.boolean("new-basket", false) {
//!     // the new code
//! }
//! let ann = flags.with_context(Context::new("ann").with("plan", "pro"));
//! assert!(!ann.string("colour", "blue").is_empty());
//! # Ok(()) }
//! ```
//!
//! The definitions follow the document `flags` of the application. An evaluation takes no lock, sends no request, and allocates
//! only for text and JSON logic. The program reports to the cluster how often each variant was returned; contexts never leave
//! it.

mod edit;
mod live;
mod usage;
mod warnings;

use std::collections::BTreeMap;
use std::fmt;
use std::future::IntoFuture;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

pub use meridian_flags::definition::Instant;
pub use meridian_flags::evaluate::Explanation;
pub use meridian_flags::{Context, Evaluation, EvaluationError, FlagSet, Reason, Variant};

pub use self::usage::{FlagEvaluations, FlagUsage};
use crate::config::{Configuration, Live};
use crate::connect::Client;
use crate::error::Result;

impl Client {
    /// Selects the feature flags of an application. Await the result to open them: see [the module](crate::flags).
    pub fn flags(&self, application: impl Into<String>) -> OpeningFlags {
        OpeningFlags { configuration: self.config(application), context: Context::default() }
    }
}

/// Feature flags that are not open yet. Await it to open them.
///
/// If no member answers in time, the flags start from the cache on disk, or else without definitions. They follow the cluster
/// from then on. Opening fails only permanently, for example without permission.
#[derive(Clone)]
#[must_use = "nothing is opened before it is awaited"]
pub struct OpeningFlags {
    configuration: Configuration,
    context: Context,
}

impl fmt::Debug for OpeningFlags {
    /// Omits the context.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpeningFlags")
            .field("configuration", &self.configuration)
            .finish_non_exhaustive()
    }
}

impl OpeningFlags {
    /// Sets the environment of the program. Without it, only the defaults apply.
    pub fn environment(mut self, name: impl Into<String>) -> Self {
        self.configuration = self.configuration.environment(name);
        self
    }

    /// Sets the region of the program.
    pub fn region(mut self, name: impl Into<String>) -> Self {
        self.configuration = self.configuration.region(name);
        self
    }

    /// Sets a folder in which the last valid definitions are stored, so that the program can start while no member is
    /// reachable.
    pub fn cache(mut self, folder: impl Into<PathBuf>) -> Self {
        self.configuration = self.configuration.cache(folder);
        self
    }

    /// Sets the context of evaluations, for example attributes of the program.
    pub fn context(mut self, context: Context) -> Self {
        self.context = context;
        self
    }
}

impl IntoFuture for OpeningFlags {
    type Output = Result<Flags>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let live = self.configuration.flags().or_default().await?;
            Ok(Flags::new(live, self.context))
        })
    }
}

/// The result of [`Flags::result`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FlagResult {
    /// The variant with its value. `None`: the program uses its default value.
    pub variant: Option<Variant>,
    /// Why the context gets it.
    pub reason: Reason,
    /// Whether the definitions may lack changes, such as a kill switch. The status of [`Flags::live`] has the cause.
    pub is_stale: bool,
}

/// The feature flags of an application, for one context. Cheap to clone.
///
/// Evaluations return `default` if the flag does not exist, is disabled without a variant `off`, or has values of another
/// type.
#[derive(Clone)]
pub struct Flags {
    live: Live<FlagSet>,
    context: Arc<Context>,
}

impl fmt::Debug for Flags {
    /// Omits the context.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flags").field("live", &self.live).finish_non_exhaustive()
    }
}

impl Flags {
    /// Evaluates definitions for a context.
    pub fn new(live: Live<FlagSet>, context: Context) -> Self {
        Self { live, context: Arc::new(context) }
    }

    /// The same flags for another context, for example that of a user.
    #[must_use]
    pub fn with_context(&self, context: Context) -> Self {
        Self::new(self.live.clone(), context)
    }

    /// The context of evaluations.
    pub fn context(&self) -> &Context {
        &self.context
    }

    /// The definitions, with the state of the connection and of the cache.
    pub fn live(&self) -> &Live<FlagSet> {
        &self.live
    }

    /// Evaluates a flag with boolean values.
    pub fn boolean(&self, flag: &str, default: bool) -> bool {
        self.live.boolean(flag, &self.context, default)
    }

    /// Evaluates a flag with text values.
    pub fn string(&self, flag: &str, default: &str) -> String {
        self.live.string(flag, &self.context, default)
    }

    /// Evaluates a flag with whole numbers.
    pub fn integer(&self, flag: &str, default: i64) -> i64 {
        self.live.integer(flag, &self.context, default)
    }

    /// Evaluates a flag with numbers.
    pub fn number(&self, flag: &str, default: f64) -> f64 {
        self.live.number(flag, &self.context, default)
    }

    /// Evaluates a flag and passes the result, with variant and reason, to `read`.
    pub fn details<T>(
        &self,
        flag: &str,
        read: impl FnOnce(std::result::Result<Evaluation<'_>, EvaluationError>) -> T,
    ) -> T {
        self.live.details(flag, &self.context, read)
    }

    /// The values of all flags, for example for a web page. Flags without a value are left out.
    /// It counts neither as usage of a flag nor as an exposure.
    pub fn all(&self) -> BTreeMap<String, serde_json::Value> {
        self.live.all(&self.context)
    }

    /// Evaluates a flag, and says whether the result may be outdated.
    pub fn result(&self, flag: &str) -> std::result::Result<FlagResult, EvaluationError> {
        let is_stale = self.live.is_stale();
        self.details(flag, |found| {
            let Evaluation { variant, reason, .. } = found?;
            Ok(FlagResult { variant: variant.cloned(), reason, is_stale })
        })
    }

    /// Explains the variant of the context: the decision of each requirement and rule. The explanation has names and values of
    /// the definition, and none of the context.
    pub fn explain(&self, flag: &str) -> std::result::Result<Explanation, EvaluationError> {
        self.live.explain(flag, &self.context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_evaluated_and_explained_for_their_context() {
        let definitions = r#"{"flags": {"basket": {
            "variants": {"new": true, "old": false}, "default": "old",
            "rules": [{"name": "staff", "if": {"attribute": "team", "equals": "qa"}, "serve": "new"}]
        }}}"#;
        let definitions = meridian_flags::Definitions::parse(definitions).unwrap();
        let live = Live::local(FlagSet::compile(&definitions).unwrap());
        let everybody = Flags::new(live, Context::default());
        assert!(!everybody.boolean("basket", true));
        let staff = everybody.with_context(Context::new("ann").with("team", "qa"));
        assert!(staff.boolean("basket", false));
        assert_eq!(staff.integer("basket", 7), 7, "another type");
        let explained = staff.explain("basket").unwrap();
        assert_eq!(explained.steps[0].subject, "rule `staff`");
        let rule = staff.details("basket", |found| found.unwrap().rule.map(str::to_owned));
        assert_eq!(rule.as_deref(), Some("staff"));
    }
}
