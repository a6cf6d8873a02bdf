//! The values of the option `--output`.

/// A format of standard output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum OutputFormat {
    /// A table, for people
    Table,
    /// JSON, for scripts
    #[value(alias = "jsonl")]
    Json,
    /// Plain lines, as etcdctl prints them
    Simple,
}
