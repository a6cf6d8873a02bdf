//! What clients of Vault ask besides secrets and tokens: the state of the member, and the engines.

use http::StatusCode;
use http::request::Parts;
use meridian_domain::access::query::WhoAmI;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Consistency;
use meridian_member::pipeline::assurance::Contact;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::status::problem::Problem;
use meridian_member::version;
use serde_json::json;

use super::answer::{Answer, malformed};
use super::{Fields, Parameters, Vault, is_write};

/// The status for a state. Like Vault, it rejects values that it does not understand: a probe with them would never fail.
fn health_status(
    parameters: &Parameters,
    sealed: bool,
    standby: bool,
) -> Result<StatusCode, Problem> {
    let chosen = |name: &str, usual: StatusCode| match parameters.get(name) {
        None => Ok(usual),
        Some(code) => {
            let code = StatusCode::from_bytes(code.as_bytes()).ok();
            let code = code.filter(|status| !status.is_informational());
            code.ok_or_else(|| malformed(&format!("{name} is not an HTTP status")))
        }
    };
    let is_standby_ok = parameters.is_true("standbyok")?;
    let sealed_code = chosen("sealedcode", StatusCode::SERVICE_UNAVAILABLE)?;
    let standby_code = chosen("standbycode", StatusCode::TOO_MANY_REQUESTS)?;
    let active_code = chosen("activecode", StatusCode::OK)?;
    Ok(match (sealed, standby && !is_standby_ok) {
        (true, _) => sealed_code,
        (_, true) => standby_code,
        _ => active_code,
    })
}

impl Vault {
    /// Answers the requests that need no token; `None` for others.
    pub(super) fn answer_probe(
        &self,
        head: &Parts,
        path: &str,
        parameters: &Parameters,
    ) -> Result<Option<Answer>, Problem> {
        Ok(match path {
            _ if is_write(head) => None,
            "sys/health" => Some(self.health(parameters)?),
            "sys/seal-status" => Some(self.seal_status()),
            "sys/leader" => Some(self.leader()),
            "sys/init" => Some(Answer::plain(json!({"initialized": true}))),
            _ => None,
        })
    }

    /// Whether this member has no keys for secrets.
    fn is_sealed(&self) -> bool {
        self.pipeline.keyring().locked().is_some()
    }

    /// The state of this member. As in Vault, probes can choose the status of each state.
    fn health(&self, parameters: &Parameters) -> Result<Answer, Problem> {
        let sealed = self.is_sealed();
        let has_leader = self.pipeline.leadership.borrow().leader.is_some();
        let serves_alone = self.pipeline.contact() == Contact::Stale;
        // Every member answers reads, unless it has no leader or is still loading the data of the cluster.
        let standby = !(has_leader || serves_alone) || !self.pipeline.joining.is_complete();
        Ok(Answer {
            status: health_status(parameters, sealed, standby)?,
            body: json!({
                "initialized": true,
                "sealed": sealed,
                "standby": standby,
                "performance_standby": false,
                "replication_performance_mode": "disabled",
                "replication_dr_mode": "disabled",
                "server_time_utc": unix_ms() / 1000,
                "version": version::MERIDIAN,
            }),
        })
    }

    fn seal_status(&self) -> Answer {
        Answer::plain(json!({
            "type": "meridian",
            "initialized": true,
            "sealed": self.is_sealed(),
            "t": 0,
            "n": 0,
            "progress": 0,
            "nonce": "",
            "version": version::MERIDIAN,
        }))
    }

    /// Whether this member leads. `vault status` fails without an answer. Addresses are only for callers with a token.
    fn leader(&self) -> Answer {
        let leader = self.pipeline.leadership.borrow().leader;
        Answer::plain(json!({
            "ha_enabled": true,
            "is_self": leader == Some(self.pipeline.ids.member),
            "leader_address": "",
            "leader_cluster_address": "",
            "performance_standby": false,
        }))
    }

    /// Fails for callers without valid credentials.
    pub(super) async fn authenticate(&self, ctx: &RequestContext) -> Result<(), RequestError> {
        let read = self.pipeline.read(ctx, &WhoAmI, Consistency::Serializable);
        read.await.map(drop)
    }

    /// Answers a request that concerns neither an engine nor a token.
    pub(super) async fn answer_system(
        &self,
        ctx: &RequestContext,
        head: &Parts,
        path: &str,
    ) -> Result<Answer, Problem> {
        self.authenticate(ctx).await?;
        let asked =
            path.strip_prefix("sys/internal/ui/mounts/").and_then(|path| self.mounts.find(path));
        match (is_write(head), path, asked) {
            (false, _, Some((mount, _))) => Ok(Answer::data(&mount.description())),
            (false, "sys/mounts", _) => {
                let each =
                    self.mounts.each().map(|one| (format!("{}/", one.name), one.description()));
                Ok(Answer::data(&each.collect::<Fields>().into()))
            }
            // Not 404, which clients take for a missing secret.
            _ => {
                let names: Vec<&str> = self.mounts.each().map(|one| one.name.as_str()).collect();
                Err(malformed(&format!(
                    "no handler for this route: there is only the KV engine, at {}; the setting --vault-mounts adds mounts",
                    names.join(", ")
                )))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// The expected statuses are those of Vault (`http/sys_health.go`).
    #[test]
    fn probes_choose_the_status_of_each_state() {
        let status = |query: &str, sealed, standby| {
            let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
            let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let found = health_status(&Parameters(pairs.collect()), sealed, standby);
            found.map_or_else(|problem| problem.status.as_u16(), |status| status.as_u16())
        };
        for (query, expected) in [
            // Active, standby, sealed.
            ("", [200, 429, 503]),
            ("standbyok=true", [200, 200, 503]),
            ("standbyok=1&activecode=204", [204, 204, 503]),
            ("standbyok=false", [200, 429, 503]),
            ("standbycode=200&sealedcode=200", [200, 200, 200]),
            ("standbyok=yes", [400, 400, 400]),
            ("activecode=fine", [400, 400, 400]),
        ] {
            let found = [
                status(query, false, false),
                status(query, false, true),
                status(query, true, true),
            ];
            assert_eq!(found, expected, "{query}");
        }
    }
}
