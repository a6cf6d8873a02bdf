//! What happens to credentials in ordinary configuration: a setting per environment.

use meridian_core::rejection::Rejection;
use meridian_core::text::excerpt;
use meridian_core::{encoding, limits};

use super::SecretRejection;
use crate::key::Key;
use crate::layer::Place;
use crate::name::Environment;
use crate::reader::{Rows, state};
use crate::row::{EnvironmentState, RowState};

/// What happens when a new value looks like a credential.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DetectionMode {
    /// It is stored without a warning.
    Off,
    /// It is stored, and the author is warned.
    #[default]
    Warn,
    /// The change is rejected.
    Reject,
    /// It is stored as a secret, and replaced by a reference.
    Seal,
}

impl DetectionMode {
    /// All modes.
    pub const ALL: [Self; 4] = [Self::Off, Self::Warn, Self::Reject, Self::Seal];

    /// The name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Warn => "warn",
            Self::Reject => "reject",
            Self::Seal => "seal",
        }
    }

    /// Parses a name.
    pub fn named(name: &str) -> Result<Self, SecretRejection> {
        let mut all = Self::ALL.into_iter();
        let found = all.find(|mode| mode.name() == name);
        found.ok_or_else(|| SecretRejection::UnknownMode { mode: excerpt(name).into() })
    }
}

encoding! {
    enum DetectionMode { 0 => Off, 1 => Warn, 2 => Reject, 3 => Seal }
}

impl RowState for DetectionMode {
    const KIND: &'static str = "a setting for credentials";
}

/// The mode for content of a place: that of the environment or its nearest parent with a setting, or else that for all
/// environments.
pub fn mode(rows: &dyn Rows, place: &Place) -> Result<DetectionMode, Rejection> {
    let mut next = match place {
        Place::Environment(name) => Some(name.clone()),
        _ => None,
    };
    for _ in 0..limits::ENVIRONMENT_DEPTH_MAX {
        let Some(name) = next else {
            break;
        };
        if let Some(mode) = setting(rows, Some(&name))? {
            return Ok(mode);
        }
        let held = rows.get(&Key::Environment(name))?;
        next = state::<EnvironmentState>(held.as_ref())?.and_then(|environment| environment.parent);
    }
    Ok(setting(rows, None)?.unwrap_or_default())
}

fn setting(
    rows: &dyn Rows,
    environment: Option<&Environment>,
) -> Result<Option<DetectionMode>, Rejection> {
    let held = rows.get(&Key::Detection(environment.cloned()))?;
    state(held.as_ref())
}
