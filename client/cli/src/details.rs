//! The fields of an error: kind and name of a missing object, layers, paths, permissions.
//!
//! Commands use them instead of reading the message. Older members send at most the kind. A message then lacks the file and
//! the line, or a hint is more general; no command acts differently.

use meridian_client::Error;
use meridian_domain::rejection::{Detail, Rejection};

/// The fields of an error of a member, or of a rejection that the command found itself.
#[derive(Debug, Default)]
pub(crate) struct Details {
    /// The kind of object that does not exist.
    missing: Option<String>,
    values: Vec<(Detail, String)>,
}

impl Details {
    pub(crate) fn of_error(error: &Error) -> Self {
        let mut values = vec![];
        if let Some(status) = error.status() {
            for detail in Detail::ALL {
                let all = status.metadata().get_all_bin(detail.key());
                let texts = all.iter().filter_map(|value| value.to_bytes().ok());
                values.extend(
                    texts.map(|text| (detail, String::from_utf8_lossy(&text).into_owned())),
                );
            }
        }
        Self { missing: error.missing().map(str::to_owned), values }
    }

    pub(crate) fn of_rejection(rejection: &Rejection) -> Self {
        let missing = match rejection {
            Rejection::Feature(rejection) => rejection.missing(),
            _ => None,
        };
        Self { missing: missing.map(str::to_owned), values: rejection.details() }
    }

    /// All values of a field, in their order.
    pub(crate) fn all(&self, detail: Detail) -> impl Iterator<Item = &str> {
        let values = self.values.iter().filter(move |(of, _)| *of == detail);
        values.map(|(_, value)| value.as_str())
    }

    /// The first value of a field.
    pub(crate) fn get(&self, detail: Detail) -> Option<&str> {
        self.all(detail).next()
    }

    /// Whether the error says that this object does not exist.
    pub(crate) fn is_missing(&self, kind: &str, name: &str) -> bool {
        self.missing.as_deref() == Some(kind) && self.get(Detail::Name) == Some(name)
    }
}
