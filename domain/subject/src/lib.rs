//! Erasure: deleting the personal data of a subject, or all data of a tenant, with a certificate about it.
//!
//! ```text
//!   EraseSubject   key of the subject, its secrets  --one transaction-->  deleted, and a record
//!   ShredTenant    keys of the tenant               --one transaction-->  deleted, and a record; then everything else.
//!                  Two people have agreed, and a waiting time is over ([`shred`])
//!
//!   record  +  copies that still exist, and until when   -->   Certificate   -->   signed note
//! ```
//!
//! Personal values are secrets that are sealed with the key of their subject, so all earlier copies are unreadable as soon as no
//! copy of this key is left. The audit trail contains hashes of sealed values, and stays as it is: its proofs remain valid.
//!
//! A record does not contain the name of the subject, but a hash with a salt. Whoever knows the name can check it.
//!
//! A tenant can be protected against its deletion ([`protection`]). Its restore or swap can be [`unfinished`].
//!
//! Deliberately absent: keys, signatures, clocks, and finding out which copies exist.

mod rejection;

pub mod certificate;
pub mod origin;
pub mod protection;
pub mod record;
pub mod scheduled;
pub mod unfinished;

mod request;
pub mod shred;

pub use certificate::{Certificate, RemainingCopy, Until};
pub use record::{Deleted, Erased, Erasure, ErasureEnd};
pub use rejection::{NAME_BYTES_MAX, SubjectRejection};
pub use request::{
    EraseSubject, FinishErasure, ListErasures, ListSubjects, ReadSubject, StoreSubject,
    required_to_erase,
};
pub use scheduled::ScheduledShred;
