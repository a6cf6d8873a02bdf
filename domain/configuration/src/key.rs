//! The keys of rows in the space `config`.
//!
//! ```text
//!   a <application>                                  an application
//!   b <as after c>                                   the binding of a layer to a schema
//!   c <application> 0 <document> 0 <kind> <name>     the content of a layer; no application: all applications
//!   d <environment>                                  what happens to credentials in ordinary configuration; no
//!                                                    environment: all environments without a setting
//!   e <environment>                                  an environment
//!   f <name>                                         a freeze window
//!   g <owner> 0 <key of an object>                   what a directory of files has applied last
//!   h <unix ms, 8 bytes> <change>                    the history record of a change, ordered by time
//!   i <as after c> 0 <series, 8 bytes> <number, 4>   an earlier state of a large layer, to which records refer
//!   j <application> 0 <flag> 0 <field> <kind> <name> the switch of a flag in a layer; field: 0 enabled, 1 killed
//!   k <0 one key, 1 prefix> <key>                    the binding of raw keys to a schema
//!   l                                                the retention of history
//!   m <name>                                         a label of a revision
//!   n <environment>                                  the exceptions that an environment refuses
//!   o <change>                                       the rollout of a waiting change
//!   p <change>                                       a waiting change
//!   q <unix ms, 8 bytes> <change>                    a rollout that has ended, ordered by time
//!   r <application> 0 <document> 0 <layer>           a reference to a document from a layer, which is encoded as
//!                                                    after its `c`; no application: that of the referring layer
//!   s <schema>                                       a schema
//!   t                                                the last withdrawal of a waiting change
//!   u <change> 0 <unix ms, 8 bytes>                  the use of an exception that nobody has reviewed
//!   v <schema> 0 <version, 4 bytes>                  a version of a schema
//!   w <as after u>                                   the reviewed use of an exception
//!   x <application> 0 <name> 0 <environment>         the versions of a secret; no environment: all environments
//!   y                                                the agreement to a swap with another tenant
//!   z <permission path> 0 <name>                     a setting of another feature; only in changes and their records
//!   P <as after c>                                   the steps of ramps that were written to a layer after their time
//!
//!   kind  0 defaults  1 profile  2 environment  3 region  4 labels
//! ```
//!
//! The first byte is the letter. Numbers are big-endian. 0 is the byte zero, which no name contains. The layers of a
//! document therefore share a prefix, and so do the documents of an application.

use bytes::Bytes;
use meridian_core::key::KeyRange;

use crate::layer::{Labels, Layer, Place};
use crate::name::{
    Application, ChangeId, Document, Environment, FreezeName, Profile, Region, RevisionLabel,
    SchemaName, SecretKey, SecretName,
};
use crate::switch::{Field, Switch};

/// Whether documents are resolved from this kind of row: these rows are read often and rarely written.
pub fn is_read_often(key: &[u8]) -> bool {
    matches!(key.first(), Some(b'a' | b'b' | b'c' | b'e' | b'j' | b'o' | b's' | b'v' | b'x'))
}

/// The key of a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    Application(Application),
    /// The binding of a layer to a schema.
    Binding(Layer),
    /// The content of a layer.
    Content(Layer),
    Environment(Environment),
    /// A freeze window.
    Freeze(FreezeName),
    /// What a directory of files has applied last for the object with this key.
    Applied {
        owner: Box<str>,
        object: Bytes,
    },
    /// The history record of a change.
    History {
        /// In milliseconds since 1970-01-01T00:00:00Z.
        at_ms: u64,
        change: ChangeId,
    },
    /// An earlier state of a large layer.
    LayerState(Layer, StateNumber),
    /// The switch of a flag: a [stop](crate::stop), or an exemption from one.
    Switch(Switch),
    /// The retention of history.
    Retention,
    /// The binding of raw keys to a schema.
    RawBinding(KeySelector),
    /// A label of a revision.
    Label(RevisionLabel),
    /// A waiting change.
    Waiting(ChangeId),
    /// The last withdrawal of a waiting change. It has no state: its stamp names the change and the actor.
    Withdrawal,
    /// The rollout of a waiting change. It exists while instances use the change before it is committed.
    Rollout(ChangeId),
    /// A rollout that has ended.
    EndedRollout {
        /// In milliseconds since 1970-01-01T00:00:00Z.
        at_ms: u64,
        change: ChangeId,
    },
    /// A reference from a layer to a document.
    Reference {
        /// The application of the document; none means that of the referring layer.
        application: Option<Application>,
        document: Document,
        /// The referring layer.
        from: Layer,
    },
    /// The steps of ramps that were written to a layer after their time, and do not wait for a freeze.
    PastSteps(Layer),
    Schema(SchemaName),
    SchemaVersion(SchemaName, u32),
    /// The versions of a secret.
    Secret(SecretName),
    /// The setting for credentials in ordinary configuration.
    Detection(Option<Environment>),
    /// The exceptions that an environment refuses.
    Refusals(Environment),
    /// The use of an exception, with the name and time of its record in the history.
    Exception {
        is_reviewed: bool,
        change: ChangeId,
        at_ms: u64,
    },
    /// The agreement to a swap with another tenant.
    Exchange,
    /// A setting that another feature stores. There is no such row: it names an item of a change.
    Setting {
        /// The permission path.
        path: Box<str>,
        what: Box<str>,
    },
}

/// Identifies an earlier state of a layer. Later states have higher ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StateNumber {
    pub series: u64,
    pub number: u32,
}

impl Key {
    /// The layer whose values this row decides: by its content, or by the switch of a flag.
    pub fn value_layer(&self) -> Option<&Layer> {
        match self {
            Self::Content(layer) | Self::Switch(Switch { layer, .. }) => Some(layer),
            _ => None,
        }
    }

    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![];
        match self {
            Self::Application(name) => write_named(&mut bytes, b'a', name.as_str()),
            Self::Binding(layer) => {
                bytes.push(b'b');
                write_layer(&mut bytes, layer);
            }
            Self::Content(layer) => {
                bytes.push(b'c');
                write_layer(&mut bytes, layer);
            }
            Self::PastSteps(layer) => {
                bytes.push(b'P');
                write_layer(&mut bytes, layer);
            }
            Self::Environment(name) => write_named(&mut bytes, b'e', name.as_str()),
            Self::Freeze(name) => write_named(&mut bytes, b'f', name.as_str()),
            Self::History { at_ms, change } => write_timed(&mut bytes, b'h', *at_ms, change),
            Self::EndedRollout { at_ms, change } => write_timed(&mut bytes, b'q', *at_ms, change),
            Self::Applied { owner, object } => {
                bytes.extend([applied_by(owner), object.clone()].concat());
            }
            Self::LayerState(layer, StateNumber { series, number }) => {
                bytes = [&layer_states(layer)[..], &series.to_be_bytes(), &number.to_be_bytes()]
                    .concat();
            }
            Self::Switch(switch) => write_switch(&mut bytes, switch),
            Self::Retention => bytes.push(b'l'),
            Self::Withdrawal => bytes.push(b't'),
            Self::Exchange => bytes.push(b'y'),
            Self::Refusals(name) => write_named(&mut bytes, b'n', name.as_str()),
            Self::Exception { is_reviewed, change, at_ms } => {
                bytes.extend([&*exceptions(*is_reviewed, change), &at_ms.to_be_bytes()].concat());
            }
            Self::Setting { path, what } => bytes.extend(format!("z{path}\0{what}").bytes()),
            Self::RawBinding(keys) => {
                bytes.extend_from_slice(&[b'k', u8::from(keys.prefix)]);
                bytes.extend_from_slice(&keys.key);
            }
            Self::Label(name) => write_named(&mut bytes, b'm', name.as_str()),
            Self::Waiting(change) => write_named(&mut bytes, b'p', change.as_str()),
            Self::Rollout(change) => write_named(&mut bytes, b'o', change.as_str()),
            Self::Reference { application, document, from } => {
                bytes.extend_from_slice(&references(application.as_ref(), document));
                write_layer(&mut bytes, from);
            }
            Self::Schema(name) => write_named(&mut bytes, b's', name.as_str()),
            Self::SchemaVersion(name, version) => {
                bytes.extend_from_slice(&versions(name));
                bytes.extend_from_slice(&version.to_be_bytes());
            }
            Self::Detection(environment) => {
                bytes.push(b'd');
                if let Some(environment) = environment {
                    bytes.extend_from_slice(environment.as_str().as_bytes());
                }
            }
            Self::Secret(name) => {
                bytes.extend_from_slice(&secrets(&name.application, &name.key));
                if let Some(environment) = &name.environment {
                    bytes.extend_from_slice(environment.as_str().as_bytes());
                }
            }
        }
        bytes.into()
    }

    /// Decodes a key; none if this version does not know it.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (letter, rest) = bytes.split_first()?;
        let text = || std::str::from_utf8(rest).ok();
        Some(match letter {
            b'a' => Self::Application(Application::new(text()?).ok()?),
            b'b' => Self::Binding(read_layer(rest)?),
            b'c' => Self::Content(read_layer(rest)?),
            b'P' => Self::PastSteps(read_layer(rest)?),
            b'd' if rest.is_empty() => Self::Detection(None),
            b'd' => Self::Detection(Some(Environment::new(text()?).ok()?)),
            b'e' => Self::Environment(Environment::new(text()?).ok()?),
            b'f' => Self::Freeze(FreezeName::new(text()?).ok()?),
            b'g' => read_applied(rest)?,
            b'h' => {
                let (at_ms, change) = read_timed(rest)?;
                Self::History { at_ms, change }
            }
            b'i' => read_layer_state(rest)?,
            b'j' => Self::Switch(read_switch(rest)?),
            b'k' => {
                let (kind, key) = rest.split_first()?;
                Self::RawBinding(KeySelector {
                    key: Bytes::copy_from_slice(key),
                    prefix: match kind {
                        0 => false,
                        1 => true,
                        _ => return None,
                    },
                })
            }
            b'l' if rest.is_empty() => Self::Retention,
            b'm' => Self::Label(RevisionLabel::new(text()?).ok()?),
            b'n' => Self::Refusals(Environment::new(text()?).ok()?),
            b'u' | b'w' => read_exception(*letter == b'w', rest)?,
            b't' if rest.is_empty() => Self::Withdrawal,
            b'y' if rest.is_empty() => Self::Exchange,
            b'z' => {
                let (path, what) = text()?.split_once('\0')?;
                Self::Setting { path: path.into(), what: what.into() }
            }
            b'o' => Self::Rollout(ChangeId::new(text()?).ok()?),
            b'p' => Self::Waiting(ChangeId::new(text()?).ok()?),
            b'q' => {
                let (at_ms, change) = read_timed(rest)?;
                Self::EndedRollout { at_ms, change }
            }
            b'r' => {
                let (application, rest) = split_part(rest)?;
                let (document, rest) = split_part(rest)?;
                Self::Reference {
                    application: optional(application)?,
                    document: Document::new(document).ok()?,
                    from: read_layer(rest)?,
                }
            }
            b's' => Self::Schema(SchemaName::new(text()?).ok()?),
            b'v' => {
                let (name, version) = split_part(rest)?;
                let version: [u8; 4] = version.try_into().ok()?;
                Self::SchemaVersion(SchemaName::new(name).ok()?, u32::from_be_bytes(version))
            }
            b'x' => {
                let (application, rest) = split_part(rest)?;
                let (key, environment) = split_part(rest)?;
                let environment = std::str::from_utf8(environment).ok()?;
                Self::Secret(SecretName {
                    application: Application::new(application).ok()?,
                    key: SecretKey::new(key).ok()?,
                    environment: match environment {
                        "" => None,
                        name => Some(Environment::new(name).ok()?),
                    },
                })
            }
            _ => return None,
        })
    }
}

impl std::fmt::Display for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Application(name) => write!(f, "application {name}"),
            Self::Binding(layer) => write!(f, "schema of {layer}"),
            Self::Content(layer) => write!(f, "{layer}"),
            Self::Environment(name) => write!(f, "environment {name}"),
            Self::Freeze(name) => write!(f, "freeze {name}"),
            Self::History { change, .. } => write!(f, "history of change {change}"),
            Self::Applied { owner, .. } => write!(f, "the directory of the owner {owner:?}"),
            Self::LayerState(layer, _) => write!(f, "history of {layer}"),
            Self::Switch(switch) => write!(f, "switch {} of {}", switch.pointer(), switch.layer),
            Self::Retention => f.write_str("history retention"),
            Self::RawBinding(keys) => write!(f, "schema of keys {keys}"),
            Self::Label(name) => write!(f, "label {name}"),
            Self::Waiting(change) => write!(f, "change {change}"),
            Self::Rollout(change) | Self::EndedRollout { change, .. } => {
                write!(f, "rollout of change {change}")
            }
            Self::Reference { document, from, .. } => {
                write!(f, "reference to {document} from {from}")
            }
            Self::PastSteps(layer) => write!(f, "past steps of ramps in {layer}"),
            Self::Schema(name) => write!(f, "schema {name}"),
            Self::SchemaVersion(name, version) => write!(f, "schema {name}/{version}"),
            Self::Secret(name) => write!(f, "secret {name}"),
            Self::Refusals(name) => write!(f, "refused exceptions and accepted reviews of {name}"),
            Self::Exception { change, .. } => write!(f, "exception of change {change}"),
            Self::Withdrawal => f.write_str("last withdrawal of a change"),
            Self::Exchange => f.write_str("agreement to a swap of tenants"),
            Self::Setting { what, .. } => f.write_str(what),
            Self::Detection(None) => f.write_str("setting for credentials"),
            Self::Detection(Some(name)) => write!(f, "setting for credentials in {name}"),
        }
    }
}

/// Defines the kinds of rows of a space, each with the first byte of its keys.
macro_rules! row_kinds {
    ($(#[$doc:meta])* $name:ident { $($kind:ident = $letter:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub enum $name {
            $($kind = $letter,)*
        }

        impl $name {
            /// The kind of the row with this key; none if this version does not know it.
            pub fn of(key: &[u8]) -> Option<Self> {
                match key.first()? {
                    $($letter => Some(Self::$kind),)*
                    _ => None,
                }
            }

            /// The prefix of all rows of this kind.
            pub fn prefix(self) -> Bytes {
                vec![self as u8].into()
            }
        }
    };
}

row_kinds! {
    /// The kinds of rows, each with its letter.
    RowKind {
        Application = b'a',
        Binding = b'b',
        Content = b'c',
        Detection = b'd',
        Environment = b'e',
        Freeze = b'f',
        Applied = b'g',
        History = b'h',
        LayerState = b'i',
        Switch = b'j',
        RawBinding = b'k',
        Retention = b'l',
        Label = b'm',
        Rollout = b'o',
        Waiting = b'p',
        Withdrawal = b't',
        EndedRollout = b'q',
        Reference = b'r',
        Schema = b's',
        SchemaVersion = b'v',
        Secret = b'x',
        Refusals = b'n',
        OpenException = b'u',
        ReviewedException = b'w',
        Exchange = b'y',
        Setting = b'z',
        PastSteps = b'P',
    }
}

row_kinds! {
    /// The kinds of rows in the space `secret` ([`crate::secret::rows`]).
    SecretRowKind {
        DestroyedKeys = b'd',
        Object = b'j',
        TenantKeys = b'k',
        Mask = b'm',
        SubjectSecret = b'o',
        Removal = b'r',
        SubjectKey = b's',
        Token = b't',
        Value = b'v',
    }
}

/// The prefix of all content of an application; none means the content for all applications.
pub fn documents(application: Option<&Application>) -> Bytes {
    let mut bytes = vec![b'c'];
    write_optional(&mut bytes, application);
    bytes.into()
}

/// The prefix of all layers of a document.
pub fn layers(application: Option<&Application>, document: &Document) -> Bytes {
    let mut bytes = documents(application).to_vec();
    bytes.extend_from_slice(document.as_str().as_bytes());
    bytes.push(0);
    bytes.into()
}

/// The prefix of all bindings of a document.
pub fn bindings(application: Option<&Application>, document: &Document) -> Bytes {
    of_document(RowKind::Binding, application, document)
}

/// The prefix of the past steps in all layers of a document.
pub(crate) fn past_steps(application: Option<&Application>, document: &Document) -> Bytes {
    of_document(RowKind::PastSteps, application, document)
}

fn of_document(kind: RowKind, application: Option<&Application>, document: &Document) -> Bytes {
    let mut bytes = vec![kind as u8];
    write_optional(&mut bytes, application);
    bytes.extend_from_slice(document.as_str().as_bytes());
    bytes.push(0);
    bytes.into()
}

/// The prefixes of the layers, bindings and switches of one document, or of all.
pub fn layers_and_bindings(
    application: Option<&Application>,
    document: Option<&Document>,
) -> Vec<Bytes> {
    let mut bound = vec![b'b'];
    write_optional(&mut bound, application);
    let mut found = match document {
        Some(document) => vec![layers(application, document), bindings(application, document)],
        None => vec![documents(application), bound.into()],
    };
    if document.is_none_or(|document| document.as_str() == meridian_flags::DOCUMENT) {
        found.push(switches(application));
    }
    found
}

/// The prefix of all bindings of an application.
pub fn bindings_of(application: &Application) -> Bytes {
    let mut bytes = vec![b'b'];
    write_optional(&mut bytes, Some(application));
    bytes.into()
}

/// The prefix of the switches of the flags of an application; none means those for all applications.
pub fn switches(application: Option<&Application>) -> Bytes {
    let mut bytes = vec![b'j'];
    write_optional(&mut bytes, application);
    bytes.into()
}

/// The prefix of all versions of a schema.
pub fn versions(name: &SchemaName) -> Bytes {
    let mut bytes = vec![b'v'];
    bytes.extend_from_slice(name.as_str().as_bytes());
    bytes.push(0);
    bytes.into()
}

/// The prefix of all secrets of an application.
pub fn secrets_of(application: &Application) -> Bytes {
    let mut bytes = vec![b'x'];
    write_optional(&mut bytes, Some(application));
    bytes.into()
}

/// The prefix of a secret, for all environments.
pub fn secrets(application: &Application, key: &SecretKey) -> Bytes {
    let mut bytes = secrets_of(application).to_vec();
    bytes.extend_from_slice(key.as_str().as_bytes());
    bytes.push(0);
    bytes.into()
}

/// The prefix of all references to a document.
pub fn references(application: Option<&Application>, document: &Document) -> Bytes {
    let mut bytes = vec![b'r'];
    write_optional(&mut bytes, application);
    bytes.extend_from_slice(document.as_str().as_bytes());
    bytes.push(0);
    bytes.into()
}

/// The prefix of the reviewed or open uses of exceptions by changes with this name.
pub fn exceptions(is_reviewed: bool, change: &ChangeId) -> Bytes {
    let kind = if is_reviewed { RowKind::ReviewedException } else { RowKind::OpenException };
    [&[kind as u8], change.as_str().as_bytes(), b"\0"].concat().into()
}

/// The prefix of everything that an owner has applied.
pub fn applied_by(owner: &str) -> Bytes {
    format!("g{owner}\0").into()
}

/// The prefix of all earlier states of a layer.
pub fn layer_states(layer: &Layer) -> Bytes {
    let mut bytes = vec![b'i'];
    write_layer(&mut bytes, layer);
    bytes.push(0);
    bytes.into()
}

fn read_layer_state(bytes: &[u8]) -> Option<Key> {
    let (rest, number) = bytes.split_last_chunk()?;
    let (layer, series) = rest.split_last_chunk()?;
    let (series, number) = (u64::from_be_bytes(*series), u32::from_be_bytes(*number));
    Some(Key::LayerState(read_layer(layer.strip_suffix(b"\0")?)?, StateNumber { series, number }))
}

fn write_switch(bytes: &mut Vec<u8>, Switch { layer, flag, field }: &Switch) {
    bytes.extend_from_slice(&switches(layer.application.as_ref()));
    bytes.extend_from_slice(flag.as_bytes());
    bytes.extend_from_slice(&[0, u8::from(*field == Field::Killed)]);
    write_place(bytes, &layer.place);
}

fn read_switch(bytes: &[u8]) -> Option<Switch> {
    let (application, rest) = split_part(bytes)?;
    let (flag, rest) = split_part(rest)?;
    let (field, place) = rest.split_first()?;
    let layer = Layer {
        application: optional(application)?,
        document: Document::new(meridian_flags::DOCUMENT).ok()?,
        place: read_place(place)?,
    };
    let field = *[Field::Enabled, Field::Killed].get(usize::from(*field))?;
    Some(Switch { layer, flag: flag.into(), field })
}

fn read_applied(bytes: &[u8]) -> Option<Key> {
    let (owner, object) = split_part(bytes)?;
    Some(Key::Applied { owner: owner.into(), object: Bytes::copy_from_slice(object) })
}

fn write_named(bytes: &mut Vec<u8>, letter: u8, name: &str) {
    bytes.push(letter);
    bytes.extend_from_slice(name.as_bytes());
}

fn read_exception(is_reviewed: bool, bytes: &[u8]) -> Option<Key> {
    let (change, at_ms) = split_part(bytes)?;
    let (change, at_ms) = (ChangeId::new(change).ok()?, u64::from_be_bytes(at_ms.try_into().ok()?));
    Some(Key::Exception { is_reviewed, change, at_ms })
}

fn write_timed(bytes: &mut Vec<u8>, letter: u8, at_ms: u64, change: &ChangeId) {
    bytes.push(letter);
    bytes.extend_from_slice(&at_ms.to_be_bytes());
    bytes.extend_from_slice(change.as_str().as_bytes());
}

fn read_timed(bytes: &[u8]) -> Option<(u64, ChangeId)> {
    let (at_ms, change) = bytes.split_first_chunk::<8>()?;
    let change = ChangeId::new(std::str::from_utf8(change).ok()?).ok()?;
    Some((u64::from_be_bytes(*at_ms), change))
}

fn write_optional(bytes: &mut Vec<u8>, application: Option<&Application>) {
    if let Some(application) = application {
        bytes.extend_from_slice(application.as_str().as_bytes());
    }
    bytes.push(0);
}

fn write_layer(bytes: &mut Vec<u8>, layer: &Layer) {
    write_optional(bytes, layer.application.as_ref());
    bytes.extend_from_slice(layer.document.as_str().as_bytes());
    bytes.push(0);
    write_place(bytes, &layer.place);
}

fn write_place(bytes: &mut Vec<u8>, place: &Place) {
    let (kind, name) = match place {
        Place::Defaults => (0, String::new()),
        Place::Profile(name) => (1, name.to_string()),
        Place::Environment(name) => (2, name.to_string()),
        Place::Region(name) => (3, name.to_string()),
        Place::Labels(labels) => (4, labels.to_string()),
    };
    bytes.push(kind);
    bytes.extend_from_slice(name.as_bytes());
}

/// Splits at the next zero byte.
fn split_part(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let at = bytes.iter().position(|b| *b == 0)?;
    let (text, rest) = bytes.split_at_checked(at)?;
    Some((std::str::from_utf8(text).ok()?, rest.get(1..)?))
}

fn optional(text: &str) -> Option<Option<Application>> {
    if text.is_empty() {
        return Some(None);
    }
    Application::new(text).ok().map(Some)
}

fn read_layer(bytes: &[u8]) -> Option<Layer> {
    let (application, rest) = split_part(bytes)?;
    let (document, rest) = split_part(rest)?;
    Some(Layer {
        application: optional(application)?,
        document: Document::new(document).ok()?,
        place: read_place(rest)?,
    })
}

fn read_place(bytes: &[u8]) -> Option<Place> {
    let (kind, name) = bytes.split_first()?;
    let name = std::str::from_utf8(name).ok()?;
    Some(match kind {
        0 if name.is_empty() => Place::Defaults,
        1 => Place::Profile(Profile::new(name).ok()?),
        2 => Place::Environment(Environment::new(name).ok()?),
        3 => Place::Region(Region::new(name).ok()?),
        4 => Place::Labels(Labels::parse(name).ok().filter(|labels| !labels.is_empty())?),
        _ => return None,
    })
}

/// One raw key, or all raw keys with a prefix.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeySelector {
    /// The key or the prefix.
    pub key: Bytes,
    /// Whether `key` is a prefix.
    pub prefix: bool,
}

impl KeySelector {
    /// Whether a key is selected.
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.prefix { key.starts_with(&self.key) } else { key == self.key }
    }

    /// The range of the selected keys.
    pub fn range(&self) -> KeyRange {
        if self.prefix {
            KeyRange::prefix(self.key.clone())
        } else {
            KeyRange::single(self.key.clone())
        }
    }
}

impl std::fmt::Display for KeySelector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let star = if self.prefix { "*" } else { "" };
        write!(f, "{}{star}", self.key.escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn layer(application: Option<&str>, document: &str, place: &str) -> Layer {
        Layer {
            application: application.map(|name| Application::new(name).unwrap()),
            document: Document::new(document).unwrap(),
            place: Place::parse(place).unwrap(),
        }
    }

    /// Only add lines: changing a line means that existing rows on disk are no longer found.
    #[test]
    fn frozen_keys() {
        let change = || ChangeId::new("c1").unwrap();
        let frozen: Vec<(Key, &[u8])> = vec![
            (Key::Application(Application::new("app").unwrap()), b"aapp"),
            (Key::Environment(Environment::new("prod").unwrap()), b"eprod"),
            (Key::Content(layer(Some("app"), "doc", "defaults")), b"capp\0doc\0\0"),
            (Key::Content(layer(None, "doc", "profile/gold")), b"c\0doc\0\x01gold"),
            (Key::Content(layer(Some("app"), "doc", "environment/prod")), b"capp\0doc\0\x02prod"),
            (Key::Content(layer(Some("app"), "doc", "region/eu")), b"capp\0doc\0\x03eu"),
            (Key::Content(layer(Some("app"), "doc", "labels/b=2,a=1")), b"capp\0doc\0\x04a=1,b=2"),
            (Key::Freeze(FreezeName::new("c1").unwrap()), b"fc1"),
            (Key::History { at_ms: 258, change: change() }, b"h\0\0\0\0\0\0\x01\x02c1"),
            (Key::Retention, b"l"),
            (Key::Label(RevisionLabel::new("c1").unwrap()), b"mc1"),
            (Key::Label(RevisionLabel::new("a/b").unwrap()), b"ma/b"),
            (Key::Waiting(change()), b"pc1"),
            (Key::Withdrawal, b"t"),
            (Key::Rollout(change()), b"oc1"),
            (Key::EndedRollout { at_ms: 258, change: change() }, b"q\0\0\0\0\0\0\x01\x02c1"),
            (
                Key::Reference {
                    application: None,
                    document: Document::new("t").unwrap(),
                    from: layer(Some("app"), "doc", "defaults"),
                },
                b"r\0t\0app\0doc\0\0",
            ),
            (Key::Binding(layer(Some("app"), "doc", "environment/prod")), b"bapp\0doc\0\x02prod"),
            (
                Key::RawBinding(KeySelector { key: Bytes::from_static(b"a\0/"), prefix: true }),
                b"k\x01a\0/",
            ),
            (Key::Schema(SchemaName::new("s").unwrap()), b"ss"),
            (Key::SchemaVersion(SchemaName::new("s").unwrap(), 258), b"vs\0\0\0\x01\x02"),
            (Key::PastSteps(layer(Some("app"), "flags", "defaults")), b"Papp\0flags\0\0"),
        ];
        for (key, bytes) in frozen {
            assert_eq!(key.encode().escape_ascii().to_string(), bytes.escape_ascii().to_string());
            assert_eq!(Key::decode(bytes), Some(key));
        }
    }

    #[test]
    fn the_key_prefix_of_a_document_matches_no_other_document() {
        let app = Application::new("app").unwrap();
        let prefix = layers(Some(&app), &Document::new("doc").unwrap());
        for other in ["doc-eu", "doc.x", "do", "doc0"] {
            let key = Key::Content(layer(Some("app"), other, "defaults")).encode();
            assert!(!key.starts_with(&prefix), "{other}");
        }
        assert!(Key::Content(layer(Some("app"), "doc", "region/eu")).encode().starts_with(&prefix));
        assert!(!layers(None, &Document::new("app").unwrap()).starts_with(&documents(Some(&app))));
    }

    #[test]
    fn malformed_bytes_are_not_a_key() {
        for bad in [
            &b""[..],
            b"x",
            b"a",
            b"capp\0doc\0\x05x",
            b"capp\0doc\0\0x",
            b"capp\0doc",
            b"c\0\0\0",
            b"h\0",
            b"e\xff",
            b"capp\0doc\0\x04",
            b"k",
            b"k\x02a",
            b"vs\0\0\0\x01",
        ] {
            assert_eq!(Key::decode(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn a_selector_matches_one_key_or_a_prefix() {
        let one = KeySelector { key: Bytes::from_static(b"a/"), prefix: false };
        let all = KeySelector { prefix: true, ..one.clone() };
        assert!(one.contains(b"a/") && !one.contains(b"a/b"));
        assert!(all.contains(b"a/b") && !all.contains(b"a"));
        assert_eq!((one.to_string(), all.to_string()), ("a/".into(), "a/*".into()));
    }
}
