//! The history of configuration: who has changed which environment, and what old versions contain.

use std::collections::BTreeSet;

use meridian_access::person;
use meridian_access::reach::Exception;
use meridian_configuration::change::guard::uses;
use meridian_configuration::change::history::Record;
use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::layer::Place;
use meridian_configuration::reader::{DecodedRow, RowReader, Rows as _};
use meridian_configuration::row::{RetentionState, RowState as _};
use meridian_configuration::value::Value;
use meridian_core::key::KeyRange;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use super::{Extent, after, content};
use crate::day::{DAY_MS, Day};
use crate::facts::{Change, Finding, FindingKind, History};

/// The number of records in one read.
const BATCH: usize = 200;
/// The shortest card number.
const CARD_DIGITS_MIN: usize = 13;

pub(super) fn read(reader: &RowReader<'_>, extent: Extent<'_>) -> Result<History, Rejection> {
    let mut history = History::default();
    if let Some(kept) = reader.state::<RetentionState>(&Key::Retention)? {
        history.is_limited = kept.changes > 0;
        history.kept_days =
            (kept.age_ms > 0).then(|| u32::try_from(kept.age_ms / DAY_MS).unwrap_or(u32::MAX));
    }
    if let Extent::Rows(keys) = extent {
        for key in keys.iter().filter(|key| key.first() == Some(&(RowKind::History as u8))) {
            for (key, held) in reader.batch(KeyRange::single(key.clone()), 1)? {
                history.add(reader.view(), &key, &held)?;
            }
        }
        return Ok(history);
    }
    let mut range = KeyRange::prefix(RowKind::History.prefix());
    loop {
        let rows = reader.batch(range.clone(), BATCH)?;
        for (key, held) in &rows {
            history.add(reader.view(), key, held)?;
        }
        match rows.last() {
            Some((last, _)) if rows.len() == BATCH => range = after(&last.encode(), &range),
            _ => return Ok(history),
        }
    }
}

impl History {
    fn add(&mut self, view: &dyn View, key: &Key, held: &DecodedRow) -> Result<(), Rejection> {
        let Key::History { at_ms, change } = key else { return Ok(()) };
        let record: Record = held.state()?;
        let mut environments = BTreeSet::new();
        for item in &record.items {
            let Some(key) = Key::decode(&item.key) else { continue };
            environments.extend(environment(&key));
            if let (Key::Content(layer), Some(state)) = (&key, &item.after)
                && may_have_cards(state)
                && let Ok(value) = Value::decode(state)
            {
                let found = content::search_layer(layer, &value).into_iter();
                let kinds = [FindingKind::CardNumber, FindingKind::SensitiveAuthentication];
                let found = found.filter(|finding| kinds.contains(&finding.kind));
                self.findings.extend(found.map(|finding| Finding {
                    place: format!("{} at revision {}", finding.place, held.written_at()).into(),
                    ..finding
                }));
            }
        }
        let used = match record.bypassed.as_slice() {
            [] => None,
            _ => uses::find(&RowReader::of(view), change, *at_ms)?,
        };
        if used.as_ref().is_some_and(|used| used.exception == Exception::ScheduledRotation) {
            // No person has made this change, and the controls about rotation demand it.
            return Ok(());
        }
        let mut people = vec![person::recorded(view, &record.author)?];
        for approval in &record.approvals {
            let approver = person::recorded(view, &approval.approver)?;
            if people.iter().all(|known| known.shared_person(&approver).is_none()) {
                people.push(approver);
            }
        }
        self.changes.push(Change {
            id: change.as_str().into(),
            revision: held.written_at(),
            day: Day::of(*at_ms),
            approvals: people.len().saturating_sub(1) as u32,
            has_reason: !record.reason.trim().is_empty(),
            is_emergency: !record.bypassed.is_empty(),
            author: people.first().map_or(record.author, |author| author.to_string().into()),
            reviewer: used.and_then(|used| used.review).map(|review| review.reviewer),
            environments,
        });
        Ok(())
    }
}

/// The environment to which a row belongs.
fn environment(key: &Key) -> Option<Box<str>> {
    let name = match key {
        Key::Content(layer) | Key::Binding(layer) => match &layer.place {
            Place::Environment(name) => name,
            _ => return None,
        },
        Key::Environment(name) => name,
        Key::Secret(secret) => secret.environment.as_ref()?,
        _ => return None,
    };
    Some(name.as_str().into())
}

/// Whether a text can contain a card number or a verification code. Most old versions are not parsed.
fn may_have_cards(state: &[u8]) -> bool {
    let mut digits = 0;
    for byte in state {
        match byte {
            b'0'..=b'9' => digits += 1,
            b' ' | b'-' => {}
            _ => digits = 0,
        }
        if digits >= CARD_DIGITS_MIN {
            return true;
        }
    }
    state.windows(2).any(|pair| pair.eq_ignore_ascii_case(b"cv"))
}
