//! Recovery from damaged and deleted files, with real processes.

mod archive;
mod archived;
mod audit_parts;
mod backups;
mod certificates;
mod copies;
mod disks;
mod exchange;
mod in_place;
mod large_tenant;
mod log;
mod lost_safeguards;
pub mod processes;
mod random_damage;
mod recovered;
mod restored;
mod revoked;
mod role;
mod state;
