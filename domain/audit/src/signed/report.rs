//! The signed text about a compliance report.

use meridian_core::hex::hex;

use crate::sha256::sha256;

/// The line that names the file.
pub fn sum_line(report: &[u8]) -> String {
    format!("report: sha256 {}", hex(sha256(&[report])))
}

/// Whether a signed text is about a report, whatever its content.
pub fn is_about_report(text: &str) -> bool {
    let mut lines = text.lines();
    let origin = lines.next().unwrap_or_default();
    let is_origin = origin.starts_with("meridian/") && origin.ends_with("/compliance");
    is_origin && lines.next().is_some_and(|line| line.starts_with("report: sha256 "))
}

/// Whether a signed text is about this report.
pub fn is_about(text: &str, report: &[u8]) -> bool {
    is_about_report(text) && text.lines().nth(1) == Some(&sum_line(report))
}

/// The key in a signed text. It proves only that the report is not damaged: a forger can use a key of their own.
pub fn key(text: &str) -> Option<&str> {
    text.lines().find_map(|line| line.strip_prefix("key: "))
}
