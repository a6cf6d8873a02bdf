//! Conversion of halts of automation.

use meridian_store::actor;
use meridian_store::halt::Halt;

use super::v1;

/// Converts a halt to its message.
pub fn halt(halt: &Halt) -> v1::Halt {
    v1::Halt {
        author: actor::credential(&halt.author),
        reason: halt.reason.to_string(),
        since_unix_ms: halt.since_ms,
    }
}
