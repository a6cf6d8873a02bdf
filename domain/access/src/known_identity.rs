//! What a tenant knows of an identity: one row of the [table of people](crate::people).

use std::collections::BTreeSet;

use meridian_core::actor::{Actor, OtherNames};
use meridian_core::encoding;

/// The maximum number of addresses that are kept for one identity, and of its aliases.
const ADDRESSES_MAX: usize = 8;

/// An identity with its links. One without a row has only its name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownIdentity {
    /// `user:NAME`, `jwt:ISSUER|SUBJECT`, `certificate:NAME`, `program:NAME`, or `address:ADDRESS` for somebody who has not acted yet.
    pub identity: Box<str>,
    /// The name for people to read that its identity provider gave it last; may be empty.
    pub display_name: Box<str>,
    /// The verified addresses with which it has acted, in lower case.
    pub addresses: Vec<Box<str>>,
    /// The further names with which it has acted, in lower case. It may have chosen them, so they link nobody.
    pub aliases: Vec<Box<str>>,
    /// The identities that an administrator has declared to be the same person.
    pub linked: BTreeSet<Box<str>>,
    /// The identities that two administrators have declared to be other people, whatever their names are.
    pub apart: BTreeSet<Box<str>>,
    /// The administrator who has asked to remove it from its person, as records name them; empty if nobody has.
    pub unlink_requested_by: Box<str>,
    /// Whether its person was disabled.
    pub is_disabled: bool,
}

encoding! {
    struct KnownIdentity {
        identity, display_name, addresses, linked, apart, unlink_requested_by, is_disabled; aliases
    }
}

impl KnownIdentity {
    pub fn named(identity: &str) -> Self {
        Self { identity: identity.into(), ..Self::default() }
    }

    /// Adds the names that a credential has shown. The display name is a verified address if it has an `@`; authentication passes no
    /// others.
    pub fn observe(&mut self, display_name: &str, other_names: &OtherNames) {
        if !display_name.is_empty() {
            self.display_name = display_name.into();
        }
        if display_name.contains('@') {
            remember(&mut self.addresses, display_name);
        }
        for address in &other_names.addresses {
            remember(&mut self.addresses, address);
        }
        for alias in &other_names.aliases {
            remember(&mut self.aliases, alias);
        }
    }

    /// The name of the user, if it is one.
    pub fn user(&self) -> Option<&str> {
        self.identity.strip_prefix("user:")
    }

    pub fn is_program(&self) -> bool {
        self.identity.starts_with("program:")
    }

    /// Whether it shows that a human has it. Workloads have JWTs and certificates, too, but no name for people and no address.
    pub fn is_personal(&self) -> bool {
        let is_address = self.identity.starts_with("jwt:") && self.identity.contains('@');
        let has_name = !self.display_name.is_empty() || is_address;
        self.user().is_some() || (has_name && !self.is_service_account())
    }

    /// Keycloak gives its service accounts a login name, and Google an address.
    fn is_service_account(&self) -> bool {
        let is_reserved = |name: &String| {
            name.starts_with("service-account-") || name.ends_with(".gserviceaccount.com")
        };
        self.claimed_names().iter().any(is_reserved)
    }

    /// The names by which it is linked: its own without kind and issuer, and its addresses. The name of a program links nobody.
    pub(crate) fn names(&self) -> Vec<String> {
        let own = match self.identity.split_once(':') {
            Some(("jwt", name)) => name.split_once('|').map(|(_, subject)| subject),
            Some(("user" | "certificate" | "address", name)) => Some(name),
            _ => None,
        };
        let addresses = self.addresses.iter().map(ToString::to_string);
        own.map(str::to_lowercase).into_iter().chain(addresses).collect()
    }

    /// Its [names](Self::names), and those that it may have chosen.
    pub(crate) fn claimed_names(&self) -> BTreeSet<String> {
        let shown = Some(self.display_name.to_lowercase()).filter(|name| !name.is_empty());
        let aliases = self.aliases.iter().map(ToString::to_string);
        self.names().into_iter().chain(shown).chain(aliases).collect()
    }

    /// Whether the two are one person by their names: equal ones, or a user and an address whose mailbox is the name of that user.
    pub(crate) fn resembles(&self, other: &Self) -> bool {
        let has_mailbox_of = |user: &Self, names: &[String]| {
            let name = user.user().map(str::to_lowercase);
            name.is_some_and(|name| names.iter().any(|address| mailbox(address) == name))
        };
        let (own, others) = (self.names(), other.names());
        !self.is_apart_from(other)
            && (own.iter().any(|name| others.contains(name))
                || has_mailbox_of(self, &others)
                || has_mailbox_of(other, &own))
    }

    /// Whether the two may be one person. In case of doubt they are, so a name that anybody can choose is enough here. It does not
    /// link them, because then anybody could join two other people, or have them disabled.
    pub(crate) fn may_be(&self, other: &Self) -> bool {
        let actor = |known: &Self| Actor::of(&known.identity);
        !self.is_apart_from(other)
            && (self.resembles(other)
                || self.is_called_like(other)
                || other.is_called_like(self)
                || actor(self).shared_person(&actor(other)).is_some())
    }

    /// Whether one of its names, or the mailbox of one, is a name of the other.
    fn is_called_like(&self, other: &Self) -> bool {
        let own = self.claimed_names();
        if let Some(program) = other.identity.strip_prefix("program:") {
            return own.contains(&program.to_lowercase());
        }

        // An issuer tells its people apart, so two of them with one name are namesakes.
        let is_same_issuer = self.issuer().is_some() && self.issuer() == other.issuer();
        other.claimed_names().iter().any(|name| {
            if name.contains('@') {
                own.contains(name)
            } else {
                !is_same_issuer && own.iter().any(|own| mailbox(own) == name)
            }
        })
    }

    fn issuer(&self) -> Option<&str> {
        Some(self.identity.strip_prefix("jwt:")?.split_once('|')?.0)
    }

    fn is_apart_from(&self, other: &Self) -> bool {
        self.apart.contains(&other.identity) || other.apart.contains(&self.identity)
    }
}

fn remember(names: &mut Vec<Box<str>>, name: &str) {
    let name: Box<str> = name.to_lowercase().into();
    if !names.contains(&name) {
        // The first ones stay, so that nobody sheds a name by using many others.
        names.truncate(ADDRESSES_MAX - 1);
        names.push(name);
    }
}

/// The part of an address before its `@`; other names as they are.
pub(crate) fn mailbox(name: &str) -> &str {
    name.split_once('@').map_or(name, |(mailbox, _)| mailbox)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(identity: &str, display_name: &str) -> KnownIdentity {
        let mut known = KnownIdentity::named(identity);
        known.observe(display_name, &OtherNames::default());
        known
    }

    #[test]
    fn equal_names_and_addresses_are_one_person() {
        let dan = known("jwt:okta|00u9", "Dan@example.com");
        for (other, is_linked, may_be) in [
            (known("user:dan@example.com", ""), true, true),
            (known("user:Dan", ""), true, true),
            (known("jwt:google|1", "dan@example.com"), true, true),
            (known("jwt:entra|dan@example.com", ""), true, true),
            (known("certificate:00u9", ""), true, true),
            (known("program:dan@example.com", ""), false, true),
            (known("user:dan@example.org", ""), false, false),
            (known("jwt:okta|00u8", "dan@example.org"), false, false),
            (known("jwt:okta|00u8", "dan"), false, false),
        ] {
            for (one, other) in [(&dan, &other), (&other, &dan)] {
                assert_eq!(one.resembles(other), is_linked, "{one:?} and {other:?}");
                assert_eq!(one.may_be(other), may_be, "{one:?} and {other:?}");
            }
        }
        let (chosen, user) = (known("jwt:okta|00u8", "dan"), known("user:dan", ""));
        assert!(chosen.may_be(&user) && !chosen.resembles(&user));
    }

    #[test]
    fn aliases_may_be_another_identity_and_link_none() {
        let mut cora = known("jwt:okta|1", "c.lee@example.com");
        let aliases = ["Cora", "Cora Lee", "cl@example.org"].map(Into::into).into();
        cora.observe("", &OtherNames { addresses: vec!["lee@example.com".into()], aliases });
        for (other, is_linked, may_be) in [
            (known("user:lee", ""), true, true),
            (known("jwt:google|2", "lee@example.com"), true, true),
            (known("user:cora", ""), false, true),
            (known("user:cl", ""), false, true),
            (known("certificate:cora", ""), false, true),
            (known("program:Cora", ""), false, true),
            (known("jwt:google|2", "Cora Lee"), false, true),
            (known("jwt:google|2", "cora@example.com"), false, true),
            (known("jwt:okta|2", "cl@example.org"), false, true),
            (known("jwt:okta|2", "Cora Lee"), false, false),
            (known("program:lee", ""), false, false),
            (known("user:coral", ""), false, false),
        ] {
            for (one, other) in [(&cora, &other), (&other, &cora)] {
                assert_eq!(one.resembles(other), is_linked, "{one:?} and {other:?}");
                assert_eq!(one.may_be(other), may_be, "{one:?} and {other:?}");
            }
        }
    }

    #[test]
    fn the_first_address_outlasts_any_number_of_others() {
        let mut known = known("jwt:okta|1", "first@example.com");
        (0..100).for_each(|number| {
            known.observe(&format!("{number}@example.com"), &OtherNames::default());
        });
        assert_eq!(known.addresses.len(), ADDRESSES_MAX);
        assert!(known.addresses.contains(&"first@example.com".into()));
        assert!(known.addresses.contains(&"99@example.com".into()));
    }

    /// Never change these bytes: the table of people could no longer be read.
    #[test]
    fn frozen_bytes_of_a_known_identity() {
        let known = KnownIdentity {
            linked: ["user:b".into()].into(),
            apart: ["user:a".into()].into(),
            unlink_requested_by: "user:c".into(),
            is_disabled: true,
            ..known("jwt:i|1", "A@e")
        };
        let frozen = b"\x01\x07jwt:i|1\x03A@e\x01\x03a@e\x01\x06user:b\x01\x06user:a\x06user:c\x01";
        assert_eq!(crate::document::encode(&known), &frozen[..]);
        assert_eq!(crate::document::decode(frozen), Ok(known.clone()));

        let known = KnownIdentity { aliases: vec!["a b".into()], ..known };
        let frozen = [b"\x02", &frozen[1..], b"\x01\x03a b"].concat();
        assert_eq!(crate::document::encode(&known), frozen);
        assert_eq!(crate::document::decode(&frozen), Ok(known));
    }
}
