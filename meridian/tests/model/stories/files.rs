//! Stories about directories of files, and about the jobs that apply merged pull requests.

use serde_json::{Value, json};

use super::{Play, Told, cast, changes, edits, secrets, trouble};
use crate::commands::APPLY;
use crate::oracle::identities::FOREIGN_JOB;
use crate::script::Call;

const COMMIT: &str = "0a1b2c3";
const URL: &str = "https://git.example/pull/7";

pub fn review() -> Value {
    json!({"commit": COMMIT, "url": URL})
}

/// `prod` accepts the reviews of a program. Returns a credential that usually is the right one.
fn declare(play: &mut Play<'_, '_>) -> Told<String> {
    // All jobs may write, so only their claims keep them apart.
    for group in ["group:ci|plan", "group:ci|apply"] {
        cast::give(play, group, "editor")?;
    }
    let jobs = [(12, "ci|merge"), (2, "ci|branch"), (1, FOREIGN_JOB)];
    let (mut program, mut job) = ("group:ci|apply", play.weighted(&jobs).to_owned());
    if play.chance(25) {
        program = "program:deploy";
        let holder = play.weighted(&[(5, "deploy"), (1, "ci")]);
        job = cast::issue(play, "root", holder, &["editor"])?.unwrap_or(job);
    }
    let mut refusal = edits::refusal(play.chance(40));
    refusal["accepted_program"] = program.into();
    let author = play.entitled("propose");
    changes::pass(play, &author, &[json!({"refuse_exceptions": refusal})])?;
    Ok(job)
}

/// A job commits a secret, which no pull request contains, then a value, and then anything.
pub fn reviewed_elsewhere(play: &mut Play<'_, '_>) -> Told {
    let job = declare(play)?;
    let is_frozen = play.chance(15);
    if is_frozen {
        trouble::freeze(play)?;
    }
    let secret = json!({"set_secret": secrets::new_value(play)});
    let with_secret = if play.chance(50) { vec![secret] } else { vec![secret, edits::value(play)] };
    for mut edits in [with_secret, vec![edits::value(play)], edits::any(play)] {
        edits.push(json!({"reviewed": review()}));
        changes::commit(play, &job, &edits, false)?;
    }
    if is_frozen { trouble::thaw(play) } else { Ok(()) }
}

/// A directory is applied, somebody edits a value in the store, and the directory is applied with another change.
pub fn directory(play: &mut Play<'_, '_>) -> Told {
    let breaks_glass = play.chance(40);
    let actor = if breaks_glass { play.who("bypass") } else { declare(play)? };
    let claim = if breaks_glass { vec![] } else { vec!["--reviewed-at", URL, "--commit", COMMIT] };
    let apply = |request| Call { breaks_glass, ..Call::new(&actor, APPLY, request) };
    let mut file = json!({"max": play.number(), "min": play.number()});
    let first = json!({"file": file, "arguments": ([&claim[..], &["--overwrite"]].concat())});
    if play.send(apply(first))?.is_none() {
        return Ok(());
    }
    let layer = edits::shop("limits", "environment/prod");
    let (editor, edit) = (play.who("propose"), edits::set(&layer, "/max", &play.number().into()));
    changes::pass(play, &editor, &[edit])?;
    file["min"] = play.number().into();
    let mut second = json!({"file": file, "arguments": claim});
    if play.chance(30) {
        second["secret"] = secrets::new_value(play);
    }
    play.send(apply(second)).map(drop)
}
