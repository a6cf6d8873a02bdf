//! Fault injection: tests a cluster while faults occur.
//!
//! Clients send requests to the cluster and record the responses. Meanwhile, faults are injected, which are chosen from
//! a seed. After the run, the recorded history is checked for violated invariants.
//!
//! The cluster is either simulated or consists of real processes. `simulation` contains the simulator, and `simulate`
//! builds and starts it. In the simulator, the same seed always gives the same run. The rest of this page describes
//! runs with real processes:
//!
//! ```text
//!   seed --> scenario --> fault (processes, network, disks, clocks, certificates) --> cluster (members)
//!                                                                                       ^
//!            workload (registers, leases, watchers) --requests--------------------------'
//!                |
//!                '--responses--> history --> invariant (one per file) --> verdict
//! ```
//!
//! Here, a seed always gives the same faults, but the timing of processes and of the network differs. Therefore a seed
//! that failed will probably, but not certainly, fail again. A run in which too little happened, for example no
//! election, is *invalid*, not passed.
//!
//! Deliberately absent outside of the simulator: knowledge of Meridian's internals. All clients use etcd's API, so that
//! the same run can test etcd as a control. etcd must pass.

pub mod bed;
pub mod cluster;
pub mod fault;
pub mod history;
pub mod invariant;
pub mod load;
pub mod pause;
pub mod run;
pub mod scenario;
pub mod simulate;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod workload;
