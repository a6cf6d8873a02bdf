//! Secrets and their keys.

use std::collections::BTreeSet;

use crate::day::Day;

/// A secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Secret {
    /// With its environment.
    pub id: Box<str>,
    /// The same as reports may show it.
    pub name: Box<str>,
    /// Otherwise it is personal data.
    pub is_credential: bool,
    /// The keys with which its versions are encrypted.
    pub keys: BTreeSet<u32>,
    /// Versions without an encrypted value.
    pub unsealed: usize,
    /// When its current version was created.
    pub changed: Day,
    /// Why it is not replaced in time, to be read after its name.
    pub rotation_problem: Option<&'static str>,
}

/// A data key of the tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataKey {
    pub number: u32,
    pub purpose: &'static str,
    pub state: DataKeyState,
    pub created: Day,
    /// When the state changed.
    pub changed: Day,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataKeyState {
    Pending,
    Active,
    DecryptOnly,
    Retired,
}
