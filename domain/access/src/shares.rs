//! Break-glass: a secret that is split into shares, for the case that nobody can log in any more.
//!
//! ```text
//!   secret --split--> n shares, shown once      k shares --join--> secret --compare hash--> one hour of full access
//! ```
//!
//! Only a hash of the secret is stored, so the rules of a tenant do not contain its shares. New shares invalidate the
//! old ones and end all sessions that were opened with them.

/// The minimum number of shares, and of shares that are needed.
pub const SHARES_MIN: u8 = 2;
/// The maximum number of shares.
pub const SHARES_MAX: u8 = 10;
/// The file in a member's data directory with which its owner asks for a session without shares.
pub const REQUEST_FILE: &str = "break-glass-request";
/// The file with the member's answer.
pub const ANSWER_FILE: &str = "break-glass-answer";

/// Why shares were rejected. Safe to return, because it only describes the given shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidShares {
    /// Not a share, or a typing error.
    #[error("share {0} is invalid or contains a typing error")]
    Mistyped(usize),
    /// A share of another set, or a duplicate.
    #[error("share {0} belongs to another set or is a duplicate")]
    Stranger(usize),
    /// Not enough shares.
    #[error("{threshold} shares are required, but only {given} were given")]
    TooFew {
        /// Number of required shares.
        threshold: usize,
        /// Number of given shares.
        given: usize,
    },
}

/// The stored data about a tenant's break-glass secret.
#[derive(Clone, PartialEq, Eq)]
pub struct BreakGlassShares {
    /// How many shares are needed to reconstruct the secret.
    pub threshold: u8,
    /// How many shares were created.
    pub total: u8,
    /// Incremented with each new set of shares.
    pub generation: u64,
    /// A hash of the secret, which has 256 bits.
    pub secret_hash: [u8; 32],
}

impl BreakGlassShares {
    /// Whether the numbers of needed and created shares are valid.
    pub fn is_valid(threshold: u8, total: u8) -> bool {
        (SHARES_MIN..=total).contains(&threshold) && total <= SHARES_MAX
    }
}

impl std::fmt::Debug for BreakGlassShares {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Omits the hash.
        f.debug_struct("Shares")
            .field("needed", &self.threshold)
            .field("made", &self.total)
            .field("generation", &self.generation)
            .finish_non_exhaustive()
    }
}
