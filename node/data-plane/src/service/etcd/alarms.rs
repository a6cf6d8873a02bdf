//! The alarms that etcd's clients, health checks and metrics see.

use meridian_member::pipeline::Pipeline;
use meridian_store::command::AlarmKind;
use meridian_store::view::ClusterView;

/// The alarms of the cluster, and `NOSPACE` for each member with a full disk. That one ends by itself.
pub fn all_alarms(pipeline: &Pipeline) -> Vec<(u64, AlarmKind)> {
    let mut alarms = pipeline.store.cluster().alarms();
    for member in pipeline.replica.status().full_disks {
        let alarm = (member, AlarmKind::NoSpace);
        if !alarms.contains(&alarm) {
            alarms.push(alarm);
        }
    }
    alarms
}

/// etcd's name of an alarm.
pub fn alarm_name(kind: AlarmKind) -> &'static str {
    match kind {
        AlarmKind::NoSpace => "NOSPACE",
        AlarmKind::Corrupt => "CORRUPT",
    }
}
