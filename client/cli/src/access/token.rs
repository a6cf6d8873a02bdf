//! `meridian access token`: manages API tokens.

use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::access::{
    AccessChange, AccessHint, Assignment, Issue, Issued, Network, Public, Scope, TokenInfo,
};
use meridian_client::config::api;
use meridian_domain::access::public::REQUESTS_PER_SECOND;
use meridian_domain::access::token::Token as IssuedToken;
use meridian_domain::change::permissions::program_tokens::PROGRAM_ROLES;
use meridian_domain::config::layer::Place;
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::flags::DOCUMENT as FLAGS;
use meridian_domain::key::Space;
use meridian_proto::api::access as wire;
use serde_json::{Value, json};

use super::scope::{ScopeArgs, parse_network};
use super::{hints_json, report_change, report_hints, show};
use crate::failure::Failure;
use crate::out::{Out, plain};
use crate::terminal::time::rfc3339_ms;

/// The validity of the token of a program without `--ttl`.
const PROGRAM_TTL: Duration = Duration::from_hours(30 * 24);

#[derive(Debug, Args)]
pub(super) struct Token {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Issue a token; it is printed only once and cannot be shown again
    Issue(Box<IssueArgs>),
    /// List tokens, without their secrets
    List,
    /// Let a token of another administrator have permissions that its issuer does not have
    Confirm {
        /// Id of the token, from `meridian access token list`
        id: String,
    },
    /// Revoke a token and end the connections that use it
    Revoke {
        /// Id of the token, from `meridian access token list`
        id: String,
    },
}

#[derive(Debug, Args)]
struct IssueArgs {
    /// Who uses the token: a user, `jwt:ISSUER|SUBJECT`, `certificate:NAME` or `program:NAME`. Any other name is that of a program.
    /// The token ends with its holder. With --app, the default is `program:APPLICATION`
    #[arg(required_unless_present = "app")]
    holder: Option<String>,
    /// Instead of roles and a scope: the token reads the values, flags and secrets of this application in --env, and nothing else
    #[arg(long, value_name = "APPLICATION", value_parser = Application::new, conflicts_with_all = ["role", "config", "SelectionArgs"])]
    app: Option<Application>,
    /// The environment of --app; without it, only the defaults
    #[arg(long, short, value_name = "NAME", value_parser = Environment::new, requires = "app", conflicts_with = "role")]
    env: Option<Environment>,
    /// A role of the token; can be repeated
    #[arg(long, value_name = "ROLE", required_unless_present = "app")]
    role: Vec<String>,
    /// Validity, for example 30d; at most 90d. With --app, the default is 30d
    #[arg(long, value_parser = humantime::parse_duration, value_name = "TIME", required_unless_present = "app")]
    ttl: Option<Duration>,
    #[command(flatten)]
    scope: ScopeArgs,
    /// Accept the token only from this network, for example 10.0.0.0/8; can be repeated
    #[arg(long, value_parser = parse_network, value_name = "NETWORK")]
    network: Vec<Network>,
    /// Accept the token only together with a client certificate of this name, for example a SPIFFE id
    #[arg(long, value_name = "NAME")]
    bound_to: Option<String>,
    /// A token that a web page may contain: it gets only the results of the public flags of --app in --env, and lasts until it is
    /// revoked
    #[arg(long, requires_all = ["app", "env", "origin"], conflicts_with_all = ["role", "ttl", "bound_to"])]
    public: bool,
    /// With --public: a site whose pages may use the token, for example `https://shop.example.com`, or * for all; can be repeated
    #[arg(long, value_name = "ORIGIN", requires = "public", conflicts_with_all = ["role", "ttl", "bound_to"])]
    origin: Vec<String>,
    /// With --public: the requests per second that each member answers, for all visitors together; the default is 1000
    #[arg(long, value_name = "NUMBER", requires = "public", conflicts_with_all = ["role", "ttl", "bound_to"], value_parser = clap::value_parser!(u32).range(1..))]
    rate_limit: Option<u32>,
}

impl Token {
    /// The change that the command makes.
    pub(super) fn change(&self) -> Option<AccessChange> {
        match &self.verb {
            Verb::Issue(args) => Some(AccessChange::TokenIssue(args.token())),
            Verb::List | Verb::Confirm { .. } => None,
            Verb::Revoke { id } => Some(AccessChange::TokenRevoke { id: id.as_str().into() }),
        }
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match &self.verb {
            Verb::Issue(args) => args.run(client, out).await,
            Verb::List => list(out, &client.access_tokens().await?),
            Verb::Confirm { id } => {
                let revision = client.access_token_confirm(id).await?;
                report_change(out, revision, format!("token {id} confirmed"))
            }
            Verb::Revoke { id } => {
                let revision = client.access_token_revoke(id).await?;
                report_change(out, revision, format!("token {id} revoked"))
            }
        }
    }
}

impl IssueArgs {
    fn holder(&self) -> String {
        let program = || self.app.as_ref().map(|name| format!("program:{name}"));
        self.holder.clone().or_else(program).unwrap_or_default()
    }

    /// Rejects a misspelt --app or --env, whose token would read nothing. An issuer who may not read configuration cannot know.
    async fn check_names(&self, client: &Client) -> Result<(), Failure> {
        let Some(application) = &self.app else { return Ok(()) };
        let environment = self.env.as_ref().map(ToString::to_string).unwrap_or_default();
        let request = api::GetConfigRequest {
            application: application.to_string(),
            document: FLAGS.into(),
            target: Some(api::ConfigTarget { environment, ..Default::default() }),
            ..Default::default()
        };
        match client.config_get(request).await {
            // `run` also serves an application that has only secrets.
            Err(error)
                if error.missing() == Some("application")
                    && client
                        .secrets(application.as_str())
                        .await
                        .is_ok_and(|all| !all.is_empty()) =>
            {
                let all =
                    client.config_environments(api::ListEnvironmentsRequest {}).await?.environments;
                match self.env.as_ref().filter(|name| all.iter().all(|it| it.name != name.as_str()))
                {
                    Some(name) => {
                        Err(Failure::not_found(format!("the environment {name} does not exist")))
                    }
                    None => Ok(()),
                }
            }
            Err(error) if matches!(error.missing(), Some("application" | "environment")) => {
                Err(error.into())
            }
            _ => Ok(()),
        }
    }

    fn roles(&self) -> Vec<Assignment> {
        let (names, scope) = match &self.app {
            Some(application) => {
                let place = self.env.clone().map_or(Place::Defaults, Place::Environment);
                let names = PROGRAM_ROLES.map(|role| format!("meridian:{role}/{application}"));
                (
                    names.to_vec(),
                    Scope::Path { space: Space::CONFIG, path: place.to_string().into() },
                )
            }
            None => (self.role.clone(), self.scope.scope().unwrap_or_default()),
        };
        let role = |role: &String| Assignment {
            role: role.as_str().into(),
            scope: scope.clone(),
            ..Assignment::default()
        };
        names.iter().map(role).collect()
    }

    fn public(&self) -> Option<Public> {
        let (application, environment) = (self.app.as_ref()?, self.env.as_ref()?);
        self.public.then(|| Public {
            application: application.as_str().into(),
            environment: environment.as_str().into(),
            origins: self.origin.iter().map(|origin| origin.as_str().into()).collect(),
            requests_per_second: self.rate_limit.unwrap_or(REQUESTS_PER_SECOND),
        })
    }

    /// The token without the parts that the server generates. For a public one, these include its role and its end.
    fn token(&self) -> IssuedToken {
        let ttl_ms = self.ttl.unwrap_or(PROGRAM_TTL).as_secs().saturating_mul(1000);
        IssuedToken {
            id: "-".into(),
            digest: [0; 32],
            holder: self.holder().into(),
            roles: if self.public { vec![] } else { self.roles() },
            issued_ms: 0,
            expires_ms: if self.public { 0 } else { ttl_ms },
            networks: self.network.clone(),
            bound_to: self.bound_to.as_deref().map(Into::into),
            origin: None,
            public: self.public(),
        }
    }

    async fn issue(&self, client: &Client) -> Result<(Issued, Vec<AccessHint>), Failure> {
        if let Some(public) = self.public() {
            let holder = self.holder();
            return Ok((
                client.access_public_token_issue(&holder, &public, &self.network).await?,
                vec![],
            ));
        }
        let issue = Issue {
            holder: self.holder(),
            roles: self.roles(),
            ttl_seconds: self.ttl.unwrap_or(PROGRAM_TTL).as_secs(),
            networks: self.network.clone(),
            bound_to: self.bound_to.clone(),
        };
        Ok(client.access_token_issue_with_hints(&issue).await?)
    }

    async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        self.check_names(client).await?;
        let (issued, hints) = self.issue(client).await?;
        let mut object = to_json(out, &issued.token);
        if let Some(object) = object.as_object_mut() {
            object.insert("secret".into(), issued.secret.as_str().into());
            object.insert("hints".into(), hints_json(&hints));
        }
        report_hints(&hints);
        // Only the token is printed to standard output, so that it can be saved to a file or variable.
        out.show(&object, |out| {
            let token = &issued.token;
            let end = match &token.public {
                Some(_) => "lasts until it is revoked".to_owned(),
                None => format!("expires {}", rfc3339_ms(token.expires_ms)),
            };
            note!("token {} for {} {end}; it is not shown again", token.id, holder(token));
            if let Some(public) = &token.public {
                note!("it may be published, and gets only {}", purpose(public));
            } else if let Some(application) = &self.app {
                let defaults = "the defaults, but in no environment";
                let place = self.env.as_ref().map_or(defaults, Environment::as_str);
                note!("it reads the values, flags and secrets of {application} in {place}");
            }
            if token.is_unconfirmed {
                note!(
                    "it has only permissions that you have, unless another administrator runs `meridian access token confirm {}`",
                    token.id
                );
            }
            Ok(out.line(issued.secret)?)
        })
    }
}

/// The holder with its kind, if the member knows it.
fn holder(token: &TokenInfo) -> &str {
    if token.person.is_empty() { &token.holder } else { &token.person }
}

fn purpose(public: &Public) -> String {
    let Public { application, environment, requests_per_second, .. } = public;
    format!(
        "results of the public flags of {application} in {environment}, {requests_per_second} times a second"
    )
}

fn to_json(out: &Out, token: &TokenInfo) -> Value {
    let roles: Vec<Value> =
        token.roles.iter().map(|held| show::assignment_json(out, held)).collect();
    json!({
        "id": token.id,
        "holder": token.holder,
        "person": (!token.person.is_empty()).then_some(&token.person),
        "issued_by": token.issued_by,
        "unconfirmed": token.is_unconfirmed,
        "roles": roles,
        "issued": rfc3339_ms(token.issued_ms),
        "expires": token.public.is_none().then(|| rfc3339_ms(token.expires_ms)),
        "networks": wire::networks(&token.networks),
        "bound_to": token.bound_to,
        "public": token.public.as_ref().map(|public| json!({
            "application": public.application,
            "environment": public.environment,
            "origins": public.origins,
            "requests_per_second": public.requests_per_second,
        })),
    })
}

fn list(out: &mut Out, tokens: &[TokenInfo]) -> Result<(), Failure> {
    let rows: Vec<Value> = tokens.iter().map(|token| to_json(out, token)).collect();
    let json = json!({"tokens": rows});
    let lines = tokens.iter().map(|token| &*token.id);
    let rows = tokens.iter().map(|token| {
        let mut from = wire::networks(&token.networks);
        from.extend(token.bound_to.as_ref().map(|name| format!("with {name}")));
        from.extend(token.public.iter().flat_map(|it| &it.origins).map(ToString::to_string));
        let (expires, roles) = match &token.public {
            Some(public) => ("never".to_owned(), purpose(public)),
            None => (rfc3339_ms(token.expires_ms), show::assignments(&token.roles)),
        };
        let mut issuers = token.issued_by.clone();
        issuers.extend(token.is_unconfirmed.then(|| "not confirmed".into()));
        vec![
            token.id.to_string(),
            plain(holder(token)),
            expires,
            from.join("\n"),
            roles,
            issuers.join("\n"),
        ]
    });
    let rows = rows.collect();
    out.list(&json, lines, &["TOKEN", "HOLDER", "EXPIRES", "BOUND TO", "ROLES", "ISSUED BY"], rows)
}
