//! Access control: who the caller is, and what the caller may do.
//!
//! ```text
//!   identity --compile(rules at revision r, circumstances)--> rights       cached by the receiving member
//!   request  --required_permissions--> [verb, target]
//!   decide(rights, required)      -->  allowed by a grant | denied, with the reason
//! ```
//!
//! The store knows nothing of this. Rules are documents in the space `access`. A change of the rules is an ordinary
//! transaction that is planned here and guarded by the rules revision, which apply increments whenever a key of that
//! space changes. A write that was planned under older rules is stale and planned again; so is a change of the rules.
//!
//! While authentication is off, every caller is [`Principal::Anonymous`] and may do everything. This costs a match on
//! the variant and a comparison of the rules revision with zero. Permissions on the cluster are kept in the tenant
//! `default`.
//!
//! Deliberately absent: passwords, certificates, secrets of tokens, clocks. The receiving member authenticates the
//! caller.

pub mod grant;
pub mod scope;

pub mod builtin;
pub mod duties;
pub mod inheritance;
pub mod role;

pub mod identity;
pub mod issuer_rules;
pub mod key;
pub mod known_identity;
pub mod policy;
pub mod public;
pub mod shares;
pub mod sign_in;
pub mod token;
pub mod trust;
pub mod user;

pub mod acceptance;
pub mod administrators;
pub mod document;
pub mod environments;
pub mod people;
pub mod person;
pub mod rejection;

pub mod compile;
pub mod coverage;
pub mod decide;
pub mod filter;
pub mod principal;

pub mod change;
pub mod check;
pub mod departure;
pub mod description;
pub mod permissions;
pub mod reach;
pub mod request;
pub mod setting;

pub mod amend;
pub mod authorize;
pub mod newcomer;

pub mod query;

pub mod answer;

mod renamed;

pub use self::identity::{Identity, IdentityKind};
pub use self::principal::{Caller, Principal};
