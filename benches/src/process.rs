//! Memory, CPU time and task switches of a process, according to the kernel, and the processors that it uses.

use crate::error::BenchError;

/// Resident memory, in bytes.
pub fn rss_bytes(pid: u32) -> Result<u64, BenchError> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))
        .and_then(|rest| rest.split_whitespace().next())
        .and_then(|n| n.parse::<u64>().ok())
        .ok_or_else(|| BenchError::new(format!("no VmRSS of process {pid}")))?;
    Ok(kib * 1024)
}

/// Resident memory without the pages of the program file, whose size depends on the build, in bytes.
pub fn data_bytes(pid: u32) -> Result<u64, BenchError> {
    let program = std::fs::read_link(format!("/proc/{pid}/exe"))?.display().to_string();
    let (mut kib, mut is_program) = (0, false);
    for line in std::fs::read_to_string(format!("/proc/{pid}/smaps"))?.lines() {
        // Each mapping has a line with its path, and then lines of the form `Name: 4 kB`.
        let mut words = line.split_whitespace();
        match words.next() {
            Some("Rss:") if !is_program => {
                kib += words.next().and_then(|n| n.parse::<u64>().ok()).unwrap_or(0);
            }
            Some(word) if !word.ends_with(':') => is_program = line.ends_with(&program),
            _ => {}
        }
    }
    Ok(kib * 1024)
}

/// The user and system time used so far, in microseconds (the kernel counts in ticks of 10 ms).
pub fn cpu_us(pid: u32) -> Result<u64, BenchError> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The name in parentheses may contain spaces, so the fields are counted from the last parenthesis.
    let after = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let fields: Vec<&str> = after.split_whitespace().collect();
    let ticks = |i: usize| fields.get(i).and_then(|n| n.parse::<u64>().ok());
    match (ticks(11), ticks(12)) {
        (Some(user), Some(system)) => Ok((user + system) * 10_000),
        _ => Err(BenchError::new(format!("no CPU time of process {pid}"))),
    }
}

/// How often the threads of a process were switched so far. Threads that have ended are not counted.
pub fn switches(pid: u32) -> Result<u64, BenchError> {
    let mut sum = 0;
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread may end at any time.
        let status = std::fs::read_to_string(thread?.path().join("status")).unwrap_or_default();
        let counts = status.lines().filter(|line| line.contains("ctxt_switches:"));
        let numbers = counts.filter_map(|line| line.split_whitespace().last()?.parse::<u64>().ok());
        sum += numbers.sum::<u64>();
    }
    Ok(sum)
}

/// The numbers of the first two processors that this process may use.
pub fn two_processors() -> Result<[usize; 2], BenchError> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    // The list has the form `0-3,8`; the ends of its ranges are enough.
    let mut numbers = list.unwrap_or_default().trim().split([',', '-']).flat_map(str::parse);
    let two = numbers.next().zip(numbers.next());
    two.map(Into::into).ok_or_else(|| BenchError::new("this row needs two processors"))
}

/// Lets the current thread run only on one processor.
pub fn bind_thread(processor: usize) -> Result<(), BenchError> {
    let thread = std::fs::read_link("/proc/thread-self")?;
    let mut taskset = std::process::Command::new("taskset");
    taskset.args(["-pc", &processor.to_string()]).arg(thread.file_name().unwrap_or_default());
    if !taskset.output()?.status.success() {
        return Err(BenchError::new(format!("taskset cannot use processor {processor}")));
    }
    Ok(())
}
