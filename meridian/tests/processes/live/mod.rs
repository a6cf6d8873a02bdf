//! Live configuration with the client crate and the command line, while the member is killed and restarted and
//! documents become invalid.

mod endpoint;
pub mod member;
pub mod programs;
mod values;
