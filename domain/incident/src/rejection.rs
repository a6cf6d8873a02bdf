//! Why a request about halts, incidents, runbooks or experiments is rejected.

use meridian_core::rejections;

rejections! {
    pub enum IncidentRejection {
        /// A part of the request, or of the document that it refers to, is not valid.
        #[error("meridian: {what}")]
        Invalid { what: String } => Invalid State "INCIDENT_INVALID";
        /// There is no halt to end.
        #[error("meridian: automation of the {scope} is not halted")]
        NotHalted { scope: &'static str } => Precondition "NOT_HALTED",
            "`meridian halt --status` shows what is halted";
        #[error("meridian: there is no incident {number}")]
        NoSuchIncident { number: u32 } => NotFound "NO_SUCH_INCIDENT",
            "see `meridian incident list --all`";
        #[error("meridian: there is no run {number}")]
        NoSuchRun { number: u32 } => NotFound "NO_SUCH_RUN",
            "see `meridian runbook runs --all`";
        /// The document has no procedure or experiment of this name.
        #[error("meridian: {source_document} has no procedure or experiment {name:?}")]
        NoSuchProcedure { source_document: String, name: String } => NotFound "NO_SUCH_PROCEDURE",
            "`meridian runbook list` and `meridian chaos list` show those of a document";
        #[error("meridian: a tenant can have at most {limit} {what}")]
        TooMany { what: &'static str, limit: usize } => LimitReached "INCIDENT_TOO_MANY",
            "end those that are not needed any more";
        /// The step is not in a state in which this is possible.
        #[error("meridian: the step {step} is {phase}")]
        StepState { step: String, phase: &'static str } => Precondition "RUN_STEP_STATE",
            "`meridian runbook show` shows the state of all steps";
        /// A person has reported a step as done whose change has not taken effect.
        #[error("meridian: the step {step} is done only when its change is applied")]
        ChangeNotApplied { step: String } => Precondition "RUN_CHANGE_NOT_APPLIED",
            "`meridian runbook show` says why it waits; `meridian runbook failed` gives the change up";
        /// An open run makes a change with this name.
        #[error("meridian: {name} is reserved for a change of run {number}")]
        NameOfRun { name: String, number: u32 } => Precondition "NAME_OF_RUN",
            "choose another name for the change";
        #[error("meridian: run {number} has ended")]
        HasEnded { number: u32 } => Precondition "RUN_HAS_ENDED",
            "`meridian runbook show` shows the state of all steps";
        /// Another request or leader was faster.
        #[error("meridian: {what} has changed")]
        Moved { what: String } => Conflict "INCIDENT_MOVED",
            "try again";
        /// A row was written by a newer version, or is damaged.
        #[error("meridian: this version cannot read {what}")]
        Unreadable { what: &'static str } => Unreadable "INCIDENT_UNREADABLE",
            "use the newest version of the members";
    }
}

impl IncidentRejection {
    pub(crate) fn invalid(what: String) -> Self {
        Self::Invalid { what }
    }
}
