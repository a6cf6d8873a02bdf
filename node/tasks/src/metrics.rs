//! The macro that defines the metrics of the server, and the metrics of the placement controller.

use prometheus::{IntCounterVec, IntGauge, register_int_counter_vec, register_int_gauge};

/// Defines a metric in the default registry: a public one with documentation, or one with any visibility. Registering a
/// name twice is a bug.
#[macro_export]
macro_rules! metric {
    ($name:ident: $kind:ty = $register:ident!($($arg:expr),+ $(,)?), $doc:literal) => {
        #[doc = $doc]
        pub static $name: std::sync::LazyLock<$kind> =
            $crate::metric!($register!($($arg),+));
    };
    ($vis:vis $name:ident: $kind:ty = $register:ident!($($arg:expr),+ $(,)?)) => {
        $vis static $name: std::sync::LazyLock<$kind> =
            $crate::metric!($register!($($arg),+));
    };
    ($register:ident!($($arg:expr),+)) => {
        std::sync::LazyLock::new(|| {
            #[allow(clippy::expect_used, reason = "every name is registered once")]
            $register!($($arg),+).expect("unique metric name")
        })
    };
}

metric!(
    PLACEMENT_UNMET: IntGauge = register_int_gauge!(
        "meridian_placement_unmet",
        "On the leader: whether a region has fewer answering members than the placement policy says."
    ),
    "Whether the placement policy is not met."
);
metric!(
    PLACEMENT_LEADER_OUTSIDE: IntGauge = register_int_gauge!(
        "meridian_placement_leader_outside",
        "On the leader: whether it is outside the most preferred region of the placement policy."
    ),
    "Whether the leader is outside its preferred region."
);
metric!(
    PLACEMENT_STEPS: IntCounterVec = register_int_counter_vec!(
        "meridian_placement_steps_total",
        "Steps of the placement controller on this member, by outcome.",
        &["outcome"]
    ),
    "Steps of the placement controller."
);
