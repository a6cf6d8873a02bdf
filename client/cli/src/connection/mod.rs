//! How a command reaches a cluster and proves who its user is.

pub(crate) mod credentials;
pub(crate) mod near;
pub(crate) mod older_members;
pub(crate) mod one_cluster;
pub(crate) mod sdk_variables;
pub(crate) mod stored_login;
