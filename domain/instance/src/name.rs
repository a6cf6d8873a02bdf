//! The names of instances.

use meridian_core::text::excerpt;

use crate::rejection::DriftRejection;

/// The longest name of an instance, in bytes: that of a pod in Kubernetes.
pub const NAME_BYTES_MAX: usize = 253;

/// The name of an instance of an application. It stays the same when the instance restarts.
///
/// It has 1 to 253 characters of `a-z A-Z 0-9 - _ .` and begins with a letter or digit, like names of configuration, but
/// it can be as long as the names of hosts and pods.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceName(Box<str>);

impl InstanceName {
    pub fn new(name: &str) -> Result<Self, DriftRejection> {
        let is_valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.len() <= NAME_BYTES_MAX
            && name.chars().all(is_name_character);
        if is_valid {
            return Ok(Self(name.into()));
        }
        let shown = excerpt(name);
        Err(DriftRejection::Invalid {
            what: format!(
                "{shown:?} is not the name of an instance (1 to {NAME_BYTES_MAX} of a-z A-Z 0-9 - _ . beginning with a \
                 letter or digit)"
            ),
        })
    }

    /// The name for a host. Other characters are replaced. None if the host name has no letter or digit.
    pub fn of_host(host: &str) -> Option<Self> {
        let name = host.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
        let name = name.chars().take(NAME_BYTES_MAX);
        let name: String = name.map(|c| if is_name_character(c) { c } else { '-' }).collect();
        Self::new(&name).ok()
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.')
}

impl std::fmt::Display for InstanceName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}
