//! Why the keys of the cluster are not available on a member.

use meridian_store::rejections;

rejections! {
    pub enum Locked {
        /// The member has no keyring.
        #[error("meridian: this member has no keys for secrets")]
        Off => Precondition "KEYS_OFF",
            "start all members with one common key file: --encryption-key-file FILE. `openssl rand -hex 32` prints the content \
             of a new one";
        /// The member does not know the slots of the cluster yet.
        #[error("meridian: the keys for secrets are not ready yet")]
        Starting => Precondition "KEYS_STARTING",
            "try again in a moment; if it persists, `meridian keys status` shows the reason";
        /// Secrets would be lost with the key file or the key service.
        #[error("meridian: in production mode, secrets need a second slot that works offline")]
        NotRecoverable => Precondition "KEYS_NOT_RECOVERABLE",
            "add a passphrase with `meridian keys slot add passphrase`, or shares with `meridian keys slot add shamir`";
        /// No secret of this member opens a slot of the cluster.
        #[error("meridian: the key file or key service of this member opens none of the slots of the cluster")]
        NoSlot => Precondition "KEYS_LOCKED",
            "open them with `meridian keys unseal` on this member, or start it with the --encryption-key-file or \
             --encryption-kms-socket of the others. A key service must still have the key of the slot: `meridian status` shows its \
             answer. If all keys of the cluster are lost, begin with new ones: `meridian keys reset`";
    }
}
