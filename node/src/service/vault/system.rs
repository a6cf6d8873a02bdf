//! What clients of Vault ask besides secrets: the state of the member, the engine, and their token.

use http::StatusCode;
use http::request::Parts;
use meridian_domain::access::document;
use meridian_domain::access::principal::{Identity, IdentityKind};
use meridian_domain::access::query::WhoAmI;
use serde_json::{Value as Json, json};

use super::{Answer, MOUNT, MOUNTS, Parameters, RENEW, TOKEN_HEADER, Vault, malformed};
use crate::authn::unix_ms;
use crate::pipeline::Consistency;
use crate::request::RequestContext;
use crate::status::RequestError;
use crate::status::problem::Problem;
use crate::version;

/// The description of the engine.
fn engine() -> Json {
    json!({
        "type": "kv",
        "description": "secrets of Meridian, read only",
        "options": {"version": "2"},
    })
}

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
    let is_standby_ok = match parameters.get("standbyok").map(str::to_ascii_lowercase).as_deref() {
        None | Some("" | "0" | "f" | "false") => false,
        Some("1" | "t" | "true") => true,
        Some(_) => return Err(malformed("standbyok is neither true nor false")),
    };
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
    /// Whether this member has no keys for secrets.
    fn is_sealed(&self) -> bool {
        self.pipeline.keyring().locked().is_some()
    }

    /// The state of this member. As in Vault, probes can choose the status of each state.
    pub(super) fn health(&self, parameters: &Parameters) -> Result<Answer, Problem> {
        let sealed = self.is_sealed();
        let has_leader = self.pipeline.leadership.borrow().leader.is_some();
        // Every member answers reads, unless it has no leader or is still loading the data of the cluster.
        let standby = !has_leader || !self.pipeline.joining.is_complete();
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

    pub(super) fn seal_status(&self) -> Answer {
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
    pub(super) fn leader(&self) -> Answer {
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

    /// Answers a request that does not concern the engine.
    pub(super) async fn answer_system(
        &self,
        ctx: &RequestContext,
        head: &Parts,
        path: &str,
    ) -> Result<Answer, Problem> {
        if path == "auth/token/lookup-self" {
            return Ok(Answer::data(&self.token(ctx, head).await?));
        }
        if path == RENEW {
            return Ok(renewed(&self.token(ctx, head).await?));
        }
        self.authenticate(ctx).await?;
        let mount = path.strip_prefix(MOUNTS);
        let is_engine = |mount: &str| format!("{mount}/").starts_with(MOUNT);
        Ok(match path {
            "sys/mounts" => Answer::data(&json!({MOUNT: engine()})),
            _ if mount.is_some_and(is_engine) => {
                let mut found = engine();
                if let Some(found) = found.as_object_mut() {
                    found.insert("path".into(), MOUNT.into());
                }
                Answer::data(&found)
            }
            _ => Answer::no_path("only secrets can be read here, with the engine secret/"),
        })
    }

    /// The token of the caller, with the public part as its accessor.
    async fn token(&self, ctx: &RequestContext, head: &Parts) -> Result<Json, Problem> {
        let read = self.pipeline.read(ctx, &WhoAmI, Consistency::Linearizable);
        let me = read.await?.content;
        let tenant = self.pipeline.known_tenant(ctx)?;
        let view = tenant.view();
        let identity = me.identity.as_ref();
        let of_token = identity.filter(|identity| identity.kind == IdentityKind::Token);
        let token = of_token.map(|identity| document::token(&view, &identity.name));
        let token = token.transpose()?.flatten();
        let until_ms = match &token {
            Some(token) => Some(token.expires_ms),
            None => self.pipeline.authn.until_ms(&view, &ctx.requester),
        };
        let now_ms = unix_ms();
        let issued_ms = token.as_ref().map_or(now_ms, |token| token.issued_ms);
        let seconds_from =
            |from_ms| until_ms.map_or(0, |until| until.saturating_sub(from_ms) / 1000);
        let expires = until_ms.map(|until| {
            let at = std::time::UNIX_EPOCH + std::time::Duration::from_millis(until);
            humantime::format_rfc3339_seconds(at).to_string()
        });
        let roles = me.roles.iter().map(|(_, assignment)| &*assignment.role);
        let presented = head.headers.get(TOKEN_HEADER);
        Ok(json!({
            "accessor": token.as_ref().map_or("", |token| &*token.id),
            "creation_time": issued_ms / 1000,
            "creation_ttl": seconds_from(issued_ms),
            "display_name": identity.map_or_else(|| "anonymous".to_owned(), Identity::actor),
            "entity_id": "",
            "expire_time": expires,
            "explicit_max_ttl": 0,
            "id": presented.and_then(|token| token.to_str().ok()),
            "meta": null,
            "num_uses": 0,
            "orphan": true,
            "path": "auth/token/create",
            "policies": roles.collect::<Vec<_>>(),
            "renewable": false,
            "ttl": seconds_from(now_ms),
            "type": "service",
        }))
    }
}

/// The answer to clients that renew their token in any case. Like Vault after the maximum lifetime of a token, it says that the end
/// stays the same.
fn renewed(token: &Json) -> Answer {
    let warning = "the end of the token does not change: tokens of Meridian cannot be renewed";
    let mut answer = Answer::with_warning(&Json::Null, warning);
    let member = |name: &str| token.get(name).cloned().unwrap_or_default();
    let auth = json!({
        "client_token": member("id"),
        "accessor": member("accessor"),
        "policies": member("policies"),
        "token_policies": member("policies"),
        "metadata": null,
        "lease_duration": member("ttl"),
        "renewable": false,
        "entity_id": "",
        "token_type": "service",
        "orphan": true,
    });
    if let Some(body) = answer.body.as_object_mut() {
        body.insert("auth".into(), auth);
    }
    answer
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
