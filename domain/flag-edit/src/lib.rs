//! Operations on feature flags and segments, the same for all interfaces: create, add a rule, roll out, switch, remove.
//!
//! ```text
//!   typed texts --operation--> the fields that change --no conflict, valid--> edits of the layer
//!                  on the definition at `base`            in the present definition
//! ```
//!
//! An operation edits a definition as it is effective in the selected layer, so that a rule can be added for one environment to
//! the rules that it inherits. The result is a list of ordinary edits of configuration.
//!
//! Deliberately absent: writes. The caller plans, applies or proposes the edits, so approvals and history need nothing of their own.

mod rejection;
pub mod typed;

mod attribute;
mod fields;
mod rule;

mod difference;
mod stored_text;
mod switch;

mod removal;
mod request;

mod history;

pub use self::fields::FlagFields;
pub use self::history::{FlagChange, FlagChanges, FlagHistory};
pub use self::rejection::FlagRejection;
pub use self::request::{FlagEdits, Launch, Operation, PreparedEdits};
pub use self::rule::{Rollout, RuleChange};
pub use self::switch::Switch;
