//! Standard output in one of three formats.
//!
//! - `simple`: the lines that etcdctl prints. Keys and values are raw bytes, or with `--hex` escapes such as
//!   `\x66\x6f`.
//! - `table`: for people. Bytes that are not text are escaped.
//! - `json`: for programs. One object per response, on one line; watches and elections print one object per change.
//!   Field names are stable. A key or value that is UTF-8 has its usual name (`"key"`); any other is encoded in base64,
//!   and its name ends in `_base64`. Ids are hexadecimal text.
//!
//! A command does not branch on the format. It passes all forms of its result to [`Out::done`], [`Out::list`] or [`Out::show`].

use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::{self, IsTerminal as _, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_client::KeyValue;
use serde_json::{Map, Value, json};

use crate::clients::Clients;
use crate::failure::Failure;
pub use crate::output_format::OutputFormat;
use crate::plain::without_control;
pub(crate) use crate::plain::{plain, plain_lines};
use crate::table;

/// The colours of [`Out::colour`], without the escape character.
const COLOURS: [&str; 3] = ["[31m", "[32m", "[0m"];

/// Text for a terminal: it may have lines, tabulators and [`COLOURS`].
fn for_terminal(text: &str) -> String {
    let mut parts = text.split('\x1b');
    let mut shown = without_control(parts.next().unwrap_or_default(), "\n\t");
    for part in parts {
        let is_colour = COLOURS.iter().any(|colour| part.starts_with(colour));
        shown.push(if is_colour { '\x1b' } else { ' ' });
        shown += &without_control(part, "\n\t");
    }
    shown
}

/// Writes results in the selected format.
pub struct Out {
    format: Option<OutputFormat>,
    hex: bool,
    is_terminal: bool,
    colours: bool,
    /// Columns of the terminal; none if the output is something else.
    width: Option<u16>,
    /// The clients of the command.
    clients: Clients,
    sink: Box<dyn Write>,
    ends_with_reader: bool,
}

impl Out {
    /// Standard output.
    pub(super) fn stdout(form: Option<OutputFormat>, hex: bool, clients: Clients) -> Self {
        let is_terminal = io::stdout().is_terminal();
        let colours = is_terminal && !crate::variables::is_set("NO_COLOR");
        let size = rustix::termios::tcgetwinsize(io::stdout()).ok();
        let width = size.map(|size| size.ws_col).filter(|width| *width > 0);
        Self {
            format: form,
            hex,
            is_terminal,
            colours,
            width: width.filter(|_| is_terminal),
            clients,
            sink: Box::new(io::stdout()),
            ends_with_reader: false,
        }
    }

    /// Standard output, for text that has only one format.
    pub fn plain() -> Self {
        Self::with_writer(Box::new(io::stdout()), None, false)
    }

    /// A writer that is not a terminal.
    pub fn with_writer(sink: Box<dyn Write>, form: Option<OutputFormat>, hex: bool) -> Self {
        Self {
            format: form,
            hex,
            is_terminal: false,
            colours: false,
            width: None,
            clients: Clients::default(),
            sink,
            ends_with_reader: false,
        }
    }

    #[cfg(test)]
    pub(crate) fn imitate_terminal(&mut self, columns: u16) {
        (self.is_terminal, self.width) = (true, Some(columns));
    }

    /// Prints a result: `json`, or one line of `text`.
    pub fn done(&mut self, json: &Value, text: impl AsRef<str>) -> Result<(), Failure> {
        self.show(json, |out| Ok(out.line(text)?))
    }

    /// Prints a result: `json`, or what `text` writes.
    pub fn show(
        &mut self,
        json: &Value,
        text: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.is_json() { Ok(self.json(json)?) } else { text(self) }
    }

    /// Like [`Self::show`], for results that can be large or frequent: the JSON is built only if it is printed.
    pub fn show_large(
        &mut self,
        json: impl FnOnce(&Self) -> Value,
        text: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.is_json() { Ok(self.json(&json(self))?) } else { text(self) }
    }

    /// Prints a list: `json`, `lines` in the simple format, and by default a table.
    pub fn list(
        &mut self,
        json: &Value,
        lines: impl IntoIterator<Item: AsRef<str>>,
        header: &[&str],
        rows: Vec<Vec<String>>,
    ) -> Result<(), Failure> {
        self.show_table(json, lines, |out| Ok(out.table(header, rows)?))
    }

    /// Like [`Self::list`], if the default format has more than one table. `table` writes it.
    pub fn show_table(
        &mut self,
        json: &Value,
        lines: impl IntoIterator<Item: AsRef<str>>,
        table: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        match self.format {
            Some(OutputFormat::Json) => Ok(self.json(json)?),
            Some(OutputFormat::Simple) => {
                Ok(lines.into_iter().try_for_each(|line| self.line(line))?)
            }
            Some(OutputFormat::Table) | None => table(self),
        }
    }

    /// Writes a line for people beside the result. The JSON format omits it.
    pub fn note(&mut self, line: impl AsRef<str>) -> io::Result<()> {
        if self.is_json() { Ok(()) } else { self.line(line) }
    }

    /// A line that the simple form, which scripts read, has on standard error.
    pub fn aside(&mut self, line: impl AsRef<str>) -> io::Result<()> {
        if self.is_simple() {
            eprintln!("{}", line.as_ref());
            return Ok(());
        }
        self.note(line)
    }

    /// Writes a warning on standard error, as an object in the JSON format.
    pub(crate) fn warning(&self, json: &Value, text: &str) {
        if self.is_json() {
            eprintln!("{json}");
        } else {
            eprintln!("meridian: {}", plain(text));
        }
    }

    /// Further text for a terminal or beside a table. Scripts only get the result of their command.
    pub fn for_people(
        &mut self,
        text: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.is_table() || (self.is_terminal && self.format.is_none()) {
            text(self)
        } else {
            Ok(())
        }
    }

    /// Like [`Self::note`], for whatever `text` writes.
    pub fn notes(
        &mut self,
        text: impl FnOnce(&mut Self) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.is_json() { Ok(()) } else { text(self) }
    }

    /// Whether the user has selected JSON. Only for commands that then do something else, not to print a result.
    pub fn is_json(&self) -> bool {
        self.format == Some(OutputFormat::Json)
    }

    /// Whether the user has selected plain lines, for a command that prints a table by default.
    pub fn is_simple(&self) -> bool {
        self.format == Some(OutputFormat::Simple)
    }

    /// Whether the user has selected a table, for a command that prints plain lines by default.
    pub fn is_table(&self) -> bool {
        self.format == Some(OutputFormat::Table)
    }

    /// Writes one line of text. A terminal gets no control characters of names and texts in it.
    pub fn line(&mut self, line: impl AsRef<str>) -> io::Result<()> {
        let line = line.as_ref();
        let line = if self.is_terminal { for_terminal(line).into() } else { Cow::Borrowed(line) };
        self.write(&[line.as_bytes(), b"\n"])
    }

    /// Writes a line of prose. In a terminal it is wrapped between words; elsewhere it stays one line, for `grep`.
    pub(crate) fn paragraph(&mut self, text: impl AsRef<str>) -> io::Result<()> {
        const COLUMNS_MAX: u16 = 100;
        if !self.is_terminal {
            return self.line(text);
        }
        let width = self.width.unwrap_or(COLUMNS_MAX).min(COLUMNS_MAX);
        self.line(table::wrap(text.as_ref(), width.into()))
    }

    /// Writes a key or value and a line break.
    pub fn bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.hex {
            return self.line(escapes(bytes));
        }
        self.write(&[bytes, b"\n"])
    }

    /// Writes bytes without a line break.
    pub fn raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write(&[bytes])
    }

    /// Makes a command that would run forever end when its pipe is closed, as in `watch | head`.
    ///
    /// All other commands discard their output then. They must finish their work, and report its result in the exit code.
    pub(crate) fn end_with_reader(&mut self) {
        self.ends_with_reader = true;
    }

    fn write(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        let written = parts.iter().try_for_each(|part| self.sink.write_all(part));
        match written.and_then(|()| self.sink.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe && !self.ends_with_reader => {
                Ok(())
            }
            result => result,
        }
    }

    /// Writes a JSON value on one line. If the command has changed something, an object gets the `revision` of the change.
    pub fn json(&mut self, value: &Value) -> io::Result<()> {
        let Value::Object(answer) = value else {
            return self.line(value.to_string());
        };
        match self.clients.last_revision() {
            Some(revision) if !answer.contains_key("revision") => {
                let mut answer = answer.clone();
                answer.insert("revision".into(), revision.into());
                self.line(Value::Object(answer).to_string())
            }
            _ => self.line(value.to_string()),
        }
    }

    /// Writes a table; only its header if there are no rows. Cells contain no colours, because they would count as text. They can have
    /// several lines, but no other control characters: many have texts of other people.
    pub fn table(&mut self, header: &[&str], mut rows: Vec<Vec<String>>) -> io::Result<()> {
        for cell in rows.iter_mut().flatten() {
            *cell = plain_lines(cell);
        }
        self.line(table::format(header, &rows, self.width))
    }

    /// Writes names with their values: as a table, or on lines of their own in the simple format.
    pub fn properties(&mut self, header: [&str; 2], rows: Vec<(&str, String)>) -> io::Result<()> {
        if self.is_simple() {
            for (name, value) in rows {
                self.line(format!("{name}: {value}"))?;
            }
            return Ok(());
        }
        let rows = rows.into_iter();
        let rows = rows.map(|(name, value)| vec![name.to_owned(), value]);
        self.table(&header, rows.collect())
    }

    /// Colours text green or red if the output is a terminal. Not for cells of a table.
    pub fn colour(&self, text: &str, good: bool) -> String {
        match (self.colours, good) {
            (false, _) => text.to_owned(),
            (true, true) => format!("\x1b[32m{text}\x1b[0m"),
            (true, false) => format!("\x1b[31m{text}\x1b[0m"),
        }
    }

    /// A key or value for a cell of a table.
    pub fn cell(&self, bytes: &[u8]) -> String {
        match std::str::from_utf8(bytes) {
            Ok(text) if !self.hex && !text.chars().any(char::is_control) => text.to_owned(),
            Ok(text) if !self.hex => text.escape_debug().to_string(),
            _ => escapes(bytes),
        }
    }

    /// A key within a sentence. Of a key that is not UTF-8, only the invalid bytes are escaped.
    pub(crate) fn key_cell(&self, key: &[u8]) -> String {
        key.utf8_chunks()
            .map(|it| self.cell(it.valid().as_bytes()) + &escapes(it.invalid()))
            .collect()
    }

    /// A value for a cell of a table. In a terminal, only the beginning of a long value is shown.
    pub(crate) fn excerpt(&self, value: &[u8]) -> String {
        const CHARS_MAX: usize = 400;
        let cell = self.cell(value);
        match cell.char_indices().nth(CHARS_MAX) {
            Some((end, _)) if self.width.is_some() => {
                let start = cell.get(..end).unwrap_or_default();
                format!("{start}... ({})", size(value.len() as u64))
            }
            _ => cell,
        }
    }

    /// Inserts a key or value into a JSON object.
    pub fn insert_bytes(&self, object: &mut Map<String, Value>, name: &str, bytes: &[u8]) {
        let (name, text) = match std::str::from_utf8(bytes) {
            _ if self.hex => (name.to_owned(), escapes(bytes)),
            Ok(text) => (name.to_owned(), text.to_owned()),
            Err(_) => (format!("{name}_base64"), STANDARD.encode(bytes)),
        };
        object.insert(name, Value::String(text));
    }

    /// A version of a key as a JSON object.
    pub fn kv_json(&self, kv: &KeyValue) -> Value {
        let mut object = Map::new();
        self.insert_bytes(&mut object, "key", &kv.key);
        self.insert_bytes(&mut object, "value", &kv.value);
        object.insert("create_revision".into(), json!(kv.create_revision));
        object.insert("mod_revision".into(), json!(kv.mod_revision));
        object.insert("version".into(), json!(kv.version));
        if kv.lease != 0 {
            object.insert("lease".into(), json!(lease_id(kv.lease)));
        }
        Value::Object(object)
    }

    /// Versions of keys as a table.
    pub fn kv_table(&mut self, kvs: &[KeyValue]) -> io::Result<()> {
        let row = |kv: &KeyValue| {
            vec![
                self.cell(&kv.key),
                self.excerpt(&kv.value),
                kv.create_revision.to_string(),
                kv.mod_revision.to_string(),
                kv.version.to_string(),
                if kv.lease == 0 { String::new() } else { lease_id(kv.lease) },
            ]
        };
        let rows = kvs.iter().map(row).collect();
        self.table(&["KEY", "VALUE", "CREATED", "MODIFIED", "VERSION", "LEASE"], rows)
    }
}

/// Escapes every byte.
fn escapes(bytes: &[u8]) -> String {
    bytes.iter().fold(String::with_capacity(bytes.len() * 4), |mut text, byte| {
        // Writing to a string cannot fail.
        let _ = write!(text, "\\x{byte:02x}");
        text
    })
}

/// A lease id as etcdctl writes it.
pub fn lease_id(id: i64) -> String {
    format!("{id:016x}")
}

/// A member's or cluster's id as etcdctl writes it.
pub fn member_id(id: u64) -> String {
    format!("{id:x}")
}

/// A number of bytes for people.
pub fn size(bytes: u64) -> String {
    indicatif::BinaryBytes(bytes).to_string()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::cell::RefCell;
    use std::rc::Rc;

    use super::*;

    #[derive(Clone, Default)]
    struct Written(Rc<RefCell<Vec<u8>>>);

    impl Write for Written {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.borrow_mut().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    impl Written {
        fn text(&self) -> String {
            String::from_utf8(self.0.take()).unwrap()
        }
    }

    #[test]
    fn names_and_texts_of_others_cannot_control_a_terminal() {
        let written = Written::default();
        let mut out = Out::with_writer(Box::new(written.clone()), None, false);
        let foreign = "web\x1b[2J\x1b]0;title\x07\u{202e}1\nnext\r";
        out.table(&["NAME"], vec![vec![foreign.into()]]).unwrap();
        let table = written.text();
        assert!(table.contains("│ web [2J ]0;title  1 │"), "{table}");
        assert!(table.contains("│ next ") && !table.contains(['\x1b', '\x07', '\r']), "{table}");

        // A file gets the exact text.
        out.line(foreign).unwrap();
        assert_eq!(written.text(), format!("{foreign}\n"));
        (out.is_terminal, out.colours) = (true, true);
        let line = out.colour(foreign, false);
        out.line(line).unwrap();
        assert_eq!(written.text(), "\x1b[31mweb [2J ]0;title  1\nnext \x1b[0m\n");
    }
}
