//! The verdict of `meridian status`, and its exit code. The members judge; this chooses whom to ask.
//!
//! The overview needs `cluster.read`, and with a password a majority for the login. Other callers
//! get the answer of the health check, which needs neither, but only says whether writes commit.

use std::io;

use futures::future::join_all;
use meridian_client::{Client, ClusterHealth, ClusterVerdict, Kind};
use serde_json::{Value, json};

use super::{Answer, is_without_login};
use crate::failure::Failure;
use crate::out::{Out, plain};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    Healthy,
    /// The caller cannot see whether there are risks.
    AcceptsWrites,
    AtRisk,
    NoWrites,
    /// A state of a later version.
    Unknown,
}

impl Health {
    fn name(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::AcceptsWrites => "accepts writes",
            Self::AtRisk => "at risk",
            Self::NoWrites => "no writes",
            Self::Unknown => "unknown",
        }
    }
}

#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) health: Health,
    pub(super) cause: String,
    pub(super) next_step: String,
}

impl From<ClusterVerdict> for Verdict {
    fn from(verdict: ClusterVerdict) -> Self {
        let health = match verdict.health() {
            ClusterHealth::Healthy => Health::Healthy,
            ClusterHealth::AtRisk => Health::AtRisk,
            ClusterHealth::NoWrites => Health::NoWrites,
            ClusterHealth::Unspecified => Health::Unknown,
        };
        Self { health, cause: verdict.cause, next_step: verdict.next_step }
    }
}

impl Verdict {
    /// `None` for etcd, and if no member answers.
    pub(super) async fn ask(client: &Client, answers: &[Answer]) -> Option<Self> {
        match Self::of_overview(client, answers).await {
            Some(verdict) => Some(verdict),
            None => Self::of_health_checks(client, answers).await,
        }
    }

    /// Asks a member that knows the newest leader and can write, if there is one. The others would
    /// take their own problem for that of the cluster.
    async fn of_overview(client: &Client, answers: &[Answer]) -> Option<Self> {
        let known = answers.iter().filter_map(|it| Some((&it.endpoint, it.whole.as_ref()?)));
        let (endpoint, _) = known.max_by_key(|(_, it)| {
            let is_leader = it.member.as_ref().is_some_and(|member| member.id == it.leader_id);
            (it.leader_id != 0, it.term, it.blocker.is_none(), is_leader)
        })?;

        match client.cluster_overview(endpoint).await {
            Ok(overview) => {
                let silent = overview.members.iter().filter(|member| !member.answered);
                let silent: Vec<&str> = silent.map(|member| member.id.as_str()).collect();
                let verdict = Self::from(overview.verdict.clone()?);
                Some(verdict.explain_silence(&silent, answers))
            }
            Err(error) if *error.kind() == Kind::Unsupported => None,
            Err(error) => {
                let reason = plain(error.message());
                note!("meridian: {endpoint} gives no overview of the cluster: {reason}");
                None
            }
        }
    }

    /// Replaces the advice to start the members with the ids `silent`, if they have told this
    /// command that their links fail. Their status is too large to reach the other members.
    fn explain_silence(self, silent: &[&str], answers: &[Answer]) -> Self {
        let link_problem = |id: &&str| {
            let mut statuses = answers.iter().filter_map(|answer| answer.whole.as_ref());
            let own = statuses.find(|it| it.member.as_ref().is_some_and(|it| it.id_hex == *id))?;
            own.blocker.iter().chain(&own.faults).find(|problem| problem.kind == "link")
        };
        let problems: Option<Vec<_>> = silent.iter().map(link_problem).collect();
        match problems.as_deref() {
            Some(all @ [first, ..]) if self.health == Health::AtRisk => {
                let causes: Vec<&str> = all.iter().map(|problem| problem.cause.as_str()).collect();
                Self { cause: causes.join("; "), next_step: first.next_step.clone(), ..self }
            }
            _ => self,
        }
    }

    async fn of_health_checks(client: &Client, answers: &[Answer]) -> Option<Self> {
        let runs_meridian = |answer: &&Answer| match &answer.status {
            Ok(_) => answer.whole.is_some() || answer.withheld.is_some(),
            Err(error) => error.code().is_some() || is_without_login(error),
        };
        let checks = answers.iter().filter(runs_meridian).map(|answer| async {
            // The table shows the error of an endpoint that does not answer.
            let problem = client.write_problem(&answer.endpoint).await.ok()?;
            Some((&answer.endpoint, problem))
        });
        let checks = join_all(checks).await.into_iter().flatten();

        let (endpoint, problem) = checks.min_by_key(|(_, problem)| problem.is_some())?;
        Some(match problem {
            Some(it) => Self { health: Health::NoWrites, cause: it.cause, next_step: it.next_step },
            None => Self {
                health: Health::AcceptsWrites,
                cause: format!("{endpoint} passes its health check; risks need `cluster.read`"),
                next_step: String::new(),
            },
        })
    }

    pub(super) fn to_json(&self) -> Value {
        let health = self.health.name().replace(' ', "_");
        json!({"health": health, "cause": self.cause, "next_step": self.next_step})
    }

    pub(super) fn print(&self, out: &mut Out) -> io::Result<()> {
        let is_good = matches!(self.health, Health::Healthy | Health::AcceptsWrites);
        let health = out.colour(self.health.name(), is_good);
        out.paragraph(format!("{health}: {}", plain(&self.cause)))?;
        if !self.next_step.is_empty() {
            out.paragraph(format!("  Next: {}", plain(&self.next_step)))?;
        }
        Ok(())
    }
}

/// Fails if the cluster accepts no writes. `is_strict`: also unless it is known to be healthy.
pub(super) fn check(verdict: Option<&Verdict>, is_strict: bool) -> Result<(), Failure> {
    // The cause is repeated, because `-o simple` and logs of standard error do not have it.
    let fail = |state: &str, verdict: &Verdict| {
        let failure = Failure::general(format!("{state}: {}", verdict.cause));
        Err(if verdict.next_step.is_empty() { failure } else { failure.hint(&verdict.next_step) })
    };
    match verdict {
        Some(it) if it.health == Health::NoWrites => fail("no writes", it),
        _ if !is_strict => Ok(()),
        Some(it) if it.health == Health::Healthy => Ok(()),
        Some(it) if it.health == Health::AtRisk => fail("at risk", it),
        _ => Err(Failure::general("the risks of the cluster are unknown")
            .hint("--strict needs the permission cluster.read, and a member of this version")),
    }
}

#[cfg(test)]
mod tests {
    use meridian_client::{ClusterStatusResponse, MemberStatus};

    use super::*;

    #[test]
    fn a_member_that_reports_a_broken_link_need_not_be_started() {
        let mut whole = ClusterStatusResponse::default();
        whole.member.get_or_insert_default().id_hex = "a1".into();
        let blocker = whole.blocker.get_or_insert_default();
        (blocker.kind, blocker.next_step) = ("link".into(), "check the MTU".into());
        let status = Ok((MemberStatus::default(), None));
        let answers =
            [Answer { endpoint: String::new(), status, withheld: None, whole: Some(whole) }];

        let next_step = |silent: &[&str]| {
            let (cause, next_step) = (String::new(), "start it".into());
            let verdict = Verdict { health: Health::AtRisk, cause, next_step };
            verdict.explain_silence(silent, &answers).next_step
        };
        assert_eq!(next_step(&["a1"]), "check the MTU");
        assert_eq!(next_step(&["a1", "b2"]), "start it");
        assert_eq!(next_step(&[]), "start it");
    }
}
