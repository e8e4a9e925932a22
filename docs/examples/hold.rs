// Hold a lock while the work runs. The mount stops the work after a loss.
use std::fs::File;
use std::io::{self, Read};

/// The error's kind is `WouldBlock` if the lock stays busy, and `TimedOut` in an outage.
/// In the work, `sync_all` on the file fails after a loss.
pub fn with_lock<T>(name: &str, work: impl FnOnce(&str, &File) -> io::Result<T>) -> io::Result<T> {
    let path = format!("/locks/.wait=30s/{name}");
    let mut lock = File::options().read(true).write(true).open(path)?;
    let mut token = String::new();
    lock.read_to_string(&mut token)?;
    work(token.trim_end(), &lock)
}
