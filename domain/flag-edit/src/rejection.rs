//! Rejections of operations on flags.

use meridian_core::rejections;

rejections! {
    /// Why an operation on a flag or a segment is rejected.
    pub enum FlagRejection {
        /// A text that does not have the necessary form. `example` is empty if the message says everything.
        #[error("meridian: {why}")]
        Input { why: String, example: &'static str } => Invalid State "FLAG_INPUT",
            (Some(*example).filter(|example| !example.is_empty())?);
        #[error("meridian: there is no flag {name:?}")]
        NoFlag { name: String } => NotFound "FLAG_NOT_FOUND", "see `meridian flag list`";
        #[error("meridian: the flag has no rule {name:?}")]
        NoRule { name: String } => NotFound "FLAG_RULE_NOT_FOUND";
        #[error("meridian: there is already a flag {name:?}")]
        Exists { name: String } => AlreadyExists "FLAG_EXISTS", "`meridian flag set` changes it";
        #[error("meridian: other flags depend on {name:?}: {}", by.join(", "))]
        Required { name: String, by: Vec<String> } => Invalid State "FLAG_REQUIRED", "remove these references first";
        /// Each problem has the path and what is wrong there.
        #[error("meridian: the definitions are invalid: {}", problems.join("; "))]
        Definition { problems: Vec<String> } => Invalid State "FLAG_INVALID";
    }

    fn missing(&self) -> Option<&'static str> {
        match self {
            Self::NoFlag { .. } => Some("flag"),
            Self::NoRule { .. } => Some("rule"),
            _ => None,
        }
    }
}

impl FlagRejection {
    pub(crate) fn input(why: impl Into<String>) -> Self {
        Self::Input { why: why.into(), example: "" }
    }
}
