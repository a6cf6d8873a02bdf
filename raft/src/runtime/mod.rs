//! The runtime of this crate's tasks: tokio, or the simulator.
//!
//! With the feature `simulation`, tasks belong to a simulated host, blocking work is a step of the simulation, sockets
//! belong to the simulated network, and random numbers come from the seed. Production builds do not have this feature:
//! these names are then only aliases for tokio's and rand's own.

#[cfg(feature = "simulation")]
mod simulated;

#[cfg(not(feature = "simulation"))]
mod system {
    pub use openraft::TokioRuntime as Runtime;
    pub use rand::{random, random_range};
    pub use std::collections::HashMap;
    pub use tokio::net::{TcpListener, TcpStream};
    pub use tokio::spawn;
    pub use tokio::sync::watch;
    pub use tokio::task::spawn_blocking;

    /// Finds the addresses of `host:port`.
    pub async fn resolve(authority: &str) -> std::io::Result<Vec<std::net::SocketAddr>> {
        tokio::net::lookup_host(authority).await.map(Iterator::collect)
    }

    /// Connects to the first of the addresses that accepts. Begins with another one for each number.
    pub async fn connect(
        addresses: &[std::net::SocketAddr],
        number: usize,
    ) -> std::io::Result<TcpStream> {
        let mut addresses = addresses.to_vec();
        let first = number % addresses.len().max(1);
        addresses.rotate_left(first);
        TcpStream::connect(&*addresses).await
    }

    /// The time since the start of the machine, including the time during which it was suspended.
    pub fn uptime() -> std::time::Duration {
        #[cfg(target_os = "linux")]
        let clock = rustix::time::ClockId::Boottime;
        // On macOS, this clock continues during sleep.
        #[cfg(not(target_os = "linux"))]
        let clock = rustix::time::ClockId::Monotonic;
        let now = rustix::time::clock_gettime(clock);
        std::time::Duration::new(
            u64::try_from(now.tv_sec).unwrap_or(0),
            u32::try_from(now.tv_nsec).unwrap_or(0),
        )
    }
}

#[cfg(not(feature = "simulation"))]
pub use self::system::{
    HashMap, Runtime, TcpListener, TcpStream, connect, random, random_range, resolve, spawn,
    spawn_blocking, uptime, watch,
};

#[cfg(feature = "simulation")]
pub use self::simulated::{
    HashMap, Runtime, TcpListener, TcpStream, connect, random, random_range, resolve, spawn,
    spawn_blocking, uptime, watch,
};
