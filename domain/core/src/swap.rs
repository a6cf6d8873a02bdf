//! Why the swap of two tenants, or the restore that precedes it, can be rejected.
//!
//! The content of the tenants moves, the tenants themselves do not: each keeps its number,
//! revisions, access rules, tokens, quota and audit trail. So clients stay connected, and see the
//! swap as ordinary changes.

use crate::limits::{TENANT_SWAP_BYTES_MAX, TENANT_SWAP_COMPARED_MAX, TENANT_SWAP_KEYS_MAX};
use crate::name::TenantName;
use crate::rejections;

rejections! {
    /// Why two tenants cannot be swapped.
    pub enum SwapRejection {
        #[error("meridian: tenant \"{name}\" cannot be swapped with itself")]
        SameTenant { name: TenantName } => Invalid "TENANT_SWAP_SAME";
        /// The members would need too long to write the differences, and other tenants would wait.
        #[error(
            "meridian: the swap would delay other tenants: the limit for one step is {} different keys, {} MiB and {} compared \
             keys",
            TENANT_SWAP_KEYS_MAX,
            TENANT_SWAP_BYTES_MAX >> 20,
            TENANT_SWAP_COMPARED_MAX
        )]
        TooLarge => LimitReached "TENANT_SWAP_TOO_LARGE",
            "`meridian tenant swap` swaps the keys in parts, after the configuration. If the configuration is too large, let \
             clients use the other tenant by its name";
        /// A swap of only a part would bring a raw key and a binding together that do not match.
        #[error("meridian: key {key} of tenant {tenant} violates schema {schema}, to which tenant {other} binds it")]
        InvalidKey { key: String, tenant: TenantName, schema: String, other: TenantName } => Precondition "TENANT_SWAP_INVALID_KEY",
            "correct or delete the key, or swap it together with the configuration";
        #[error("meridian: the swap of the tenants {name} and {other} is not finished")]
        Unfinished { name: TenantName, other: TenantName, options: String } => Precondition "TENANT_SWAP_UNFINISHED",
            "finish it first with `meridian tenant swap {name} {other}{options}`; if that is refused, its error says what to change";
        #[error("meridian: the restore of tenant {name} is not finished")]
        Incomplete { name: TenantName } => Precondition "TENANT_INCOMPLETE",
            "wait for `meridian tenant restore`, or repeat it if it was interrupted";
        /// Only a restore that has created the tenant may write its rows.
        #[error("meridian: this restore has not created the tenant {name}, or is finished")]
        NotRestoring { name: TenantName } => Precondition "TENANT_NOT_RESTORING",
            "`meridian tenant restore` writes only into a new tenant, and only once at a time";
        #[error("meridian: row {number} of the request is not a valid row of a restored tenant")]
        InvalidRow { number: usize } => Invalid "TENANT_ROW_INVALID",
            "the backup may be of a newer version than the member";
    }
}
