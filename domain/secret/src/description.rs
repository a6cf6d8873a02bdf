//! The writes of this feature in words, for the audit trail.

use meridian_access::description::{Describe, Description};
use meridian_configuration::secret::detection::DetectionMode;

use crate::destroyed_keys::{DestroyKeys, PurgeKeys, RestoreKeys};
use crate::history::RewriteHistory;
use crate::masks::{MaskedValues, SetMask};
use crate::restore::RestoreSecrets;
use crate::tokens::{ResealToken, StoreTokens};
use crate::write::{KeysChange, SecretOperation, SecretWrite, SetDetection, TenantKeysWrite};

impl Describe for SecretWrite {
    fn describe(&self) -> Description {
        let what = match &self.operation {
            SecretOperation::Put { .. } => "set".into(),
            SecretOperation::Stage { .. } => "stage a new version of".into(),
            SecretOperation::Promote { number } => format!("promote version {number} of"),
            SecretOperation::Discard { number } => format!("discard version {number} of"),
            SecretOperation::Rollback { number } => format!("roll back to version {number} of"),
            SecretOperation::ExpirePrevious => "expire the previous version of".into(),
            SecretOperation::Reseal { .. } => "change the encryption of".into(),
            SecretOperation::Delete => "delete".into(),
            SecretOperation::Restore => "restore".into(),
            SecretOperation::Destroy => "destroy".into(),
            SecretOperation::Purge { .. } => "purge".into(),
        };
        Description::new(format!("{what} the secret {}", self.name))
    }
}

impl Describe for TenantKeysWrite {
    fn describe(&self) -> Description {
        let verb = match self.change {
            KeysChange::Create => "create",
            KeysChange::Rotate => "rotate",
            KeysChange::Slots => "change the slots of",
            KeysChange::Destroy => "destroy",
        };
        Description::new(format!("{verb} the keys of the tenant"))
    }
}

impl Describe for SetDetection {
    fn describe(&self) -> Description {
        let mode = self.mode.map_or("the inherited mode", DetectionMode::name);
        Description::new(format!("set the detection of credentials to {mode}"))
            .within(self.environment.as_ref())
    }
}

impl Describe for DestroyKeys {
    fn describe(&self) -> Description {
        let how = if self.permanently { " permanently" } else { "" };
        Description::new(format!("destroy the keys of the tenant{how}"))
    }
}

impl Describe for RestoreKeys {
    fn describe(&self) -> Description {
        Description::new("restore the destroyed keys of the tenant")
    }
}

impl Describe for PurgeKeys {
    fn describe(&self) -> Description {
        Description::new("purge the destroyed keys of the tenant")
    }
}

impl Describe for RewriteHistory {
    fn describe(&self) -> Description {
        let Self { secret, .. } = self;
        Description::new(format!("remove the value of the secret {secret} from the history"))
    }
}

impl Describe for SetMask {
    fn describe(&self) -> Description {
        let of = match self.of {
            MaskedValues::Secret => "the secret",
            MaskedValues::Tokens => "the tokens of",
        };
        Description::new(format!("set the mask of {of} {} to {}", self.name, self.mask))
    }
}

impl Describe for RestoreSecrets {
    fn describe(&self) -> Description {
        Description::new("restore secrets from a backup")
    }
}

impl Describe for StoreTokens {
    fn describe(&self) -> Description {
        Description::new(format!("create tokens of {}: {}", self.name, self.tokens.len()))
    }
}

impl Describe for ResealToken {
    fn describe(&self) -> Description {
        Description::new(format!("change the encryption of a token of {}", self.stored.name))
    }
}
