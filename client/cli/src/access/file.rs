//! `meridian access export` and `apply`: all rules as a file, for version control.

use std::path::{Path, PathBuf};

use clap::Args;
use meridian_client::Client;
use meridian_client::access::{AccessHint, Assignment, AuthMethod, Issuer, Policy, Subject};
use serde_json::{Value, json};

use super::rules_file::{self, ParsedRules, Rules};
use super::{policy, report_hints, role, show, trust_file};
use crate::failure::Failure;
use crate::out::Out;

/// Applies a file of rules. Objects that the file does not name stay unchanged; roles and subjects that it names are
/// replaced completely. Applying a file twice changes nothing the second time.
#[derive(Debug, Args)]
pub(super) struct Apply {
    /// The file, in JSON or TOML; `-` is standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// Also remove the roles of groups, certificates and subjects of identity providers that the file does not name
    #[arg(long)]
    prune: bool,
}

impl Apply {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        // The whole file is validated before anything is sent.
        let folder = meridian_private_file::folder_of(&self.file);
        let wanted = rules_file::read::<Rules>(&self.file)?.read(folder)?;
        let named: Vec<Subject> =
            wanted.bindings.iter().map(|(subject, _)| subject.clone()).collect();
        let applied = RulesFile(wanted).apply(client).await?;
        let mut removed = vec![];
        if self.prune {
            // Users and tokens have commands of their own, which also end their credentials.
            for held in client.access_bindings().await? {
                if !named.contains(&held.subject)
                    && !matches!(held.subject, Subject::User(_) | Subject::Token(_))
                {
                    bind(client, &held.subject, &held.roles, &[]).await?;
                    removed.push(held.subject.to_string());
                }
            }
        }
        out.show(&json!({"applied": applied, "removed": removed}), |out| {
            for one in &removed {
                out.line(format!("{one}: removed"))?;
            }
            for one in applied {
                out.line(format!("{one}: applied"))?;
            }
            Ok(())
        })
    }
}

/// A valid file of rules.
pub(crate) struct RulesFile(ParsedRules);

impl RulesFile {
    /// Parses rules that a user with a password will apply.
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        let rules = rules_file::parse::<Rules>(text).and_then(|rules| rules.read(Path::new(".")));
        let rules = rules.map_err(|failure| failure.within("rules"))?;
        if let Some(form) = &rules.policy
            && !form.applied_to(Policy::default())?.proofs.accepts(AuthMethod::Password)
        {
            let failure = Failure::usage("rules: the policy must accept passwords");
            return Err(failure.hint("exclude them later, as a user of the identity provider"));
        }
        Ok(Self(rules))
    }

    /// The hosts from which members fetch the keys of the trusted issuers.
    pub(crate) fn jwt_key_hosts(&self) -> Vec<String> {
        let issuers = self.0.trust.iter().flat_map(|(trust, _)| &trust.issuers);
        let host = |issuer: &Issuer| {
            let url = if issuer.keys_url.is_empty() { &issuer.issuer } else { &issuer.keys_url };
            Some(url.parse::<http::Uri>().ok()?.host()?.to_owned())
        };
        issuers.filter(|issuer| issuer.keys.is_empty()).filter_map(host).collect()
    }

    /// Applies the rules. Returns the names of the objects.
    pub(crate) async fn apply(self, client: &Client) -> Result<Vec<String>, Failure> {
        let ParsedRules { roles, bindings, policy, trust } = self.0;
        let mut applied = vec![];
        for (role, grants) in &roles {
            let (_, hints) =
                client.access_role_put_with_hints(&role.name, &role.parents, grants).await?;
            report_hints(&hints);
            applied.push(format!("role {}", role.name));
        }
        let held = CurrentRoles::of(client, &bindings).await?;
        // Members reject the subjects of a new issuer until it is trusted. Others come first, because the trust may exclude the caller.
        let trusted = match &trust {
            Some(_) => Some(client.access_trust().await?),
            None => None,
        };
        let (later, first): (Vec<_>, Vec<_>) = bindings.into_iter().partition(|(subject, _)| {
            matches!(subject, Subject::Jwt(_) | Subject::Group(_))
                && trusted.as_ref().is_some_and(|old| old.issuer_of(subject.name()).is_none())
        });
        for (subject, roles) in &first {
            let mut hints = bind(client, subject, held.roles(subject), roles).await?;
            // They are about the trust that the file is going to replace.
            hints.retain(|hint| trust.is_none() || *hint.kind != *AccessHint::UNTRUSTED_SUBJECT);
            report_hints(&hints);
            applied.push(subject.to_string());
        }
        if let Some((trust, rules)) = &trust {
            client.access_trust_with_rules_set(trust, rules, false).await?;
            applied.push("trust".into());
        }
        for (subject, roles) in &later {
            report_hints(&bind(client, subject, held.roles(subject), roles).await?);
            applied.push(subject.to_string());
        }
        // The policy is last, because it may exclude the caller.
        if let Some(form) = policy {
            let policy = form.applied_to(client.access_policy().await?)?;
            client.access_policy_set(&policy).await?;
            applied.push("policy".into());
        }
        Ok(applied)
    }
}

/// The current roles of the subjects in the file.
struct CurrentRoles(Vec<(Subject, Vec<Assignment>)>);

impl CurrentRoles {
    async fn of(client: &Client, named: &[(Subject, Vec<Assignment>)]) -> Result<Self, Failure> {
        let any = |is: fn(&Subject) -> bool| named.iter().any(|(subject, _)| is(subject));
        let mut all = vec![];
        if any(|subject| matches!(subject, Subject::User(_))) {
            let users = client.access_users().await?.into_iter();
            all.extend(users.map(|user| (Subject::User(user.name), user.roles)));
        }
        if any(|subject| matches!(subject, Subject::Token(_))) {
            let tokens = client.access_tokens().await?.into_iter();
            all.extend(tokens.map(|token| (Subject::Token(token.id), token.roles)));
        }
        if any(|subject| !matches!(subject, Subject::User(_) | Subject::Token(_))) {
            let bindings = client.access_bindings().await?.into_iter();
            all.extend(bindings.map(|binding| (binding.subject, binding.roles)));
        }
        Ok(Self(all))
    }

    fn roles(&self, subject: &Subject) -> &[Assignment] {
        let found = self.0.iter().find(|(known, _)| known == subject);
        found.map_or(&[], |(_, roles)| roles)
    }
}

/// Adds missing assignments before it removes others, so that no subject is temporarily without permissions.
async fn bind(
    client: &Client,
    subject: &Subject,
    held: &[Assignment],
    wanted: &[Assignment],
) -> Result<Vec<AccessHint>, Failure> {
    let mut hints = vec![];
    for assignment in wanted.iter().filter(|one| !held.contains(one)) {
        hints.extend(client.access_bind_with_hints(subject, assignment).await?.1);
    }
    let is_removed = |old: &&Assignment| {
        let same = |new: &Assignment| new.role == old.role && new.scope == old.scope;
        !wanted.iter().any(same)
    };
    for old in held.iter().filter(is_removed) {
        client.access_unbind(subject, &old.role, Some(&old.scope)).await?;
    }
    Ok(hints)
}

/// Prints all rules in the format of `apply`. Passwords and tokens are not included.
pub(super) async fn export(client: &Client, out: &mut Out) -> Result<(), Failure> {
    let roles = client.access_roles().await?;
    let roles = roles.iter().filter(|role| role.shipped.is_none());
    let roles: Vec<Value> = roles.map(|shown| role::to_json(out, shown)).collect();
    let users = client.access_users().await?.into_iter();
    let mut all: Vec<(Subject, Vec<Assignment>)> =
        users.map(|user| (Subject::User(user.name), user.roles)).collect();
    let bindings = client.access_bindings().await?.into_iter();
    all.extend(bindings.map(|binding| (binding.subject, binding.roles)));
    all.retain(|(_, roles)| !roles.is_empty());
    let bindings: Vec<Value> = all
        .iter()
        .map(|(subject, roles)| {
            let roles: Vec<Value> =
                roles.iter().map(|held| show::assignment_json(out, held)).collect();
            json!({"subject": subject.to_string(), "roles": roles})
        })
        .collect();
    let document = json!({
        "roles": roles,
        "bindings": bindings,
        "policy": policy::to_json(out, &client.access_policy().await?),
        "trust": trust_file::to_json(&client.access_trust_with_rules().await?),
    });
    let text = serde_json::to_string_pretty(&document)
        .map_err(|error| Failure::general(format!("cannot write the rules: {error}")))?;
    out.line(text)?;
    Ok(())
}
