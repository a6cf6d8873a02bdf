//! Rollbacks, labels and exports after random sequences of switches and files.

use std::collections::BTreeSet;

use meridian_domain::config::reader::RowReader;
use meridian_domain::config::resolve::Resolver;
use proptest::prelude::*;

use super::*;

const LAYERS: [&str; 5] = [DEFAULTS, PROD, CHILD, REGION, CANARY];

fn step() -> impl Strategy<Value = Edit> {
    (prop::sample::select(&LAYERS[..]), 0..9).prop_map(|(at, kind)| match kind {
        0 | 1 => off(at),
        2 | 3 => on(at),
        4 => unset(at, SWITCH),
        5 if at == DEFAULTS => path(at, "/flags/pay/killed", "true"),
        _ if at == DEFAULTS => unset(at, "/flags/pay/killed"),
        5 | 6 => content(at, ENABLED),
        7 => content(at, r#"{"flags":{"pay":{"enabled":false}}}"#),
        _ => content(at, "{}"),
    })
}

impl ConfigFixture {
    /// Some steps remove what does not exist, and are refused.
    fn play(&mut self, steps: Vec<Edit>) {
        for edit in steps {
            drop(self.commit("ann", vec![edit]));
        }
        self.compact();
    }

    fn stops(&self) -> Vec<query::ListedStop> {
        self.read(&query::Stops { application: Application::new("shop").ok() }).unwrap()
    }

    /// The readers that have the flag enabled, and those for which a stop holds.
    fn enabled_and_stopped(&self) -> [BTreeSet<String>; 2] {
        let (shop, flags) = (Application::new("shop").unwrap(), Document::new("flags").unwrap());
        let reader = RowReader::of(&self.tenant);
        let is_stopped = |(_, target): &(&str, Target)| {
            let found = Resolver::new(&reader).effective(&shop, &flags, target).unwrap().unwrap();
            found.layers.iter().any(|it| it.has_stops)
        };
        let stopped = all_readers().into_iter().filter(is_stopped).map(|(name, _)| name.into());
        [names(&self.readers()), stopped.collect()]
    }
}

fn names(readers: &str) -> BTreeSet<String> {
    readers.split_whitespace().map(Into::into).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn a_rollback_and_a_label_give_the_earlier_state_with_the_later_stops(
        earlier in prop::collection::vec(step(), 0..7),
        later in prop::collection::vec(step(), 1..7),
    ) {
        let mut fixture = ConfigFixture::with_enabled_flags();
        fixture.play(earlier);
        let [enabled, _] = fixture.enabled_and_stopped();
        fixture.edit(vec![Edit::SetLabel { name: label("good"), revision: 0 }]);
        fixture.play(later);
        let [_, stopped] = fixture.enabled_and_stopped();
        let has_stops = !fixture.stops().is_empty();

        let to = When::Label(label("good"));
        prop_assert_eq!(names(&fixture.readers_at("pay", &to)), &enabled - &stopped);

        // An exemption from a later stop ends with the value that the rollback takes away.
        fixture.edit(vec![Edit::Restore { to, application: None, scope: Scope::Values }]);
        let [restored, still_stopped] = fixture.enabled_and_stopped();
        prop_assert!(still_stopped.is_superset(&stopped));
        prop_assert_eq!(&restored, &(&enabled - &still_stopped));
        if !has_stops {
            prop_assert_eq!(restored, enabled);
        }
    }

    #[test]
    fn the_layers_with_the_values_of_the_stops_evaluate_like_the_source(
        steps in prop::collection::vec(step(), 1..10),
    ) {
        let mut source = ConfigFixture::with_enabled_flags();
        source.play(steps);
        let stops = source.stops();

        let mut copy = ConfigFixture::with_enabled_flags();
        for at in LAYERS {
            let stored = source.read(&query::Content { layer: layer(at), when: When::Now });
            let mut value = stored.map_or_else(|_| Value::empty(), |it| (*it.value).clone());
            for (own, path, leaf) in stops.iter().flat_map(|stop| stop.values.as_ref().unwrap()) {
                if *own == layer(at) {
                    value.set_at(path, leaf.clone());
                }
            }
            copy.edit(vec![content(at, &json::write(&value))]);
        }

        // Values cannot exempt a region or labels from only one of several stops.
        let [original, copied] = [&source, &copy].map(|it| names(&it.readers()));
        prop_assert!(copied.is_subset(&original));
        let is_exact = |name: &String| stops.len() < 2 || !["region", "canary"].contains(&&**name);
        prop_assert!(!original.difference(&copied).any(is_exact));
    }
}
