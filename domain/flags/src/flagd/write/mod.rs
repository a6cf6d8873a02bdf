//! Writing flags as flagd's definitions, so that its clients evaluate them in their own process with the same result.
//!
//! What flagd lacks is written as plain JSON logic: requirements and segments are inlined, ramps and groups become
//! `fractional` with fixed weights. The clients are engines for five languages that convert types differently, so that
//! the expressions avoid conversions (see [`expression`]). A context whose attributes have the expected types gets the
//! same variant everywhere. These differences remain for other contexts:
//!
//! - Python does not distinguish 1 from true and 0 from false.
//! - JavaScript reports an error if a list or an object is compared with a number, or identifies a unit. Go does so for
//!   units.
//! - JavaScript hashes letters outside ASCII differently, so that such units get another place in a split.
//!
//! The clients ignore the `hashing` of a flag and use the algorithm of their version. Only for JavaScript, that of the flag can be
//! expressed (see [`javascript`]).

mod expression;
mod javascript;
mod segment;
mod targeting;

use std::collections::{BTreeSet, HashMap};

use serde_json::{Map, Value, json};

use self::expression::Unit;
use self::segment::WrittenSegment;
use crate::definition::{Definitions, FlagDefinition};
use crate::hashing::Hashing;
use crate::limits;
use crate::problem::{Location, Problems};

#[derive(Clone, Debug, PartialEq)]
pub struct Export {
    /// flagd's definitions: `flags`, `$evaluators` and `metadata`.
    pub document: Value,
    /// The flags that were left out, because they can only be evaluated by a server.
    pub omitted: Problems,
}

/// The client that evaluates the definitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reader {
    #[default]
    Any,
    JavaScript,
}

/// Writes definitions that can be compiled.
pub fn write(definitions: &Definitions, reader: Reader) -> Export {
    write_flags(definitions, reader, false)
}

/// Writes for Meridian's SDKs, and leaves out the flags for which they could have another result than a server.
pub(super) fn write_exact(definitions: &Definitions) -> Export {
    write_flags(definitions, Reader::Any, true)
}

fn write_flags(definitions: &Definitions, reader: Reader, is_exact: bool) -> Export {
    let mut writer = Writer {
        definitions,
        reader,
        is_exact,
        lengths: BTreeSet::new(),
        segments: HashMap::new(),
        blocked: HashMap::new(),
        open_segments: 0,
        room: 0,
    };
    let mut omitted = Problems::default();
    let mut flags = Map::new();
    let root = Location::ROOT;
    let place = root.member("flags");
    for (name, flag) in &definitions.flags {
        if let Some(reason) = definitions.withheld.get(name) {
            omitted.add(&place.member(name), format!("left out: {reason}"));
            continue;
        }
        writer.room = limits::FLAGD_TARGETING_BYTES_MAX;
        match writer.flag(name, flag) {
            Ok(flag) => {
                flags.insert(name.clone(), flag);
            }
            Err(error) => omitted.add(&place.member(name), error.to_string()),
        }
    }
    let segments = writer.segments.into_values();
    let referenced = segments.filter(|segment| segment.is_referenced);
    let segments = referenced.filter_map(|segment| Some((segment.evaluator?, segment.condition)));
    let lengths = javascript::evaluators(writer.lengths.into_iter());
    let evaluators: Map<String, Value> = segments.chain(lengths).collect();
    let mut document = Map::new();
    document.insert("flags".to_owned(), flags.into());
    if !evaluators.is_empty() {
        document.insert("$evaluators".to_owned(), evaluators.into());
    }
    if !definitions.metadata.is_empty() {
        document.insert("metadata".to_owned(), json!(definitions.metadata));
    }
    Export { document: document.into(), omitted }
}

/// Why a flag can not be written for flagd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Refusal {
    #[error(
        "left out: with its segments and requirements, the flag has more than {} bytes of JSON logic",
        limits::FLAGD_TARGETING_BYTES_MAX
    )]
    TooLarge,
    #[error(
        "left out: the JSON logic of a segment or of a required flag depends on the name of the evaluated flag; use \
         `fractional` with a first argument that does not contain `$flagd.flagKey`"
    )]
    FlagName,
    #[error(
        "left out: users are assigned with the `hashing` of another system, which the clients of flagd do not have"
    )]
    Hashing,
    #[error(
        "left out: a segment has stored keys, which only a server and Meridian's client for Rust can search; use `include` for \
         some thousand keys"
    )]
    StoredKeys,
    #[error("left out: the engines of the clients differ for JSON logic that was written by hand")]
    Logic,
    #[error(
        "left out: the engines of the clients cannot evaluate `asNumber`, `earlierThan` and `laterThan`, and `some` only with texts \
         in `equals` or `in`"
    )]
    Test,
    #[error("left out: the definitions have problems; compile them first")]
    Invalid,
}

/// Where an expression is written.
#[derive(Clone, Copy)]
enum Inside<'d> {
    /// In the rules of the evaluated flag.
    Flag,
    /// In the rules of another flag that the evaluated one refers to.
    Reference(&'d str),
    /// In a segment, which several flags can use.
    Segment,
}

struct Writer<'d> {
    definitions: &'d Definitions,
    reader: Reader,
    /// See [`write_exact`].
    is_exact: bool,
    /// The lengths of seeds with the attributes of units, for [`javascript`].
    lengths: BTreeSet<(usize, &'d str)>,
    /// By name.
    segments: HashMap<&'d str, WrittenSegment>,
    /// By flag: whether no context meets its requirements.
    blocked: HashMap<&'d str, bool>,
    /// The number of segments whose conditions are being written.
    open_segments: u32,
    /// The bytes that the current flag may still take, roughly.
    room: usize,
}

impl<'d> Writer<'d> {
    fn hashing(&self, flag: &str) -> Hashing {
        let flag = self.definitions.flags.get(flag);
        flag.and_then(|flag| flag.hashing).unwrap_or_default()
    }

    fn can_hash(&self, hashing: Hashing) -> bool {
        if self.is_exact { hashing == Hashing::FractionalV3 } else { hashing.is_fractional() }
    }

    fn unit<'u>(&mut self, hashing: Hashing, by: &'d str, seed: &'u str) -> Unit<'u>
    where
        'd: 'u,
    {
        let is_v3 = hashing == Hashing::FractionalV3;
        let needs_length = self.reader == Reader::JavaScript && is_v3 && seed.is_ascii();
        if needs_length {
            self.lengths.insert((seed.len(), by));
        }
        Unit { by, seed, needs_length }
    }

    fn spend(&mut self, bytes: usize) -> Result<(), Refusal> {
        self.room = self.room.checked_sub(bytes).ok_or(Refusal::TooLarge)?;
        Ok(())
    }

    fn flag(&mut self, name: &'d str, flag: &'d FlagDefinition) -> Result<Value, Refusal> {
        let mut written = Map::new();
        let (is_on, off) = (flag.is_on(), flag.off_variant());
        // A disabled flag of flagd has no value, so that one with a variant is written as a constant.
        let state = if is_on || off.is_some() { "ENABLED" } else { "DISABLED" };
        written.insert("state".to_owned(), state.into());
        written.insert("variants".to_owned(), json!(flag.variants));
        let default = flag.default_variant();
        let default = if is_on { default } else { off.or(default) };
        if let Some(default) = default {
            written.insert("defaultVariant".to_owned(), default.into());
        }
        if is_on {
            let targeting = match self.targeting(name, flag, None)? {
                Value::Null => None,
                Value::Object(targeting) => Some(targeting.into()),
                // flagd evaluates only objects.
                constant => Some(json!({"if": [true, constant]})),
            };
            written.extend(targeting.map(|targeting| ("targeting".to_owned(), targeting)));
        }
        if !flag.metadata.is_empty() {
            written.insert("metadata".to_owned(), json!(flag.metadata));
        }
        Ok(written.into())
    }
}
