//! Steps that run the program, because their logic is not in the member.
//!
//! | step | request | answer |
//! |---|---|---|
//! | `meridian apply` | `file`: the layer of `shop/limits` in `prod`; `arguments`; `secret`: a name and a value | its output |
//! | `meridian apply` | `flags`: layers of `shop/flags` by place, which have another owner; `arguments` | its output |
//! | `meridian import` | `file`: flags of another system, for `flag import shop`; `arguments` | its output |
//! | `meridian agent` | `environment` | the file that it has written for `shop/limits` |

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::json;

use crate::api::{Answer, list, text};
use crate::member::Member;
use crate::script::Call;

pub const APPLY: &str = "meridian apply";
pub const IMPORT: &str = "meridian import";
pub const AGENT: &str = "meridian agent";

/// The program of a member, as a client of that member.
pub fn client(member: &Member, tenant: &str, token: &str, folder: &Path) -> Command {
    let mut command = Command::new(&member.program);
    command.env_clear().current_dir(folder).stdin(Stdio::null());
    command.envs([
        ("MERIDIAN_ENDPOINTS", member.urls.http.as_str()),
        ("MERIDIAN_TENANT", tenant),
        ("MERIDIAN_TOKEN", token),
    ]);
    command
}

/// Everything that a command prints. The text of a failure begins with `exit code N:`.
pub fn output_of(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match output.status.code() {
        Some(0) => Ok(printed),
        code => Err(format!("exit code {}: {printed}", code.unwrap_or(-1))),
    }
}

/// Runs the command of a call against a member, in a new folder.
pub fn run(member: &Member, tenant: &str, token: &str, call: &Call) -> Answer {
    let folder = tempfile::tempdir().unwrap();
    let mut command = client(member, tenant, token, folder.path());
    match call.method.as_str() {
        APPLY => apply(&mut command, folder.path(), call),
        IMPORT => import(&mut command, folder.path(), call),
        AGENT => agent(&mut command, folder.path(), call),
        other => panic!("no command {other}"),
    }
    let printed = output_of(&mut command)?;
    let file = std::fs::read_to_string(folder.path().join("limits.json")).ok();
    Ok(json!({"output": printed, "file": file}))
}

fn apply(command: &mut Command, folder: &Path, call: &Call) {
    let request = &call.request;
    let limits = request.get("file").map(|file| ("limits/environment/prod".to_owned(), file));
    let flags = request["flags"].as_object().into_iter().flatten();
    for (layer, content) in flags.map(|(place, it)| (format!("flags/{place}"), it)).chain(limits) {
        let path = folder.join(format!("conf/documents/shop/{layer}.json"));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content.to_string()).unwrap();
    }

    let owner = if request.get("file").is_some() { "directory" } else { "flags" };
    command.args(["apply", "--file", "conf", "--owner", owner]);
    add_arguments(command, call);
    if let Some(secret) = request.get("secret") {
        std::fs::write(folder.join("secret"), text(&secret["value"])).unwrap();
        command.args(["--secret", &format!("{}=secret", text(&secret["name"]))]);
    }
}

fn import(command: &mut Command, folder: &Path, call: &Call) {
    std::fs::write(folder.join("flags.json"), call.request["file"].to_string()).unwrap();
    command.args(["flag", "import", "shop", "flags.json"]);
    add_arguments(command, call);
}

fn add_arguments(command: &mut Command, Call { request, breaks_glass, .. }: &Call) {
    command.args(["--reason", "release"]);
    command.args(list(&request["arguments"]).iter().map(text));
    command.args(breaks_glass.then_some("--break-glass"));
}

fn agent(command: &mut Command, folder: &Path, Call { request, .. }: &Call) {
    let (environment, to) = (&request["environment"], folder.join("limits.json"));
    let file = format!("[[file]]\ndocument = 'shop/limits'\nto = '{}'\n", to.display());
    let settings = format!("environment = {environment}\ninstance = 'web-2'\n{file}");
    std::fs::write(folder.join("agent.toml"), settings).unwrap();
    command.args(["agent", "--once", "--config", "agent.toml"]);
}
