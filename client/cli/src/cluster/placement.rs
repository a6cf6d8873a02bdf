//! `meridian placement`: in which regions the members vote, and where the leader should be.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::{Client, Placement as State, PlacementPolicy, PlacementStep, PlannedStep};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::out::{Out, member_id};
use crate::terminal::input;
use crate::terminal::time::rfc3339;

/// The maximum size of a policy file, in bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// The description of `placement set`.
const SET: &str = "\
Set the policy

The file is TOML or JSON, for example:

    survive = \"region\"                      # or member, or zone: what may fail without stopping writes
    leader = [\"eu-west\", \"eu-central\"]    # optional: the regions that should lead
    voters = { eu-west = 2, eu-central = 2, eu-north = 1 }
    learners = { us-east = 2 }              # optional
    replace_after_seconds = 300             # optional: when a silent voter is replaced
    calm_seconds = 30                       # optional: how long members must be stable before anything moves";

#[derive(Debug, Args)]
pub(crate) struct Placement {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the policy and what the controller does now
    Show,
    /// Set the policy
    #[command(long_about = SET)]
    Set {
        /// The file with the policy; - is standard input
        file: PathBuf,
    },
    /// Show the steps that a policy would cause, without setting it
    Plan {
        /// The file with the policy; - is standard input
        file: PathBuf,
    },
    /// Pause the controller: votes and leadership stay where they are
    Pause,
    /// Resume the controller
    Resume,
    /// Show the last steps of the controller
    History,
}

impl Placement {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Show => {
                let placement = client.placement().await?;
                show(out, &placement, &Names::load(client).await)?;
            }
            Verb::Set { file } => {
                client.placement_set(&read(file)?).await?;
                print_success(out, "policy set; see `meridian placement show`")?;
            }
            Verb::Plan { file } => {
                let steps = client.placement_plan(&read(file)?).await?;
                plan(out, &steps, &Names::load(client).await)?;
            }
            Verb::Pause => {
                client.placement_pause().await?;
                print_success(out, "controller paused")?;
            }
            Verb::Resume => {
                client.placement_resume().await?;
                print_success(out, "controller resumed")?;
            }
            Verb::History => {
                let steps = client.placement_history().await?;
                history(out, &steps, &Names::load(client).await)?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// The ids and names of the members. The controller names members by their ids, because they may not have started yet.
#[derive(Default)]
struct Names(Vec<(String, String)>);

impl Names {
    async fn load(client: &Client) -> Self {
        // Without them, the ids are shown.
        let found = client.members().await;
        let members = found.map(|found| found.members).unwrap_or_default();
        let named = members.into_iter().filter(|it| !it.name.is_empty());
        Self(named.map(|it| (member_id(it.id), it.name)).collect())
    }

    /// Replaces ids by names.
    fn insert(&self, text: &str) -> String {
        let names = self.0.iter();
        names.fold(text.to_owned(), |text, (id, name)| text.replace(id, name))
    }
}

/// Reads a policy from a file or standard input.
fn read(file: &Path) -> Result<PlacementPolicy, Failure> {
    let shown = file.display();
    parse(&input::read_text(file, FILE_BYTES_MAX)?).map_err(|error| {
        Failure::usage(format!("{shown} is not a placement policy: {error}"))
            .hint("`meridian placement set --help` shows an example")
    })
}

fn parse(text: &str) -> Result<PlacementPolicy, String> {
    if text.trim_start().starts_with('{') {
        return serde_json::from_str(text).map_err(|error| error.to_string());
    }
    toml::from_str(text).or_else(|error: toml::de::Error| {
        // One region can be written without brackets.
        let mut table: toml::Table =
            text.parse().map_err(|_| crate::terminal::input::toml_error(&error))?;
        match table.get_mut("leader") {
            Some(leader @ toml::Value::String(_)) => *leader = vec![leader.clone()].into(),
            _ => return Err(crate::terminal::input::toml_error(&error)),
        }
        table.try_into().map_err(|error| error.to_string())
    })
}

fn print_success(out: &mut Out, text: &str) -> Result<(), Failure> {
    out.done(&json!({"ok": true}), text)
}

fn show(out: &mut Out, placement: &State, names: &Names) -> Result<(), Failure> {
    out.show(&to_json(placement), |out| {
        let Some(policy) = &placement.policy else {
            return Ok(out.line("no placement policy: votes and leadership stay where they are")?);
        };
        out.line(policy.to_string())?;
        out.line("")?;
        if placement.paused {
            out.line("The controller is paused; `meridian placement resume` continues.")?;
        }
        let Some(progress) = &placement.progress else {
            let text = "The leader has not checked the placement yet; try again in a few seconds.";
            return Ok(out.line(text)?);
        };
        let next = format!("Next: {} ({})", progress.step, progress.reason);
        out.line(names.insert(&next))?;
        for missing in &progress.missing {
            let role = if missing.voters { "voters" } else { "learners" };
            let (region, answering, placed) = (&missing.region, missing.answering, missing.placed);
            let text = format!("{region}: {answering} of {placed} {role} answer");
            let text = out.colour(&text, false);
            out.line(text)?;
        }
        if !progress.leader_preferred {
            let text = out.colour("The leader is outside its preferred region.", false);
            out.line(text)?;
        }
        Ok(())
    })
}

fn to_json(placement: &State) -> Value {
    let progress = placement.progress.as_ref().map(|progress| {
        let missing = progress.missing.iter().map(|missing| {
            json!({
                "region": missing.region,
                "role": if missing.voters { "voter" } else { "learner" },
                "placed": missing.placed,
                "answering": missing.answering,
            })
        });
        json!({
            "satisfied": progress.satisfied,
            "leader_preferred": progress.leader_preferred,
            "step": progress.step,
            "reason": progress.reason,
            "missing": missing.collect::<Vec<_>>(),
        })
    });
    json!({"policy": placement.policy, "paused": placement.paused, "progress": progress})
}

fn plan(out: &mut Out, steps: &[PlannedStep], names: &Names) -> Result<(), Failure> {
    if steps.is_empty() {
        return out.done(&json!({"steps": []}), "nothing to do: the cluster follows this policy");
    }
    let json = {
        let steps = steps.iter();
        let steps = steps.map(|step| json!({"step": step.step, "reason": step.reason}));
        json!({"steps": steps.collect::<Vec<_>>()})
    };
    let lines = steps.iter().map(|step| names.insert(&format!("{}, {}", step.step, step.reason)));
    let rows = steps.iter();
    let rows = rows.map(|it| vec![names.insert(&it.step), names.insert(&it.reason)]);
    out.list(&json, lines, &["STEP", "REASON"], rows.collect())
}

fn history(out: &mut Out, steps: &[PlacementStep], names: &Names) -> Result<(), Failure> {
    let cells = |step: &PlacementStep| {
        vec![
            rfc3339(step.time),
            names.insert(&member_id(step.leader_id)),
            names.insert(&step.step),
            names.insert(&step.reason),
            step.error.clone().unwrap_or_else(|| "done".into()),
        ]
    };
    let json = {
        let steps = steps.iter().map(|step| {
            json!({
                "time": rfc3339(step.time),
                "leader": member_id(step.leader_id),
                "step": step.step,
                "reason": step.reason,
                "error": step.error,
            })
        });
        json!({"steps": steps.collect::<Vec<_>>()})
    };
    let lines = steps.iter().map(|step| cells(step).join(", "));
    let rows = steps.iter().map(cells).collect();
    out.list(&json, lines, &["TIME", "LEADER", "STEP", "REASON", "RESULT"], rows)
}

#[cfg(test)]
mod tests {
    use meridian_client::PlacementProgress;

    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    const TOML: &str = "survive = \"region\"\nleader = [\"a\"]\nvoters = { a = 1, b = 1, c = 1 }\n";

    #[test]
    fn a_policy_is_read_from_toml_and_json() {
        let json = r#" {"survive":"region","leader":["a"],"voters":{"a":1,"b":1,"c":1}}"#;
        let policy = parse(TOML).expect("TOML");
        assert_eq!(parse(json).expect("JSON"), policy);
        let one = TOML.replace("[\"a\"]", "\"a\"");
        assert_eq!(parse(&one).expect("one region without brackets"), policy);
        let error = parse(&TOML.replace("[\"a\"]", "1")).expect_err("a number");
        assert!(error.contains("leader = 1"), "{error}");
        let misspelt = TOML.replace("leader", "leaders");
        let error = parse(&misspelt).expect_err("an unknown key");
        assert!(error.contains("leaders"), "{error}");
    }

    #[test]
    fn the_state_names_the_policy_and_what_is_missing() {
        let missing = meridian_client::PlacementShortfall {
            region: "b".into(),
            voters: true,
            placed: 1,
            answering: 0,
        };
        let state = State {
            policy: Some(parse(TOML).expect("TOML")),
            paused: false,
            progress: Some(PlacementProgress {
                step: "replace voter 7f3a by member 9c".into(),
                reason: "too few voters answer".into(),
                missing: vec![missing],
                leader_preferred: true,
                satisfied: false,
            }),
        };
        let names = Names(vec![("7f3a".into(), "m1".into())]);
        let text = printed(OutputFormat::Table, |out| show(out, &state, &names));
        assert!(text.contains("survive = \"region\""), "{text}");
        assert!(text.contains("replace voter m1 by member 9c"), "{text}");
        assert!(text.contains("b: 0 of 1 voters answer"), "{text}");
        let text = printed(OutputFormat::Json, |out| show(out, &state, &names));
        let value: Value = serde_json::from_str(&text).expect("json");
        assert_eq!(value["policy"]["voters"]["a"], 1);
        assert_eq!(value["progress"]["missing"][0]["role"], "voter");
        // The output for programs is a valid policy for `placement set`.
        let again = parse(&value["policy"].to_string()).expect("policy");
        assert_eq!(Some(again), state.policy);
    }
}
