//! Texts that members sign with the key of their checkpoints. Features write them; this module has the lines by which a verifier
//! recognises what a text is about.

pub mod erasure;
pub mod report;
