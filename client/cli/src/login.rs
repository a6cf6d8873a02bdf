//! `meridian login` and `logout`: a session of the person who is signed in to the console.
//!
//! The command makes up a secret, and asks the members with it until somebody has confirmed its code.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use meridian_notifier::url::Url;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::connection::stored_login::{self, StoredLogin};
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::{Out, plain};
use crate::terminal::time::rfc3339_ms;

/// How long the command waits for the confirmation.
const WAIT_MAX: Duration = Duration::from_mins(10);
/// How often it asks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(super) struct Login {
    /// The URL of the console, or client URLs of members, separated by commas; default: --endpoints, or those of the last login
    #[arg(value_delimiter = ',', value_name = "URL")]
    urls: Vec<String>,
}

#[derive(Debug, Args)]
pub(super) struct Logout {
    /// The cluster; default: --endpoints, or that of the last login
    #[arg(value_delimiter = ',', value_name = "URL")]
    urls: Vec<String>,
}

/// The answer of a member: a code as long as nobody has confirmed it, then a session.
#[derive(Deserialize)]
struct State {
    #[serde(default)]
    code: String,
    #[serde(default)]
    public_url: String,
    session: Option<Session>,
    #[serde(default)]
    client_urls: Vec<String>,
}

#[derive(Deserialize)]
struct Session {
    tenant: String,
    token: String,
    actor: String,
    name: String,
    ends_unix_ms: u64,
}

/// The members of a cluster, as an HTTP client reaches them.
struct Members {
    urls: Vec<String>,
    cacert: Option<PathBuf>,
}

/// Why a request has failed.
enum Unanswered {
    /// Another member, or a later attempt, may succeed.
    Temporary(Failure),
    Final(Failure),
}

impl Login {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let given = given_urls(&self.urls, global)?;
        let all = stored_login::read();
        let last = stored_login::choose(&all, given.as_deref(), global.tenant());
        let urls =
            given.or_else(|| last.map(|login| login.endpoints.clone())).ok_or_else(|| {
                Failure::usage("the URL of the cluster is missing")
                    .hint("for example: meridian login https://meridian.example.com:2379")
            })?;
        let cacert = global.cacert().map(std::path::absolute).transpose();
        let cacert = cacert.map_err(|error| Failure::io("cannot find --cacert", &error))?;
        let members = Members { urls, cacert: cacert.or_else(|| last?.cacert.clone()) };
        let tenant = global.tenant().or_else(|| Some(last?.tenant.as_str())).unwrap_or("default");
        let (session, advertised) = members.wait(tenant).await?;

        let Session { tenant, token, actor, name, ends_unix_ms } = session;
        let Members { urls, cacert } = members;
        // gRPC has no path prefix, so commands cannot use a proxy that has one.
        let endpoints: Vec<String> = if urls.iter().any(|url| has_prefix(url)) {
            advertised.iter().map(|url| member_url(url, true)).collect::<Result<_, _>>()?
        } else {
            urls
        };
        let json = json!({
            "endpoints": endpoints, "tenant": tenant, "actor": actor, "name": name, "until": rfc3339_ms(ends_unix_ms),
        });
        let person = if name.is_empty() { actor } else { format!("{name} ({actor})") };
        let until = rfc3339_ms(ends_unix_ms);
        let text = format!(
            "logged in to {} as {person} in tenant {tenant}, until {until}",
            endpoints.join(",")
        );
        store(StoredLogin { endpoints, cacert, tenant, token, ends_unix_ms }).await?;
        out.done(&json, plain(&text))?;
        if global.has_credentials() {
            out.note("other credentials are set (MERIDIAN_USER, MERIDIAN_TOKEN or a certificate), and commands prefer them")?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Stores a login as the newest one, and ends those that it replaces.
async fn store(login: StoredLogin) -> Result<(), Failure> {
    let is_replaced = |old: &StoredLogin| {
        old.tenant == login.tenant && old.endpoints.iter().any(|url| login.endpoints.contains(url))
    };
    let (replaced, mut all): (Vec<_>, Vec<_>) =
        stored_login::read().into_iter().partition(is_replaced);
    all.insert(0, login);
    stored_login::write(&all)?;
    for old in replaced {
        if let Err(failure) = end(&old).await {
            eprintln!("meridian: the previous session could not be ended: {}", failure.message());
        }
    }
    Ok(())
}

impl Logout {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let given = given_urls(&self.urls, global)?;
        if given.iter().flatten().any(|url| has_prefix(url)) {
            return Err(Failure::usage(
                "logins are stored for the URLs of members, which have no path",
            )
            .hint("leave out the URL, or use the one that `meridian login` has printed"));
        }
        let mut all = stored_login::read();
        let found = stored_login::choose(&all, given.as_deref(), global.tenant());
        let found = found.filter(|login| global.tenant().is_none_or(|name| name == login.tenant));
        let Some(login) = found.cloned() else {
            out.done(&json!({"ended": false}), "there is no login")?;
            return Ok(ExitCode::SUCCESS);
        };
        all.retain(|other| *other != login);
        stored_login::write(&all)?;
        end(&login).await.map_err(|failure| {
            let until = rfc3339_ms(login.ends_unix_ms);
            failure.hint(format!(
                "the session is forgotten here, but copies are valid until {until}: sign out of the console to end them"
            ))
        })?;
        out.done(&json!({"ended": true}), format!("logged out of {}", login.endpoints.join(",")))?;
        if let Some(next) = all.first() {
            out.note(format!("commands use the login to {} now", next.endpoints.join(",")))?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Ends a session on all members.
async fn end(login: &StoredLogin) -> Result<(), Failure> {
    if login.has_ended() {
        return Ok(());
    }
    let members = Members { urls: login.endpoints.clone(), cacert: login.cacert.clone() };
    match members.post("/ui/logout", Some(&login.token), &json!({})).await {
        Ok(_) => Ok(()),
        Err(Unanswered::Temporary(failure) | Unanswered::Final(failure)) => Err(failure),
    }
}

/// The URLs of the argument or of `--endpoints`, in the form in which they are stored.
fn given_urls(urls: &[String], global: &GlobalOptions) -> Result<Option<Vec<String>>, Failure> {
    let given = if urls.is_empty() { global.given_endpoints() } else { Some(urls) };
    let has_authority = global.cacert().is_some();
    given.map(|urls| urls.iter().map(|url| member_url(url, has_authority)).collect()).transpose()
}

/// The URL of a member, with the path prefix of a proxy. It may be copied from the address bar of the console.
fn member_url(text: &str, has_authority: bool) -> Result<String, Failure> {
    let bare = text.trim().split(['#', '?']).next().unwrap_or_default();
    let is_local = ["localhost:", "127.0.0.1:", "[::1]:"].iter().any(|host| bare.starts_with(host));
    let usual = if is_local && !has_authority { "http" } else { "https" };
    let (scheme, rest) = bare.split_once("://").unwrap_or((usual, bare));
    let (address, path) = rest.split_once('/').unwrap_or((rest, ""));
    let path = format!("/{path}");
    let path = path.trim_end_matches('/');
    let prefix = path.strip_suffix("/ui").unwrap_or(path);
    let url = format!("{}://{}{prefix}", scheme.to_ascii_lowercase(), address.to_ascii_lowercase());
    if Url::parse(&url).is_none() {
        return Err(Failure::usage(format!("{text} is not the URL of a member"))
            .hint("for example: https://meridian.example.com:2379"));
    }
    Ok(url)
}

fn has_prefix(url: &str) -> bool {
    url.matches('/').count() > 2
}

impl Members {
    /// Shows the code, and waits until it is confirmed. Also returns the client URLs that the member advertises.
    async fn wait(&self, tenant: &str) -> Result<(Session, Vec<String>), Failure> {
        let secret = STANDARD.encode(rand::random::<[u8; 32]>());
        let request = json!({"secret": secret, "tenant": tenant});
        let (began, mut is_shown) = (Instant::now(), false);
        while began.elapsed() < WAIT_MAX {
            match self.post("/ui/login", None, &request).await {
                Ok((url, answer)) => {
                    let state: State =
                        serde_json::from_value(answer).map_err(|_| no_console(url))?;
                    if let Some(session) = state.session {
                        return Ok((session, state.client_urls));
                    }
                    if !is_shown {
                        show_code(url, &state, tenant)?;
                        is_shown = true;
                    }
                }
                Err(Unanswered::Temporary(_)) if is_shown => {}
                Err(Unanswered::Temporary(failure) | Unanswered::Final(failure)) => {
                    return Err(failure);
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
        Err(Failure::general("nobody has confirmed the code within ten minutes")
            .hint("run the command again; --tenant must name the tenant to which you sign in"))
    }

    /// Returns the answer of the first member that gives one, with its URL.
    async fn post(
        &self,
        path: &str,
        token: Option<&str>,
        body: &Json,
    ) -> Result<(&str, Json), Unanswered> {
        let mut last = Failure::usage("the URL of the cluster is missing");
        for url in &self.urls {
            match self.post_to(url, path, token, body).await {
                Ok(answer) => return Ok((url.as_str(), answer)),
                Err(Unanswered::Temporary(failure)) => last = failure,
                Err(other) => return Err(other),
            }
        }
        Err(Unanswered::Temporary(last))
    }

    async fn post_to(
        &self,
        member: &str,
        path: &str,
        token: Option<&str>,
        body: &Json,
    ) -> Result<Json, Unanswered> {
        let url = Url::parse(member).ok_or_else(|| Unanswered::Final(no_console(member)))?;
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let bearer = token.and_then(|token| HeaderValue::try_from(format!("Bearer {token}")).ok());
        headers.extend(bearer.map(|value| (header::AUTHORIZATION, value)));
        let cacert = self.cacert.as_deref().unwrap_or(Path::new("")).to_string_lossy();
        let client = meridian_notifier::Client::new(TIMEOUT);
        // As in the SDK, a proxy sees no request to a member in plain text.
        let client = if url.is_secure { client } else { client.direct() };
        let sent = client.post(&url.join(path), &cacert, headers, body.to_string()).await;
        let response = sent.map_err(|error| {
            let failure = Failure::general(format!("no answer from {member}: {error}"));
            Unanswered::Temporary(
                failure.hint("check the URL, and --cacert for a private certificate authority"),
            )
        })?;
        let answer: Json = serde_json::from_slice(&response.body).unwrap_or_default();
        let text = |name: &str| answer.get(name).and_then(Json::as_str).map(str::to_owned);
        let status = response.status;
        let failure = match (status, text("message")) {
            (StatusCode::OK, _) => return Ok(answer),
            (StatusCode::NOT_FOUND, _) | (_, None) => no_console(member),
            (_, Some(_)) if text("code").as_deref() == Some("AUTH_NOT_ENABLED") => {
                Failure::general("authentication is disabled in this tenant, so there is no login")
                    .hint(format!("use --endpoints {member}, or name another tenant with --tenant"))
            }
            (_, Some(message)) => Failure::general(message).hint(text("hint").unwrap_or_default()),
        };
        let is_temporary = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
        Err(if is_temporary { Unanswered::Temporary(failure) } else { Unanswered::Final(failure) })
    }
}

fn show_code(member: &str, state: &State, tenant: &str) -> Result<(), Failure> {
    if state.code.is_empty() {
        return Err(no_console(member));
    }
    let base =
        if state.public_url.is_empty() { member } else { state.public_url.trim_end_matches('/') };
    let (code, tenant) = (plain(&state.code), utf8_percent_encode(tenant, NON_ALPHANUMERIC));
    eprintln!("Open this link, and confirm the code {code}:\n");
    eprintln!("    {}/ui/#/login?code={code}&tenant={tenant}\n", plain(base));
    Ok(())
}

fn no_console(member: &str) -> Failure {
    Failure::general(format!("{member} does not offer logins"))
        .hint("it must be a member of a version with `meridian login`, and serve the console; otherwise use --user or --token-file")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_the_console_names_its_member() {
        for (text, expected) in [
            ("https://M.example:2379/ui/#/changes", Some("https://m.example:2379")),
            ("https://m.example/", Some("https://m.example")),
            ("m.example:2379", Some("https://m.example:2379")),
            ("127.0.0.1:2379", Some("http://127.0.0.1:2379")),
            ("https://m.example/Meridian/ui/", Some("https://m.example/Meridian")),
            ("https://ann@m.example", None),
            ("ftp://m.example", None),
        ] {
            assert_eq!(member_url(text, false).ok().as_deref(), expected, "{text}");
        }
    }
}
