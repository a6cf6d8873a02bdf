//! The audit trees: one per tenant, and one of the cluster.

use meridian_storage::audit::Trail;
use meridian_storage::store::Store;
use meridian_store::audit::checkpoint::Checkpoint;
use meridian_store::audit::continuation::Continuation;
use meridian_store::name::TenantId;

/// A tree at one point in time.
#[derive(Clone, Debug)]
pub struct Tree {
    /// The tenant. [`TenantId::SYSTEM`] is the cluster.
    pub tenant: TenantId,
    /// The tenant name. Empty for the cluster.
    pub name: String,
    pub trail: Trail,
}

/// Returns all trees. The tree of the cluster is the first.
pub fn all(store: &Store) -> Vec<Tree> {
    let mut trees = vec![cluster(store)];
    trees.extend(store.tenants().into_iter().map(|tenant| Tree {
        tenant: tenant.id(),
        name: tenant.record().name.to_string(),
        trail: tenant.audit(),
    }));
    trees
}

/// Returns the tree of the cluster.
pub fn cluster(store: &Store) -> Tree {
    Tree { tenant: TenantId::SYSTEM, name: String::new(), trail: store.audit() }
}

/// The origin line in the checkpoints of a tree.
pub fn origin(cluster: u64, tenant: TenantId) -> String {
    if tenant == TenantId::SYSTEM {
        format!("meridian/{cluster:x}/cluster")
    } else {
        format!("meridian/{cluster:x}/tenant/{}", tenant.0)
    }
}

/// The tree that a trail continues, if its last checkpoint is that of another cluster.
pub fn earlier_tree(cluster: u64, tenant: TenantId, trail: &Trail) -> Option<Continuation> {
    let note = trail.checkpoint()?.note;
    let (checkpoint, _) = Checkpoint::parse(std::str::from_utf8(&note).ok()?)?;
    let Checkpoint { origin: earlier, size, .. } = checkpoint;
    (earlier != origin(cluster, tenant)).then_some(Continuation { origin: earlier, size })
}
