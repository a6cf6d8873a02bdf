//! The options for credentials: a user name with a password, or a token.
//!
//! Each option is also an environment variable. Options override variables, so `--user` works in a shell in which
//! `MERIDIAN_TOKEN` is set. Passwords and tokens can be in files, which long-running commands read again
//! ([`Credentials::read_login_again`], [`Credentials::token_file`]).

use std::path::PathBuf;
use std::sync::OnceLock;

use clap::{Arg, Args, Command};
use meridian_client::Login;
use serde::{Deserialize, Serialize};

use crate::failure::Failure;
use crate::password::{self, Secret};

/// The id of `--token-file`. Not its name, because an import has an option of the same name for another server.
const TOKEN_FILE: &str = "api_token_file";

#[derive(Clone, Debug, Default, Args, Serialize, Deserialize)]
pub(crate) struct Credentials {
    /// Log in as this user. The password comes from --password-file, --password or the terminal; NAME:PASSWORD works as
    /// in etcdctl
    #[arg(long, global = true, env = "MERIDIAN_USER", value_name = "NAME")]
    #[arg(hide_env_values = true)]
    user: Option<Secret>,

    /// File with the password of --user; - is standard input
    #[arg(long, global = true, env = "MERIDIAN_PASSWORD_FILE", value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// Password of --user. Other users of this host can see it: prefer --password-file or the variable
    #[arg(long, global = true, env = "MERIDIAN_PASSWORD", value_name = "TEXT")]
    #[arg(hide_env_values = true)]
    password: Option<Secret>,

    /// API token, JWT or session, instead of a user name and a password. Other users of this host can see it: prefer --token-file
    /// or the variable
    #[arg(long, global = true, env = "MERIDIAN_TOKEN", value_name = "TEXT")]
    #[arg(hide_env_values = true)]
    token: Option<Secret>,

    /// File with the API token, JWT or session; - is standard input
    #[arg(long = "token-file", id = TOKEN_FILE, global = true, env = "MERIDIAN_TOKEN_FILE")]
    #[arg(value_name = "FILE")]
    token_file: Option<PathBuf>,

    /// The user with the password, after it was read. Cached so that the user enters it only once.
    #[arg(skip)]
    #[serde(skip)]
    login: OnceLock<Option<Login>>,

    /// The token that was read first from its file.
    #[arg(skip)]
    #[serde(skip)]
    first_token: OnceLock<Secret>,
}

impl Credentials {
    /// The user to log in as, with the password; none without `--user`. The password is requested only once.
    pub(crate) fn login(&self) -> Result<Option<Login>, Failure> {
        if let Some(known) = self.login.get() {
            return Ok(known.clone());
        }
        let found = self.find_login()?;
        Ok(self.login.get_or_init(|| found).clone())
    }

    /// Whether an option or a variable names credentials.
    pub(crate) fn is_given(&self) -> bool {
        let files = [&self.password_file, &self.token_file];
        [&self.user, &self.password, &self.token].iter().any(|one| one.is_some())
            || files.iter().any(|file| file.is_some())
    }

    /// The token, if one is set.
    pub(crate) fn token(&self) -> Result<Option<String>, Failure> {
        match (self.token_file_in_use(), &self.token) {
            (Some(file), _) => {
                if let Some(known) = self.first_token.get().filter(|_| password::is_read_once(file))
                {
                    return Ok(Some(known.text().to_owned()));
                }
                let token = password::read_file_of("token", file)?;
                self.first_token.get_or_init(|| token.clone().into());
                Ok(Some(token))
            }
            (None, token) => Ok(token.as_ref().map(|token| token.text().to_owned())),
        }
    }

    /// The file with the token, which a client follows. None if there is no file.
    pub(crate) fn token_file(&self) -> Option<PathBuf> {
        self.token_file_in_use().filter(|file| !password::is_read_once(file)).cloned()
    }

    /// Reads the password again if it is in a file. `None` if it is not, or if there is no user.
    pub(crate) fn read_login_again(&self) -> Result<Option<Login>, Failure> {
        let Some(Login { user, .. }) = self.login()? else {
            return Ok(None);
        };
        let file = self.password_file_in_use().filter(|file| !password::is_read_once(file));
        let password = file.map(|file| password::read_file(file)).transpose()?;
        Ok(password.map(|password| Login { user, password }))
    }

    /// The credentials in use, for a process that has neither the variables nor the open files of this one.
    pub(crate) fn for_other_process(&self) -> Result<Self, Failure> {
        let shared = |file: Option<&PathBuf>| file.filter(|it| !password::is_own_file(it)).cloned();
        if let Some(Login { user, password }) = self.login()? {
            let password_file = shared(self.password_file_in_use());
            let password = password_file.is_none().then(|| password.into());
            return Ok(Self {
                user: Some(user.into()),
                password,
                password_file,
                ..Self::default()
            });
        }

        let token_file = shared(self.token_file_in_use());
        let token = if token_file.is_none() { self.token()?.map(Secret::from) } else { None };
        Ok(Self { token, token_file, ..Self::default() })
    }

    /// Allows a password without a user, for a user that will be created.
    pub(crate) fn allow_missing_user(&self) {
        if self.user.is_none() {
            self.login.get_or_init(|| None);
        }
    }

    /// The password for a user that will be created: the one from the options if they are for this user, or else a new
    /// one from the terminal or standard input.
    pub(crate) fn new_password(&self, user: &str) -> Result<String, Failure> {
        let known = match self.login()? {
            Some(login) if login.user == user => Some(login.password),
            Some(_) => None,
            None => self.configured_password()?,
        };
        match known {
            Some(password) => Ok(password),
            None => password::prompt_new(&format!("the password for {user}")),
        }
    }

    /// Applies the options before the command that are not repeated after it.
    pub(crate) fn apply_leading_options(&mut self, before: Self, is_given: impl Fn(&str) -> bool) {
        for (id, value, inherited) in [
            ("user", &mut self.user, before.user),
            ("password", &mut self.password, before.password),
            ("token", &mut self.token, before.token),
        ] {
            if is_given(id) {
                *value = inherited;
            }
        }
        if is_given("password_file") {
            self.password_file = before.password_file;
        }
        if is_given(TOKEN_FILE) {
            self.token_file = before.token_file;
        }
    }

    fn find_login(&self) -> Result<Option<Login>, Failure> {
        let has_password_option = self.has_password_option() || self.has_password_file_option();
        let Some(user) = self.user.as_ref().map(Secret::text) else {
            if has_password_option {
                return Err(Failure::usage("a password is set, but no user")
                    .hint("set the user with --user"));
            }
            return Ok(None);
        };
        let has_user_option = !equals_variable("MERIDIAN_USER", user);
        if self.token.is_some() || self.token_file.is_some() {
            let has_token_option = self.has_token_option() || self.has_token_file_option();
            match (has_user_option, has_token_option) {
                (true, false) => {}
                (false, true) => return Ok(None),
                _ => {
                    return Err(Failure::usage("both a user and a token are set")
                        .hint("use either --user (MERIDIAN_USER), or --token (MERIDIAN_TOKEN) and --token-file \
                               (MERIDIAN_TOKEN_FILE)"));
                }
            }
        }
        let login = |user: &str, password: String| {
            let user = user.to_owned();
            Ok(Some(Login { user, password }))
        };
        let parts = user.split_once(':');
        if let Some((user, password)) = parts
            && has_user_option
            && !has_password_option
        {
            return login(user, password.to_owned());
        }
        match (self.configured_password()?, parts) {
            (Some(password), _) => login(user, password),
            (None, Some((user, password))) => login(user, password.to_owned()),
            (None, None) => login(user, password::prompt(&format!("the password of {user}"))?),
        }
    }

    /// The password from an option or a variable.
    fn configured_password(&self) -> Result<Option<String>, Failure> {
        match (self.password_file_in_use(), &self.password) {
            (Some(file), _) => password::read_file(file).map(Some),
            (None, password) => Ok(password.as_ref().map(|password| password.text().to_owned())),
        }
    }

    /// The file with the password, unless the password itself is set.
    fn password_file_in_use(&self) -> Option<&PathBuf> {
        let file_first = self.has_password_file_option() && !self.has_password_option();
        self.password_file.as_ref().filter(|_| file_first || self.password.is_none())
    }

    /// The file with the token, unless the token itself is set.
    fn token_file_in_use(&self) -> Option<&PathBuf> {
        let file_first = self.has_token_file_option() && !self.has_token_option();
        self.token_file.as_ref().filter(|_| file_first || self.token.is_none())
    }

    fn has_token_option(&self) -> bool {
        let token = self.token.as_ref();
        token.is_some_and(|token| !equals_variable("MERIDIAN_TOKEN", token.text()))
    }

    fn has_token_file_option(&self) -> bool {
        is_option(self.token_file.as_ref(), "MERIDIAN_TOKEN_FILE")
    }

    fn has_password_option(&self) -> bool {
        let password = self.password.as_ref();
        password.is_some_and(|password| !equals_variable("MERIDIAN_PASSWORD", password.text()))
    }

    fn has_password_file_option(&self) -> bool {
        is_option(self.password_file.as_ref(), "MERIDIAN_PASSWORD_FILE")
    }
}

/// Adds `--token-file` to the import that has an option of the same name for another server, under another name.
pub(crate) fn add_token_file_option(command: Command) -> Command {
    let arg = Arg::new(TOKEN_FILE)
        .long("meridian-token-file")
        .global(true)
        .env("MERIDIAN_TOKEN_FILE")
        .value_name("FILE")
        .value_parser(clap::value_parser!(PathBuf))
        .help("File with the API token, JWT or session for Meridian");
    command.mut_subcommand("secret", |secret| {
        secret.mut_subcommand("import", |import| import.mut_subcommand("vault", |it| it.arg(arg)))
    })
}

/// Whether a path is from an option and not from the environment variable.
fn is_option(path: Option<&PathBuf>, variable: &str) -> bool {
    path.is_some_and(|path| std::env::var_os(variable).is_none_or(|text| *path != *text))
}

/// Whether a value equals an environment variable, and so was not set as an option.
fn equals_variable(variable: &str, value: &str) -> bool {
    std::env::var(variable).is_ok_and(|text| text == value)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use clap::FromArgMatches as _;

    use super::*;

    fn parse(arguments: &[&str]) -> Credentials {
        let command = Credentials::augment_args(Command::new("test").no_binary_name(true));
        Credentials::from_arg_matches(&command.get_matches_from(arguments)).unwrap()
    }

    #[test]
    fn a_password_in_a_file_is_read_again() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("secret");
        let path = file.to_str().unwrap();
        let token = parse(&["--token-file", path]);
        let login = parse(&["--user", "ann", "--password-file", path]);
        for content in ["first", "second"] {
            std::fs::write(&file, format!("{content}\n")).unwrap();
            assert_eq!(token.token().unwrap().unwrap(), content);
            assert_eq!(token.read_login_again().unwrap(), None, "the client follows the file");
            let found = login.read_login_again().unwrap().unwrap();
            assert_eq!((&*found.user, &*found.password), ("ann", content));
        }
        std::fs::remove_file(&file).unwrap();
        assert!(login.read_login_again().is_err());
    }

    #[test]
    fn other_credentials_are_not_read_again() {
        for arguments in [
            &[][..],
            &["--token", "t"],
            &["--user", "ann", "--password", "p"],
            &["--user", "ann:p"],
        ] {
            assert_eq!(parse(arguments).read_login_again().unwrap(), None, "{arguments:?}");
        }
    }
}
