//! JSON pointers (RFC 6901): paths in a document.
//!
//! `""` is the whole document, `/a/b` the member `b` of the member `a`. In a name, `~1` means `/` and `~0` means `~`.

use std::borrow::Cow;
use std::sync::Arc;

/// A path in a document. Pointers share their steps: a document of long names and many values has many pointers.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pointer(Vec<Arc<str>>);

meridian_core::text_encoding! {
    Pointer: Pointer::to_string, Pointer::parse;
}

impl Pointer {
    /// The whole document.
    pub const fn root() -> Self {
        Self(vec![])
    }

    /// Parses a pointer. None if it is malformed or has more than [`meridian_core::limits::CONFIG_DEPTH_MAX`] steps.
    pub fn parse(text: &str) -> Option<Self> {
        if text.is_empty() {
            return Some(Self::root());
        }
        let steps: Option<Vec<Arc<str>>> = text
            .strip_prefix('/')?
            .split('/')
            .take(meridian_core::limits::CONFIG_DEPTH_MAX + 1)
            .map(unescape)
            .collect();
        steps.filter(|steps| steps.len() <= meridian_core::limits::CONFIG_DEPTH_MAX).map(Self)
    }

    /// The pointer to a member or an element.
    #[must_use]
    pub fn child(&self, step: &str) -> Self {
        self.shared_child(&step.into())
    }

    /// As [`Self::child`], without copying the name.
    #[must_use]
    pub fn shared_child(&self, step: &Arc<str>) -> Self {
        let mut steps = Vec::with_capacity(self.0.len() + 1);
        steps.extend(self.0.iter().cloned());
        steps.push(Arc::clone(step));
        Self(steps)
    }

    /// The pointer to a value inside this one.
    #[must_use]
    pub fn join(&self, inner: &Self) -> Self {
        Self([self.steps(), inner.steps()].concat())
    }

    /// The pointer to the value that is reached after this number of steps; the pointer itself if it has fewer.
    #[must_use]
    pub fn first_steps(&self, count: usize) -> Self {
        Self(self.0.iter().take(count).cloned().collect())
    }

    pub fn steps(&self) -> &[Arc<str>] {
        &self.0
    }

    /// Whether `other` is equal to this pointer or below it.
    pub fn is_prefix_of(&self, other: &Self) -> bool {
        other.0.starts_with(&self.0)
    }
}

/// A name as a step of a pointer.
pub fn escape(step: &str) -> Cow<'_, str> {
    if step.contains('~') || step.contains('/') {
        Cow::Owned(step.replace('~', "~0").replace('/', "~1"))
    } else {
        Cow::Borrowed(step)
    }
}

fn unescape(step: &str) -> Option<Arc<str>> {
    if !step.contains('~') {
        return Some(step.into());
    }
    let mut unescaped = String::with_capacity(step.len());
    let mut chars = step.chars();
    while let Some(c) = chars.next() {
        match c {
            '~' => unescaped.push(match chars.next()? {
                '0' => '~',
                '1' => '/',
                _ => return None,
            }),
            c => unescaped.push(c),
        }
    }
    Some(unescaped.into())
}

impl std::fmt::Display for Pointer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for step in &self.0 {
            write!(f, "/{}", escape(step))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_pointer_is_unchanged_after_writing_and_parsing() {
        for text in ["", "/", "/a", "/a/b~1c/d~0e", "/a//b", "/0"] {
            assert_eq!(Pointer::parse(text).unwrap().to_string(), text);
        }
        for bad in ["a", "a/b", "/~", "/~2", "#/a"] {
            assert!(Pointer::parse(bad).is_none(), "{bad}");
        }
        assert!(
            Pointer::parse(&"/a".repeat(meridian_core::limits::CONFIG_DEPTH_MAX + 1)).is_none()
        );
    }

    #[test]
    fn a_place_contains_itself_and_the_places_below_it() {
        let a = Pointer::parse("/a").unwrap();
        assert!(
            a.is_prefix_of(&a) && a.is_prefix_of(&a.child("b")) && Pointer::root().is_prefix_of(&a)
        );
        assert!(
            !a.is_prefix_of(&Pointer::root()) && !a.is_prefix_of(&Pointer::parse("/ab").unwrap())
        );
    }
}
