//! The services that deliver documents, secrets and flags to programs.
//!
//! [`config`] and [`audience`] serve documents, [`spring`] Spring Cloud Config, and [`flags`] OpenFeature and flagd. [`instances`]
//! receives the reports of programs. [`events`] and [`keys`] let the console follow and browse a tenant.

pub mod audience;
pub mod config;
pub mod events;
pub mod flags;
pub mod instances;
pub mod keys;
pub mod spring;
