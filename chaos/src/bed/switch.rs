//! Carries packets between the TUN devices of the regions.
//!
//! One thread reads each device, and one delivers for each direction of a link. Blocking calls
//! keep this cheap without optimisation. Packets are never reordered.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use tappers::Tun;

use super::layout;
use super::link::{Link, Quality};

/// The MTU of the devices.
const PACKET_BYTES_MAX: usize = 1_500;
/// Packets on their way in one direction, enough for 1 Gbit/s at 250 ms. Further ones are dropped.
const PACKETS_MAX: usize = 1 << 15;
/// Waking up for each packet of a busy link would cost more than delivering it.
const SLEEP_MIN: Duration = Duration::from_micros(500);

struct Packet {
    arrival: Instant,
    bytes: Vec<u8>,
}

struct Direction {
    link: Mutex<Link>,
    in_flight: SyncSender<Packet>,
}

pub(super) struct Switch {
    /// By the numbers of the sending and the receiving region.
    directions: BTreeMap<(usize, usize), Direction>,
}

impl Switch {
    pub fn start(devices: Vec<Tun>, quality: Quality) -> Arc<Self> {
        let devices: Vec<_> = devices.into_iter().map(Arc::new).collect();
        let mut directions = BTreeMap::new();
        for (to, device) in devices.iter().enumerate() {
            for from in (0..devices.len()).filter(|from| *from != to) {
                let (in_flight, packets) = sync_channel(PACKETS_MAX);
                let link = Mutex::new(Link::new(quality, rand::random(), Instant::now()));
                directions.insert((from, to), Direction { link, in_flight });

                let device = Arc::clone(device);
                thread::spawn(move || deliver(&packets, &device));
            }
        }

        let switch = Arc::new(Self { directions });
        for (from, device) in devices.into_iter().enumerate() {
            let switch = Arc::clone(&switch);
            thread::spawn(move || switch.receive(from, &device));
        }
        switch
    }

    pub fn change(&self, from: usize, to: usize, change: impl Fn(&mut Link)) {
        if let Some(direction) = self.directions.get(&(from, to))
            && let Ok(mut link) = direction.link.lock()
        {
            change(&mut link);
        }
    }

    fn receive(&self, from: usize, device: &Tun) {
        let mut buffer = [0; PACKET_BYTES_MAX];
        loop {
            match device.recv(&mut buffer) {
                Ok(length) => self.route(from, buffer.get(..length).unwrap_or_default()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return eprintln!("region {from} can send no more packets: {error}"),
            }
        }
    }

    fn route(&self, from: usize, packet: &[u8]) {
        if let Some(to) = layout::destination(packet)
            && let Some(direction) = self.directions.get(&(from, to))
            && let Ok(mut link) = direction.link.lock()
            && let Some(arrival) = link.send(packet.len(), Instant::now())
        {
            let _ = direction.in_flight.try_send(Packet { arrival, bytes: packet.to_vec() });
        }
    }
}

fn deliver(packets: &Receiver<Packet>, device: &Tun) {
    for packet in packets {
        if let Some(time) = packet.arrival.checked_duration_since(Instant::now()) {
            thread::sleep(time.max(SLEEP_MIN));
        }
        // A packet that the kernel refuses is lost, as on any network.
        let _ = device.send(&packet.bytes);
    }
}
