//! Generates the messages that members store and send to each other. It reads only their files, so
//! that a change of the API does not compile the log and Raft again.

use std::error::Error;

/// Below `proto/schema`. A file that these import must be listed, too.
const FILES: [&str; 7] = [
    "etcd/mvcc.proto",
    "peer.proto",
    "record/answer.proto",
    "record/audit.proto",
    "record/proposal.proto",
    "record/tenant.proto",
    "record/txn.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    for file in FILES {
        println!("cargo:rerun-if-changed=../schema/{file}");
    }
    prost_build::Config::new().bytes(["."]).compile_fds(protox::compile(FILES, ["../schema"])?)?;
    Ok(())
}
