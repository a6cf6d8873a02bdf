//! What commands share to talk to people: questions, tables, times and links.

pub(crate) mod confirmation;
pub(crate) mod download;
pub(crate) mod github_actions;
pub(crate) mod input;
pub(crate) mod link;
pub(crate) mod person;
pub(crate) mod time;
