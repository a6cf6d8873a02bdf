//! Steps, and their form as text: one on each line.
//!
//! ```text
//!   - Auth.Authenticate as ann {"name":"ann",..}     without credentials; the session is called `ann`
//!   root Access.IssueToken as t1 {"holder":"ci",..}  the new token is called `t1`
//!   ann Secret.Delete as c2 {"name":"shop/key"}      proposes the write as the change `c2`
//!   bob Secret.Delete urgently {"name":"shop/key"}   makes the write an emergency change
//!   idp|kim Change.Plan {"waiting":"c2"}             with a JWT
//!   ann Change.Apply via http {"id":"c2"}            by the method's HTTP route; a path instead of `http` chooses among several
//!   ann PUT /vault/v1/secret/data/shop in prod {..}  a route without a method; `prod` is the namespace
//!   ann meridian apply {"file":{"max":1}}            a command
//!   ann$ meridian flag off shop/basket               a command line, which only the comparison with releases understands
//!   file conf/a.env A=1\nB=2                         a file for later command lines
//!   cluster Tenant.Swap {"name":"$tenant",..}        an administrator of the cluster; `cluster|backup-operator` has only this role
//!   ann Change.Apply once r3 {"id":"c2"}             with a request ID; the same line later repeats it, as after a lost answer
//!   ann Change.Apply interrupted once r3 {..}        the member is killed during the call, and started again
//!   restart                                          the same between two calls
//!   wait                                             gives the leader time for its work
//!   wait for TEXT: Forecast.List {}                  repeats a call of the observer until its answer contains the text
//!   # a comment
//! ```
//!
//! Texts of requests can contain [variables](crate::variables) for what differs from run to run.

use serde_json::Value;

use crate::api::Answer;

/// The longest part of an answer that a script shows.
const ANSWER_CHARS_MAX: usize = 200;

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Call(Call),
    Command { actor: String, arguments: String },
    File { path: String, content: String },
    Restart,
    Wait,
    WaitFor { text: String, method: String, request: Value },
}

impl Step {
    /// Such a step needs a member that no other sequence uses.
    pub fn kills_member(&self) -> bool {
        matches!(self, Self::Restart | Self::Call(Call { is_interrupted: true, .. }))
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Call {
    /// The name of the credential.
    pub actor: String,
    /// A gRPC method, an HTTP verb with a path, or a command.
    pub method: String,
    /// The name of the credential or waiting change that the call creates; empty if there is none.
    pub creates: String,
    pub breaks_glass: bool,
    /// The HTTP route for a gRPC method; empty if it takes none.
    pub via: String,
    /// The environment of a request to Vault's API.
    pub namespace: String,
    /// Calls with the same ID take effect at most once; empty if it has none.
    pub request_id: String,
    pub is_interrupted: bool,
    pub request: Value,
}

impl Call {
    pub fn new(actor: &str, method: &str, request: Value) -> Self {
        Self { actor: actor.into(), method: method.into(), request, ..Self::default() }
    }

    /// Where the response has the secret of a new credential, if the method creates one.
    pub fn secret_pointer(&self) -> Option<&'static str> {
        Some(match self.method.as_str() {
            "Auth.Authenticate" | "BreakGlass.Open" => "/token",
            "Access.IssueToken" => "/secret",
            "POST /ui/session" | "POST /ui/session/renew" => "/sessions/0/token",
            "POST /ui/login" => "/session/token",
            "POST /vault/v1/auth/jwt/login" | "POST /vault/v1/auth/token/create" => {
                "/auth/client_token"
            }
            _ => return None,
        })
    }
}

pub fn parse(script: &str) -> Vec<Step> {
    let lines = script.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(parse_step).collect()
}

fn parse_step(line: &str) -> Step {
    match line {
        "restart" => return Step::Restart,
        "wait" => return Step::Wait,
        _ => {}
    }
    if let Some((path, content)) = line.strip_prefix("file ").and_then(|it| it.split_once(' ')) {
        return Step::File { path: path.into(), content: content.replace("\\n", "\n") };
    }
    if let Some((actor, arguments)) = line.split_once("$ meridian ") {
        let arguments = arguments.split_whitespace().collect::<Vec<_>>().join(" ");
        return Step::Command { actor: actor.into(), arguments };
    }

    let (head, request) = line.split_at(line.find(" {").or(line.find(" [")).expect(line));
    let request = serde_json::from_str(request).unwrap_or_else(|error| panic!("{line}: {error}"));
    if let Some((text, method)) = head.strip_prefix("wait for ").and_then(|it| it.split_once(": "))
    {
        return Step::WaitFor { text: text.into(), method: method.into(), request };
    }
    let mut words = head.split_whitespace();
    let mut call = Call::new(words.next().expect(line), words.next().expect(line), request);
    if !call.method.contains('.') {
        call.method += &format!(" {}", words.next().expect(line));
    }
    while let Some(word) = words.next() {
        match word {
            "urgently" => call.breaks_glass = true,
            "interrupted" => call.is_interrupted = true,
            "once" => call.request_id = words.next().expect(line).into(),
            "as" => call.creates = words.next().expect(line).into(),
            "via" => call.via = words.next().expect(line).into(),
            "in" => call.namespace = words.next().expect(line).into(),
            _ => panic!("this is no step: {line}"),
        }
    }
    Step::Call(call)
}

/// The script of steps, with refusals as comments.
pub fn print(steps: &[(Step, Answer)]) -> String {
    let mut script = String::new();
    for (step, answer) in steps {
        script += &match step {
            Step::Command { actor, arguments } => format!("{actor}$ meridian {arguments}\n"),
            Step::File { path, content } => {
                format!("file {path} {}\n", content.replace('\n', "\\n"))
            }
            Step::Restart => "restart\n".to_owned(),
            Step::Wait => "wait\n".to_owned(),
            Step::WaitFor { text, method, request } => {
                format!("wait for {text}: {method} {request}\n")
            }
            Step::Call(call) => {
                let Call { actor, method, creates, via, namespace, request_id, request, .. } = call;
                let mut manner = String::from(if call.breaks_glass { " urgently" } else { "" });
                manner += if call.is_interrupted { " interrupted" } else { "" };
                let names =
                    [("once", request_id), ("as", creates), ("via", via), ("in", namespace)];
                for (word, name) in names {
                    if !name.is_empty() {
                        manner += &format!(" {word} {name}");
                    }
                }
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
    let script = "root Access.IssueToken as t1 via http {\"holder\":\"ci\"}\nwait\n\
                  wait for used up: Change.Plan {}\nann PUT /vault/a urgently in prod {}\n\
                  restart\nann Change.Apply interrupted once r1 {}\n\
                  file a.env A=1\\nB=2\nann$ meridian secret import env a.env\n\
                  idp|kim Change.Plan {\"waiting\":\"c 2\"}\n    # refused: no such change\n";
    let answers =
        std::iter::repeat_n(Ok(Value::Null), 8).chain([Err("no such\nchange".to_owned())]);
    let steps: Vec<_> = parse(script).into_iter().zip(answers).collect();
    assert_eq!(print(&steps), script);
}
