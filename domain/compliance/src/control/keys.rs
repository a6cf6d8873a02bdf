//! Keys: their age, who can use them, and what they encrypt.

use super::access::{ask_about_untagged, enforced};
use super::{answered, count};
use crate::check::Check;
use crate::facts::{CUSTODY, DataKeyState, Facts};
use crate::reference::{Reference, ReferenceKind};

/// How old keys may be, in days. PCI DSS demands a defined period for each type of key; these are ours.
const DATA_KEY_DAYS: u32 = 90;
const STORAGE_KEY_DAYS: u32 = 365;
/// How long a replaced key may exist.
const RETIRED_DAYS: u32 = 30;
/// The maximum number of people and programs with permissions on keys.
const CUSTODIANS_MAX: usize = 4;

/// Names the data keys of the tenant.
fn add_keys(facts: &Facts, check: &mut Check) {
    for key in facts.keys.iter().flatten() {
        check.refer(Reference::numbered(ReferenceKind::DataKey, key.number.into()));
    }
}

/// Names the ways to open the root key.
fn add_slots(facts: &Facts, check: &mut Check) {
    check.refer(Reference::setting("encryption.enabled"));
    for slot in &facts.outside.slots {
        check.refer(Reference::numbered(ReferenceKind::KeySlot, slot.number.into()));
    }
}

/// C01
pub(super) fn cryptoperiods(facts: &Facts) -> Check {
    let mut check = Check::new();
    add_keys(facts, &mut check);
    let keys = facts.keys.iter().flatten();
    let active = keys.filter(|key| key.state == DataKeyState::Active);
    let mut active_count = 0;
    for key in active {
        active_count += 1;
        let days = facts.today.since(key.created);
        let (number, purpose) = (key.number, key.purpose);
        check.fail_if(
            days > DATA_KEY_DAYS,
            format!("the data key {number} for {purpose} is {days} days old; {DATA_KEY_DAYS} are allowed"),
        );
    }
    let members = answered(facts, &mut check);
    let encrypting = members.iter().filter(|(_, state)| state.is_encrypted);
    for (member, state) in encrypting {
        let days = facts.today.since(state.storage_key);
        check.fail_if(
            days > STORAGE_KEY_DAYS,
            format!("the storage key of the member {} is {days} days old", member.name),
        );
    }
    check.evidence(format!(
        "{} of the tenant, at most {DATA_KEY_DAYS} days old; storage keys of {}, at most {STORAGE_KEY_DAYS}",
        count(active_count, "active data key", "active data keys"),
        count(members.len(), "member", "members"),
    ));
    check.need("when the root key of the cluster and the secrets of its slots were last replaced");
    check
}

/// C02
pub(super) fn wrapping_keys(facts: &Facts) -> Check {
    let mut check = Check::new();
    add_slots(facts, &mut check);
    let slots = &facts.outside.slots;
    check.fail_if(slots.is_empty(), "the cluster has no keyring, because encryption is off");
    let files = slots.iter().filter(|slot| &*slot.method == "file");
    check.fail_each(files.map(|slot| {
        format!("slot {} is a key file, which is stored on the hosts of the members", slot.number)
    }));
    check.evidence(format!("{}; all keys have 256 bits", count(slots.len(), "slot", "slots")));
    check
}

/// C03
pub(super) fn inventory(facts: &Facts) -> Check {
    let mut check = Check::new();
    add_keys(facts, &mut check);
    add_slots(facts, &mut check);
    let keys = facts.keys.as_ref().map_or(0, Vec::len);
    check.evidence(format!(
        "{} and {}, all for AES-256-GCM",
        count(keys, "data key", "data keys"),
        count(facts.outside.slots.len(), "slot", "slots"),
    ));
    check.need("the custodian and the expiry date of each slot");
    check
}

/// C04
pub(super) fn separate_keys(facts: &Facts) -> Check {
    use crate::tag::Tag::{CardholderData, NonProduction};
    let mut check = Check::new();
    let names = |tag| facts.tagged(tag).map(|environment| &*environment.name).collect::<Vec<_>>();
    let (production, tests) = (names(CardholderData), names(NonProduction));
    for name in production.iter().chain(&tests) {
        check.refer(Reference::named(ReferenceKind::Environment, name));
    }
    let is_shared = facts.keys.is_some() && !production.is_empty() && !tests.is_empty();
    check.fail_if(
        is_shared,
        format!(
            "{} and {} use the keys of the same tenant",
            production.join(", "),
            tests.join(", ")
        ),
    );
    if facts.keys.is_some() {
        ask_about_untagged(facts, &mut check);
    }
    check.evidence(format!(
        "the environments of a tenant share its {} data keys",
        facts.keys.as_ref().map_or(0, Vec::len)
    ));
    check
}

/// Who can use a credential with permissions on keys.
fn custodians(facts: &Facts) -> Vec<&str> {
    let own = facts.access.people(|powers| powers.verbs.intersects(CUSTODY)).into_iter();
    own.chain(facts.outside.cluster_custodians.iter().map(|name| &**name)).collect()
}

/// C05
pub(super) fn few_custodians(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    let custodians = custodians(facts);
    let number = custodians.len();
    for name in &custodians {
        check.refer(Reference::principal(name));
        check.fail_if(
            name.starts_with("group:"),
            format!("{name} is not a named person or program"),
        );
    }
    check.fail_if(
        number > CUSTODIANS_MAX,
        format!(
            "{number} people and programs have permissions on keys; {CUSTODIANS_MAX} are allowed"
        ),
    );
    check.evidence(format!(
        "custodians, with the issuers of their tokens: {}",
        if number == 0 { "none".into() } else { custodians.join(", ") }
    ));
    check
}

/// C06
pub(super) fn retired_keys(facts: &Facts) -> Check {
    let mut check = Check::new();
    add_keys(facts, &mut check);
    let replaced = [DataKeyState::DecryptOnly, DataKeyState::Retired];
    let mut old = 0;
    for key in facts.keys.iter().flatten().filter(|key| replaced.contains(&key.state)) {
        old += 1;
        let days = facts.today.since(key.changed);
        check.fail_if(
            days > RETIRED_DAYS,
            format!("the data key {} was replaced {days} days ago, and still exists", key.number),
        );
    }
    check.evidence(format!(
        "{} only decrypt; nothing is encrypted with them",
        count(old, "replaced key", "replaced keys")
    ));
    check
}

/// C07
pub(super) fn split_knowledge(facts: &Facts) -> Check {
    let mut check = Check::new();
    add_slots(facts, &mut check);
    let mut shared = 0;
    for slot in &facts.outside.slots {
        let number = slot.number;
        match &*slot.method {
            "shamir" => {
                shared += 1;
                check.fail_if(slot.needed < 2, format!("one share of slot {number} opens it"));
            }
            "passphrase" => {
                check.fail(format!("one person knows the whole passphrase of slot {number}"));
            }
            "file" => check.fail(format!("one person can copy the key file of slot {number}")),
            _ => {}
        }
    }
    check.evidence(count(shared, "slot with shares", "slots with shares"));
    check.need(
        "that different people hold the shares, and that two people approve manual work on keys",
    );
    check
}

/// C08
pub(super) fn no_substitution(facts: &Facts) -> Check {
    let mut check = Check::new();
    let members = answered(facts, &mut check);
    let locked = members.iter().filter(|(_, state)| !state.locked.is_empty());
    check.fail_each(locked.map(|(member, state)| {
        format!("the member {} cannot open the keys: {}", member.name, state.locked)
    }));
    check.by_design("each encrypted key is bound to its place, and does not open anywhere else");
    check
}

/// C09
pub(super) fn acknowledgements(facts: &Facts) -> Check {
    let mut check = enforced(facts);
    let custodians = custodians(facts);
    for name in &custodians {
        check.refer(Reference::principal(name));
        check.need_for(name, format!("that {name} has acknowledged the duties of a key custodian"));
    }
    if facts.outside.slots.iter().any(|slot| matches!(&*slot.method, "shamir" | "passphrase")) {
        check.need("that the holders of shares and passphrases have acknowledged their duties");
    }
    check.evidence(count(custodians.len(), "custodian", "custodians"));
    check
}

/// C12
pub(super) fn keyed_fingerprints(facts: &Facts) -> Check {
    let mut check = Check::new();
    add_keys(facts, &mut check);
    let keys = facts.keys.iter().flatten();
    let key = keys.filter(|key| key.purpose == "fingerprints" && key.state == DataKeyState::Active);
    for key in key {
        let days = facts.today.since(key.created);
        check.fail_if(
            days > DATA_KEY_DAYS,
            format!("the key for fingerprints is {days} days old; {DATA_KEY_DAYS} are allowed"),
        );
    }
    check.by_design("fingerprints of values are HMACs with a key of the tenant");
    check
}

/// C61
pub(super) fn encryption_at_rest(facts: &Facts) -> Check {
    let mut check = Check::new();
    let members = answered(facts, &mut check);
    for (member, state) in &members {
        check.fail_if(
            !state.is_encrypted,
            format!("the member {} has files that are not encrypted", member.name),
        );
        let days = facts.today.since(state.storage_key);
        check.fail_if(
            state.is_encrypted && days > STORAGE_KEY_DAYS,
            format!("the storage key of the member {} is {days} days old", member.name),
        );
    }
    check.evidence(format!(
        "log, snapshots, journal and version store of {}",
        count(members.len(), "member", "members")
    ));
    check
}

/// C62
pub(super) fn sealed_secrets(facts: &Facts) -> Check {
    let mut check = Check::new();
    let keys = facts.keys.iter().flatten();
    let known: Vec<u32> = keys
        .filter(|key| matches!(key.state, DataKeyState::Active | DataKeyState::DecryptOnly))
        .map(|key| key.number)
        .collect();
    for secret in &facts.secrets {
        let name = &secret.name;
        check.refer(Reference::named(ReferenceKind::Secret, name));
        check.fail_if(
            secret.unsealed > 0,
            format!("versions of the secret {name} have no encrypted value"),
        );
        let unknown = secret.keys.iter().any(|key| !known.contains(key));
        check.fail_if(
            unknown,
            format!("the secret {name} is encrypted with a key that cannot be used"),
        );
    }
    check.by_design("no interface stores a secret without encrypting it");
    check
}

/// C63
pub(super) fn keys_in_backups(facts: &Facts) -> Check {
    let mut check = Check::new();
    check.refer(Reference::named(ReferenceKind::Backups, ""));
    add_keys(facts, &mut check);
    check.by_design("backups and snapshots contain the keys of a tenant, encrypted with the root key of the cluster");
    if facts.keys.is_some() {
        check.need("that no key file, passphrase or share is stored with backups or snapshots");
    }
    check
}
