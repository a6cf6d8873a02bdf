//! Steps, and their form as text: one on each line.
//!
//! ```text
//!   - Auth.Authenticate as ann {"name":"ann",..}     without credentials; the session is called `ann`
//!   root Access.IssueToken as t1 {"holder":"ci",..}  the new token is called `t1`
//!   ann Secret.Delete as c2 {"name":"shop/key"}      proposes the write as the change `c2`
//!   bob Secret.Delete urgently {"name":"shop/key"}   makes the write an emergency change
//!   idp|kim Change.Plan {"waiting":"c2"}             with a JWT
//!   cluster Tenant.Swap {"name":"$tenant",..}        an administrator of the cluster
//!   wait                                             gives the leader time for its work
//!   # a comment
//! ```
//!
//! Texts of requests can contain what differs from run to run: `$tenant`, `$other` (a second tenant), `$hash` (of the plan that
//! the caller saw last), `$keys` (of the identity provider), `$soon` and `$later` (times), and `$id:t1` (the ID of a token).

use serde_json::Value;

use crate::api::Answer;

/// The longest part of an answer that a script shows.
const ANSWER_CHARS_MAX: usize = 160;

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Call(Call),
    Wait,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Call {
    /// The name of the credential.
    pub actor: String,
    pub method: String,
    /// The name of the credential or waiting change that the call creates; empty if there is none.
    pub creates: String,
    pub breaks_glass: bool,
    pub request: Value,
}

pub fn parse(script: &str) -> Vec<Step> {
    let lines = script.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(parse_step).collect()
}

fn parse_step(line: &str) -> Step {
    let (head, request) = line.split_at(line.find('{').unwrap_or(line.len()));
    let (actor, method, creates, breaks_glass) = match head.split_whitespace().collect::<Vec<_>>()[..]
    {
        ["wait"] => return Step::Wait,
        [actor, method] => (actor, method, "", false),
        [actor, method, "as", creates] => (actor, method, creates, false),
        [actor, method, "urgently"] => (actor, method, "", true),
        _ => panic!("this is no step: {line}"),
    };
    let request = serde_json::from_str(request).unwrap_or_else(|error| panic!("{line}: {error}"));
    Step::Call(Call {
        actor: actor.into(),
        method: method.into(),
        creates: creates.into(),
        breaks_glass,
        request,
    })
}

/// The script of steps, with refusals as comments.
pub fn print(steps: &[(Step, Answer)]) -> String {
    let mut script = String::new();
    for (step, answer) in steps {
        script += &match step {
            Step::Wait => "wait\n".to_owned(),
            Step::Call(Call { actor, method, creates, breaks_glass, request }) => {
                let manner = match (creates.as_str(), breaks_glass) {
                    ("", false) => String::new(),
                    ("", true) => " urgently".to_owned(),
                    _ => format!(" as {creates}"),
                };
                format!("{actor} {method}{manner} {request}\n")
            }
        };
        if let Err(error) = answer {
            let error: String = error.replace('\n', " ").chars().take(ANSWER_CHARS_MAX).collect();
            script += &format!("    # refused: {error}\n");
        }
    }
    script
}

#[test]
fn a_printed_script_has_the_same_steps() {
    let script = "root Access.IssueToken as t1 {\"holder\":\"ci\"}\nwait\n\
                  idp|kim Change.Plan {\"waiting\":\"c 2\"}\n    # refused: no such change\n";
    let answers = [Ok(Value::Null), Ok(Value::Null), Err("no such\nchange".to_owned())];
    let steps: Vec<_> = parse(script).into_iter().zip(answers).collect();
    assert_eq!(print(&steps), script);
}
