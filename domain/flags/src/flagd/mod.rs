//! Exchange with flagd: reading its definitions, and writing flags as definitions that its clients evaluate themselves.

mod dialect;
mod read;
mod sdk;
mod write;

pub use self::read::{Import, read, read_for_sdk};
pub use self::sdk::for_sdk;
pub use self::write::{Export, Reader, write};

#[cfg(test)]
mod tests;
