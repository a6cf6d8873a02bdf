//! The write with which an operator records that this cluster replaces a lost one; see [`meridian_core::epoch`].

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Required};
use meridian_core::rejection::Rejection;
use meridian_core::rejections;
use meridian_core::requirement::on_cluster;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

/// Activates this cluster, and records that it replaces another one, whose members then stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplaceCluster {
    /// The id of this cluster.
    pub own: u64,
    /// The id of the lost cluster.
    pub lost: u64,
}

rejections! {
    /// Why a cluster cannot replace another one.
    pub enum ReplacementRejection {
        /// The request names this cluster.
        #[error("meridian: {id:x} is the id of this cluster")]
        OwnCluster { id: u64 } => Invalid "REPLACES_ITSELF",
            "name the lost cluster: its id is in the file `identity` of its data directories, and `meridian snapshot status` and \
             `meridian recover plan` show it";
        /// This cluster was not restored or recovered.
        #[error("meridian: this cluster was not restored or recovered, so it replaces no other one")]
        NotRestored => Precondition "NOT_RESTORED", "connect to a member of the new cluster";
        /// The data is from the time before the lost cluster had the secret that proves a replacement.
        #[error(
            "meridian: members of the lost cluster cannot recognise this one, because its data is from the time before all of them had \
             started"
        )]
        NoSecret => Precondition "NO_SECRET_OF_LOST_CLUSTER",
            "stop the members of the lost cluster yourself and remove them from the endpoints of clients, then use \
             `meridian recover activate` without --replaces";
    }
}

impl FeatureWrite for ReplaceCluster {
    fn describe(&self) -> Description {
        Description::new(format!("replace the lost cluster {:x}", self.lost))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_cluster(Verb::ClusterMaintain))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        if self.lost == self.own {
            return Err(ReplacementRejection::OwnCluster { id: self.own }.into());
        }
        let epoch = call.view.cluster().epoch();
        if epoch.number == 0 {
            return Err(ReplacementRejection::NotRestored.into());
        }
        if !call.view.cluster().has_secret_of_its_data() {
            return Err(ReplacementRejection::NoSecret.into());
        }
        Ok(epoch.replacement(self.lost))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
