//! Ports for the programs that tests start.
//!
//! A port that the system chooses is free only while its socket is open: before the program listens, or between two of its starts, another
//! test can get the same one. So these ports are below the range from which the system chooses, and each is given out once.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU32, Ordering};

const FIRST: u32 = 12_000;
const COUNT: u32 = 12_000;

/// A port on the loopback address that no other test of this process gets.
pub fn free() -> u16 {
    consecutive(1)
}

/// The first of `count` such ports, as `meridian dev` needs them.
pub fn consecutive(count: u16) -> u16 {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    // Two runs at the same time begin far from each other.
    let start = std::process::id() % COUNT * 997;
    let next =
        || (FIRST + (start + TAKEN.fetch_add(count.into(), Ordering::Relaxed)) % COUNT) as u16;
    let mut candidates = std::iter::repeat_with(next).take(COUNT as usize);
    let is_free =
        |port| u32::from(port) < FIRST + COUNT && TcpListener::bind(("127.0.0.1", port)).is_ok();
    candidates.find(|first| (*first..first + count).all(is_free)).expect("a free port")
}

/// A URL with such a port.
pub fn url(scheme: &str) -> String {
    format!("{scheme}://127.0.0.1:{}", free())
}
