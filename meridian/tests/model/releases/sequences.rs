//! The sequences of a comparison: those of the model's generators, and command lines that are
//! generated from `commands.toml`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::api::text;
use crate::member::Member;
use crate::script::{self, Step};
use crate::search::Kind;
use crate::session;
use crate::stories::{self, meetings};

/// The credentials that command lines can use. The setup gives them their roles.
pub const ACTORS: [&str; 4] = ["observer", "author", "approver", "stopper"];

/// A sequence of the model has about ten times as many steps as one of command lines.
const SEEDS_PER_MODEL_SEED: u64 = 10;
const STORIES_OF_TOPIC: usize = 4;
/// How often a story makes the same choice as the rest of its sequence. Stories must meet on one
/// flag or value to affect each other.
const AGREEMENT: f64 = 0.7;

static COMMANDS: LazyLock<Commands> = LazyLock::new(|| super::read_table("commands.toml"));

/// The file explains these fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Commands {
    setup: String,
    ending: String,
    choices: BTreeMap<String, Vec<String>>,
    stories: BTreeMap<String, String>,
    topics: BTreeMap<String, Vec<String>>,
}

#[derive(Debug)]
pub enum Source {
    Commands(u64),
    Model(Kind, u64),
}

/// The sequences of some seeds, the longest first. None of them kills its member.
pub fn sources(seeds: Range<u64>) -> Vec<Source> {
    let [first, end] = [seeds.start, seeds.end].map(|it| it.div_ceil(SEEDS_PER_MODEL_SEED));
    let of_model = (first..end).map(|seed| match seed % 4 {
        1 | 3 => Source::Model(Kind::Meeting, seed),
        _ => Source::Model(Kind::Stories, seed),
    });
    of_model.chain(seeds.map(Source::Commands)).collect()
}

/// The steps before each sequence, which must succeed.
pub fn setup() -> Vec<Step> {
    script::parse(&COMMANDS.setup)
}

pub fn has_schedule(steps: &[Step]) -> bool {
    format!("{steps:?}").contains("$soon")
}

impl Source {
    pub fn steps(&self, member: &Member) -> Vec<Step> {
        let mut steps = match *self {
            Self::Commands(seed) => command_lines(seed),
            Self::Model(kind, seed) => record(member, kind, seed),
        };
        if has_schedule(&steps) {
            steps.push(Step::Wait);
        }
        [steps, script::parse(&COMMANDS.ending)].concat()
    }
}

/// Interleaves some stories of one topic, and one of any topic.
fn command_lines(seed: u64) -> Vec<Step> {
    let Commands { topics, stories, choices, .. } = &*COMMANDS;
    let random = &mut StdRng::seed_from_u64(seed);
    let topic = topics.values().cycle().nth(seed as usize).unwrap();
    let mut names: Vec<_> = topic.sample(random, STORIES_OF_TOPIC).collect();
    names.extend(stories.keys().collect::<Vec<_>>().choose(random));

    let usual: Vec<_> = choices.values().map(|all| all.choose(random).unwrap()).collect();
    let mut told = vec![];
    for (number, name) in names.into_iter().enumerate() {
        let mut story = stories[name].replace("<id>", &format!("c{number}"));
        for ((choice, all), usual) in choices.iter().zip(&usual) {
            let [own, other] = [(); 2].map(|()| all.choose(random).unwrap());
            let value = if random.random_bool(AGREEMENT) { usual } else { own };
            story = story.replace(&format!("<{choice}>"), value);
            story = story.replace(&format!("<any {choice}>"), other);
        }
        told.push(script::parse(&story).into_iter());
    }

    let mut turns: Vec<_> = (0..told.len()).flat_map(|at| vec![at; told[at].len()]).collect();
    turns.shuffle(random);
    turns.into_iter().filter_map(|at| told[at].next()).collect()
}

/// The model's generators react to answers, so their steps come from a run of their own. Values
/// that only this run has returned are replaced by variables.
fn record(member: &Member, kind: Kind, seed: u64) -> Vec<Step> {
    let mut history = vec![];
    let outcome = session::run(member, |session| {
        let verdict = match kind {
            Kind::Stories => stories::play(session, seed),
            Kind::Meeting => meetings::play(session, seed),
        };
        history.clone_from(&session.oracle.view.history);
        verdict
    });

    let revision = |it: &Value| format!("$revision:{}", text(&it["id"]));
    let mut variables: Vec<_> =
        history.iter().map(|it| ("revision", it["revision"].clone(), revision(it))).collect();
    variables.push(("hash", json!("$hash"), "$Change.Plan#/effect_hash".into()));

    let mut steps = vec![];
    for (mut step, answer) in outcome.steps {
        if let Step::Call(call) = &mut step {
            insert_variables(&mut call.request, &variables);
            if let (true, Ok(response)) = (call.method == "Flag.Edits", answer) {
                variables.retain(|(field, ..)| *field != "edits");
                variables.push(("edits", response["edits"].clone(), "$Flag.Edits#/edits".into()));
            }
        }
        steps.push(step);
    }
    steps
}

/// `variables` has the name of a field, its value, and the replacement of that value.
fn insert_variables(request: &mut Value, variables: &[(&str, Value, String)]) {
    match request {
        Value::Array(all) => all.iter_mut().for_each(|it| insert_variables(it, variables)),
        Value::Object(all) => {
            for (name, value) in all {
                match variables.iter().find(|it| it.0 == name && it.1 == *value) {
                    Some((.., variable)) => *value = variable.as_str().into(),
                    None => insert_variables(value, variables),
                }
            }
        }
        _ => {}
    }
}

#[test]
fn all_command_lines_are_complete() {
    for step in (0..500).flat_map(command_lines) {
        assert!(!format!("{step:?}").contains('<'), "{step:?} has an unknown choice");
    }
}
