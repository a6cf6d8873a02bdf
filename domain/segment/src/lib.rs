//! The stored keys of segments: uploading, reading and removing them.
//!
//! ```text
//!   keys --edit--> a new set --StoreChunks, in several transactions--> --StoreKeys--> stored, but not used: a draft
//!                      ^                                                                        |
//!                      '---- keys of the segment <--change of configuration-- definitions <-----'
//! ```
//!
//! Uploading changes nothing for users. An ordinary change of the definitions switches the segment to the new keys, so that an
//! interrupted upload has no effect, and readers never see a mixture. Members and programs evaluate with the keys that their
//! definitions refer to; the keys of an earlier revision are those of its definitions.
//!
//! The cluster removes what is not used any more ([`CleanKeys`]). [`meridian_configuration::segment`] has the rows and checks
//! references.
//!
//! Deliberately absent: the keys themselves. Only their hashes are stored.

mod clean;
mod copy;
mod read;
mod rejection;
mod request;
mod used;

pub use clean::CleanKeys;
pub use copy::{CopyChunks, copy_sets};
pub use read::{is_used, read, source};
pub use rejection::SegmentRejection;
pub use request::{ReadKeys, StoreChunks, StoreKeys};
