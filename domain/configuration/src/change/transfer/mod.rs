//! Transfers: promoting a change, and copying or renaming documents, flags and secrets.
//!
//! ```text
//!   transfers --read as the caller--> ordinary edits --> plan, guard, history, as for every change
//! ```
//!
//! A transfer is never stored. The read needs the permissions for what it takes; the edits then need their own. Each transfer sees
//! the edits of the earlier ones, except that values of secrets are always the stored ones.

mod document;
mod exposure;
mod flag;
mod list_edit;
mod parts;
mod promote;
mod rewrite;
mod secret;
mod stages;
mod stops;

pub use self::parts::{Part, PromotableParts};

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_access::decide::is_allowed;
use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::Version;

use crate::change::draft;
use crate::change::set::Edit;
use crate::key::{self, Key};
use crate::layer::{Layer, Place};
use crate::name::{Application, ChangeId, Document, Environment, SecretName};
use crate::paths::{layer_path, path};
use crate::reader::{Draft, RowReader, Rows as _};
use crate::rejection::{ChangeLimit, ConfigRejection};
use crate::row::WriteStamp;
use crate::value::Value;

/// The maximum number of transfers in one change. A renamed secret reads the whole configuration.
const TRANSFERS_MAX: usize = 100;

/// A request for edits that take values from one place to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transfer {
    Promote(Promotion),
    /// Without an application, a document belongs to all of them.
    Document(Copying<(Option<Application>, Document)>),
    Flag(Copying<(Option<Application>, Box<str>)>),
    /// The names have no environment.
    Secret(Copying<SecretName>),
}

/// Repeats in one environment what an applied change did in another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Promotion {
    pub change: ChangeId,
    /// `None`: the only environment that the change edited.
    pub from: Option<Environment>,
    /// `None`: the next one.
    pub to: Option<Environment>,
    /// Only the values at and below these paths, such as `shop/settings/max_items` or
    /// `shop/flags/flags/pay/rules/rollout`. Empty: all.
    pub only: BTreeSet<String>,
}

/// Copies or renames something with a name of the type `N`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copying<N> {
    pub from: N,
    pub to: N,
    /// The places of the source and the target. `None`: every place, each to the same one.
    pub places: Option<(Place, Place)>,
    /// Whether the target may exist.
    pub replaces: bool,
    /// Whether the source is removed.
    pub renames: bool,
}

impl<N: PartialEq> Copying<N> {
    /// The place that gets the value of a place; `None` if the value is not copied.
    fn target_of(&self, place: &Place) -> Option<Place> {
        match &self.places {
            None => Some(place.clone()),
            Some((from, to)) => (from == place).then(|| to.clone()),
        }
    }

    /// The only place of the source, or else the defaults.
    fn first_place(&self) -> Place {
        self.places.as_ref().map_or(Place::Defaults, |(from, _)| from.clone())
    }

    /// Whether the old name disappears everywhere, so that references must follow.
    fn replaces_name(&self) -> bool {
        self.renames && self.places.is_none()
    }

    fn check(&self) -> Result<(), ConfigRejection> {
        if self.from == self.to && self.places.as_ref().is_none_or(|(from, to)| from == to) {
            let why = "the source and the target are the same";
            return Err(impossible(why, "give another name, or two environments"));
        }
        Ok(())
    }

    /// The operation in words, with the names as `show` writes them.
    fn summary(&self, kind: &str, show: impl Fn(&N) -> String) -> String {
        let verb = if self.renames { "rename" } else { "copy" };
        let (from, to) = (show(&self.from), show(&self.to));
        match &self.places {
            None => format!("{verb} the {kind} {from} to {to}"),
            Some((source, target)) => {
                format!("{verb} the {kind} {from} at {source} to {to} at {target}")
            }
        }
    }
}

/// Reads the edits of transfers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpandTransfers(pub Vec<Transfer>);

/// What transfers do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expansion {
    pub edits: Vec<Edit>,
    /// The source of each edit that sets a secret, in order. The member encrypts its value again for the new name.
    pub copied: Vec<(SecretName, Version)>,
    /// Each transfer in words.
    pub summaries: Vec<String>,
    pub warnings: Vec<String>,
}

impl Read for ExpandTransfers {
    type Answer = Expansion;

    /// If a transfer is impossible, these are the permissions for what was read until then.
    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let reader = RowReader::of(view);
        let mut expander = Expander::new(&reader, caller)?;
        // The answer gives the reason.
        let _ = expander.expand(&self.0);
        // Otherwise the denial would hide a path that only the stored rows lead to.
        if let (Some(caller), Some((last, earlier))) = (caller, expander.required.split_last())
            && expander.target_path.is_some_and(|at| *last == path(last.verb, at))
            && is_allowed(&caller.rights, earlier)
            && !is_allowed(&caller.rights, std::slice::from_ref(last))
        {
            return Err(Rejection::Forbidden { needs: Box::new(last.clone()) });
        }
        if expander.required.is_empty() {
            expander.required.push(crate::paths::any_key(Verb::List));
        }
        Ok(expander.required)
    }

    fn answer(&self, call: Call<'_>) -> Result<Expansion, Rejection> {
        let reader = RowReader::of(call.view);
        let mut expander = Expander::new(&reader, None)?;
        expander.expand(&self.0)?;
        for (source, target) in &expander.secrets {
            exposure::check(call, source, target)?;
        }
        Ok(expander.found)
    }

    fn takes_turn(&self, _: &dyn View) -> bool {
        true
    }
}

/// Collects edits, and the permissions for what they are made from.
struct Expander<'s, 'v> {
    /// The rows with the edits so far.
    draft: Draft<'s, 'v>,
    stamp: WriteStamp,
    /// With a caller, the work ends at the first permission that is missing.
    caller: Option<&'s Caller>,
    required: Requirements,
    /// The permission path of the latest target. The caller has named all its parts or may see them, so a denial can name it.
    target_path: Option<String>,
    /// The source and the target of each copied secret.
    secrets: Vec<(SecretName, SecretName)>,
    found: Expansion,
}

impl<'s, 'v> Expander<'s, 'v> {
    fn new(reader: &'s RowReader<'v>, caller: Option<&'s Caller>) -> Result<Self, Rejection> {
        let change = ChangeId::new("transfer")?;
        Ok(Self {
            draft: Draft::over(reader),
            stamp: WriteStamp { revision: 0, author: "".into(), at_ms: 0, change },
            caller,
            required: Requirements::new(),
            target_path: None,
            secrets: vec![],
            found: Expansion::default(),
        })
    }

    fn expand(&mut self, transfers: &[Transfer]) -> Result<(), Rejection> {
        if transfers.len() > TRANSFERS_MAX {
            let what = ChangeLimit::Transfers;
            return Err(ConfigRejection::ChangeTooLarge { what, limit: TRANSFERS_MAX }.into());
        }
        for transfer in transfers {
            let summary = match transfer {
                Transfer::Promote(promotion) => self.promote(promotion)?,
                Transfer::Document(copying) => self.copy_document(copying)?,
                Transfer::Flag(copying) => self.copy_flag(copying)?,
                Transfer::Secret(copying) => self.copy_secret(copying)?,
            };
            self.found.summaries.push(summary);
        }
        Ok(())
    }

    fn add(&mut self, edit: Edit) -> Result<(), Rejection> {
        if self.found.edits.len() >= limits::CHANGE_EDITS_MAX {
            let (what, limit) = (ChangeLimit::Edits, limits::CHANGE_EDITS_MAX);
            return Err(ConfigRejection::ChangeTooLarge { what, limit }.into());
        }
        let edit = self.without_lifting(edit)?;
        draft::apply_each(&mut self.draft, std::slice::from_ref(&edit), &self.stamp)?;
        self.found.edits.push(edit);
        Ok(())
    }

    /// Requires one of some verbs on a path. A denial names the first.
    fn require(&mut self, verbs: &[Verb], at: &str) -> Result<(), Rejection> {
        let mut each = verbs.iter().map(|verb| path(*verb, at.to_owned()));
        let caller = self.caller;
        let held = each.clone().find(|one| {
            caller.is_none_or(|caller| is_allowed(&caller.rights, std::slice::from_ref(one)))
        });
        let is_missing = held.is_none();
        self.required.extend(held.or_else(|| each.next()));
        if is_missing { Err(Rejection::PermissionDenied) } else { Ok(()) }
    }

    /// The content of a layer whose values become part of edits.
    fn source(&mut self, layer: &Layer) -> Result<Option<Arc<Value>>, Rejection> {
        self.require(&[Verb::Read], &layer_path(layer))?;
        self.content(layer)
    }

    /// The content of a layer of which the caller learns only whether it has certain paths.
    fn target(&mut self, layer: &Layer) -> Result<Option<Arc<Value>>, Rejection> {
        let verbs = [Verb::Write, Verb::Propose, Verb::Read];
        self.require(&verbs, &layer_path(layer))?;
        self.content(layer)
    }

    /// As [`Self::target`], for the layer that receives the values of a [source](Self::source).
    fn own_target(&mut self, layer: &Layer) -> Result<Option<Arc<Value>>, Rejection> {
        self.target_path = Some(layer_path(layer));
        self.target(layer)
    }

    fn content(&self, layer: &Layer) -> Result<Option<Arc<Value>>, Rejection> {
        let held = self.draft.get(&Key::Content(layer.clone()))?;
        Ok(held.map(|held| held.content()).transpose()?)
    }

    /// The layers of a document that have content.
    fn layers(
        &self,
        application: Option<&Application>,
        document: &Document,
    ) -> Result<Vec<Layer>, Rejection> {
        let rows = self.draft.scan(&key::layers(application, document))?.into_iter();
        let layers = rows.filter_map(|(key, _)| match key {
            Key::Content(layer) => Some(layer),
            _ => None,
        });
        Ok(layers.collect())
    }

    /// The stored revision of a row, so that a concurrent write is a conflict.
    fn base(&self, key: &Key) -> Result<Option<i64>, Rejection> {
        Ok(Some(self.draft.stored().get(key)?.map_or(0, |held| held.revision)))
    }
}

/// `APPLICATION/NAME`.
fn full_name(application: Option<&Application>, name: &str) -> String {
    format!("{}/{name}", application.map_or("*", Application::as_str))
}

fn impossible(why: impl Into<String>, remedy: &'static str) -> ConfigRejection {
    ConfigRejection::NotTransferable { why: why.into(), remedy }
}

fn target_exists(target: impl std::fmt::Display) -> Rejection {
    impossible(format!("{target} exists already"), "add --replace to replace it").into()
}
