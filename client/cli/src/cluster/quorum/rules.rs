//! Decides from the reports of members whether a restart keeps the quorum.

use std::collections::BTreeSet;

use super::report::Reports;
use crate::failure::Failure;

/// Checks a restart of one member after the other, after which exactly the members of `reports` run.
pub(super) fn check_restart(
    reports: &Reports,
    restarted_first: Option<&str>,
) -> Result<(), Failure> {
    let ready = || reports.values().flatten();
    let clusters: BTreeSet<&str> = ready().filter_map(|one| one.cluster_id.as_deref()).collect();
    if clusters.len() > 1 {
        let message = format!("the members belong to several clusters: {}", list(clusters));
        return Err(Failure::general(message).hint(
            "`meridian status` shows the cluster of each; empty the members of the wrong one",
        ));
    }
    let mut voters: BTreeSet<&str> =
        ready().flat_map(|one| &one.voters).map(String::as_str).collect();
    if voters.is_empty() {
        // Members of version 0.1 do not name the voters, and nobody joins them without a command.
        voters = reports.keys().map(String::as_str).collect();
        let running = ready().map(|one| one.connected_peers + 1).max().unwrap_or(0);
        if running > voters.len() {
            let message = format!("the cluster has {running} members; {} would run", voters.len());
            return Err(Failure::general(message)
                .hint("remove the others first, with `meridian member remove NAME`"));
        }
    }
    let omitted = list(voters.iter().copied().filter(|name| !reports.contains_key(*name)));
    if !omitted.is_empty() {
        return Err(Failure::general(format!("these voters would not run any more: {omitted}"))
            .hint("remove each of them first, with `meridian member remove NAME`"));
    }
    let may_be_down = restarted_first.filter(|_| ready().next().is_some());
    let down = not_ready(reports, |name| voters.contains(name) && Some(name) != may_be_down);
    if down.is_empty() {
        return Ok(());
    }
    Err(Failure::general(format!("a restart can cost the quorum: {}", down.join("; ")))
        .hint("repair these members first, or remove them"))
}

/// Checks the stop of one voter that is ready. `voters` has the reports of all voters.
pub(super) fn check_stop(voters: &Reports) -> Result<(), Failure> {
    let down = not_ready(voters, |_| true);
    // With fewer, the quorum is lost already. If none is down, as with two voters, waiting does not help.
    let is_needed = voters.len() - down.len() == voters.len() / 2 + 1;
    if is_needed && !down.is_empty() {
        return Err(Failure::general(format!("the quorum needs this member: {}", down.join("; "))));
    }
    Ok(())
}

/// Describes the selected members that are not ready.
fn not_ready(reports: &Reports, is_selected: impl Fn(&str) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    for (name, report) in reports {
        if let Err(reason) = report
            && is_selected(name)
        {
            found.push(format!("{name} is not ready ({reason})"));
        }
    }
    found
}

fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    names.into_iter().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::quorum::report::Report;

    /// Each letter is a member. Those of `ready` report `voters` and two connections.
    fn reports(ready: &str, down: &str, voters: &str) -> Reports {
        let mut reports = Reports::new();
        for name in ready.chars() {
            let voters = voters.chars().map(String::from).collect();
            let report = Report { cluster_id: None, voters, connected_peers: 2 };
            reports.insert(name.to_string(), Ok(report));
        }
        for name in down.chars() {
            reports.insert(name.to_string(), Err("down".to_owned()));
        }
        reports
    }

    fn refusal(reports: &Reports, first: Option<&str>) -> String {
        check_restart(reports, first).unwrap_err().message().to_owned()
    }

    #[test]
    fn a_restart_needs_all_voters_but_not_the_members_that_are_to_join() {
        assert!(check_restart(&reports("abc", "de", "abc"), None).is_ok());
        assert!(refusal(&reports("ac", "b", "abc"), None).contains("b is not ready"));
        assert!(refusal(&reports("abc", "", "abcde"), None).ends_with("d, e"));
    }

    #[test]
    fn only_the_member_that_is_restarted_first_may_be_down() {
        assert!(check_restart(&reports("ab", "c", "abc"), Some("c")).is_ok());
        assert!(refusal(&reports("ac", "b", "abc"), Some("c")).contains("b is not ready"));
        // Without any answer, the voters are unknown.
        assert!(refusal(&reports("", "a", ""), Some("a")).contains("a is not ready"));
    }

    #[test]
    fn members_that_do_not_name_the_voters_must_all_stay() {
        assert!(check_restart(&reports("abc", "", ""), None).is_ok());
        assert!(refusal(&reports("ab", "", ""), None).contains("has 3 members"));
        assert!(refusal(&reports("abc", "d", ""), None).contains("d is not ready"));
    }

    #[test]
    fn members_of_two_clusters_are_not_restarted() {
        let mut reports = reports("abc", "", "abc");
        for (report, id) in reports.values_mut().flatten().zip(["c1", "c2", "c2"]) {
            report.cluster_id = Some(id.to_owned());
        }
        assert!(refusal(&reports, None).ends_with("c1, c2"));
    }

    #[test]
    fn a_member_waits_only_if_the_return_of_another_saves_the_quorum() {
        for (ready, down, waits) in [
            ("abc", "", false),
            ("ab", "c", true),
            ("a", "bc", false),
            ("abcd", "e", false),
            ("abc", "de", true),
            ("ab", "", false),
            ("a", "", false),
            ("", "", false),
        ] {
            assert_eq!(check_stop(&reports(ready, down, "")).is_err(), waits, "{ready} {down}");
        }
    }
}
