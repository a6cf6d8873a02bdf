//! Reading the command line: help, completion, and advice after a mistake.

pub(crate) mod completion;
pub(crate) mod flag_name;
pub(crate) mod help;
pub(crate) mod nearest_name;
pub(crate) mod synonyms;
pub(crate) mod usage_error;
