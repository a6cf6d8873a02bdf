//! What the list of pending work needs to know about a feature. Each module beside this one defines a [`Kind`].

use std::fmt;

use meridian_access::request::Call;
use meridian_configuration::change::impact::touched::Touched;
use meridian_configuration::key::Key;
use meridian_configuration::name::ChangeId;
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;

use super::{Piece, Scope};

type List = fn(Call<'_>, Scope<'_>) -> Result<Vec<Piece>, Rejection>;
type Restate = fn(Call<'_>, &ChangeId, &Touched) -> Result<Vec<Txn>, Rejection>;

/// A kind of pending work.
pub struct Kind {
    pub name: &'static str,
    /// All alerts that its pieces can have.
    pub alerts: &'static [Alert],
    /// The label of an alert with the name of the piece; `None` if application and environment identify it.
    pub label: Option<&'static str>,
    pub(super) pieces: List,
    /// The words before the name of a piece in a sentence.
    pub(super) title: &'static str,
    /// Whether the commands of this kind show a caller the named piece, which changes a row.
    pub(super) is_listed: fn(Visibility<'_>, &str, &Key) -> bool,
    /// The permission for a secret with which a caller may know of work on it.
    pub(super) secret_verb: Verb,
    /// Whether the named piece has made a change.
    pub(super) makes: fn(&str, &ChangeId) -> bool,
    /// What a piece does to some objects; `None` if that depends on when it is due.
    pub(super) effect: Option<fn(&str) -> String>,
    /// What happens to a piece when its owner leaves.
    pub(super) without_owner: fn(&Piece) -> String,
    /// The heading for its overdue pieces after a restore; `None` if the list of pieces does not tell which they are.
    pub(super) overdue: Option<&'static str>,
    /// What a change does to its pieces if a person writes the values that some paths have already.
    pub(super) restate: Option<Restate>,
}

impl PartialEq for Kind {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Kind {}

impl fmt::Debug for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name)
    }
}

/// The alert for one trouble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alert {
    pub name: &'static str,
    /// The id of its source, which is stored with the alert. Alerts with the same source have the same delay.
    pub signal: [u8; 16],
    /// How long the trouble must last before the alert fires.
    pub delay_minutes: u64,
}

impl Alert {
    pub(super) const fn new(name: &'static str, signal: &[u8; 16], delay_minutes: u64) -> Self {
        Self { name, signal: *signal, delay_minutes }
    }
}
