//! Documents that clients follow: the watch of one client, and which clients of all members a change affects.

pub mod ask;
pub mod group;
pub mod manifest;
pub mod observation;
mod process;
pub mod secret;
