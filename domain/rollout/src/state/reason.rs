//! Why a rollout waits or was aborted.

/// Why a rollout waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PauseReason {
    /// The next step needs an approval.
    Approval,
    /// The next step begins when a person resumes the rollout.
    Confirmation,
    /// There was not enough evidence before the deadline.
    Inconclusive,
    /// An instance crashed with the new values or disappeared, which may be a coincidence.
    Crash,
    /// A single instance has more errors than the others, which may be the fault of its host.
    Errors,
    /// A freeze window is open. The rollout continues when it ends.
    Frozen,
    /// A person paused it.
    Requested,
    /// The change could not be committed. The text is the reason.
    Blocked(Box<str>),
    /// The person who started or resumed it may not apply the change any more, or an approval has
    /// lapsed. The text says who, and why.
    Suspended(Box<str>),
}

/// Why a rollout was aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AbortReason {
    /// An instance rejected the new values, or could not use them.
    Rejected,
    /// Instances crashed with the new values, disappeared, or stopped working.
    Crashed,
    /// The audience has more errors than the other instances.
    Errors,
    /// An analysis failed. The text is its name, followed by its result if it has one.
    Analysis(Box<str>),
    /// Another change has modified what this one is based on.
    Overtaken,
    /// Not all instances were ready for a synchronised switch before the deadline.
    NotPrepared,
    /// A person aborted it.
    Requested,
}

impl PauseReason {
    /// The name in the API.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Approval => "approval",
            Self::Confirmation => "confirmation",
            Self::Inconclusive => "inconclusive",
            Self::Crash => "crash",
            Self::Errors => "errors",
            Self::Frozen => "frozen",
            Self::Requested => "requested",
            Self::Blocked(_) => "blocked",
            Self::Suspended(_) => "suspended",
        }
    }

    /// What happened, and what a person can do.
    pub fn explanation(&self) -> String {
        let text = match self {
            Self::Approval => "the next step needs an approval: `meridian rollout approve`",
            Self::Confirmation => "the next step begins with `meridian rollout resume`",
            Self::Inconclusive => {
                "there was not enough evidence in time; `meridian rollout resume` continues without it"
            }
            Self::Crash => {
                "an instance with the new values has crashed, disappeared or stopped working; check it, then resume or abort the rollout"
            }
            Self::Errors => {
                "one instance has more errors than the others; check its host, then resume or abort the rollout"
            }
            Self::Frozen => {
                "a freeze window is open, or somebody has declined the change; the rollout continues when that has ended"
            }
            Self::Requested => "a person paused it; `meridian rollout resume` continues",
            Self::Blocked(why) => {
                return format!(
                    "the change cannot be committed: {why}; solve this, then resume the rollout"
                );
            }
            Self::Suspended(why) => {
                return format!(
                    "{why}; somebody who may apply the change continues it with `meridian rollout resume`"
                );
            }
        };
        text.into()
    }
}

impl AbortReason {
    /// The name in the API.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Rejected => "rejected",
            Self::Crashed => "crashed",
            Self::Errors => "errors",
            Self::Analysis(_) => "analysis",
            Self::Overtaken => "overtaken",
            Self::NotPrepared => "not-prepared",
            Self::Requested => "requested",
        }
    }

    /// What happened.
    pub fn explanation(&self) -> String {
        let text = match self {
            Self::Rejected => {
                "an instance rejected the new values or could not use them, for example because a reload command failed; its log has the reason"
            }
            Self::Crashed => {
                "instances with the new values have crashed, disappeared or stopped working; `meridian instances list` shows their state"
            }
            Self::Errors => "instances with the new values have more errors than the others",
            Self::Analysis(name) => return format!("the analysis {name} failed"),
            Self::Overtaken => {
                "another change has modified what this one is based on; `meridian change rebase` proposes it again"
            }
            Self::NotPrepared => "not all instances were ready for the switch in time",
            Self::Requested => "a person aborted it",
        };
        text.into()
    }
}
