//! Configuration: documents of applications, with content in layers, resolved for a target.
//!
//! ```text
//!   application -> document -> content at any number of layers
//!                                  |
//!         layers that apply to a target, in a fixed order    [`layer`]
//!                                  | add the stops of flags  [`stop`]
//!                                  | merge                   [`merge`]
//!                                  | resolve references      [`reference`]
//!                                  v
//!                          effective document                [`resolve`], [`explain`], [`outcome`]
//!                                  | validate
//!                                  v
//!                          bound schemas                     [`binding`], [`validation`]
//! ```
//!
//! Configuration is stored as rows in the space `config` ([`key`], [`row`]). [`change::plan`] plans the transactions that
//! change them; each compares every row it depends on ([`reader`]). A change takes effect at one revision or not at all.
//! It is validated against every effective document that it affects, in all environments, regions and label
//! combinations. Protection works in the same way: a change of `base` that affects a protected `prod` is a change of
//! `prod`.
//!
//! Clients can access the space only through this crate: raw keys are in another space, and no API exposes spaces.
//!
//! Deliberately absent: clocks and random numbers (they are data in a change), and authentication.

pub use meridian_format::{self as format, pointer, value};

pub mod order;

pub mod merge;
pub mod rejection;

pub mod name;
mod purpose;
pub mod reference;

pub mod layer;
mod switch;
pub mod time;

pub mod key;
pub mod row;
pub mod source;

pub mod reader;

pub mod secret;
pub mod segment;

pub mod binding;
mod derived;
mod links;
mod shared;

pub mod ramp_delay;
pub mod resolve;
pub mod stop;

pub mod explain;

pub mod authors;
pub mod earlier_rules;
pub mod manifest;
pub mod outcome;
pub mod parts;
pub mod spring_files;
pub mod validation;

pub mod scoped;

pub mod paths;
pub mod visibility;

pub mod change;
pub mod exchange;

pub use self::change::permissions;

pub mod query;

pub mod answer;
mod intent;

#[cfg(test)]
mod oracle;
