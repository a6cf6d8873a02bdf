//! Conversions of the edits that promote, copy and rename.

use meridian_domain::change::transfer::{Copying, Promotion, Transfer};
use meridian_domain::config::layer::Place;
use meridian_domain::config::name::{Application, ChangeId, Document, Environment, SecretName};
use meridian_domain::config::rejection::ConfigRejection;

use super::change::optional;
use super::v1;
use super::v1::config_edit::Edit;

/// Removes the transfers from a change, and returns them.
pub fn take(set: &mut v1::ChangeSet) -> Result<Vec<Transfer>, ConfigRejection> {
    let mut transfers = vec![];
    for edit in std::mem::take(&mut set.edits) {
        match &edit.edit {
            Some(Edit::Promote(promote)) => transfers.push(Transfer::Promote(Promotion {
                change: ChangeId::new(&promote.change)?,
                from: optional(&promote.from_environment, Environment::new)?,
                to: optional(&promote.environment, Environment::new)?,
                only: promote.only.iter().cloned().collect(),
            })),
            Some(Edit::Copy(item)) => transfers.push(transfer(item, false)?),
            Some(Edit::Rename(item)) => transfers.push(transfer(item, true)?),
            _ => set.edits.push(edit),
        }
    }
    Ok(transfers)
}

fn transfer(item: &v1::CopyItem, renames: bool) -> Result<Transfer, ConfigRejection> {
    match item.kind.as_str() {
        "document" => {
            copying(item, renames, |text| qualified(text, Document::new)).map(Transfer::Document)
        }
        "flag" => copying(item, renames, |text| qualified(text, |name| Ok(Box::from(name))))
            .map(Transfer::Flag),
        "secret" => copying(item, renames, SecretName::parse).map(Transfer::Secret),
        other => Err(invalid("kind (document, flag or secret)", other)),
    }
}

fn copying<N>(
    item: &v1::CopyItem,
    renames: bool,
    parse: impl Fn(&str) -> Result<N, ConfigRejection>,
) -> Result<Copying<N>, ConfigRejection> {
    let places = match (
        optional(&item.from_place, Place::parse)?,
        optional(&item.to_place, Place::parse)?,
    ) {
        (Some(from), to) => Some((from.clone(), to.unwrap_or(from))),
        (None, None) => None,
        (None, Some(_)) => {
            return Err(ConfigRejection::Incomplete { what: "the place of the source" });
        }
    };
    Ok(Copying {
        from: parse(&item.from)?,
        to: parse(if item.to.is_empty() { &item.from } else { &item.to })?,
        places,
        replaces: item.replace,
        renames,
    })
}

/// Parses `APPLICATION/NAME`, in which `*` stands for all applications.
fn qualified<N>(
    text: &str,
    parse: impl Fn(&str) -> Result<N, ConfigRejection>,
) -> Result<(Option<Application>, N), ConfigRejection> {
    match text.split_once('/') {
        None | Some((_, "")) => Err(invalid("full name (APPLICATION/NAME)", text)),
        Some(("*", name)) => Ok((None, parse(name)?)),
        Some((application, name)) => Ok((Some(Application::new(application)?), parse(name)?)),
    }
}

fn invalid(what: &'static str, text: &str) -> ConfigRejection {
    ConfigRejection::InvalidName { what, name: text.chars().take(80).collect() }
}
