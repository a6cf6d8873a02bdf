//! Compares intervals with single keys: a range is allowed exactly if every key in it is.
//!
//! All bounds are in a small set of keys and their direct successors. Nothing changes between two neighbours of that
//! set, so checking these keys covers all possible keys.

use meridian_domain::access::Identity;
use meridian_domain::access::compile::CompiledRights;
use meridian_domain::access::decide::decide;
use meridian_domain::access::filter::{filter, is_visible, read};
use meridian_domain::access::required::{Requirement, Target};
use meridian_domain::access::scope::Region;
use meridian_domain::kv::{Order, RevisionBounds, Target as SortTarget};
use meridian_domain::name::TenantId;
use meridian_domain::view::View;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

const NAMES: [&str; 9] = ["a", "a/", "a/b", "a/b/c", "a0", "b", "b/", "b0", "c"];

fn any_key() -> impl Strategy<Value = Bytes> {
    (prop::sample::select(&NAMES[..]), any::<bool>()).prop_map(|(name, behind)| {
        let mut key = name.as_bytes().to_vec();
        if behind {
            key.push(0);
        }
        key.into()
    })
}

fn any_range() -> impl Strategy<Value = KeyRange> {
    (any_key(), any_key(), 0..6).prop_map(|(start, end, kind)| KeyRange {
        start,
        end: match kind {
            0 => RangeEnd::Open,
            1 => RangeEnd::Single,
            _ => RangeEnd::Before(end),
        },
    })
}

fn any_scope() -> impl Strategy<Value = Scope> {
    let space = Space::RAW;
    prop_oneof![
        1 => Just(Scope::Tenant),
        6 => any_range().prop_map(Scope::raw),
        3 => any_key().prop_map(move |path| Scope::Path { space, path }),
        2 => any_key().prop_map(move |prefix| Scope::Prefix { space, prefix }),
        3 => prop::sample::select(&["*", "a*", "a/*", "*/b", "a/*/c", "b*/"][..])
            .prop_map(move |pattern| Scope::Glob { space, pattern: pattern.into() }),
    ]
}

/// A read with any order, limit and bounds.
fn any_read() -> impl Strategy<Value = Range> {
    let orders = [Order::Unordered, Order::Ascend, Order::Descend];
    let targets = [
        SortTarget::Key,
        SortTarget::Version,
        SortTarget::Create,
        SortTarget::Mod,
        SortTarget::Value,
    ];
    (
        any_range(),
        0i64..9,
        prop::sample::select(orders.to_vec()),
        prop::sample::select(targets.to_vec()),
        0..4,
        prop::option::of(0i64..60),
    )
        .prop_map(|(range, limit, order, target, kind, mod_min)| Range {
            limit,
            order,
            target,
            keys_only: kind == 1,
            count_only: kind == 2,
            bounds: RevisionBounds { mod_min: mod_min.unwrap_or(0), ..RevisionBounds::default() },
            ..Range::of(Space::RAW, range)
        })
}

type Rule = (bool, Scope);

fn compiled(rules: &[Rule]) -> CompiledRights {
    compiled_for(rules.iter().map(|rule| ("read list", rule)))
}

/// Compiles rules, each with its verbs.
fn compiled_for<'r>(rules: impl Iterator<Item = (&'r str, &'r Rule)>) -> CompiledRights {
    let mut tenant = tenant_with_grants(1, &[]);
    for (names, (deny, scope)) in rules {
        // An empty scope is rejected; it grants nothing in the naive model either.
        let _ = tenant.change(
            "root",
            AccessChange::Grant {
                role: "role".into(),
                granted: GrantSpec {
                    effect: if *deny { Effect::Deny } else { Effect::Allow },
                    verbs: verbs(names),
                    scope: scope.clone(),
                    conditions: Conditions::default(),
                },
            },
        );
    }
    let eve = Identity::user(TenantId::DEFAULT, "eve");
    tenant.rights(&eve).unwrap()
}

fn holds(scope: &Scope, key: &[u8]) -> bool {
    scope.regions().iter().any(|region| match region {
        Region::Tenant => true,
        Region::In(space, interval) => *space == Space::RAW && interval.contains(key),
    })
}

/// An allow grant with a pattern covers the matching keys; a deny grant covers all keys with the same literal prefix.
fn allows(rules: &[Rule], key: &[u8]) -> bool {
    let fits = |scope: &Scope| {
        let pattern = scope.pattern();
        pattern.is_none_or(|pattern| meridian_domain::access::scope::glob_matches(pattern, key))
    };
    let allowed = |(deny, scope): &Rule| !deny && holds(scope, key) && fits(scope);
    let denied = |(deny, scope): &Rule| *deny && holds(scope, key);
    rules.iter().any(allowed) && !rules.iter().any(denied)
}

/// Like [`allows`], without patterns, because they never allow whole ranges.
fn allows_without_patterns(rules: &[Rule], key: &[u8]) -> bool {
    let plain = |(deny, scope): &&Rule| *deny || scope.pattern().is_none();
    let rules: Vec<Rule> = rules.iter().filter(plain).cloned().collect();
    allows(&rules, key)
}

/// All keys at which a result can change, and some in between.
fn probes() -> Vec<Vec<u8>> {
    let mut all = vec![vec![], vec![0xff]];
    for name in NAMES {
        let key = name.as_bytes();
        for tail in [&b""[..], b"\0", b"\0\0", b"/", b"/\0", b"0", b"\x01", b"~"] {
            all.push([key, tail].concat());
            all.push([key, b"\0", tail].concat());
        }
        // The ends of prefixes.
        let mut end = key.to_vec();
        *end.last_mut().unwrap() += 1;
        all.push(end.clone());
        end.push(0);
        all.push(end);
        all.push([key, b"\x01"].concat());
        all.push([key, b"\0\x01"].concat());
    }
    all.sort();
    all.dedup();
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn a_range_is_allowed_if_every_key_in_it_is(
        rules in vec((prop::bool::weighted(0.2), any_scope()), 0..9),
        asked in any_range(),
    ) {
        let rights = compiled(&rules);
        let required = [Requirement {
            verb: Verb::Read,
            target: Target::Keys { space: Space::RAW, range: asked.clone() },
        }];
        let decision = decide(&rights, &required, None);
        let inside = |key: &Vec<u8>| asked.contains(key) || (asked.is_empty() && *key == asked.start);
        let single = asked.is_single() || asked.is_empty();
        let judge = if single { allows } else { allows_without_patterns };
        let naive = probes().iter().filter(|key| inside(key)).all(|key| judge(&rules, key));
        prop_assert_eq!(decision.is_allowed(), naive, "{:?} in {:?}: {}", asked, rules, decision);
    }

    #[test]
    fn a_filter_returns_exactly_the_permitted_keys(
        rules in vec((prop::bool::weighted(0.3), any_scope()), 0..9),
        asked in any_range(),
    ) {
        let rights = compiled(&rules);
        let parts = filter(&rights, Verb::Read, Space::RAW, &asked);
        for pair in parts.windows(2) {
            let (one, next) = (&pair[0].range, &pair[1].range);
            prop_assert!(!one.overlaps(next) && one.start < next.start);
        }
        for key in probes() {
            let part = parts.iter().find(|part| part.range.contains(&key));
            let allowed = allows(&rules, &key);
            match part {
                Some(part) if part.complete => prop_assert!(allowed, "{:?}", key),
                Some(_) => prop_assert!(asked.contains(&key), "{:?}", key),
                None => prop_assert!(!asked.contains(&key) || !allowed, "{:?}", key),
            }
            prop_assert_eq!(is_visible(&rights, Verb::Read, Space::RAW, &key), allowed, "{:?}", key);
        }
    }

    #[test]
    fn a_key_is_listed_if_list_or_read_allows_it_and_list_is_not_denied(
        reads in vec((prop::bool::weighted(0.3), any_scope()), 0..5),
        lists in vec((prop::bool::weighted(0.3), any_scope()), 0..3),
    ) {
        let rules = reads.iter().map(|rule| ("read", rule));
        let rights = compiled_for(rules.chain(lists.iter().map(|rule| ("list", rule))));
        for key in probes() {
            let is_denied = lists.iter().any(|(deny, scope)| *deny && holds(scope, &key));
            let expected = !is_denied && (allows(&lists, &key) || allows(&reads, &key));
            prop_assert_eq!(is_visible(&rights, Verb::List, Space::RAW, &key), expected, "{:?}", key);
            if lists.is_empty() {
                prop_assert!(!is_visible(&rights, Verb::List, Space::CONFIG, &key), "{:?}", key);
            }
        }
    }

    #[test]
    fn a_filtered_read_equals_a_read_of_a_store_with_only_the_permitted_keys(
        rules in vec((prop::bool::weighted(0.3), any_scope()), 0..9),
        asked in any_read(),
    ) {
        let rights = compiled(&rules);
        let (mut full, mut seen) = (TestTenant::empty(), TestTenant::empty());
        for (n, key) in probes().into_iter().enumerate() {
            let value = Bytes::from(format!("{:03}", (n * 7919) % 101));
            let put = Put { value: Some(value), lease: Some(0), ..put("") };
            full.apply(&Txn::single(Op::Put(Put { key: key.clone().into(), ..put })));
            // The revisions are those of the full store.
            let place = (Space::RAW, Bytes::from(key.clone()));
            if allows(&rules, &key) {
                seen.keys.insert(place.clone(), full.keys[&place].clone());
            }
        }
        let filtered = read(&full, &rights, &asked).unwrap();
        let reply = seen.range(&asked).unwrap();
        prop_assert_eq!(filtered, reply);
    }

    #[test]
    fn the_reported_grant_contains_the_key(
        rules in vec((Just(false), any_scope()), 1..9),
        key in any_key(),
    ) {
        let rights = compiled(&rules);
        let required = [Requirement {
            verb: Verb::Read,
            target: Target::Keys { space: Space::RAW, range: KeyRange::single(key.clone()) },
        }];
        let decision = decide(&rights, &required, None);
        if let meridian_domain::access::decide::Decision::Allowed { by: Some(by) } = decision {
            // The accepted grants are numbered from one.
            let taken = rules.iter().filter(|(_, scope)| !scope.regions().is_empty());
            let (_, scope) = taken.clone().nth(by.number as usize - 1).unwrap();
            prop_assert!(holds(scope, &key), "{} does not hold {:?}", by, key);
        }
    }
}
