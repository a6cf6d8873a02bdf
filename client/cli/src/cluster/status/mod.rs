//! `meridian status`: the verdict on the cluster, and the state of each endpoint.

mod verdict;

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use meridian_client::{
    Client, ClusterStatusResponse, ConnectionProblem, Error, Kind, Member, MemberStatus,
    MeridianStatus, MissingForProduction,
};
use serde_json::{Value, json};

use self::verdict::{Health, Verdict};
use crate::cluster::readiness::Readiness;
use crate::connection::one_cluster;
use crate::failure::{Failure, NO_LOGIN};
use crate::global_options::GlobalOptions;
use crate::host_records;
use crate::init::outdated_files;
use crate::out::{Out, member_id, plain, size};

/// Shows the status of each endpoint. Fails if one of them does not respond, if they are not one cluster, or if it accepts no writes.
#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Show all members of the cluster, not only the endpoints
    #[arg(long)]
    cluster: bool,
    /// Also fail if the cluster is at risk
    ///
    /// Without this, the exit code is 1 if the cluster accepts no writes, and 4 if an endpoint does not answer.
    #[arg(long)]
    strict: bool,
}

/// The additional status of a member that runs Meridian, and the maximum age of its data.
type OwnStatus = (MeridianStatus, Option<Duration>);

/// The response of an endpoint.
struct Answer {
    endpoint: String,
    status: Result<(MemberStatus, Option<OwnStatus>), Error>,
    /// Why an endpoint that runs Meridian has not shown its additional status, usually a missing permission.
    withheld: Option<Error>,
    /// All of the additional status.
    whole: Option<ClusterStatusResponse>,
}

impl Status {
    pub(crate) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let client = &global.client()?;
        let mut given = client.endpoints();
        let (mut unlisted, mut files) = (None, None);
        let client = match self.cluster.then(|| client.members()) {
            None => client.clone(),
            Some(members) => match members.await {
                Ok(found) => {
                    files = global.cacert().and_then(|ca| outdated_files(ca, &found.members));
                    with_started(client, found.members)?
                }
                Err(error) if error.is_retryable() => {
                    note!(
                        "meridian: only a majority of the members knows all of them; these are the given endpoints"
                    );
                    unlisted = Some(error);
                    client.clone()
                }
                Err(error) => return Err(error.into()),
            },
        };
        let answers = join_all(client.endpoints().into_iter().map(|it| ask(&client, it))).await;
        let verdict = Verdict::ask(&client, &answers).await;
        show(out, &answers, verdict.as_ref(), files.as_ref())?;

        for Answer { endpoint, status, .. } in &answers {
            if let Err(error) = status {
                one_cluster::check_epoch(endpoint, error)?;
            }
        }
        given.retain(|endpoint| answers.iter().all(|answer| answer.endpoint != *endpoint));
        let known = answers.iter().filter_map(|answer| {
            Some((answer.endpoint.clone(), answer.status.as_ref().ok()?.0.clone()))
        });
        one_cluster::check(&client, known.collect(), given).await?;

        check_answers(answers, unlisted, verdict.as_ref())?;
        verdict::check(verdict.as_ref(), self.strict)?;
        Ok(ExitCode::SUCCESS)
    }
}

async fn ask(client: &Client, endpoint: String) -> Answer {
    let (mut withheld, mut whole) = (None, None);
    let status = async {
        let status = client.status(&endpoint).await?;
        // Without the additional fields of Meridian, the row is shown as well.
        match client.cluster_status(&endpoint).await {
            Ok(own) => whole = own,
            Err(error) => withheld = Some(error),
        }
        let own = whole
            .as_ref()
            .map(|own| (MeridianStatus::from(own), own.staleness_ms.map(Duration::from_millis)));
        Ok((status, own))
    };
    let status = status.await;
    Answer { endpoint, status, withheld, whole }
}

/// Fails with the error of the first endpoint that has one, or else with that of the member list.
fn check_answers(
    answers: Vec<Answer>,
    unlisted: Option<Error>,
    verdict: Option<&Verdict>,
) -> Result<(), Failure> {
    let mut found = answers.iter().filter_map(|answer| answer.status.as_ref().ok()).peekable();
    let leader = found.peek().is_some().then(|| found.any(|(status, _)| status.leader_id != 0));
    let is_retired = answers.iter().find(|answer| answer.status.is_err()).is_some_and(|failed| {
        let mut others = answers.iter().filter_map(|answer| answer.whole.as_ref());
        others.any(|status| host_records::is_retired(status, &failed.endpoint))
    });
    let outage = verdict.filter(|it| it.health == Health::NoWrites && !it.next_step.is_empty());
    let outage = outage.map(|verdict| verdict.next_step.as_str());

    let Some(error) = answers.into_iter().find_map(|answer| answer.status.err()) else {
        // Every endpoint has answered, so there is no member to restart or replace.
        let hint = outage.unwrap_or("run the command again, or allow more time with --timeout");
        return unlisted.map_or(Ok(()), |error| Err(Failure::from(error).hint(hint)));
    };
    if is_retired {
        return Err(Failure::from(error).hint("this host is retired: take it out of the endpoints"));
    }

    let hint =
        next_step(error.code(), error.connection_problem(), is_without_login(&error), leader);
    let failure = Failure::from(error);
    let Some(hint) = hint else { return Err(failure) };

    // A member names its last leader for a while after the majority is gone, and without a
    // login only the verdict knows anything.
    Err(failure.hint(outage.filter(|_| leader != Some(false)).unwrap_or(hint)))
}

/// Whether a password could not be checked.
fn is_without_login(error: &Error) -> bool {
    error.operation() == "log in" && error.is_retryable()
}

/// What to do about an endpoint that failed with this code or problem, unless the general hint for the error says it.
/// `is_without_login`: a password could not be checked. `has_leader` is `None` if no other endpoint answers.
fn next_step(
    code: Option<&str>,
    problem: Option<ConnectionProblem>,
    is_without_login: bool,
    has_leader: Option<bool>,
) -> Option<&'static str> {
    // The member runs. Neither a majority nor a restart repairs a certificate or opens its keys.
    if code == Some("MEMBER_SEALED")
        || problem.is_some_and(ConnectionProblem::is_rejected_certificate)
    {
        return None;
    }
    if is_without_login {
        return Some(NO_LOGIN);
    }
    Some(if has_leader? {
        "other members answer: start this one again, or replace it by starting it with an empty data directory and --join"
    } else {
        "there is no leader, because a majority of the members does not answer: start them again. Only if they are lost for \
         good, continue with `meridian recover`"
    })
}

/// A client for the client URLs of all members.
pub(crate) async fn client_for_members(client: &Client) -> Result<Client, Failure> {
    with_urls_of(client, client.members().await?.members)
}

/// A client for all members that have started. The others have no address yet.
fn with_started(client: &Client, members: Vec<Member>) -> Result<Client, Failure> {
    for member in members.iter().filter(|it| it.client_urls.is_empty()) {
        let id = member_id(member.id);
        note!("meridian: member {id} is not shown, because it has not started yet");
    }
    with_urls_of(client, members)
}

fn with_urls_of(client: &Client, members: Vec<Member>) -> Result<Client, Failure> {
    let urls: Vec<_> = members.into_iter().flat_map(|member| member.client_urls).collect();
    // Members of a new cluster publish their URLs a moment after its first election.
    if urls.is_empty() {
        return Ok(client.clone());
    }
    Ok(client.with_endpoints(urls)?)
}

fn show(
    out: &mut Out,
    answers: &[Answer],
    verdict: Option<&Verdict>,
    files: Option<&MissingForProduction>,
) -> Result<(), Failure> {
    let endpoints: Vec<_> = answers.iter().map(to_json).collect();
    let verdict_json = verdict.map(Verdict::to_json);
    let readiness =
        Readiness::of(answers.iter().filter_map(|answer| answer.whole.as_ref())).with(files);
    let json = readiness.add_to(json!({"endpoints": endpoints, "verdict": verdict_json}));

    let lines = answers.iter().map(|answer| cells(answer).join(", "));
    out.show_table(&json, lines, |out| {
        if let Some(verdict) = verdict {
            verdict.print(out)?;
        }

        // Positions in the log and ids are in the other formats, so that this one fits 100 columns.
        let header = ["ENDPOINT", "NAME", "REGION", "ROLE", "VERSION", "DB SIZE", "STALENESS"];
        out.table(&header, answers.iter().map(|it| row(it, answers)).collect())?;
        for answer in answers {
            for error in errors(answer) {
                out.paragraph(format!("{}: {}", answer.endpoint, plain(error.trim())))?;
            }
        }
        Ok(readiness.print(out)?)
    })
}

/// The row of the table.
fn row(answer: &Answer, all: &[Answer]) -> Vec<String> {
    let endpoint = answer.endpoint.clone();
    let Ok((status, own)) = &answer.status else {
        let mut members = all.iter().filter_map(|it| it.whole.as_ref()).flat_map(|it| &it.members);
        let member = members.find(|member| member.client_urls.contains(&endpoint));
        let (name, place) =
            member.map(|it| (it.name.as_str(), place(&it.region, &it.zone))).unwrap_or_default();
        let rest = [name, &place, "unknown", "", "", ""].map(str::to_owned);
        return std::iter::once(endpoint).chain(rest).collect();
    };
    let (name, version) = match own {
        // Without the commit.
        Some((own, _)) => (own.name.clone(), own.version.split('+').take(1).collect()),
        None => (member_id(status.member_id), version(answer, status)),
    };
    let role = role(status).to_owned();
    let place = own.as_ref().map(|(own, _)| place(&own.region, &own.zone)).unwrap_or_default();
    vec![endpoint, name, place, role, version, db_size(status), staleness(answer)]
}

fn errors(answer: &Answer) -> Vec<&str> {
    match &answer.status {
        Ok((status, _)) => {
            let withheld = answer.withheld.iter().filter(|it| *it.kind() != Kind::Denied);
            status.errors.iter().map(String::as_str).chain(withheld.map(Error::message)).collect()
        }
        // The message of a login is about the member that was asked last.
        Err(error) if is_without_login(error) => vec!["cannot log in"],
        Err(error) => vec![error.message()],
    }
}

/// The version of an endpoint that has not sent the status of Meridian.
fn version(answer: &Answer, status: &MemberStatus) -> String {
    if answer.withheld.is_some() { "meridian".into() } else { format!("etcd {}", status.version) }
}

fn db_size(status: &MemberStatus) -> String {
    size(u64::try_from(status.db_size).unwrap_or(0))
}

/// Region and zone of a member, as far as they are set.
fn place(region: &str, zone: &str) -> String {
    let names = [region, zone].into_iter().filter(|name| !name.is_empty());
    names.collect::<Vec<_>>().join("/")
}

/// The maximum age of the data of a member. Only in tables, because scripts depend on the columns of the simple format.
fn staleness(answer: &Answer) -> String {
    match &answer.status {
        Ok((_, Some((_, Some(age))))) => format!("< {} ms", age.as_millis()),
        Ok((_, Some((_, None)))) => "unknown".into(),
        _ => String::new(),
    }
}

fn role(status: &MemberStatus) -> &'static str {
    match status {
        _ if status.is_leader() => "leader",
        _ if status.is_learner => "learner",
        _ => "follower",
    }
}

/// The columns of the simple format.
fn cells(answer: &Answer) -> Vec<String> {
    let errors = errors(answer).join("; ").trim().to_owned();
    let Ok((status, own)) = &answer.status else {
        let mut row = vec![answer.endpoint.clone()];
        row.resize(9, String::new());
        row.push(errors);
        return row;
    };
    let (name, version) = match own {
        Some((own, _)) => (own.name.clone(), format!("meridian {}", own.version)),
        None => (String::new(), version(answer, status)),
    };
    vec![
        answer.endpoint.clone(),
        member_id(status.member_id),
        name,
        version,
        db_size(status),
        role(status).to_owned(),
        status.raft_term.to_string(),
        status.raft_index.to_string(),
        status.raft_applied_index.to_string(),
        errors,
    ]
}

fn to_json(answer: &Answer) -> Value {
    let (status, own) = match &answer.status {
        Ok((status, own)) => (status, own.as_ref()),
        Err(error) => {
            return json!({
                "endpoint": answer.endpoint,
                "error": {"message": error.message(), "code": error.code()},
            });
        }
    };
    let own = own.map(|(own, staleness)| {
        let digest = own.digest.map(|(applied_index, digest)| {
            json!({"applied_index": applied_index, "digest": format!("{digest:016x}")})
        });
        json!({
            "version": own.version,
            "name": own.name,
            "region": own.region,
            "zone": own.zone,
            "disk_bytes": own.disk_bytes,
            "memory_bytes": own.memory_bytes,
            "uptime_seconds": own.uptime.as_secs(),
            "staleness_ms": staleness.map(|age| age.as_millis() as u64),
            "digest": digest,
        })
    });
    json!({
        "endpoint": answer.endpoint,
        "cluster_id": member_id(status.cluster_id),
        "member_id": member_id(status.member_id),
        "version": status.version,
        "db_size": status.db_size,
        "db_size_in_use": status.db_size_in_use,
        "leader_id": member_id(status.leader_id),
        "role": role(status),
        "raft_term": status.raft_term,
        "raft_index": status.raft_index,
        "raft_applied_index": status.raft_applied_index,
        "revision": status.revision,
        "errors": status.errors,
        "meridian": own,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::{printed, printed_in_terminal};

    fn answers() -> Vec<Answer> {
        let status = MemberStatus {
            member_id: 0xa1,
            leader_id: 0xa1,
            version: "3.5.21".into(),
            db_size: 2048,
            raft_term: 3,
            raft_index: 17,
            raft_applied_index: 16,
            ..MemberStatus::default()
        };
        vec![Answer {
            endpoint: "http://a:2379".into(),
            status: Ok((status, None)),
            withheld: None,
            whole: None,
        }]
    }

    #[test]
    fn a_row_contains_role_and_log_position() {
        let text = printed(OutputFormat::Simple, |out| show(out, &answers(), None, None));
        assert_eq!(text, "http://a:2379, a1, , etcd 3.5.21, 2.00 KiB, leader, 3, 17, 16, \n");
    }

    #[test]
    fn the_table_names_region_and_zone() {
        let mut answers = answers();
        if let Some(Ok((_, own))) = answers.first_mut().map(|answer| &mut answer.status) {
            let status = MeridianStatus {
                region: "eu".into(),
                zone: "b".into(),
                ..MeridianStatus::default()
            };
            *own = Some((status, None));
        }
        let text = printed(OutputFormat::Table, |out| show(out, &answers, None, None));
        assert!(text.contains("eu/b"), "{text}");
    }

    #[test]
    fn the_row_of_a_silent_member_has_what_the_others_know() {
        let mut answers = answers();
        let mut whole = ClusterStatusResponse::default();
        whole.members.resize_with(1, Default::default);
        let member = &mut whole.members[0];
        (member.name, member.region) = ("m2".into(), "us".into());
        member.client_urls = vec!["http://b:2379".into()];
        answers[0].whole = Some(whole);

        let error = Client::lazy([""; 0], meridian_client::Options::default()).err();
        let (endpoint, status) = ("http://b:2379".into(), Err(error.expect("no endpoints")));
        let silent = Answer { endpoint, status, withheld: None, whole: None };
        assert_eq!(row(&silent, &answers)[1..4], ["m2", "us", "unknown"]);
    }

    #[test]
    fn the_table_and_its_texts_fit_a_terminal_of_100_columns() {
        let mut answers = answers();
        let answer = &mut answers[0];
        answer.endpoint = "https://h1.eu.example.com:2379".into();
        let (status, own) = answer.status.as_mut().expect("a status");
        (status.leader_id, status.db_size) = (0, 999 << 20);
        status.errors = vec!["a long error ".repeat(20)];
        let of_meridian = MeridianStatus {
            name: "h1".into(),
            region: "eu-west".into(),
            zone: "b".into(),
            version: "0.3.0+4f2a90c31b7e".into(),
            ..MeridianStatus::default()
        };
        *own = Some((of_meridian, Some(Duration::from_millis(250))));
        let (cause, next_step) = ("a long cause ".repeat(20), "a long step ".repeat(20));
        let verdict = Verdict { health: Health::NoWrites, cause, next_step };

        // The terminal is wider, so that the table is not wrapped to fit it.
        let text = printed_in_terminal(200, |out| show(out, &answers, Some(&verdict), None));
        assert!(text.starts_with("no writes: a long cause") && text.contains("follower"), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    }

    #[tokio::test]
    async fn a_missing_list_of_members_blames_no_member() {
        let error = Client::lazy([""; 0], meridian_client::Options::default()).err();
        let failure = check_answers(answers(), error, None).expect_err("the list is missing");
        assert!(failure.to_text(false).contains("Next: run the command again"), "{failure:?}");
    }

    #[test]
    fn programs_get_numbers_and_hexadecimal_ids() {
        let text = printed(OutputFormat::Json, |out| show(out, &answers(), None, None));
        let value: Value = serde_json::from_str(&text).expect("json");
        let first = &value["endpoints"][0];
        assert_eq!((&first["role"], &first["db_size"]), (&json!("leader"), &json!(2048)));
        assert_eq!((&first["member_id"], &first["meridian"]), (&json!("a1"), &Value::Null));
    }

    #[test]
    fn a_member_that_runs_is_not_blamed_on_a_majority_or_replaced() {
        let expired = (None, Some(ConnectionProblem::Expired));
        let sealed = (Some("MEMBER_SEALED"), None);
        for (code, problem) in [expired, sealed] {
            for has_leader in [None, Some(false), Some(true)] {
                assert_eq!(next_step(code, problem, true, has_leader), None);
                assert_eq!(next_step(code, problem, false, has_leader), None);
            }
        }
        let down = Some(ConnectionProblem::Unreachable);
        assert_eq!(next_step(None, down, true, None), Some(NO_LOGIN));
        assert_eq!(next_step(None, down, false, None), None);
        assert!(
            next_step(None, down, false, Some(true)).is_some_and(|hint| hint.contains("replace"))
        );
        assert!(
            next_step(None, down, false, Some(false)).is_some_and(|hint| hint.contains("majority"))
        );
    }
}
