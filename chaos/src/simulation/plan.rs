//! The plan of a run, derived from its seed: the number of members, their sizes and timeouts, the link quality, and the
//! frequency of each fault.

use std::time::Duration;

use meridian_simulated::network::LinkQuality;
use meridian_simulated::random::SeededRng;

use super::disk::FlushDuration;

/// Size limits of the members. They are small, so that segments, snapshots and compactions are frequent in a short run.
#[derive(Clone, Copy, Debug)]
pub struct Sizes {
    /// The size of a segment of the log.
    pub segment_bytes: u32,
    /// The maximum size of one write to the log.
    pub batch_bytes: usize,
    /// The size of the cache of the newest log entries.
    pub tail_bytes: usize,
    /// The disk space that must remain free.
    pub reserve_bytes: u64,
    /// The growth of the log after which a snapshot is created.
    pub snapshot_log_bytes: u64,
    /// The number of log entries that are kept after a snapshot.
    pub entries_kept: u64,
    /// The smallest size of a file of the history.
    pub history_segment_bytes: u64,
}

/// The parameters of one run.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    /// The number of initial members.
    pub members: usize,
    /// The number of members that join as learners at the beginning.
    pub learners: usize,
    /// The number of clients that use single registers.
    pub clients: usize,
    /// The number of clients that use transactions.
    pub transaction_clients: usize,
    /// Whether the initial members start with an old program, which supports only the first level of record formats. Restarts
    /// replace it, one member at a time.
    pub old_programs: bool,
    /// Whether the first tenant has an audit trail.
    pub audited: bool,
    /// The maximum clock drift of a member in either direction, in parts per million.
    pub drift_ppm: u64,
    /// The interval of the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// The time without contact to the leader after which a member starts an election, in milliseconds.
    pub election_ms: u64,
    /// Whether the leader moves to another address after the faults.
    pub moves_leader: bool,
    /// Whether the cluster is lost at the end and restored from a backup.
    pub restores_backup: bool,
    /// The number of client operations that must be answered.
    pub operations: u64,
    /// The maximum pause of a client between two operations.
    pub think_time: Duration,
    /// The duration of the phase with faults.
    pub fault_phase: Duration,
    pub sizes: Sizes,
    /// The duration of a flush of the log on a disk without faults.
    pub flush_duration: FlushDuration,
    /// The default quality of all links.
    pub link_quality: LinkQuality,
    /// The number of regions in which the members are. Within a region, links have a low latency.
    pub regions: u64,
    /// Whether the cluster has a placement policy.
    pub has_placement: bool,
    /// The mean time between two faults.
    pub fault_interval: Duration,
    pub fault_weights: FaultWeights,
}

/// The relative frequency of each kind of fault. Zero disables it.
#[derive(Clone, Copy, Debug)]
pub struct FaultWeights {
    /// The process of a member is killed.
    pub kill: u64,
    /// The power of a member fails.
    pub power_loss: u64,
    /// The power of a member fails during a series of disk operations.
    pub power_loss_during_writes: u64,
    /// The power of all members fails.
    pub power_loss_of_all: u64,
    /// A member is paused.
    pub pause: u64,
    /// A member is paused and its clock stops, like that of a suspended virtual machine.
    pub suspend: u64,
    /// The power of all members fails, and that of one member again after it has voted.
    pub power_loss_after_vote: u64,
    /// A member is isolated until the others have purged log entries that it needs.
    pub isolation_until_purge: u64,
    /// Links are cut.
    pub partition: u64,
    /// All links become slow and lose, duplicate and reorder messages.
    pub degraded_network: u64,
    /// One link delays all data for a while, and then delivers it at once.
    pub delayed_link: u64,
    /// The flushes of a disk are slow.
    pub slow_disk: u64,
    /// A disk operation returns an error.
    pub disk_error: u64,
    /// A disk read returns data from another offset.
    pub misdirected_read: u64,
    /// A disk is full.
    pub full_disk: u64,
    /// Stored data of a stopped member is corrupted. If the member detects this, it is replaced.
    pub corruption: u64,
    /// A member returns with its old id and an empty disk. The others must reject it, and it is replaced.
    pub wiped_disk: u64,
    /// Whether a run may begin with the copy of a disk.
    pub copies: bool,
    /// The leader transfers its leadership.
    pub leadership_transfer: u64,
    /// A member creates a snapshot.
    pub snapshot: u64,
    /// The history of a tenant is compacted.
    pub compaction: u64,
    /// A member is added, promoted or removed.
    pub membership_change: u64,
    /// The wall clock of a member jumps.
    pub clock_jump: u64,
}

/// The network distance between the members, with suitable timeouts.
struct Distance {
    /// The minimum and maximum latency in one direction, in microseconds; `None` if the members are close to each
    /// other.
    latency_us: Option<(u64, u64)>,
    heartbeat_ms: u64,
    election_ms: u64,
}

impl Distance {
    /// In one of four runs the members are far apart. Up to a round trip of 100 ms the default timeouts must be
    /// sufficient. Above that, the timeouts follow etcd's tuning guide: the heartbeat interval is one round trip, and
    /// the election timeout is ten heartbeat intervals.
    fn of(rng: &mut SeededRng) -> Self {
        if rng.below(4) > 0 {
            return Self { latency_us: None, heartbeat_ms: 100, election_ms: 500 };
        }
        let round_trip_ms = *rng.one_of(&[5, 30, 60, 100, 200]).unwrap_or(&60);
        let tuned = if round_trip_ms > 100 { round_trip_ms } else { 50 };
        Self {
            latency_us: Some((round_trip_ms * 480, round_trip_ms * 500)),
            heartbeat_ms: tuned,
            election_ms: 10 * tuned,
        }
    }
}

impl Sizes {
    fn of(rng: &mut SeededRng) -> Self {
        Self {
            segment_bytes: *rng
                .one_of(&[16 * 1024, 32 * 1024, 64 * 1024, 256 * 1024])
                .unwrap_or(&65_536),
            batch_bytes: *rng.one_of(&[512, 4096, 65_536]).unwrap_or(&4096),
            tail_bytes: *rng.one_of(&[1024, 16 * 1024, 256 * 1024]).unwrap_or(&16_384),
            reserve_bytes: 64 * 1024,
            snapshot_log_bytes: *rng.one_of(&[8 * 1024, 32 * 1024, 128 * 1024]).unwrap_or(&32_768),
            entries_kept: *rng.one_of(&[1, 10, 100, 1000]).unwrap_or(&100),
            history_segment_bytes: *rng.one_of(&[8 * 1024, 4 << 20]).unwrap_or(&8192),
        }
    }
}

impl FaultWeights {
    /// In each run some kinds of faults are disabled, because the effects of the others are then easier to find.
    fn of(rng: &mut SeededRng) -> Self {
        let mut weight = |usual: u64| if rng.below(4) == 0 { 0 } else { usual };
        Self {
            kill: weight(10),
            power_loss: weight(12),
            power_loss_during_writes: weight(8),
            power_loss_of_all: weight(7),
            pause: weight(6),
            partition: weight(14),
            degraded_network: weight(6),
            delayed_link: weight(4),
            slow_disk: weight(6),
            disk_error: weight(4),
            misdirected_read: weight(2),
            full_disk: weight(2),
            corruption: weight(2),
            wiped_disk: weight(2),
            copies: true,
            leadership_transfer: weight(6),
            snapshot: weight(6),
            compaction: weight(8),
            membership_change: weight(8),
            clock_jump: weight(3),
            suspend: weight(12),
            power_loss_after_vote: weight(5),
            isolation_until_purge: weight(5),
        }
    }
}

impl Plan {
    /// Derives the plan from a seed. The order of the random numbers must not change, because kept seeds would give other runs.
    pub fn of(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed ^ 0x6d65_7269_6469_616e);
        let members = *rng.one_of(&[3, 3, 3, 3, 5, 5, 7]).unwrap_or(&3);
        let sizes = Sizes::of(&mut rng);
        let near_us = *rng
            .one_of(&[(50, 300), (200, 2_000), (1_000, 20_000), (100, 60_000)])
            .unwrap_or(&(200, 2_000));
        // These values have their own random numbers, so that the rest of the plan does not depend on them.
        let mut independent_rng = SeededRng::new(seed ^ 0x6469_7374_616e_6365);
        let distance = Distance::of(&mut independent_rng);
        let latency_us = distance.latency_us.unwrap_or(near_us);
        let choose = |rng: &mut SeededRng, values: &[u64]| *rng.one_of(values).unwrap_or(&0);
        let link_quality = LinkQuality {
            latency_us,
            lost: choose(&mut rng, &[0, 0, 1_000, 10_000, 50_000]),
            duplicated: choose(&mut rng, &[0, 0, 1_000, 50_000]),
            reordered: choose(&mut rng, &[0, 0, 10_000, 100_000]),
            ..LinkQuality::default()
        };
        let (min_us, max_us) = *rng
            .one_of(&[(200, 2_000), (200, 2_000), (1_000, 20_000), (5_000, 80_000)])
            .unwrap_or(&(200, 2_000));
        let flush_duration = FlushDuration { min_us, max_us };
        // Latency, slow disks and lost messages slow down each client. More clients compensate for this.
        let extra_clients = (latency_us.1 + max_us) / 10_000 + link_quality.lost / 4_000;
        let fault_weights = FaultWeights::of(&mut rng);
        let mut plan = Self {
            seed,
            members,
            learners: rng.below(2) as usize,
            clients: (4 + rng.below(5) + extra_clients) as usize,
            transaction_clients: 2 + rng.below(2) as usize,
            old_programs: rng.below(2) == 0,
            audited: rng.below(2) == 0,
            drift_ppm: choose(&mut rng, &[0, 500, 50_000]),
            heartbeat_ms: distance.heartbeat_ms,
            election_ms: distance.election_ms,
            moves_leader: independent_rng.below(2) == 0,
            restores_backup: independent_rng.below(3) == 0,
            operations: 1_020 + rng.below(100),
            think_time: Duration::from_millis(10 + rng.below(60)),
            fault_phase: Duration::from_secs(52),
            sizes,
            flush_duration,
            link_quality,
            regions: if distance.latency_us.is_some() { 3 } else { 1 },
            has_placement: distance.latency_us.is_some() && independent_rng.below(2) == 0,
            fault_interval: Duration::from_millis(300 + rng.below(2_500)),
            fault_weights,
        };
        if plan.has_placement {
            plan.leave_votes_to_the_controller();
        }
        plan
    }

    /// Disables everything that changes the number of voters, except the placement controller, which gets a spare member.
    fn leave_votes_to_the_controller(&mut self) {
        self.learners = self.learners.max(1);
        self.restores_backup = false;
        self.fault_weights = FaultWeights {
            membership_change: 0,
            // Members that lost data are removed and replaced.
            corruption: 0,
            misdirected_read: 0,
            wiped_disk: 0,
            copies: false,
            ..self.fault_weights
        };
    }
}
