//! `meridian access grant`: adds and removes grants of a role.

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::access::{AccessChange, Effect, GrantSpec, Verb as AccessVerb, Verbs};
use meridian_domain::shell;

use super::scope::{ConditionArgs, ScopeArgs};
use super::{report_change, report_with_hints};
use crate::failure::Failure;
use crate::out::Out;

#[derive(Debug, Args)]
pub(super) struct Grant {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "made once, by the command line")]
enum Verb {
    /// Allow a role to use verbs on a scope, or deny it with --deny
    Add {
        /// The role
        role: String,
        /// The verbs, separated by commas: list, read, write, delete, watch, policy.write and so on
        #[arg(value_delimiter = ',', value_parser = parse_verb, required = true)]
        verbs: Vec<AccessVerb>,
        #[command(flatten)]
        scope: ScopeArgs,
        /// Deny instead of allow; a denial always wins
        #[arg(long)]
        deny: bool,
        #[command(flatten)]
        conditions: ConditionArgs,
    },
    /// Remove a grant from a role
    Remove {
        /// The role, or the grant as `meridian access role show` prints it: ROLE#NUMBER
        role: String,
        /// Number of the grant, which `meridian access role show` prints after `#`
        number: Option<u32>,
    },
}

/// Parses a verb.
pub(super) fn parse_verb(text: &str) -> Result<AccessVerb, String> {
    AccessVerb::named(text).ok_or_else(|| {
        let names: Vec<&str> = AccessVerb::ALL.iter().map(|verb| verb.name()).collect();
        format!("unknown verb; the verbs are {}", names.join(", "))
    })
}

impl Grant {
    /// The change that the command makes.
    pub(super) fn change(&self) -> Result<AccessChange, Failure> {
        match &self.verb {
            Verb::Add { role, verbs, scope, deny, conditions } => {
                let scope = scope.scope().ok_or_else(|| {
                    Failure::usage("a scope is required").hint(
                        "use --path, --key, --prefix, --range, --glob, --whole-tenant or --cluster",
                    )
                })?;
                if scope.regions().is_empty() {
                    return Err(Failure::usage("the range holds no key")
                        .hint("END must come after FIRST in the order of bytes"));
                }
                let granted = GrantSpec {
                    effect: if *deny { Effect::Deny } else { Effect::Allow },
                    verbs: Verbs::of(verbs),
                    scope,
                    conditions: conditions.conditions(),
                };
                let role = role.as_str().into();
                Ok(AccessChange::Grant { role, granted })
            }
            Verb::Remove { role, number } => {
                let (role, number) = match (number, role.rsplit_once('#')) {
                    (Some(number), _) => (role.as_str(), Some(*number)),
                    (None, Some((role, number))) => (role, number.parse().ok()),
                    (None, None) => (role.as_str(), None),
                };
                let number = number.ok_or_else(|| {
                    Failure::usage("the number of the grant is missing").hint(format!(
                        "`meridian access role show {}` prints it after #",
                        shell::quote(role)
                    ))
                })?;
                let role = role.into();
                Ok(AccessChange::Revoke { role, number })
            }
        }
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match self.change()? {
            AccessChange::Grant { role, granted } => {
                let message = format!(
                    "{role} {} {} on {}",
                    match granted.effect {
                        Effect::Allow => "may",
                        Effect::Deny => "is denied",
                    },
                    granted.verbs.to_string().replace(',', ", "),
                    granted.scope
                );
                let changed = client.access_grant_add_with_hints(&role, granted).await?;
                report_with_hints(out, &changed, message)
            }
            AccessChange::Revoke { role, number } => {
                let revision = client.access_grant_remove(&role, number).await?;
                report_change(out, revision, format!("grant {role}#{number} removed"))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_is_named_as_it_is_printed() {
        let removed = |role: &str, number| {
            let role = role.to_owned();
            let verb = Verb::Remove { role, number };
            match (Grant { verb }).change() {
                Ok(AccessChange::Revoke { role, number }) => Some((role.to_string(), number)),
                _ => None,
            }
        };
        let expected = Some(("shop".to_owned(), 2));
        assert_eq!(removed("shop", Some(2)), expected);
        assert_eq!(removed("shop#2", None), expected);
        assert_eq!(removed("shop", None), None);
        assert_eq!(removed("shop#x", None), None);
    }
}
