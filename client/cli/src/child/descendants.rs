//! Finds the processes that descend from this one.

use std::collections::{HashMap, HashSet};
use std::iter::successors;

use rustix::process::{Pid, getpid};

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

/// Parses an id, and the text `STATE PARENT`. A process that has ended only waits for its parent.
fn with_parent(id: &str, fields: &str) -> Option<(Pid, Pid)> {
    let parse = |text: &str| Pid::from_raw(text.parse().ok()?);
    let mut fields = fields.split_whitespace();
    fields.next().filter(|state| !state.starts_with('Z'))?;
    Some((parse(id)?, parse(fields.next()?)?))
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
        // The name of the program, in parentheses, can contain anything.
        let status = std::fs::read(entry.path().join("stat")).ok()?;
        with_parent(
            entry.file_name().to_str()?,
            String::from_utf8_lossy(&status).rsplit_once(')')?.1,
        )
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
