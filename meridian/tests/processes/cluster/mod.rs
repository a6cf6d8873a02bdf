//! Clusters of real processes, tested with etcdctl if it is installed, and over gRPC.

mod admission;
mod alerts;
mod compaction;
mod connections;
mod ctl;
mod cut_off;
mod elections;
mod fairness;
mod founding;
mod health;
mod joining;
mod kill_switch;
mod leadership;
mod live_instances;
mod local_reads;
mod login;
pub mod members;
mod membership;
mod metrics;
mod placement;
mod rollouts;
mod snapshots;
mod socket;
mod space;
mod systemd;
mod traces;
mod whole_changes;
