//! Finds the processes that descend from this one.

use std::collections::{HashMap, HashSet};
use std::iter::successors;

use rustix::process::{Pid, getpid, test_kill_process};

/// Makes this process the parent of descendants whose own parent ends, so that they can be found.
pub(super) fn adopt_orphans() {
    // Emulators reject this. Then, as on other systems, only orphans that were seen before are found.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_child_subreaper(Some(getpid()));
}

/// The running descendants of this process, and `known` ones with theirs. The processes in `foreign`
/// are left out, and so are their descendants.
pub(super) fn find(known: &HashSet<Pid>, foreign: &HashSet<Pid>) -> HashSet<Pid> {
    with_parents(known, foreign).into_keys().collect()
}

/// Like [`find`], with the parent of each process.
pub(super) fn with_parents(known: &HashSet<Pid>, foreign: &HashSet<Pid>) -> HashMap<Pid, Pid> {
    let mut children: HashMap<Pid, Vec<(Pid, Pid)>> = HashMap::new();
    for (process, parent) in running() {
        let ancestor = if known.contains(&process) { getpid() } else { parent };
        if !foreign.contains(&process) {
            children.entry(ancestor).or_default().push((process, parent));
        }
    }

    let (mut found, mut open) = (HashMap::new(), vec![getpid()]);
    while let Some(ancestor) = open.pop() {
        let own = children.remove(&ancestor).unwrap_or_default();
        open.extend(own.iter().map(|(process, _)| *process));
        found.extend(own);
    }
    found
}

/// Orders processes so that each comes after its ancestors.
pub(super) fn parents_first(mut processes: Vec<Pid>) -> Vec<Pid> {
    if processes.len() > 1 {
        let parents: HashMap<Pid, Pid> = running().into_iter().collect();
        processes.sort_by_cached_key(|process| {
            // The list is not read at one moment, so reused ids could form a circle.
            successors(Some(process), |child| parents.get(child)).take(parents.len()).count()
        });
    }
    processes
}

/// Whether a process exists and has not ended. Without `/proc`, it ends when it is reaped.
pub(crate) fn is_alive(process: u32) -> bool {
    let Some(id) = i32::try_from(process).ok().and_then(Pid::from_raw) else { return false };
    status(&process.to_string()).is_none_or(|fields| !has_ended(&fields))
        && test_kill_process(id) != Err(rustix::io::Errno::SRCH)
}

/// The fields of a process in `/proc`, from `STATE PARENT` on.
fn status(id: &str) -> Option<String> {
    // The name of the program, in parentheses, can contain anything.
    let line = std::fs::read(format!("/proc/{id}/stat")).ok()?;
    Some(String::from_utf8_lossy(&line).rsplit_once(')')?.1.to_owned())
}

/// A process that has ended only waits for its parent.
fn has_ended(fields: &str) -> bool {
    fields.trim_start().starts_with('Z')
}

/// Parses an id, and the text `STATE PARENT`. `None` if the process has ended.
fn with_parent(id: &str, fields: &str) -> Option<(Pid, Pid)> {
    let parse = |text: &str| Pid::from_raw(text.parse().ok()?);
    let parent = fields.split_whitespace().nth(1).filter(|_| !has_ended(fields))?;
    Some((parse(id)?, parse(parent)?))
}

/// All running processes with their parents.
#[cfg(target_os = "linux")]
fn running() -> Vec<(Pid, Pid)> {
    // The `/proc` of another namespace has other ids, which would name the wrong processes here.
    let own = std::process::id().to_string();
    if !std::fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == &*own) {
        return vec![];
    }

    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let each = entries.filter_map(|entry| {
        let id = entry.file_name().into_string().ok()?;
        with_parent(&id, &status(&id)?)
    });
    each.collect()
}

#[cfg(not(target_os = "linux"))]
fn running() -> Vec<(Pid, Pid)> {
    let mut command = std::process::Command::new("/bin/ps");
    command.args(["-A", "-o", "pid=", "-o", "state=", "-o", "ppid="]);
    let Ok(lister) = command.stdout(std::process::Stdio::piped()).spawn() else { return vec![] };
    let own = Pid::from_child(&lister);
    let table = lister.wait_with_output().map(|output| output.stdout).unwrap_or_default();

    let table = String::from_utf8_lossy(&table);
    let lines = table.lines().filter_map(|line| line.trim_start().split_once(' '));
    let each = lines.filter_map(|(id, fields)| with_parent(id, fields));
    each.filter(|(process, _)| *process != own).collect()
}
