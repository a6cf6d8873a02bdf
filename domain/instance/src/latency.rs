//! Clients and members count requests by minute, in the same classes of latency.

/// The upper ends of the classes of latency, in milliseconds. Slower requests are in the class after the last one.
pub const CLASSES_MS: [u64; 32] = [
    1, 2, 5, 10, 15, 20, 30, 50, 75, 100, 150, 200, 250, 300, 400, 500, 750, 1_000, 1_500, 2_000,
    3_000, 5_000, 7_500, 10_000, 15_000, 30_000, 60_000, 120_000, 300_000, 900_000, 3_600_000,
    86_400_000,
];

/// The maximum number of minutes that are reported late: a day.
pub const MINUTES_MAX: usize = 24 * 60;

/// The class of a latency.
pub fn class_of(latency_ms: u64) -> u8 {
    CLASSES_MS.partition_point(|upper| *upper < latency_ms) as u8
}
