// Runs docs/examples/hold.rs as a service. tests/e2e/lib/example_table.py describes the protocol.
mod hold;
use std::{env, fs, io, thread, time::Duration};

fn work(token: &str, lock: &fs::File) -> io::Result<()> {
    lock.sync_all()?;
    println!("begin {token}");
    let order = fs::read_to_string("control")?;
    thread::sleep(Duration::from_millis(1));
    println!("end {token}");
    match order.as_str() {
        "c" => panic!("the thread unwinds"),
        "l" => loop {
            lock.sync_all()?;
            thread::sleep(Duration::from_millis(10));
        },
        "f" => Err(io::ErrorKind::Other.into()),
        _ => Ok(()),
    }
}

fn main() {
    let number = |i| env::args().nth(i).unwrap().parse::<u32>().unwrap();
    let task = move || (0..number(2)).try_for_each(|_| hold::with_lock("job", work));
    let threads: Vec<_> = (0..number(1)).map(|_| thread::spawn(task)).collect();
    for thread in threads {
        if let Ok(Err(error)) = thread.join() {
            println!("error {error}");
        }
    }
    println!("idle");
    io::stdin().lines().next();
}
