// Hold a lease while processing the lines of standard input.
// Usage: rustc --edition 2021 lease.rs && ./lease PATH SECONDS NOTE
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::process::exit;

fn work(mut lease: File, seconds: &str, note: &str) -> io::Result<()> {
    writeln!(lease, "{note}")?;
    writeln!(lease, "renew {seconds}s")?;
    for item in io::stdin().lines() {
        writeln!(lease, "renew")?;
        println!("processed {}", item?);
    }
    writeln!(lease, "release")
}

fn main() -> io::Result<()> {
    let args: Vec<String> = std::env::args().collect();
    let (path, seconds, note) = (&args[1], &args[2], &args[3]);
    let lease = match File::options().write(true).create_new(true).open(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            // The read fails if the holder has just released the lease.
            let report = fs::read_to_string(path).unwrap_or_default();
            for owner in report.lines().filter_map(|l| l.strip_prefix("owner=")) {
                println!("held by {owner}");
            }
            exit(75);
        }
        result => result?,
    };
    if let Err(error) = work(lease, seconds, note) {
        eprintln!("lost {path}: {error}");
        exit(79);
    }
    Ok(())
}
