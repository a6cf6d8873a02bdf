//! Compares random trees of environments, profiles, layers and references with the [oracle](super::oracle).
//!
//! Random changes are planned by the real code, which must reject exactly those that break a document in any
//! environment. Then every document must have the value and the source layers that the oracle returns for every target.

use meridian_domain::config::layer::Labels;
use meridian_domain::config::name::Profile;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value as Json, json};

use super::oracle::{
    APPLICATIONS, ContentKey, DOCUMENTS, ENVIRONMENTS, OracleState, OracleTarget, PROFILES,
    ProfileNames, RULED, SELECTORS,
};
use super::*;

/// One edit of a random change.
#[derive(Clone, Debug)]
enum Step {
    Write(ContentKey, Json),
    Clear(ContentKey),
    /// An environment only inherits from earlier ones, so there are no cycles.
    Environment(usize, Option<usize>, ProfileNames),
    Application(&'static str, ProfileNames),
}

fn at(layer_key: &ContentKey) -> Layer {
    let (application, document, place) = layer_key;
    layer(&format!("{}/{document}@{place}", application.unwrap_or("*")))
}

fn profiles_of(names: &[&'static str]) -> Vec<Profile> {
    names.iter().map(|name| Profile::new(name).unwrap()).collect()
}

impl Step {
    /// Applies the step to the oracle's state and returns the corresponding edit, if there is one.
    fn on(self, oracle: &mut OracleState) -> Option<Edit> {
        Some(match self {
            Self::Write(layer_key, content) => {
                let edit = Edit::SetContent {
                    layer: at(&layer_key),
                    content: json::read(content.to_string().as_bytes()).unwrap(),
                    source: None,
                    base: None,
                };
                oracle.content.insert(layer_key, content);
                edit
            }
            Self::Clear(layer_key) => {
                oracle.content.remove(&layer_key)?;
                let layer = at(&layer_key);
                Edit::RemoveContent { layer, base: None }
            }
            Self::Environment(which, parent, profiles) => {
                let parent = parent.filter(|parent| *parent < which).map(|at| ENVIRONMENTS[at]);
                let state = EnvironmentState {
                    parent: parent.map(|name| Environment::new(name).unwrap()),
                    profiles: profiles_of(&profiles),
                    ..EnvironmentState::default()
                };
                let name = ENVIRONMENTS[which];
                oracle.environments.insert(name, (parent, profiles));
                let name = Environment::new(name).unwrap();
                Edit::SetEnvironment { name, state, base: None }
            }
            Self::Application(name, profiles) => {
                let state = ApplicationState {
                    profiles: profiles_of(&profiles),
                    ..ApplicationState::default()
                };
                oracle.applications.insert(name, profiles);
                let name = Application::new(name).unwrap();
                Edit::SetApplication { name, state, base: None }
            }
        })
    }
}

fn any_json() -> impl Strategy<Value = Json> {
    const REFERENCES: [&str; 9] = [
        "${ref:#/a}",
        "${ref:#/c}",
        "${ref:x#/b}",
        "${ref:y#/a/b}",
        "${ref:ruled#/b}",
        "${ref:pay/y#}",
        "${ref:shop/x#/c}",
        "<${ref:x#/a}>",
        "$${ref:#/a}",
    ];
    let leaf = prop_oneof![
        2 => Just(Json::Null),
        6 => (0..9).prop_map(Json::from),
        3 => select(vec!["s", "t", "--s", "--t"]).prop_map(Json::from),
        2 => select(REFERENCES.to_vec()).prop_map(Json::from),
    ];
    let inner = leaf.prop_recursive(2, 8, 3, |inner| {
        prop_oneof![
            1 => vec(inner.clone(), 0..3).prop_map(Json::from),
            2 => vec((select(vec!["a", "b", "c"]), inner), 0..3).prop_map(object),
        ]
    });
    prop_oneof![
        12 => vec((select(vec!["a", "b", "c"]), inner.clone()), 0..4).prop_map(object),
        1 => inner,
    ]
}

fn object(members: Vec<(&str, Json)>) -> Json {
    let members = members.into_iter().map(|(name, value)| (name.to_owned(), value));
    Json::Object(members.collect())
}

fn any_profiles() -> impl Strategy<Value = ProfileNames> {
    vec(select(PROFILES.to_vec()), 0..3)
}

fn any_step() -> impl Strategy<Value = Step> {
    let places: Vec<String> = ["defaults", "region/eu"]
        .into_iter()
        .map(str::to_owned)
        .chain(PROFILES.iter().map(|name| format!("profile/{name}")))
        .chain(ENVIRONMENTS.iter().map(|name| format!("environment/{name}")))
        .chain(SELECTORS.iter().map(|name| format!("labels/{name}")))
        .collect();
    let layer_key =
        (option::of(select(APPLICATIONS.to_vec())), select(DOCUMENTS.to_vec()), select(places));
    prop_oneof![
        8 => (layer_key.clone(), any_json()).prop_map(|(layer_key, content)| Step::Write(layer_key, content)),
        1 => layer_key.prop_map(Step::Clear),
        2 => (0..ENVIRONMENTS.len(), option::of(0..ENVIRONMENTS.len()), any_profiles())
            .prop_map(|(which, parent, profiles)| Step::Environment(which, parent, profiles)),
        1 => (select(APPLICATIONS.to_vec()), any_profiles())
            .prop_map(|(name, profiles)| Step::Application(name, profiles)),
    ]
}

/// Creates both applications, all environments, and targets for references.
fn begin(fixture: &mut ConfigFixture) -> OracleState {
    let mut oracle = OracleState::default();
    let all = json!({"a": {"b": 1}, "b": ["s"], "c": 2});
    let mut steps = vec![];
    steps.extend(APPLICATIONS.map(|name| Step::Application(name, vec![])));
    steps
        .extend((0..ENVIRONMENTS.len()).map(|at| Step::Environment(at, at.checked_sub(1), vec![])));
    steps.extend(DOCUMENTS.map(|name| Step::Write((None, name, "defaults".into()), all.clone())));
    let mut edits: Vec<Edit> = steps.into_iter().filter_map(|step| step.on(&mut oracle)).collect();
    edits.push(schemas::put("merging", RULED));
    edits.push(schemas::bind("*/ruled@defaults", "merging"));
    fixture.commit("ann", edits).unwrap();
    oracle
}

/// Returns the effective document, with the topmost layer of each leaf.
fn effective(
    fixture: &ConfigFixture,
    application: &str,
    document: &str,
    of: OracleTarget,
) -> Option<(Json, Vec<(Pointer, String)>)> {
    let query = Effective {
        application: Application::new(application).unwrap(),
        document: Document::new(document).unwrap(),
        target: Target { labels: Labels::parse(of.2).unwrap(), ..target(of.0, of.1) },
        when: When::Now,
        explain: true,
        flat_names: false,
    };
    match fixture.read(&query) {
        Ok(found) => {
            let value = serde_json::from_str(&json::write(&found.value)).unwrap();
            let present = found.leaves.into_iter().filter(|leaf| leaf.value.is_some());
            let from = present.map(|leaf| {
                let value_in_layer = leaf.values.last().unwrap();
                let owner =
                    value_in_layer.layer.application.as_ref().map_or("*", |name| name.as_str());
                (leaf.pointer, format!("{owner} at {}", value_in_layer.layer.place))
            });
            Some((value, from.collect()))
        }
        Err(rejection)
            if matches!(
                rejection.feature(),
                Some(ConfigRejection::NotFound { what: "document", .. })
            ) =>
        {
            None
        }
        Err(other) => panic!("{application}/{document} for {of:?}: {other:?}"),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 6))]

    #[test]
    fn documents_match_a_naive_resolver(changes in vec(vec(any_step(), 1..4), 1..12)) {
        let mut fixture = ConfigFixture::new();
        let mut oracle = begin(&mut fixture);
        for steps in changes {
            let mut after = oracle.clone();
            let edits: Vec<Edit> = steps.iter().cloned().filter_map(|step| step.on(&mut after)).collect();
            if edits.is_empty() {
                continue;
            }
            let code_of_change = code(fixture.commit("ann", edits));
            let expected = if after.is_resolvable() { "accepted" } else { "CONFIG_INVALID" };
            prop_assert_eq!(code_of_change, expected, "{:?} on {:?}", steps, oracle);
            if code_of_change == "accepted" {
                oracle = after;
            }
        }
        for (application, document, of) in oracle.all_targets() {
            let expected = oracle.effective(application, document, of).unwrap();
            let found = effective(&fixture, application, document, of);
            prop_assert_eq!(found.as_ref().map(|(value, _)| value), expected.as_ref());
            for (pointer, from) in found.into_iter().flat_map(|(_, from)| from) {
                let layers = oracle.layers(application, document, of);
                let mut matching = layers.iter().rev().filter(|(_, content)| content.pointer(&pointer.to_string()).is_some());
                let ((owner, _, place), _) = matching.next().unwrap();
                prop_assert_eq!(from, format!("{} at {place}", owner.unwrap_or("*")), "{}", pointer);
            }
        }
    }
}
