//! The leaves of a document as text.

use meridian_core::limits::VALUE_SEARCHED_CHARS;
use meridian_core::text::first_chars;

use crate::format::json;
use crate::pointer::{Pointer, escape};
use crate::value::Value;

/// A leaf with its text, like `/limit/ceiling = 200`, in lower case.
pub(super) struct LeafText<'l, 'v> {
    pub steps: &'l [&'v str],
    pub value: &'v Value,
    /// The reader may append to it.
    pub text: &'l mut String,
    /// Where the last name of the path begins, and where the path ends.
    pub name: std::ops::Range<usize>,
}

impl LeafText<'_, '_> {
    pub fn path(&self) -> Pointer {
        self.steps.iter().fold(Pointer::root(), |path, step| path.child(step))
    }
}

/// Passes all leaves to `visit`, except for `null`, and returns their number. All texts use the same memory, because most leaves of a
/// search are not found.
pub(super) fn each_leaf<'v>(value: &'v Value, visit: &mut dyn FnMut(LeafText<'_, 'v>)) -> usize {
    let mut walk = Walk { steps: vec![], text: String::new(), visit, count: 0 };
    walk.value(value, 0);
    walk.count
}

struct Walk<'v, 'f> {
    steps: Vec<&'v str>,
    text: String,
    visit: &'f mut dyn FnMut(LeafText<'_, 'v>),
    count: usize,
}

impl<'v> Walk<'v, '_> {
    fn value(&mut self, value: &'v Value, name_at: usize) {
        let end = self.text.len();
        match value {
            Value::Object(object) if !object.is_empty() => {
                for (name, member) in object.iter() {
                    self.text.push('/');
                    self.text.push_str(&escape(name).to_lowercase());
                    self.steps.push(name);
                    self.value(member, end);
                    self.steps.pop();
                    self.text.truncate(end);
                }
            }
            leaf => {
                self.count += 1;
                if !matches!(leaf, Value::Null) {
                    self.text.push_str(" = ");
                    push_value(&mut self.text, leaf);
                    let (steps, text) = (&self.steps[..], &mut self.text);
                    (self.visit)(LeafText { steps, value: leaf, text, name: name_at..end });
                    self.text.truncate(end);
                }
            }
        }
    }
}

/// Appends the beginning of a value.
fn push_value(to: &mut String, value: &Value) {
    let mut push =
        |text: &str| to.push_str(&first_chars(text, VALUE_SEARCHED_CHARS).to_lowercase());
    match value {
        Value::Text(text) => push(text),
        Value::Number(number) => push(number.literal()),
        other => push(&json::write(other)),
    }
}
