//! The test bed: hosts and regions in network namespaces, with links that delay, limit and lose
//! packets.
//!
//! ```text
//!   host --veth--> region --TUN--> link: cut? loss? queue, rate, delay --TUN--> region --> host
//!                    '-----veth-----> observer (this process) <-----veth----------'
//! ```
//!
//! TCP runs from end to end, so handshakes, slow start and retransmissions cost what they do in
//! production. A proxy would hide them. Within a region, the kernel carries the packets. The
//! observer reaches every host without delay, also during a cut, and forwards nothing.
//!
//! All of it exists only inside the [`sandbox`], which needs root.

pub mod command;
mod layout;
mod link;
mod namespaces;
pub mod sandbox;
mod switch;

use std::io;
use std::sync::Arc;

pub use self::layout::{Region, domain_name};
pub use self::link::Quality;
pub use self::namespaces::command_prefix;
use self::switch::Switch;

/// Why the test bed could not be created or changed.
#[derive(Debug, thiserror::Error)]
pub enum BedError {
    #[error("the test bed needs root, because it creates network namespaces and TUN devices")]
    NotRoot,
    #[error("this process is not inside a test bed; see `chaos network up --help`")]
    Outside,
    #[error("cannot {0}: {1}")]
    Io(&'static str, #[source] io::Error),
    #[error("cannot create the network: {0}")]
    Setup(String),
    #[error("a network has up to {0} regions of up to {0} hosts")]
    TooLarge(usize),
    #[error("the name {0:?} is already in use")]
    DuplicateName(String),
    #[error("there is no region {name:?}; the regions are {known}")]
    UnknownRegion { name: String, known: String },
    /// The answer of the process that runs the network.
    #[error("{0}")]
    Refused(String),
}

/// The network of a sandbox. It lasts as long as this process.
pub struct Network {
    regions: Vec<String>,
    switch: Arc<Switch>,
}

impl Network {
    /// Creates the regions, with a link of this quality between each two.
    ///
    /// `congestion_control` names an algorithm of TCP; without it, that of the machine is used.
    pub fn create(
        regions: &[Region],
        quality: Quality,
        congestion_control: Option<&str>,
    ) -> Result<Self, BedError> {
        // Anywhere else, this would change the network of the machine.
        if !sandbox::is_inside() {
            return Err(BedError::Outside);
        }
        layout::check(regions)?;

        let devices = namespaces::create(regions, congestion_control)?;
        let regions = regions.iter().map(|region| region.name.clone()).collect();
        Ok(Self { regions, switch: Switch::start(devices, quality) })
    }

    /// Sets the quality of the link between two regions, or of all links of one.
    pub fn set_quality(
        &self,
        region: &str,
        other: Option<&str>,
        quality: Quality,
    ) -> Result<(), BedError> {
        self.change(region, other, |link| link.quality = quality)
    }

    /// Cuts or heals the link between two regions, or all links of one.
    pub fn set_cut(&self, region: &str, other: Option<&str>, is_cut: bool) -> Result<(), BedError> {
        self.change(region, other, |link| link.is_cut = is_cut)
    }

    fn change(
        &self,
        region: &str,
        other: Option<&str>,
        change: impl Fn(&mut link::Link),
    ) -> Result<(), BedError> {
        let one = self.number(region)?;
        let only = other.map(|other| self.number(other)).transpose()?;

        for other in (0..self.regions.len()).filter(|at| only.is_none_or(|only| only == *at)) {
            self.switch.change(one, other, &change);
            self.switch.change(other, one, &change);
        }
        Ok(())
    }

    fn number(&self, name: &str) -> Result<usize, BedError> {
        self.regions.iter().position(|region| region == name).ok_or_else(|| {
            BedError::UnknownRegion { name: name.into(), known: self.regions.join(", ") }
        })
    }
}
