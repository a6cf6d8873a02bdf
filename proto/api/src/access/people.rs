//! Conversions of people, and of the consequences of their departure.

use meridian_access::departure::{Departure, Fate, TokenFate};
use meridian_access::known_identity::KnownIdentity;
use meridian_access::people::ListedPerson;
use meridian_core::actor;
use meridian_core::rejection::Rejection;

use super::malformed;
use crate::v1;

/// Converts a person to their message.
pub fn person(listed: &ListedPerson) -> v1::Person {
    v1::Person {
        identities: identities(&listed.person.identities),
        human: listed.person.is_human(),
        disabled: listed.person.is_disabled(),
        probable_identities: identities(&listed.probable),
    }
}

/// Converts the consequences of a departure to their message.
pub fn departure(departure: &Departure) -> v1::Departure {
    let tokens = departure.tokens.iter().map(|token| v1::TokenFate {
        id: token.id.to_string(),
        holder: token.holder.to_string(),
        fate: token.fate.name().into(),
    });
    v1::Departure {
        tokens: tokens.collect(),
        tokens_count: departure.tokens_count as u64,
        remaining_identities: identities(&departure.remaining),
        probable_identities: identities(&departure.probable),
        nobody_matches: departure.is_unknown,
        pending_work: departure.work.clone(),
    }
}

/// Converts the consequences of a departure from their message. Of identities, it keeps only the names.
pub fn departure_of(departure: v1::Departure) -> Result<Departure, Rejection> {
    let tokens = departure.tokens.into_iter().map(|token| {
        let fate = Fate::ALL.into_iter().find(|fate| fate.name() == token.fate);
        let fate = fate.ok_or_else(|| malformed("fate of a token", &token.fate))?;
        Ok(TokenFate { id: token.id.into(), holder: token.holder.into(), fate })
    });
    let named = |known: v1::PersonIdentity| KnownIdentity {
        display_name: known.display_name.into(),
        ..KnownIdentity::named(&known.identity)
    };
    Ok(Departure {
        tokens: tokens.collect::<Result<_, Rejection>>()?,
        tokens_count: departure.tokens_count as usize,
        remaining: departure.remaining_identities.into_iter().map(named).collect(),
        probable: departure.probable_identities.into_iter().map(named).collect(),
        is_unknown: departure.nobody_matches,
        work: departure.pending_work,
    })
}

fn identities(all: &[KnownIdentity]) -> Vec<v1::PersonIdentity> {
    let texts = |names: &[Box<str>]| names.iter().map(ToString::to_string).collect();
    let identity = |known: &KnownIdentity| v1::PersonIdentity {
        identity: known.identity.to_string(),
        display_name: known.display_name.to_string(),
        unlink_requested_by: actor::name(&known.unlink_requested_by),
        addresses: texts(&known.addresses),
        aliases: texts(&known.aliases),
    };
    all.iter().map(identity).collect()
}
