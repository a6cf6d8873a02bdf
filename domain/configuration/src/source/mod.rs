//! The source of a layer: the file that somebody wrote, with its comments and notation.
//!
//! ```text
//!   state of a layer   JSON in one line  [ 0  extension  0  bytes of the file ]
//! ```
//!
//! Programs only get the values. A source is stored only if it has exactly these values ([`Content::fitted`]), so nobody can be
//! shown a file that means something else. It is a part of the state, so that history, reverts, quotas, permissions and backups treat
//! it like the values.

use std::borrow::Cow;

use bytes::Bytes;
use meridian_core::codec::{Encoding, Reader, Writer};

use crate::format::{Format, ParseError, edit, json};
use crate::order;
use crate::rejection::ConfigRejection;
use crate::row::{RowState, split_content};
use crate::value::Value;

/// The maximum size of the values and the source of a layer, in bytes. A write has three states, and must fit into one request.
/// Beyond it, only the values are stored.
pub const STATE_BYTES_MAX: usize = 448 * 1024;

/// The maximum length of a file extension, in bytes.
const EXTENSION_BYTES_MAX: usize = 16;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// A file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    format: Format,
    /// Empty if only the format was named.
    extension: Box<str>,
    bytes: Bytes,
}

impl Source {
    /// `name` is that of a format, such as `yaml`, or an extension with its dot. An extension that is no format means text.
    pub fn new(name: &str, bytes: impl Into<Bytes>) -> Option<Self> {
        let (format, extension) = match name.strip_prefix('.') {
            Some(extension) => {
                let is_valid = (1..=EXTENSION_BYTES_MAX).contains(&extension.len())
                    && extension.bytes().all(|byte| byte.is_ascii_alphanumeric());
                is_valid.then(|| (Format::named(extension).unwrap_or(Format::Text), extension))?
            }
            None => {
                let format = Format::named(name)?;
                (format, if name.eq_ignore_ascii_case(format.name()) { "" } else { name })
            }
        };
        Some(Self { format, extension: extension.into(), bytes: bytes.into() })
    }

    /// The file for a layer without a source: its text if it is one, otherwise YAML.
    pub fn of_value(value: &Value) -> Self {
        let format = if matches!(value, Value::Text(_)) { Format::Text } else { Format::Yaml };
        // Both formats can express their values.
        Self { format, extension: "".into(), bytes: format.write(value).unwrap_or_default().into() }
    }

    pub fn format(&self) -> Format {
        self.format
    }

    /// The extension of the file, without the dot.
    pub fn extension(&self) -> &str {
        if self.extension.is_empty() { self.usual_extension() } else { &self.extension }
    }

    fn usual_extension(&self) -> &'static str {
        if self.format == Format::Text { "txt" } else { self.format.name() }
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The decoded text; empty if the file has no known encoding.
    pub fn text(&self) -> Cow<'_, str> {
        self.format.decode(&self.bytes).unwrap_or_default()
    }

    pub fn read(&self) -> Result<Value, ParseError> {
        self.format.read(&self.bytes)
    }

    /// See [`Format::comments`].
    pub fn comments(&self) -> Vec<(usize, String)> {
        let text = self.text();
        let each = self.format.comments(&text).into_iter();
        each.map(|(line, comment)| (line, comment.to_owned())).collect()
    }

    /// Whether a body with the format `json` is no file: programs send values on one line.
    pub fn is_only_values(name: &str, body: &[u8]) -> bool {
        (name.is_empty() || name.eq_ignore_ascii_case("json")) && !body.contains(&b'\n')
    }

    /// The format in a request that writes this file. If possible it is a name that members of all versions know.
    pub fn name_in_request(&self, replaced: Option<&Self>) -> String {
        let extension = self.extension();
        let is_renamed = replaced.is_some_and(|replaced| replaced.extension() != extension);
        let is_format = self.format != Format::Text
            && !is_renamed
            && matches!(extension, "yaml" | "yml" | "json" | "toml" | "properties" | "env")
            && !Self::is_only_values(extension, &self.bytes);
        if is_format { extension.to_owned() } else { format!(".{extension}") }
    }

    /// The source with an extension: if it has none, that of the file with the same format that it replaces.
    #[must_use]
    pub fn replacing(self, replaced: Option<&Self>) -> Self {
        let replaced = replaced.filter(|it| self.extension.is_empty() && it.format == self.format);
        let extension = replaced.unwrap_or(&self).extension().into();
        Self { extension, ..self }
    }

    /// The file with other values, edited in place. `None` if that is not possible.
    pub fn patched(&self, wanted: &Value) -> Option<Self> {
        self.patch(wanted).map(|(source, _)| source)
    }

    /// A new file in the same format. `None` if the format cannot express the values.
    pub fn rendered(&self, wanted: &Value) -> Option<Self> {
        self.render(wanted).map(|(source, _)| source)
    }

    /// The [patched](Self::patched) file, or else a [new one](Self::rendered).
    pub fn fitted(&self, wanted: &Value) -> Option<Self> {
        self.patched(wanted).or_else(|| self.rendered(wanted))
    }

    fn patch(&self, wanted: &Value) -> Option<(Self, Value)> {
        let (old, new) = (self.read().ok()?, self.in_file(wanted));
        if old.is_identical(&new) {
            return Some((self.clone(), old));
        }
        let (text, found) = edit::patch(self.format, &self.text(), &old, &new)?;
        let has_mark = self.bytes.starts_with(BYTE_ORDER_MARK.as_bytes());
        let text = if has_mark { format!("{BYTE_ORDER_MARK}{text}") } else { text };
        Some((Self { bytes: text.into(), ..self.clone() }, found))
    }

    fn render(&self, wanted: &Value) -> Option<(Self, Value)> {
        let (text, found) = edit::render(self.format, &self.in_file(wanted))?;
        Some((Self { bytes: text.into(), ..self.clone() }, found))
    }

    /// The values as the file has them: the format implies the mark of flat names.
    fn in_file<'v>(&self, value: &'v Value) -> Cow<'v, Value> {
        let mut value = Cow::Borrowed(value);
        if self.format.has_flat_names() && value.flat_names().is_some() {
            value.to_mut().unmark_flat_names();
        }
        value
    }
}

/// In a waiting change.
impl Encoding for Source {
    fn write(&self, row: &mut Writer) {
        match &*self.extension {
            "" => row.text(self.format.name()),
            extension => row.text(&format!(".{extension}")),
        }
        row.bytes(&self.bytes);
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let name = row.text()?;
        Self::new(&name, row.bytes()?)
    }
}

/// The source of an edit whose number says that it has one.
pub(crate) mod present {
    use super::{Encoding, Reader, Source, Writer};

    #[expect(clippy::ref_option, reason = "what `encoding!` passes")]
    pub fn write(source: &Option<Source>, row: &mut Writer) {
        if let Some(source) = source {
            source.write(row);
        }
    }

    pub fn read(row: &mut Reader<'_>) -> Option<Option<Source>> {
        <Source as Encoding>::read(row).map(Some)
    }
}

/// The values of a layer with their source.
#[derive(Clone, Debug)]
pub struct Content {
    pub value: Value,
    pub source: Option<Source>,
}

impl Content {
    /// The content with a source that has exactly its values, or with none. A TOML file moves tables behind other members.
    #[must_use]
    pub fn fitted(self) -> Self {
        let Self { value, source } = self;
        // A document that becomes one text is no longer a file of YAML or JSON.
        let is_text = matches!(value, Value::Text(_));
        let source = source.filter(|it| {
            !is_text || it.format == Format::Text || it.read().is_ok_and(|old| old == value)
        });
        let fitted = source.and_then(|it| it.patch(&value).or_else(|| it.render(&value)));
        match fitted {
            Some((source, found)) => {
                let value = if source.format == Format::Toml { found } else { value };
                Self { value, source: Some(source) }
            }
            None => Self { value, source: None },
        }
    }

    /// The content after two edits whose values were combined to `result`: see [`order::merge`]. It has the file of `after`, unless
    /// only the other edit has changed comments, or neither has a file of its own.
    pub fn merged(result: &Value, sides: [Option<&Self>; 3]) -> Self {
        let value = order::merge(result, sides.map(|side| Some(&side?.value)));
        let [before, after, present] = sides.map(|side| side?.source.as_ref());
        let [old, new, other] = [before, after, present].map(remarks);
        let source = if old == new && old != other { present } else { after };
        Self { value, source: source.cloned() }
    }

    /// The source in the state of a layer with these values.
    pub(crate) fn source_in(
        state: &[u8],
        value: &Value,
    ) -> Result<Option<Source>, ConfigRejection> {
        let (_, Some(rest)) = split_content(state) else {
            return Ok(None);
        };
        let (extension, bytes) = split_content(rest);
        let name = format!(".{}", String::from_utf8_lossy(extension));
        let source = bytes.and_then(|bytes| Source::new(&name, Bytes::copy_from_slice(bytes)));
        let mut source = source.ok_or(ConfigRejection::Unreadable { what: Self::KIND })?;
        if let (Format::Text, true, Value::Text(text)) =
            (source.format, source.bytes.is_empty(), value)
        {
            source.bytes = text.to_string().into();
        }
        Ok(Some(source))
    }
}

/// What a file has besides its values and their notation: its extension and its comments.
pub(crate) fn remarks(source: Option<&Source>) -> Option<(&str, Vec<String>)> {
    let source = source?;
    Some((source.extension(), source.comments().into_iter().map(|(_, text)| text).collect()))
}

impl Encoding for Content {
    fn write(&self, row: &mut Writer) {
        row.fixed_bytes(json::write_in_order(&self.value).as_bytes());
        let Some(source) = &self.source else { return };
        row.fixed_bytes(format!("\0{}\0", source.extension()).as_bytes());
        // A text is not stored twice.
        let is_value = source.format == Format::Text
            && matches!(&self.value, Value::Text(text) if *text.as_bytes() == *source.bytes);
        if !is_value {
            row.fixed_bytes(&source.bytes);
        }
    }

    // Not used, because `decode` needs the whole state.
    fn read(_: &mut Reader<'_>) -> Option<Self> {
        None
    }
}

impl RowState for Content {
    const KIND: &'static str = "content";

    fn decode(state: &[u8]) -> Result<Self, ConfigRejection> {
        let value = Value::decode(state)?;
        Ok(Self { source: Self::source_in(state, &value)?, value })
    }
}

#[cfg(test)]
mod tests;
