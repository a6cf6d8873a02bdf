//! The reads of configuration: the permissions they require, and their answers.
//!
//! Lists and plans omit items that the caller may not see, as if they did not exist ([`Visibility`]). This module has the
//! reads of documents; the others have modules of their own.

mod changes;
mod descriptions;
mod documents;
mod exceptions;
mod explained;
mod flag_states;
mod flags;
mod former_parents;
mod layers;
mod lists;
mod schemas;
mod search;
pub mod secret_heirs;
mod stops;
pub mod swaps;
mod timeline;
mod timeline_focus;

use std::sync::Arc;

use meridian_access::principal::Caller;
use meridian_access::request::{Call, Read, Required};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::MASK;

use self::lists::environments;
use self::secret_heirs::secrets_at;
use crate::change::history::past_state::PastState;
use crate::key::{self, Key};
use crate::parts::{parts, with_unique_names};
use crate::paths::{any_key, below, effective_path, layer_path, path, place_of};
use crate::query::{self, EffectiveDocument, LayerContent, ListedLayer, ResolvedDocument};
use crate::reader::{DecodedRow, RowReader, Rows};
use crate::rejection::ConfigRejection;
use crate::resolve::{Resolver, no_document};
use crate::row::WriteStamp;
use crate::time::When;
use crate::value::Value;
use crate::visibility::Visibility;

/// Applications with more layers are not resolved on a thread that serves connections.
const LIGHT_LAYERS_MAX: i64 = 64;

/// The maximum number of values in all documents of an application that are read at once.
const VALUES_READ_MAX: usize = 2_000_000;

/// Requires one permission.
fn only(requirement: Requirement) -> Requirements {
    Requirements::from_iter([requirement])
}

impl query::Effective {
    /// Only the values, for features whose settings are documents. No permission is checked.
    pub fn value(&self, view: &dyn View) -> Result<Arc<Value>, Rejection> {
        query_at(view, &self.when, |rows, _| {
            let found =
                Resolver::new(rows).effective(&self.application, &self.document, &self.target)?;
            let effective = found.ok_or_else(|| no_document(&self.application, &self.document))?;
            Ok(Arc::clone(&effective.value))
        })
    }
}

impl Read for query::Effective {
    type Answer = EffectiveDocument;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let path_of = effective_path(&self.application, &self.document, &self.target);
        Ok(only(path(Verb::Read, path_of)))
    }

    fn answer(&self, call: Call<'_>) -> Result<EffectiveDocument, Rejection> {
        query_at(call.view, &self.when, |rows, past| {
            let resolver = Resolver::new(rows);
            let found = resolver.effective(&self.application, &self.document, &self.target)?;
            let effective = found.ok_or_else(|| no_document(&self.application, &self.document))?;
            let named = (&self.application, &self.document, &self.target);
            former_parents::check(call, past, named, &effective)?;

            let leaves =
                if self.explain { explained::all(&effective, call.principal) } else { vec![] };
            let value = if self.flat_names {
                with_unique_names(&effective)
            } else {
                Arc::clone(&effective.value)
            };
            Ok(EffectiveDocument {
                layers: effective.layer_names(),
                value,
                secrets: secrets_at(call.view, past, &self.target, effective.secrets)?,
                revision: effective.revision,
                leaves,
            })
        })
    }

    /// One document for one target needs a few rows.
    fn is_heavy(&self, _: &dyn View) -> bool {
        self.when != When::Now || self.explain
    }
}

impl Read for query::Masked {
    type Answer = EffectiveDocument;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let Self(read) = self;
        let path_of = effective_path(&read.application, &read.document, &read.target);
        Ok(only(path(Verb::ReadMasked, path_of)))
    }

    fn answer(&self, call: Call<'_>) -> Result<EffectiveDocument, Rejection> {
        let read = query::Effective { explain: false, ..self.0.clone() };
        let found = read.answer(call)?;
        Ok(EffectiveDocument { value: Arc::new(masked(&found.value)), secrets: None, ..found })
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        Read::is_heavy(&self.0, view)
    }
}

/// Masks every value, but not the names and the number of elements.
fn masked(value: &Value) -> Value {
    match value {
        Value::List(list) => Value::List(list.iter().map(masked).collect()),
        Value::Object(object) => {
            let members = object.iter();
            let members = members.map(|(name, value)| (name.clone(), masked(value)));
            Value::Object(object.with_members(members.collect()))
        }
        _ => Value::text(MASK),
    }
}

impl Read for query::AllEffective {
    type Answer = Vec<ResolvedDocument>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let application = &self.application;
        Ok(only(match &self.document {
            Some(document) => {
                let path_of = effective_path(application, document, &self.target);
                path(Verb::Read, path_of)
            }
            None => {
                let place = place_of(&self.target);
                below(Verb::Read, format!("{place}/{application}/"))
            }
        }))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<ResolvedDocument>, Rejection> {
        query_at(call.view, &self.when, |rows, past| {
            let resolver = Resolver::new(rows).with_optional(&self.application);
            let resolver = resolver.with_values_max(VALUES_READ_MAX);
            // Return an error for a missing environment, even if there are no documents.
            resolver.check_target(&self.application, &self.target)?;
            let mut found = vec![];
            let documents = match &self.document {
                Some(document) => vec![document.clone()],
                None => resolver.documents(&self.application)?.into_iter().collect(),
            };
            for document in documents {
                let effective = resolver.effective(&self.application, &document, &self.target)?;
                if let Some(effective) = effective {
                    let named = (&self.application, &document, &self.target);
                    former_parents::check(call, past, named, &effective)?;
                    found.push(ResolvedDocument {
                        document,
                        revision: effective.revision,
                        parts: parts(&effective),
                        value: effective.value,
                        secrets: secrets_at(call.view, past, &self.target, effective.secrets)?,
                    });
                }
            }
            Ok(found)
        })
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        let count_rows = |owner| {
            let written = KeyRange::prefix(key::documents(owner));
            let count = Range { count_only: true, ..Range::of(Space::CONFIG, written) };
            view.range(&count).map_or(i64::MAX, |reply| reply.count)
        };
        self.when != When::Now
            || count_rows(None).saturating_add(count_rows(Some(&self.application)))
                > LIGHT_LAYERS_MAX
    }
}

impl Read for query::Content {
    type Answer = LayerContent;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(path(Verb::Read, layer_path(&self.layer))))
    }

    fn answer(&self, call: Call<'_>) -> Result<LayerContent, Rejection> {
        query_at(call.view, &self.when, |rows, _| {
            let held = rows.get(&Key::Content(self.layer.clone()))?;
            let held = held.ok_or_else(|| ConfigRejection::NotFound {
                what: "content of",
                name: self.layer.to_string(),
            })?;
            Ok(LayerContent {
                value: held.content()?,
                source: held.source()?,
                revision: held.revision,
                stamp: latest_write(&held)?,
            })
        })
    }
}

impl Read for query::Documents {
    type Answer = Vec<ListedLayer>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(only(any_key(Verb::List)))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<ListedLayer>, Rejection> {
        let reader = RowReader::of(call.view);
        let visibility = Visibility::of(call.principal);
        if let Some(name) = &self.application
            && (reader.get(&Key::Application(name.clone()))?.is_none()
                || !visibility.application(name, &environments(&reader)?))
        {
            return Err(
                ConfigRejection::NotFound { what: "application", name: name.to_string() }.into()
            );
        }
        let mut found = vec![];
        let mut owners = vec![None];
        owners.extend(self.application.as_ref().map(Some));
        for owner in owners {
            for (key, held) in reader.scan(&key::documents(owner))? {
                if visibility.allows_row(Verb::List, &key)
                    && let Key::Content(layer) = key
                {
                    found.push(ListedLayer {
                        layer,
                        revision: held.revision,
                        stamp: latest_write(&held)?,
                    });
                }
            }
        }
        Ok(found)
    }
}

/// The latest write of a row, with its revision.
pub fn latest_write(held: &DecodedRow) -> Result<WriteStamp, ConfigRejection> {
    let stamp = held.row.stamps.first();
    let stamp = stamp.ok_or(ConfigRejection::Unreadable { what: "a row" })?;
    Ok(WriteStamp { revision: held.revision, ..stamp.clone() })
}

/// Runs a query on the present rows or on an earlier state, which it also gets.
fn query_at<T>(
    view: &dyn View,
    when: &When,
    query: impl Fn(&dyn Rows, Option<&PastState<'_>>) -> Result<T, Rejection>,
) -> Result<T, Rejection> {
    match PastState::of(view, when)? {
        Some(past) => query(&past.reader(), Some(&past)),
        None => query(&RowReader::of(view), None),
    }
}
