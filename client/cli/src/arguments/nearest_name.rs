//! The nearest name for one that does not exist.
//!
//! The candidates come from the lists of members, with the credentials of the command. So nobody learns a name that they could not list.

use std::time::Duration;

use meridian_client::config::api;
use meridian_client::{Client, Error};
use meridian_domain::rejection::Detail;
use meridian_domain::schema::catalogue::ENTRIES;
use meridian_domain::schema::fields::closest;

use crate::failure::Failure;

/// How long an error waits for its suggestion.
const PATIENCE: Duration = Duration::from_secs(2);
/// The beginning of the names of built-in schemas.
const CATALOGUE: &str = "catalogue:";

/// Adds the nearest name to the error of a member, if it is about a missing object.
pub(crate) async fn complete(failure: Failure, client: &Client) -> Failure {
    let (Some(kind), Some(name)) = (failure.missing(), failure.details().get(Detail::Name)) else {
        return failure;
    };
    let name = without_place(name).to_owned();
    if kind == "secret"
        && let Ok(Some(places)) = tokio::time::timeout(PATIENCE, environments(client, &name)).await
    {
        return failure
            .hint(format!("it has a value in {places}; choose the environment with --env"));
    }
    if kind == "label"
        && let Some(hint) = time_instead_of_label(&name)
    {
        return failure.first_hint(&hint);
    }

    // These are the first objects that a command misses in the wrong tenant.
    let is_top_level = matches!(kind, "application" | "environment");
    let Ok(Ok(known)) = tokio::time::timeout(PATIENCE, names(client, kind, &name)).await else {
        return failure;
    };
    if is_top_level && known.contains(&name) {
        return failure.hint(
            "it exists now, but not in the requested state; choose a later label, revision or time",
        );
    }
    if is_top_level
        && nearest(&name, &known).is_none()
        && let Ok(Some(tenant)) = tokio::time::timeout(PATIENCE, tenant_among_others(client)).await
    {
        let hint = format!("this is the tenant `{tenant}`; choose another one with --tenant");
        return failure.first_hint(&hint);
    }
    suggest(failure, &name, &known)
}

/// How to write a time that was taken for a label. Labels can have such names, so the meaning of
/// the text must not depend on whether one exists.
fn time_instead_of_label(name: &str) -> Option<String> {
    if crate::terminal::time::is_date(name) {
        return Some(format!("for the beginning of the day, write {name}T00:00"));
    }
    let length = match name {
        "yesterday" | "today" => "24h",
        _ => humantime::parse_duration(name).map(|_| name).ok()?,
    };
    Some(format!("for a time, write \"{length} ago\", or a date and time such as 2026-01-31T12:00"))
}

/// The tenant of the command, unless it is known to be the only one.
async fn tenant_among_others(client: &Client) -> Option<String> {
    let me = client.access_whoami().await.ok()?;

    // With authentication, asking for the list could leave a denial in the audit trail.
    let is_alone = !me.authenticated && client.tenants().await.is_ok_and(|all| all.len() == 1);
    (!is_alone).then_some(me.tenant)
}

/// The environments in which a secret has a value of its own.
async fn environments(client: &Client, secret: &str) -> Option<String> {
    let all = client.secrets(secret.split('/').next()?).await.ok()?;
    let places = all.iter().filter_map(|it| it.name.strip_prefix(secret)?.strip_prefix('@'));
    Some(places.collect::<Vec<_>>().join(", ")).filter(|places| !places.is_empty())
}

/// Adds the nearest of some names to an error.
pub(crate) fn suggest(failure: Failure, name: &str, known: &[String]) -> Failure {
    match nearest(name, known) {
        Some(other) => failure.first_hint(&format!("did you mean `{other}`?")),
        None => failure,
    }
}

/// Of `APPLICATION/NAME`, only one part may differ: a long application would make all its names similar.
fn nearest(name: &str, known: &[String]) -> Option<String> {
    // It exists in another environment.
    if known.iter().any(|other| other == name) {
        return None;
    }
    if let Some(noun) = name.strip_prefix(CATALOGUE) {
        let nouns: Vec<&str> = known.iter().filter_map(|it| it.strip_prefix(CATALOGUE)).collect();
        return Some(format!("{CATALOGUE}{}", closest(noun, &nouns)?));
    }
    let Some((application, own)) = name.split_once('/') else {
        let known: Vec<&str> = known.iter().map(String::as_str).collect();
        // `production` for `prod`, and the reverse.
        let abbreviates = |short: &str, long: &str| short.len() >= 3 && long.starts_with(short);
        let related = known.iter().find(|it| abbreviates(it, name) || abbreviates(name, it));
        return closest(name, &known).or(related.copied()).map(str::to_owned);
    };
    let parts = || known.iter().filter_map(|other| other.split_once('/'));
    let names: Vec<&str> = parts().filter(|it| it.0 == application).map(|it| it.1).collect();
    let owners: Vec<&str> = parts().filter(|it| it.1 == own).map(|it| it.0).collect();
    let near_name = closest(own, &names).map(|own| format!("{application}/{own}"));
    near_name.or_else(|| Some(format!("{}/{own}", closest(application, &owners)?)))
}

/// `shop/db` of `shop/db@prod` and of `shop/db at defaults`.
fn without_place(name: &str) -> &str {
    name.split(['@', ' ']).next().unwrap_or(name)
}

async fn names(client: &Client, kind: &str, missing: &str) -> Result<Vec<String>, Error> {
    Ok(match kind {
        "environment" => {
            let all = client.config_environments(api::ListEnvironmentsRequest {}).await?;
            all.environments.into_iter().map(|it| it.name).collect()
        }
        "application" => {
            let all = client.config_applications(api::ListApplicationsRequest {}).await?;
            all.applications.into_iter().map(|it| it.name).collect()
        }
        "document" | "layer" => {
            let application = missing.split('/').next().unwrap_or_default().to_owned();
            let all = client.config_documents(api::ListDocumentsRequest { application }).await?;
            let layers = all.layers.into_iter().filter_map(|it| it.layer);
            layers.map(|it| format!("{}/{}", it.application, it.document)).collect()
        }
        "secret" => {
            client.secrets("").await?.iter().map(|it| without_place(&it.name).into()).collect()
        }
        "change" => {
            let all = client.change_waiting(api::ListWaitingRequest {}).await?;
            all.changes.into_iter().map(|it| it.id).collect()
        }
        "label" => {
            let all = client.config_labels(api::ListLabelsRequest {}).await?;
            all.labels.into_iter().map(|it| it.name).collect()
        }
        "freeze window" => {
            let all = client.config_freezes(api::ListFreezesRequest {}).await?;
            all.freezes.into_iter().map(|it| it.name).collect()
        }
        "schema" if missing.starts_with(CATALOGUE) => {
            ENTRIES.iter().map(|it| format!("{CATALOGUE}{}", it.noun)).collect()
        }
        "schema" => {
            let all = client.schema_list(api::ListSchemasRequest::default()).await?;
            all.schemas.into_iter().map(|it| it.name).collect()
        }
        _ => vec![],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_similar_name_is_suggested() {
        let known = ["prod", "checkout/settings", "checkout/db"].map(str::to_owned);
        for (name, expected) in [
            ("prd", Some("prod")),
            ("production", Some("prod")),
            ("checkout/setings", Some("checkout/settings")),
            ("chekout/db", Some("checkout/db")),
            ("checkout/xy", None),
            ("checkout/db", None),
        ] {
            assert_eq!(nearest(name, &known).as_deref(), expected, "{name}");
        }
    }
}
