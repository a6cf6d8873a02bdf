//! The part of Meridian's own API that concerns the store.

pub use meridian_api::{access, export, placement, v1};

pub mod audit;
pub mod backup;
pub mod halt;
pub mod tenant;
