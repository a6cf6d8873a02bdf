//! The options that all commands share: cluster, credentials and output format.
//!
//! Without credentials in options or variables, a command uses the session of `meridian login`, or else the JWT of its job in GitHub
//! Actions.

mod renewal;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches as _};
use meridian_client::{Client, Locality, Login, Options, Policy, Tls};
use meridian_runtime::task;
use serde::{Deserialize, Serialize};

use crate::clients::Clients;
use crate::connection::credentials::Credentials;
use crate::connection::stored_login::{self, StoredLogin};
use crate::failure::{DEFAULT_ENDPOINT, Failure};
use crate::out::{Out, OutputFormat};
use crate::terminal::github_actions::Job;
use crate::{password, variables};

/// The time limit of a request, unless `--timeout` is given.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// The same for changes of configuration. Members compute their effects with a low priority, which takes long on a busy machine.
const PLAN_TIMEOUT_DEFAULT: Duration = Duration::from_mins(2);

#[derive(Clone, Debug, Args, Serialize, Deserialize)]
#[command(next_help_heading = "Cluster and output")]
pub(super) struct GlobalOptions {
    /// Client URLs of members, separated by commas; after `meridian login`, the default is that cluster
    #[arg(long, global = true, env = "MERIDIAN_ENDPOINTS", value_delimiter = ',')]
    #[arg(default_value = DEFAULT_ENDPOINT, value_name = "URL")]
    pub(super) endpoints: Vec<String>,

    /// The tenant; without it, the tenant of the token, or `default`
    #[arg(long, global = true, env = "MERIDIAN_TENANT", value_name = "NAME")]
    tenant: Option<String>,

    #[command(flatten)]
    credentials: Credentials,

    /// Audience of the JWT that a job in GitHub Actions fetches if it has no other credentials; default: meridian
    #[arg(long, global = true, env = "MERIDIAN_JWT_AUDIENCE", value_name = "TEXT")]
    jwt_audience: Option<String>,

    /// Name of the caller while authentication is off; for `access can`, the identity to check. With authentication on,
    /// any other name than the authenticated one is rejected
    #[arg(long = "as", id = "acting_as", global = true, env = "MERIDIAN_AS")]
    #[arg(value_name = "NAME")]
    acting_as: Option<String>,

    /// Certificate authority of the members, in PEM; without it, those of the system
    #[arg(long, global = true, env = "MERIDIAN_CACERT", value_name = "FILE")]
    cacert: Option<PathBuf>,

    /// Client certificate, in PEM; needs --key
    #[arg(long, global = true, env = "MERIDIAN_CERT", value_name = "FILE")]
    cert: Option<PathBuf>,

    /// Private key of the client certificate, in PEM
    #[arg(long = "key", global = true, env = "MERIDIAN_KEY", value_name = "FILE")]
    client_key: Option<PathBuf>,

    /// Time limit of a request, for example 500ms; default: 10s, for changes of configuration 2m
    #[arg(long, global = true, value_name = "TIME", value_parser = humantime::parse_duration)]
    timeout: Option<Duration>,

    /// Output format; the default depends on the command
    #[arg(short, long, global = true, value_enum, value_name = "FORMAT")]
    #[serde(skip)]
    output: Option<OutputFormat>,

    /// Show keys and values as hexadecimal escapes
    #[arg(long, global = true)]
    hex: bool,

    /// All clients that were created with these options
    #[arg(skip)]
    #[serde(skip)]
    pub(super) clients: Clients,

    #[arg(skip)]
    found: Found,
}

/// What a command has besides its options.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Found {
    /// Whether an option or a variable names the endpoints.
    has_endpoints: bool,
    /// The endpoints and the certificate authority of the stored login.
    cluster: Option<(Vec<String>, Option<PathBuf>)>,
    login: Option<StoredLogin>,
    #[serde(skip)]
    job: Option<Arc<Job>>,
    /// The certificates, if their files are open files of the command, which may be readable only once.
    #[serde(skip)]
    tls: OnceLock<Tls>,
}

/// All that another process needs to connect in the same way, including the credentials.
#[derive(Serialize, Deserialize)]
pub(super) struct Connection {
    options: GlobalOptions,
    job: Option<Job>,
    authority: Option<Vec<u8>>,
    identity: Option<(Vec<u8>, Vec<u8>)>,
}

impl Connection {
    /// A client that uses new credentials when their files change.
    pub(super) fn client(self) -> Result<Client, Failure> {
        let Self { mut options, job, authority, identity } = self;
        options.found.job = job.map(Arc::new);
        if let Some(ca) = authority {
            options.found.tls = Tls { ca, identity, server_name: None }.into();
        }
        options.client_for_programs(None)
    }
}

impl GlobalOptions {
    /// A client for other endpoints with the same options.
    pub(super) fn client_for_endpoints(&self, endpoints: &[String]) -> Result<Client, Failure> {
        // Reads the password before the options are copied, so that the user enters it only once.
        self.credentials.login()?;
        // What was found belongs to the own cluster.
        let other = Self { endpoints: endpoints.to_vec(), found: Found::default(), ..self.clone() };
        other.client()
    }

    /// Looks for a stored login and for a job in GitHub Actions, unless the options name credentials.
    pub(super) fn find_credentials(&mut self, matches: &ArgMatches) {
        let mut levels = std::iter::successors(Some(matches), |outer| Some(outer.subcommand()?.1));
        self.found.has_endpoints = levels.any(|level| {
            level.try_contains_id("endpoints").unwrap_or(false)
                && level.value_source("endpoints") != Some(ValueSource::DefaultValue)
        });
        if self.has_credentials() {
            return;
        }
        let (all, given) = (stored_login::read(), self.given_endpoints());
        let login = stored_login::choose(&all, given, self.tenant());
        // Somebody who names the cluster may want to use it without credentials.
        let Some(login) = login.filter(|login| given.is_none() || !login.has_ended()) else {
            self.found.job = Job::find(self.jwt_audience.as_deref().unwrap_or("meridian"));
            return;
        };
        let urls = login.urls_of(given.unwrap_or(&login.endpoints));
        self.found.cluster = urls.map(|urls| (urls, login.cacert.clone()));
        self.found.login = Some(login.clone());
    }

    /// Whether an option or a variable names credentials.
    pub(super) fn has_credentials(&self) -> bool {
        self.credentials.is_given() || self.cert.is_some()
    }

    /// The endpoints, if an option or a variable names them.
    pub(super) fn given_endpoints(&self) -> Option<&[String]> {
        self.found.has_endpoints.then_some(self.endpoints.as_slice())
    }

    /// The value of `--cacert`.
    pub(super) fn cacert(&self) -> Option<&Path> {
        self.cacert.as_deref()
    }

    /// The token of the options, of the stored login, or of the job.
    fn token(&self) -> Result<Option<String>, Failure> {
        match (&self.found.login, &self.found.job) {
            (Some(login), _) if login.has_ended() => {
                let text = format!("the login to {} has ended", login.endpoints.join(","));
                Err(Failure::general(text)
                    .hint("run `meridian login` again; after `meridian logout`, commands use the local member"))
            }
            (Some(login), _) => Ok(Some(login.token.clone())),
            (None, Some(job)) => job.token().map(Some),
            (None, None) => self.credentials.token(),
        }
    }

    /// The options that an SDK needs to connect in the same way, as its variables. Those that are set
    /// already belong to the program, and credentials are only passed as paths.
    pub(super) fn variables_for_sdk(&self) -> Vec<(&'static str, OsString)> {
        let path = |file: Option<&PathBuf>| Some(std::path::absolute(file?).ok()?.into_os_string());
        let has_identity = ["MERIDIAN_TOKEN", "MERIDIAN_USER"].into_iter().any(variables::is_set);
        let token_file = self.credentials.token_file().filter(|_| !has_identity);
        let all = [
            ("MERIDIAN_ENDPOINTS", self.given_endpoints().map(|urls| urls.join(",").into())),
            ("MERIDIAN_TENANT", self.tenant().map(OsString::from)),
            ("MERIDIAN_CACERT", path(self.cacert.as_ref())),
            ("MERIDIAN_CERT", path(self.cert.as_ref())),
            ("MERIDIAN_KEY", path(self.client_key.as_ref())),
            ("MERIDIAN_TOKEN_FILE", path(token_file.as_ref())),
        ];
        let missing = all.into_iter().filter(|(name, _)| !variables::is_set(name));
        missing.filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// For a process that has neither the options, variables nor open files of this one.
    pub(super) fn connection(&self) -> Result<Connection, Failure> {
        let tls = self.found.tls.get().cloned();
        Ok(Connection {
            options: Self { credentials: self.credentials.for_other_process()?, ..self.clone() },
            job: self.found.job.as_deref().cloned(),
            authority: tls.as_ref().map(|tls| tls.ca.clone()),
            identity: tls.and_then(|tls| tls.identity),
        })
    }

    /// The tenant that the user has named.
    pub(super) fn tenant(&self) -> Option<&str> {
        self.tenant.as_deref()
    }

    /// A client for a tenant with the same options.
    pub(super) fn client_for_tenant(&self, name: &str) -> Result<Client, Failure> {
        // Reads the password before the options are copied, as above.
        self.credentials.login()?;
        let other = Self { tenant: Some(name.to_owned()), ..self.clone() };
        other.client()
    }

    /// A client for the endpoints. It connects with the first request.
    pub(super) fn client(&self) -> Result<Client, Failure> {
        self.client_with_filter(false)
    }

    /// The value of `--as`.
    pub(super) fn acting_as(&self) -> Option<&str> {
        self.acting_as.as_deref()
    }

    /// A client without the name of `--as`: the caller is the authenticated identity.
    pub(super) fn client_without_acting_as(&self) -> Result<Client, Failure> {
        let own = Self { acting_as: None, ..self.clone() };
        own.client()
    }

    /// A client without password and token, for requests that must work when no login does.
    pub(super) fn client_without_login(&self) -> Result<Client, Failure> {
        let found = Found { login: None, job: None, ..self.found.clone() };
        let own = Self { credentials: Credentials::default(), found, ..self.clone() };
        own.client()
    }

    /// The same for another tenant, in which the credentials of the options are not valid.
    pub(super) fn anonymous_client_for_tenant(&self, name: &str) -> Result<Client, Failure> {
        Self { tenant: Some(name.to_owned()), ..self.clone() }.client_without_login()
    }

    /// Like [`Self::client`]. If `filtered`, ranges and watches contain only the keys that the caller may read, instead
    /// of being rejected.
    pub(super) fn client_with_filter(&self, filtered: bool) -> Result<Client, Failure> {
        Ok(self.client_for(filtered)?.with_masked_secrets().with_patient_writes())
    }

    /// A client for a command that provides documents to programs for a long time. It prefers members near `locality`, and uses
    /// new credentials when their files change.
    pub(super) fn client_for_programs(
        &self,
        locality: Option<Locality>,
    ) -> Result<Client, Failure> {
        let client = self.client_for(false)?;
        let client = match locality {
            Some(locality) => client.near(locality),
            None => client,
        };
        task::spawn(renewal::run(self.clone(), client.clone()));
        Ok(client)
    }

    fn client_for(&self, filtered: bool) -> Result<Client, Failure> {
        let endpoints = self.found.cluster.as_ref().map_or(&self.endpoints, |(urls, _)| urls);
        let tls = self.tls()?;
        let login = self.credentials.login()?;
        let token = if login.is_none() { self.token()? } else { None };
        let token_file = token.as_ref().and_then(|_| self.credentials.token_file());
        let options = Options {
            tenant: self.tenant.clone(),
            token,
            acting_as: self.acting_as.clone(),
            filtered,
            tls,
            timeout: self.given_timeout().unwrap_or(TIMEOUT_DEFAULT),
            connections: 1,
            // Without probes, a command would wait for each silent member in turn.
            probe_interval: Options::default().probe_interval.filter(|_| endpoints.len() > 1),
            // About two seconds: enough for an election, and a short wait if no member is running.
            retry: Policy {
                attempts_max: 8,
                pause_first: Duration::from_millis(50),
                ..Policy::default()
            },
            user_agent: Some(concat!("meridian/", env!("CARGO_PKG_VERSION")).into()),
            ..Options::default()
        };

        let client = Client::lazy(endpoints, options)?
            .with_plan_timeout(self.given_timeout().unwrap_or(PLAN_TIMEOUT_DEFAULT));
        let client = match (login, token_file) {
            (Some(login), _) => client.with_login(login)?,
            (None, Some(file)) => client.with_token_file(file)?,
            (None, None) => client,
        };
        if let Some(job) = &self.found.job {
            task::spawn(Arc::clone(job).renew(client.clone()));
        }
        self.clients.add(&client);
        Ok(client)
    }

    /// A client for a tenant in which authentication may be off. A password without a user belongs to the user that
    /// will be created.
    pub(super) fn client_before_authentication(&self) -> Result<Client, Failure> {
        self.credentials.allow_missing_user();
        self.client()
    }

    /// The password for a user that will be created; see [`Credentials::new_password`].
    pub(super) fn new_password(&self, user: &str) -> Result<String, Failure> {
        self.credentials.new_password(user)
    }

    /// Commands that wait have a `--timeout` of their own, with zero as the default if they wait without a limit.
    fn given_timeout(&self) -> Option<Duration> {
        self.timeout.filter(|timeout| !timeout.is_zero())
    }

    /// Reads the certificates of the options.
    pub(super) fn tls(&self) -> Result<Option<Tls>, Failure> {
        if let Some(known) = self.found.tls.get() {
            return Ok(Some(known.clone()));
        }
        let stored = self.found.cluster.as_ref().and_then(|(_, cacert)| cacert.as_deref());
        let ca = self.cacert().or(stored).map(read_certificates).transpose()?;
        let identity = self.identity()?;
        if ca.is_none() && identity.is_none() {
            return Ok(None);
        }

        let tls = Tls { ca: ca.unwrap_or_default(), identity, server_name: None };
        let mut files = [&self.cacert, &self.cert, &self.client_key].into_iter().flatten();
        if files.any(|file| password::is_own_file(file)) {
            self.found.tls.get_or_init(|| tls.clone());
        }
        Ok(Some(tls))
    }

    fn identity(&self) -> Result<Option<(Vec<u8>, Vec<u8>)>, Failure> {
        match (&self.cert, &self.client_key) {
            (Some(cert), Some(key)) => Ok(Some((read_certificates(cert)?, read(key)?))),
            (Some(_), None) => {
                Err(Failure::usage("--cert (MERIDIAN_CERT) needs --key (MERIDIAN_KEY)"))
            }
            (None, Some(_)) => {
                Err(Failure::usage("--key (MERIDIAN_KEY) needs --cert (MERIDIAN_CERT)"))
            }
            (None, None) => Ok(None),
        }
    }

    /// The user with the password, read again, if it is in a file.
    pub(super) fn login_from_file(&self) -> Result<Option<Login>, Failure> {
        self.credentials.read_login_again()
    }

    /// Standard output in the selected format.
    pub(super) fn out(&self) -> Out {
        Out::stdout(self.output, self.hex, self.clients.clone())
    }

    /// Applies the options before the command that are not repeated after it.
    pub(super) fn apply_leading_options(&mut self, before: &ArgMatches) {
        let Ok(given) = Self::from_arg_matches(before) else {
            return;
        };
        let is_given = |id: &str| before.value_source(id) == Some(ValueSource::CommandLine);
        if is_given("endpoints") {
            self.endpoints = given.endpoints;
        }
        if is_given("timeout") {
            self.timeout = given.timeout;
        }
        for (id, own, theirs) in [
            ("cacert", &mut self.cacert, given.cacert),
            ("cert", &mut self.cert, given.cert),
            ("client_key", &mut self.client_key, given.client_key),
        ] {
            if is_given(id) {
                *own = theirs;
            }
        }
        if is_given("tenant") {
            self.tenant = given.tenant;
        }
        if is_given("jwt_audience") {
            self.jwt_audience = given.jwt_audience;
        }
        if is_given("acting_as") {
            self.acting_as = given.acting_as;
        }
        self.credentials.apply_leading_options(given.credentials, is_given);
        self.output = self.output.or(given.output);
        self.hex |= given.hex;
    }

    /// The selected output format.
    pub(super) fn output_format(&self) -> Option<OutputFormat> {
        self.output
    }
}

/// Adds the options to the program's command, so that they may stand before the subcommand, and hides them there in the help.
pub(super) fn add_leading_options(command: Command) -> Command {
    let known: Vec<_> = command.get_arguments().map(|arg| arg.get_id().clone()).collect();
    GlobalOptions::augment_args(command).mut_args(|arg| {
        if known.contains(arg.get_id()) { arg } else { arg.global(false).hide(true) }
    })
}

/// Reads a PEM file. Without a certificate in it, the connection would fail for a reason that does not name the file.
fn read_certificates(path: &Path) -> Result<Vec<u8>, Failure> {
    const BEGIN: &[u8] = b"-----BEGIN CERTIFICATE-----";
    let text = read(path)?;
    if !text.windows(BEGIN.len()).any(|part| part == BEGIN) {
        let text = format!("{} contains no certificate in PEM", path.display());
        return Err(Failure::usage(text));
    }
    Ok(text)
}

fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    crate::terminal::input::read_file(path)
        .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))
}
