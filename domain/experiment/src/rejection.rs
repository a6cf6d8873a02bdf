//! Why a request about experiments is rejected.

use meridian_core::rejections;

rejections! {
    pub enum ExperimentRejection {
        #[error("meridian: {name:?} is not the name of an experiment")]
        InvalidName {
            /// Cut to 80 characters.
            name: String,
        } => Invalid "EXPERIMENT_INVALID_NAME",
            "use APPLICATION/NAME, for example checkout/new-basket";
        /// A part of the definition or an event is not valid.
        #[error("meridian: {what}")]
        Invalid { what: String } => Invalid "EXPERIMENT_INVALID";
        #[error("meridian: there is no experiment {name}")]
        NotFound { name: String } => NotFound "EXPERIMENT_NOT_FOUND",
            "see `meridian experiment list`";
        #[error("meridian: the experiment {name} already exists")]
        Exists { name: String } => AlreadyExists "EXPERIMENT_EXISTS",
            "choose another name, or remove the experiment first";
        /// The flag has no rule that can be an experiment.
        #[error("meridian: the rule {rule:?} of the flag {flag:?} cannot be an experiment: {what}")]
        Rule { flag: String, rule: String, what: &'static str } => Precondition "EXPERIMENT_RULE",
            "an experiment needs a rule with a `split` between the control and other variants; `meridian experiment start` creates one with --split";
        /// Another experiment counts events for the rule.
        #[error("meridian: the experiment {name} already uses this rule")]
        RuleInUse { name: String } => Precondition "EXPERIMENT_RULE_IN_USE",
            "stop it with `meridian experiment stop {name}`";
        #[error("meridian: the experiment {name} is {phase}")]
        Phase { name: String, phase: &'static str } => Precondition "EXPERIMENT_PHASE",
            (match *phase {
                "running" => "stop it first",
                "a draft" => "start it first",
                "superseded" => "a later experiment has decided its rule; --keep-rule only records the decision",
                "decided" => "`meridian flag rule` changes what its rule serves; to measure again, give the rule a split and create another experiment",
                _ => "create another experiment to measure again",
            });
        #[error("meridian: the experiment {name} has no variant {variant:?}")]
        NoSuchVariant { name: String, variant: String } => NotFound "EXPERIMENT_NO_SUCH_VARIANT",
            "see `meridian experiment status {name}`";
        #[error("meridian: a tenant can have at most {limit} {what}")]
        TooMany { what: &'static str, limit: usize } => LimitReached "EXPERIMENT_TOO_MANY",
            "remove experiments that are not needed any more";
        /// The events of the tenant arrive faster than they can be counted.
        #[error("meridian: this member has {limit} events that are not counted yet")]
        Overloaded { limit: usize } => LimitReached Request "EXPERIMENT_OVERLOADED",
            "send the events again after a pause";
        /// The remaining space is left to configuration and keys.
        #[error("meridian: events are not counted, because {quota} is almost used up")]
        NoSpace { quota: &'static str } => Precondition Request "EXPERIMENT_NO_SPACE",
            "remove experiments that have ended, and old versions with `meridian kv compact`; or raise the quota";
        /// The flags of the application cannot be evaluated.
        #[error("meridian: the events cannot be assigned to variants: {what}")]
        Flags { what: String } => Precondition Request "EXPERIMENT_FLAGS",
            "see `meridian flag check`";
        /// A row was written by a newer version, or is damaged.
        #[error("meridian: this version cannot read an experiment")]
        Unreadable => Unreadable "EXPERIMENT_UNREADABLE",
            "use the newest version of the members";
    }
}
