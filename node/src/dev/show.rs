//! The output of `meridian dev`.

use std::path::Path;

use meridian_domain::shell;
use meridian_member::version;

use crate::dev::network::{DISTANT_ROUND_TRIP, NEAR_ROUND_TRIP};
use crate::dev::ports::PlannedMember;

/// The commands to try with an empty member.
pub const FIRST_STEPS: &str = "\
meridian app create shop
meridian config set shop/settings /max_items 50
printf s3cret | meridian secret put shop/db
meridian flag create shop/dark --rollout 25
meridian config get shop/settings";

/// The commands to try with `--demo`.
pub const DEMO_STEPS: &str = "\
meridian config explain shop/settings --env prod-eu
meridian secret list
meridian flag list --env prod
meridian change plan winter-sale
meridian --as bob change approve winter-sale";

/// The commands to try with `--global`.
pub const GLOBAL_STEPS: &str = "\
meridian --tenant acme kv put limits/rps 200
meridian --tenant acme kv history limits/rps
meridian dev kill leader
meridian dev start
meridian dev cut us-east
meridian status
meridian dev heal";

/// The commands to try with data from a snapshot.
pub const SNAPSHOT_STEPS: &str = "\
meridian tenant list
meridian status";

/// What `dev` prints when it is ready.
pub struct Banner<'a> {
    /// The members with the ids of their processes.
    pub members: Vec<(&'a PlannedMember, u32)>,
    /// The name of the leader, if there are several members.
    pub leader: Option<&'a str>,
    pub has_console: bool,
    /// Commands to try.
    pub steps: &'a str,
}

impl Banner<'_> {
    pub fn print(&self) {
        let Some(&(first, _)) = self.members.first() else {
            return;
        };
        let notice = version::slow_build_notice().map(|notice| format!(" ({notice})"));
        say!("\nMeridian {} is ready{}\n", version::MERIDIAN, notice.unwrap_or_default());
        if first.region.is_some() {
            self.print_regions(first);
        } else {
            self.print_addresses();
        }
        if self.has_console {
            say!("\nConsole: {}/ui/", first.client_url());
        }

        say!("\nTry, in another terminal:\n");
        let voters = self.members.iter().filter(|(member, _)| member.is_voter());
        let endpoints = voters.map(|(member, _)| member.endpoint()).collect::<Vec<_>>().join(",");
        if endpoints != "127.0.0.1:2379" {
            say!("  export MERIDIAN_ENDPOINTS={endpoints}");
        }
        let mut steps: Vec<&str> = self.steps.lines().collect();
        if self.members.len() >= 3 && self.steps != GLOBAL_STEPS {
            steps.extend(["meridian dev kill leader", "meridian dev start"]);
        }
        let meridian = program();
        for step in steps {
            say!("  {}", step.replacen("meridian", &meridian, 1));
        }

        if first.region.is_none() {
            say!(
                "\nThe tutorial adds environments, approvals and a running program: docs/tutorial.md"
            );
        }
        say!("\nCtrl-C stops {}.\n", if self.members.len() == 1 { "it" } else { "them all" });
    }

    fn print_addresses(&self) {
        say!("  {:<6} {:<24} {:<24} {:<9} DATA", "NAME", "CLIENTS", "PEERS", "PROCESS");
        for (member, process) in &self.members {
            let (name, clients, peers) = (&member.name, member.client_url(), member.peer_url());
            say!("  {name:<6} {clients:<24} {peers:<24} {process:<9} {}", member.data.display());
        }
        if let Some(leader) = self.leader {
            say!("\nLeader: {leader}");
        }
    }

    fn print_regions(&self, first: &PlannedMember) {
        say!("  {:<6} {:<24} {:<12} {:<9} ROLE", "NAME", "CLIENTS", "REGION", "PROCESS");
        for (member, process) in &self.members {
            let (name, clients) = (&member.name, member.client_url());
            let region = member.region.map_or("", |region| region.name);
            let role = match self.leader {
                Some(leader) if leader == name.as_str() => "leader",
                _ if member.is_voter() => "voter",
                _ => "learner",
            };
            say!("  {name:<6} {clients:<24} {region:<12} {process:<9} {role}");
        }
        say!(
            "\nA round trip takes {NEAR_ROUND_TRIP:?} between voters, and {DISTANT_ROUND_TRIP:?} to the learner."
        );
        say!("Data and logs: {}", first.data.parent().unwrap_or(&first.data).display());
    }
}

/// The command for this program: its name if `PATH` leads to it, or else its path.
fn program() -> String {
    const NAME: &str = "meridian";
    let Ok(current) = std::env::current_exe() else {
        return NAME.into();
    };
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&path).map(|folder| folder.join(NAME));
    let first = candidates.find(|file| file.is_file());
    if first.and_then(|file| file.canonicalize().ok()) == current.canonicalize().ok() {
        return NAME.into();
    }
    let here = std::env::current_dir().unwrap_or_default();
    shell::quote(&relative_path(&current, &here).display().to_string())
}

/// Shortens a path below a directory to a relative one.
fn relative_path<'a>(path: &'a Path, directory: &Path) -> &'a Path {
    match path.strip_prefix(directory) {
        // A shell would search a name without a directory in `PATH`.
        Ok(relative) if relative.components().count() > 1 => relative,
        _ => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_below_the_current_directory_are_relative() {
        let below = relative_path(Path::new("/w/target/release/meridian"), Path::new("/w"));
        assert_eq!(below, Path::new("target/release/meridian"));
        let beside = relative_path(Path::new("/w/meridian"), Path::new("/w"));
        assert_eq!(beside, Path::new("/w/meridian"));
    }
}
