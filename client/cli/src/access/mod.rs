//! `meridian access`: manages access control and explains permissions.
//!
//! ```text
//!   role, grant       roles and their permissions
//!   bind              assignment of roles to users, certificates, JWTs, groups and tokens
//!   user, token       users and API tokens
//!   policy, trust     accepted credentials, certificate domains and JWT issuers
//!   can, who, whoami  effective permissions
//!   explain-token     why a JWT is rejected
//!   export, apply     all rules as a file
//! ```

mod bind;
mod check;
mod departure;
mod explain_token;
mod file;
mod grant;
mod people;
mod policy;
mod preview;
mod role;
mod rules_file;
mod scope;
mod show;
mod token;
mod trust_file;
mod user;
mod who;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::access::{AccessChange, AccessHint, Subject};
use serde_json::{Value, json};

pub(crate) use self::file::RulesFile;
use super::failure::Failure;
use super::global_options::GlobalOptions;
use super::out::{Out, plain};

#[derive(Debug, Args)]
pub(super) struct Access {
    #[command(subcommand)]
    verb: Verb,
    /// Show who would gain and who would lose permissions, and change nothing
    #[arg(long, global = true)]
    dry_run: bool,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List, show, create, change and delete roles
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Role(role::Role),
    /// Add grants to a role, and remove them
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Grant(grant::Grant),
    /// List, add and remove assignments of roles
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Bind(bind::Bind),
    /// List, create, delete, disable and enable users; set passwords
    #[command(subcommand_required = true, arg_required_else_help = true)]
    User(user::User),
    /// Issue, list and revoke API tokens
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Token(token::Token),
    /// Show and change the security policy
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Policy(policy::Policy),
    /// Show and set the certificate domains and JWT issuers that the tenant trusts
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Trust(policy::Trust),
    /// Check and explain a permission; the exit code is 0 if it is granted, otherwise 1
    Can(check::Can),
    /// List the people, groups and tokens with a permission
    Who(who::Who),
    /// Show your identity and roles
    Whoami,
    /// Explain why a JWT is rejected, or show its groups and roles; the exit code is 0 if it is accepted, otherwise 1
    ExplainToken(explain_token::ExplainToken),
    /// Print roles, bindings, policy and trust as a JSON document
    Export,
    /// Set roles, bindings, policy and trust from a file; objects that the file does not name stay unchanged
    Apply(file::Apply),
}

impl Verb {
    /// The change that the command would make, if it changes permissions.
    async fn change(&self, client: &Client) -> Result<Option<AccessChange>, Failure> {
        match self {
            Self::Role(role) => role.change(client).await,
            Self::Grant(grant) => grant.change().map(Some),
            Self::Bind(bind) => Ok(bind.change()),
            Self::User(user) => Ok(user.change()),
            Self::Token(token) => Ok(token.change()),
            Self::Policy(_)
            | Self::Trust(_)
            | Self::Can(_)
            | Self::Who(_)
            | Self::Whoami
            | Self::ExplainToken(_)
            | Self::Export
            | Self::Apply(_) => Ok(None),
        }
    }
}

impl Access {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        if let Verb::Can(can) = &self.verb
            && !self.dry_run
        {
            return can.run(global, out).await;
        }
        let client = &global.client()?;
        if self.dry_run {
            let change = self.verb.change(client).await?;
            preview::run(client, out, change).await?;
            return Ok(ExitCode::SUCCESS);
        }

        match &self.verb {
            Verb::Role(role) => role.run(client, out).await?,
            Verb::Grant(grant) => grant.run(client, out).await?,
            Verb::Bind(bind) => bind.run(client, out).await?,
            Verb::User(user) => user.run(client, out).await?,
            Verb::Token(token) => token.run(client, out).await?,
            Verb::Policy(policy) => policy.run(client, out).await?,
            Verb::Trust(trust) => trust.run(client, out).await?,
            Verb::Can(_) => {}
            Verb::Who(who) => who.run(client, out).await?,
            Verb::Whoami => check::whoami(client, out).await?,
            Verb::ExplainToken(explain) => return explain.run(client, out).await,
            Verb::Export => file::export(client, out).await?,
            Verb::Apply(apply) => apply.run(client, out).await?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Reports a change: a sentence for people, or the revision as JSON.
fn report_change(out: &mut Out, revision: i64, what: impl AsRef<str>) -> Result<(), Failure> {
    out.done(&json!({"revision": revision}), what)
}

/// The same for a change that can give permissions.
fn report_with_hints(
    out: &mut Out,
    (revision, hints): &(i64, Vec<AccessHint>),
    what: impl AsRef<str>,
) -> Result<(), Failure> {
    out.done(&json!({"revision": revision, "hints": hints_json(hints)}), what)?;
    report_hints(hints);
    Ok(())
}

/// Also with `-o json`, because scripts rarely look for hints, and their logs have standard error.
fn report_hints(hints: &[AccessHint]) {
    for hint in hints {
        note!("meridian: note: {}", plain(&hint.text));
    }
}

/// In the form that the hints of a description have.
fn hints_json(hints: &[AccessHint]) -> Value {
    hints.iter().map(|hint| json!({"text": hint.text, "kind": hint.kind, "command": ""})).collect()
}

/// Parses a subject: `alice` is a user; all others begin with their kind.
fn parse_subject(text: &str) -> Result<Subject, String> {
    if text.starts_with("spiffe://") {
        return Ok(Subject::Certificate(text.into()));
    }
    let (kind, name) = text.split_once(':').unwrap_or(("user", text));
    if name.is_empty() {
        return Err("a name is missing".into());
    }
    let name = name.into();
    Ok(match kind {
        "user" => Subject::User(name),
        "certificate" | "cert" => Subject::Certificate(name),
        "jwt" => Subject::Jwt(name),
        "group" => Subject::Group(name),
        "token" => Subject::Token(name),
        other => {
            return Err(format!(
                "{other:?} is not a kind of subject; use user:, certificate:, jwt:, group: or token:"
            ));
        }
    })
}

/// What `whoami` and `explain-token` say if an issuer has left the groups out of a JWT.
const GROUPS_OMITTED: &str = "  groups are missing: the issuer has left them out of the JWT, as Entra ID does above 200. Their roles do \
                              not apply, and the denials of all groups do. Let the issuer send only the groups of this application. \
                              If its UserInfo endpoint has failed, sign in again";

/// The help text for subjects.
const SUBJECT_HELP: &str = "The subject: alice, user:alice, spiffe://domain/path, certificate:NAME, \
                            jwt:ISSUER|SUBJECT, group:ISSUER|GROUP or token:ID";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_alone_is_a_user() {
        let user = |name: &str| Ok(Subject::User(name.into()));
        assert_eq!(parse_subject("alice"), user("alice"));
        assert_eq!(parse_subject("user:a:b"), user("a:b"));
        let spiffe = "spiffe://example.org/a";
        assert_eq!(parse_subject(spiffe), Ok(Subject::Certificate(spiffe.into())));
        assert_eq!(parse_subject("cert:a.b"), Ok(Subject::Certificate("a.b".into())));
        assert_eq!(parse_subject("group:idp|x"), Ok(Subject::Group("idp|x".into())));
        for wrong in ["", "user:", "role:x"] {
            assert!(parse_subject(wrong).is_err(), "{wrong}");
        }
    }
}
