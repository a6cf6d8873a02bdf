//! Flags with secrets, for programs.
//!
//! ```text
//!   definitions with masks, shared by all callers     [`super::compiled`]
//!     + secrets that the caller may read              compiled once for all callers with the same permissions
//!     - flags with other secrets                      their evaluation is an error with the missing permission
//! ```
//!
//! A read of a secret is recorded when its value leaves this member, and not for flags that the program does not evaluate.

use std::collections::VecDeque;
use std::sync::Arc;

use meridian_documents::secrets::Secrets;
use meridian_documents::secrets::document::{VisibleSecrets, revealed_names};
use meridian_documents::secrets::flags::flag_of;
use meridian_documents::secrets::recipient::Recipient;
use meridian_domain::config::outcome::Outcome;
use meridian_domain::secret::SecretName;
use meridian_flagd::Flags;
use meridian_member::pipeline::Consistency;
use meridian_member::request::RequestContext;
use meridian_member::status::problem::Problem;
use tokio::sync::Mutex;

use super::compiled::{CompiledSets, SetName, has_same_value};

/// The maximum number of different permissions for which the flags of an application stay compiled.
const SETS_MAX: usize = 4;

/// Compiled flags with secrets, the last used ones first.
#[derive(Default)]
pub struct RevealedSets(Mutex<VecDeque<RevealedSet>>);

struct RevealedSet {
    outcome: Arc<Outcome>,
    visible: Arc<VisibleSecrets>,
    flags: Arc<Flags>,
}

/// The flags whose values a caller gets.
#[derive(Clone, Copy, Debug)]
pub enum Evaluated<'f> {
    All,
    One(&'f str),
    None,
    /// Those that are marked as public and have no secret. The caller learns nothing of the others.
    Public,
}

/// Flags for a program.
pub struct RevealedFlags {
    pub flags: Arc<Flags>,
    /// The secrets that the program gets with them. They must be recorded before.
    pub secrets: Vec<SecretName>,
}

impl Evaluated<'_> {
    /// Whether the caller gets secrets of a flag, or of a part that all flags share.
    fn contains(self, flag: Option<&str>) -> bool {
        match self {
            Self::All => true,
            Self::One(one) => flag.is_none_or(|flag| flag == one),
            Self::None | Self::Public => false,
        }
    }
}

impl CompiledSets {
    /// Returns the flags of an application for a program, if it may evaluate them.
    pub async fn get(
        &self,
        ctx: &RequestContext,
        name: &SetName,
        evaluated: Evaluated<'_>,
        consistency: Consistency,
    ) -> Result<Arc<Flags>, Problem> {
        let (flags, outcome) = self.masked(ctx, name, consistency).await?;
        let has_secrets = |outcome: &Arc<Outcome>| {
            let mut places = outcome.secrets().into_iter().flat_map(|secrets| secrets.places());
            places.any(|(pointer, _)| evaluated.contains(flag_of(pointer)))
        };
        if !outcome.as_ref().is_some_and(has_secrets) {
            return Ok(flags);
        }
        // Boxed, because the future of every evaluation would be larger otherwise.
        Box::pin(self.get_revealed(ctx, name, evaluated)).await
    }

    async fn get_revealed(
        &self,
        ctx: &RequestContext,
        name: &SetName,
        evaluated: Evaluated<'_>,
    ) -> Result<Arc<Flags>, Problem> {
        // Secrets are read from the newest data: the credential may have been replaced.
        let (flags, outcome) = self.masked(ctx, name, Consistency::Available).await?;
        let Some(outcome) = outcome else {
            return Ok(flags);
        };
        let revealed = self.reveal(ctx, name, flags, &outcome, evaluated).await?;
        let tenant = self.pipeline.known_tenant(ctx)?;
        self.pipeline.audit_revealed_secrets(&tenant, ctx, &revealed.secrets).await?;
        Ok(revealed.flags)
    }

    /// Puts the secrets that a program may read into its flags. `masked` has the flags without them.
    pub async fn reveal(
        &self,
        ctx: &RequestContext,
        name: &SetName,
        masked: Arc<Flags>,
        outcome: &Arc<Outcome>,
        evaluated: Evaluated<'_>,
    ) -> Result<RevealedFlags, Problem> {
        let (Some(secrets), Ok((value, _))) = (outcome.secrets(), outcome.value()) else {
            return Ok(RevealedFlags { flags: masked, secrets: vec![] });
        };
        let (environment, recipient) = (name.environment.as_ref(), Recipient::FlagEvaluation);
        let visible = Secrets::new(&self.pipeline)
            .visible_secrets(ctx, environment, secrets, recipient)
            .await?;
        let visible = visible.unwrap_or_default();
        let tenant = self.pipeline.known_tenant(ctx)?;
        let entry = self.entry((tenant.id(), name.clone()));
        let mut sets = entry.revealed.0.lock().await;
        let is_same =
            |set: &RevealedSet| set.visible == visible && has_same_value(&set.outcome, outcome);
        let known = sets.iter().position(is_same);
        let flags = match known.and_then(|at| sets.remove(at)) {
            Some(set) => set.flags,
            None => {
                let revealed = Secrets::new(&self.pipeline)
                    .reveal_unrecorded(&tenant, value, secrets, &visible, recipient);
                self.compile_value(tenant.id(), name, &revealed.await?.value)?
            }
        };
        sets.truncate(SETS_MAX - 1);
        let names = revealed_names(secrets, &visible, |place| evaluated.contains(flag_of(place)));
        let (outcome, kept) = (Arc::clone(outcome), Arc::clone(&flags));
        sets.push_front(RevealedSet { outcome, visible, flags: kept });
        Ok(RevealedFlags { flags, secrets: names })
    }
}
