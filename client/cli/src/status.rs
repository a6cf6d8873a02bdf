//! `meridian status`: the verdict on the cluster, and the state of each endpoint.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use meridian_client::{
    Client, ClusterHealth, ClusterStatusResponse, ClusterVerdict, ConnectionProblem, Error, Member,
    MemberStatus, MeridianStatus, MissingForProduction,
};
use serde_json::{Value, json};

use super::failure::{Failure, NO_LOGIN};
use super::global_options::GlobalOptions;
use super::host_records;
use super::init::outdated_files;
use super::one_cluster;
use super::out::{Out, member_id, plain, size};
use super::readiness::Readiness;

/// Shows the status of each endpoint. Fails if one of them does not respond, or if they are not one cluster.
#[derive(Debug, Args)]
pub(super) struct Status {
    /// Show all members of the cluster, not only the endpoints
    #[arg(long)]
    cluster: bool,
}

/// The additional status of a member that runs Meridian, and the maximum age of its data.
type OwnStatus = (MeridianStatus, Option<Duration>);

/// The response of an endpoint.
struct Answer {
    endpoint: String,
    status: Result<(MemberStatus, Option<OwnStatus>), Error>,
    /// Whether the endpoint runs Meridian, but does not show its additional status to this user.
    is_denied: bool,
    /// All of the additional status.
    whole: Option<ClusterStatusResponse>,
}

impl Status {
    pub(super) async fn run(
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
                    eprintln!(
                        "meridian: only a majority of the members knows all of them; these are the given endpoints"
                    );
                    unlisted = Some(error);
                    client.clone()
                }
                Err(error) => return Err(error.into()),
            },
        };
        let answers = join_all(client.endpoints().into_iter().map(|it| ask(&client, it))).await;
        let verdict = verdict(&client, &answers).await;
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

        let mut found = answers.iter().filter_map(|answer| answer.status.as_ref().ok()).peekable();
        let some_answer = found.peek().is_some();
        let has_leader = found.any(|(status, _)| status.leader_id != 0);
        let is_retired =
            answers.iter().find(|answer| answer.status.is_err()).is_some_and(|failed| {
                let mut others = answers.iter().filter_map(|answer| answer.whole.as_ref());
                others.any(|status| host_records::is_retired(status, &failed.endpoint))
            });
        let Some(error) = answers.into_iter().find_map(|answer| answer.status.err()).or(unlisted)
        else {
            return Ok(ExitCode::SUCCESS);
        };
        if is_retired {
            return Err(
                Failure::from(error).hint("this host is retired: take it out of the endpoints")
            );
        }

        let leader = some_answer.then_some(has_leader);
        let hint =
            next_step(error.code(), error.connection_problem(), is_without_login(&error), leader);
        let failure = Failure::from(error);
        let Some(hint) = hint else { return Err(failure) };

        // A member names its last leader for a while after the majority is gone.
        let outage = verdict.filter(|verdict| verdict.health() == ClusterHealth::NoWrites);
        Err(failure.hint(outage.filter(|_| has_leader).map_or(hint.into(), |it| it.next_step)))
    }
}

async fn ask(client: &Client, endpoint: String) -> Answer {
    let (mut is_denied, mut whole) = (false, None);
    let status = async {
        let status = client.status(&endpoint).await?;
        // Without the additional fields of Meridian, the row is shown as well.
        let own = client.cluster_status(&endpoint).await;
        is_denied = matches!(&own, Err(error) if error.code() == Some("PERMISSION_DENIED"));
        whole = own.unwrap_or(None);
        let own = whole
            .as_ref()
            .map(|own| (MeridianStatus::from(own), own.staleness_ms.map(Duration::from_millis)));
        Ok((status, own))
    };
    let status = status.await;
    Answer { endpoint, status, is_denied, whole }
}

/// The verdict of the member that knows the newest leader, and so is not cut off if any is not.
/// `None` for etcd, for earlier versions, and for users who may not see the cluster.
async fn verdict(client: &Client, answers: &[Answer]) -> Option<ClusterVerdict> {
    let known = answers.iter().filter_map(|answer| Some((answer, answer.whole.as_ref()?)));
    let (answer, _) = known.max_by_key(|(_, it)| {
        let is_leader = it.member.as_ref().is_some_and(|member| member.id == it.leader_id);
        (it.leader_id != 0, it.term, is_leader)
    })?;
    client.cluster_overview(&answer.endpoint).await.ok()?.verdict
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
pub(super) async fn client_for_members(client: &Client) -> Result<Client, Failure> {
    with_urls_of(client, client.members().await?.members)
}

/// A client for all members that have started. The others have no address yet.
fn with_started(client: &Client, members: Vec<Member>) -> Result<Client, Failure> {
    for member in members.iter().filter(|it| it.client_urls.is_empty()) {
        let id = member_id(member.id);
        eprintln!("meridian: member {id} is not shown, because it has not started yet");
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
    verdict: Option<&ClusterVerdict>,
    files: Option<&MissingForProduction>,
) -> Result<(), Failure> {
    let endpoints: Vec<_> = answers.iter().map(to_json).collect();
    let verdict_json = verdict.map(|it| {
        let health = health(it).replace(' ', "_");
        json!({"health": health, "cause": it.cause, "next_step": it.next_step})
    });
    let readiness =
        Readiness::of(answers.iter().filter_map(|answer| answer.whole.as_ref())).with(files);
    let json = readiness.add_to(json!({"endpoints": endpoints, "verdict": verdict_json}));

    let lines = answers.iter().map(|answer| cells(answer).join(", "));
    out.show_table(&json, lines, |out| {
        if let Some(verdict) = verdict {
            print_verdict(out, verdict)?;
        }

        // Positions in the log and ids are in the other formats, so that this one fits 100 columns.
        let header = ["ENDPOINT", "NAME", "REGION", "ROLE", "VERSION", "DB SIZE", "STALENESS"];
        out.table(&header, answers.iter().map(row).collect())?;
        for answer in answers {
            for error in errors(answer) {
                out.paragraph(format!("{}: {}", answer.endpoint, plain(error.trim())))?;
            }
        }
        Ok(readiness.print(out)?)
    })
}

fn health(verdict: &ClusterVerdict) -> &'static str {
    match verdict.health() {
        ClusterHealth::Healthy => "healthy",
        ClusterHealth::AtRisk => "at risk",
        ClusterHealth::NoWrites => "no writes",
        ClusterHealth::Unspecified => "unknown",
    }
}

fn print_verdict(out: &mut Out, verdict: &ClusterVerdict) -> std::io::Result<()> {
    let health = out.colour(health(verdict), verdict.health() == ClusterHealth::Healthy);
    out.paragraph(format!("{health}: {}", plain(&verdict.cause)))?;
    if !verdict.next_step.is_empty() {
        out.paragraph(format!("  Next: {}", plain(&verdict.next_step)))?;
    }
    Ok(())
}

/// The row of the table.
fn row(answer: &Answer) -> Vec<String> {
    let endpoint = answer.endpoint.clone();
    let Ok((status, own)) = &answer.status else {
        let rest = ["", "", "unknown", "", "", ""].map(str::to_owned);
        return std::iter::once(endpoint).chain(rest).collect();
    };
    let (name, version) = match own {
        // Without the commit.
        Some((own, _)) => (own.name.clone(), own.version.split('+').take(1).collect()),
        None => (member_id(status.member_id), version(answer, status)),
    };
    let role = role(status).to_owned();
    vec![endpoint, name, place(answer), role, version, db_size(status), staleness(answer)]
}

fn errors(answer: &Answer) -> Vec<&str> {
    match &answer.status {
        Ok((status, _)) => status.errors.iter().map(String::as_str).collect(),
        // The message of a login is about the member that was asked last.
        Err(error) if is_without_login(error) => vec!["cannot log in"],
        Err(error) => vec![error.message()],
    }
}

/// The version of an endpoint that has not sent the status of Meridian.
fn version(answer: &Answer, status: &MemberStatus) -> String {
    if answer.is_denied { "meridian".into() } else { format!("etcd {}", status.version) }
}

fn db_size(status: &MemberStatus) -> String {
    size(u64::try_from(status.db_size).unwrap_or(0))
}

/// Region and zone of a member, as far as they are set.
fn place(answer: &Answer) -> String {
    let own = answer.status.as_ref().ok().and_then(|(_, own)| own.as_ref());
    let names = own.map(|(own, _)| [own.region.as_str(), own.zone.as_str()]);
    let names = names.into_iter().flatten().filter(|name| !name.is_empty());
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
    use crate::tests::printed;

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
            is_denied: false,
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
