//! The types that all parts of the domain share: keys, transactions, commands, views and rejections.
//!
//! ```text
//!   Txn, Command    what a plan compiles to, and what apply executes
//!   View            how planning and answering read the state
//!   Requirement     the permissions that a request needs
//!   Rejection       why a request is not allowed or not valid
//! ```
//!
//! Features depend on this crate and not on each other.
//!
//! Deliberately absent: the rules of features, and access decisions.

pub mod hex;
pub mod level;
pub mod limits;
pub mod revision;
pub mod shell;
pub mod text;
pub mod time;
pub mod words;

pub mod actor;
pub mod caller;
pub mod name;
pub mod stamp;
pub mod tenant;
pub mod tenant_keys;
pub mod verb;

pub mod key;
pub mod kv;
pub mod member;
pub mod requirement;
pub mod reserve;

pub mod rejection;

pub mod admin;
pub mod changes;
pub mod command;
pub mod swap;
pub mod txn;

pub mod codec;
pub mod delta;
pub mod epoch;
pub mod host;
pub mod read;
mod rows;
pub mod view;

pub mod after;
