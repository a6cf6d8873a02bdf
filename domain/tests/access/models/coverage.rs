//! Grants and bindings that cover nothing are rejected, in every form of scope.

use meridian_domain::access::coverage::{check_assignment, check_scope};
use meridian_domain::rejection::Rejection;

use super::*;

const PLACES: [&str; 5] =
    ["defaults", "environment/prod", "profile/large", "region/eu", "labels/a=b"];

/// The scopes without a pattern that name a path.
fn forms(space: Space, text: &str) -> [Scope; 3] {
    let text = Bytes::from(text.to_owned());
    [
        Scope::Path { space, path: text.clone() },
        Scope::Keys { space, range: KeyRange::single(text.clone()) },
        Scope::Prefix { space, prefix: text },
    ]
}

#[test]
fn a_path_ends_at_the_document() {
    for place in PLACES {
        for (depth, rest) in ["", "/shop", "/shop/limits", "/shop/limits/max"].iter().enumerate() {
            let [path, key, _] = forms(Space::CONFIG, &format!("{place}{rest}"));
            for scope in [path, key] {
                assert_eq!(check_scope(&scope).is_ok(), depth <= 2, "{scope}");
            }
        }
    }
}

#[test]
fn a_pattern_must_match_a_place_wherever_its_wildcard_is() {
    for (root, _) in PLACES.map(|place| place.split_once('/').unwrap_or((place, ""))) {
        for (start, end) in (0..=root.len()).map(|at| root.split_at(at)) {
            for (typo, space) in [("", Space::CONFIG), ("q", Space::CONFIG), ("q", Space::RAW)] {
                let scope = Scope::Glob { space, pattern: format!("{start}*{typo}{end}/*").into() };
                let covers = typo.is_empty() || space == Space::RAW;
                assert_eq!(check_scope(&scope).is_ok(), covers, "{scope}");
            }
        }
    }
}

#[test]
fn a_mistaken_place_gets_the_same_valid_suggestion_in_every_form() {
    for (written, meant) in [
        ("staging", "environment/staging"),
        ("env/prod", "environment/prod"),
        ("Environments/prod", "environment/prod"),
        ("default/shop", "defaults/shop"),
        ("profiles/large", "profile/large"),
        ("regions/eu", "region/eu"),
    ] {
        for scope in forms(Space::CONFIG, written) {
            let checked = check_scope(&scope);
            let Err(Rejection::GrantCoversNothing { instead, .. }) = checked else {
                panic!("{scope}: {checked:?}")
            };
            assert!(instead.starts_with(&format!("use {meant};")), "{scope}: {instead}");
        }
        for scope in [forms(Space::CONFIG, meant), forms(Space::RAW, written)].as_flattened() {
            assert_eq!(check_scope(scope), Ok(()), "{scope}");
        }
    }
}

#[test]
fn a_role_for_secrets_cannot_be_limited_to_documents() {
    let tenant = TestTenant::empty();
    let check =
        |role, scope| check_assignment(&tenant, &Assignment { scope, ..Assignment::of(role) });
    for place in PLACES {
        for rest in ["", "/shop", "/shop/db"] {
            for scope in
                forms(Space::CONFIG, &format!("{place}{rest}/")).into_iter().chain([path(place)])
            {
                assert_eq!(check("meridian:editor", scope.clone()), Ok(()), "{scope}");
                assert!(check("meridian:secret-reader", scope.clone()).is_err(), "{scope}");
            }
            for scope in forms(Space::CONFIG, &format!("secret/{place}{rest}")) {
                assert_eq!(check("meridian:secret-reader", scope.clone()), Ok(()), "{scope}");
            }
        }
    }

    // These begin with documents, and include the secrets.
    for range in ["defaults..", "region..t"].map(keys) {
        assert_eq!(
            check("meridian:secret-reader", Scope::Keys { space: Space::CONFIG, range }),
            Ok(())
        );
    }
}
