//! Options for the region and zone of long-running commands, so that they use near members.

use clap::Args;
use meridian_client::Locality;

#[derive(Debug, Args)]
pub(crate) struct NearOptions {
    /// Region of this machine; members in this region are preferred
    #[arg(long, env = "MERIDIAN_REGION", value_name = "NAME", default_value = "")]
    near_region: String,
    /// Zone of this machine within --near-region
    #[arg(long, env = "MERIDIAN_ZONE", value_name = "NAME", default_value = "")]
    near_zone: String,
}

impl NearOptions {
    /// Where the command runs; `None` without a region: the client then spreads its requests over all members.
    pub(crate) fn locality(&self) -> Option<Locality> {
        Locality::from_names(&self.near_region, &self.near_zone)
    }
}
