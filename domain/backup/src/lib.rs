//! Automatic backups: the setting of the cluster, the member that writes them, and requests for more of them.
//!
//! ```text
//!   row `backup`          where backups are stored, for which keys, when and for how long    set by operators
//!   row `backup-writer`   the member that writes them                                        set by the leader
//!   row `backup-request`  the log index that the next full backup or verification covers     set by operators
//!   row `backup-archive`  the archive that exists at the location                            set by the writing member
//! ```
//!
//! The rows are in [`Space::CLUSTER`](meridian_core::key::Space::CLUSTER) of the tenant `default`. They contain no
//! secrets: the credentials of the storage are a file of each member.
//!
//! Deliberately absent: the archive itself, and whether a location can be reached or a key is valid. The member that
//! receives a request checks that.

pub mod known;
pub mod request;
pub mod rows;
pub mod setting;

mod rejection;

pub use known::{KnownArchive, Remember};
pub use rejection::BackupRejection;
pub use request::{Appoint, BackupState, Change, Forget, ReadState, Request};
pub use setting::{Retention, Setting};
