//! Watches. A watcher is a cursor over recent commits.
//!
//! ```text
//!   apply thread                 dispatcher                        watch stream
//!   ------------                 ----------                        ------------
//!   publish(commits)             dispatch()                        Session
//!        |                            |                               |
//!        v                            v                               v
//!   [ring of entries] --read--> interest index --marks--> mailbox --> cursors
//!   oldest ... newest           key -> watchers          (from,last)   | next .. last
//!        ^                                                             |
//!        +---------------- read by revision ---------------------------+
//!                     older than the ring: history, in slices
//! ```
//!
//! - [`Hub::publish`] appends to the [`ring`] and wakes the dispatcher. The apply thread does nothing else, regardless
//!   of the number of watchers.
//! - [`Hub::dispatch`] finds the watchers of each new commit and *marks* them: "there are events for you at revision
//!   r". It writes the marks, then advances [`Hub::dispatched`], then wakes the streams.
//! - A [`Session`] contains the cursors of one client stream. A mark is a range of revisions, not a queue: a slow
//!   watcher needs the same 16 bytes however far it is behind. A session reads only up to `dispatched`. Up to this
//!   revision it has all its marks, so a progress notification may contain it.
//!
//! Live, slow and resumed watchers use the same code: each has a first and a last revision to check, and reads these
//! revisions from the ring if possible, otherwise from history. The first mark of a watcher that starts in the past
//! reaches from its start revision to the present. After a reset of the ring (installed snapshot) or an overrun, all
//! watchers get a mark for the gap.
//!
//! Each event is encoded once per combination of options (previous version, keys only), by the first watcher that needs
//! it, and shared by all receivers.
//!
//! Deliberately absent: queues per watcher, timers, tasks, and the wire format except for the encoded events.

pub mod event;
pub mod hub;
pub mod session;

mod cursor;
mod interest;
mod mailbox;
mod metrics;
mod ranges;
mod ring;
mod span;

#[cfg(test)]
mod model;
#[cfg(test)]
mod program;
#[cfg(test)]
mod tests;

pub use event::{Entry, EventOptions};
pub use hub::{Hub, Settings};
pub use session::{Added, Batch, Event, Filters, Session, Step, Watch};
