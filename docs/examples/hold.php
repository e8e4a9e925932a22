<?php
// Hold a lock while the work runs. The mount stops the work after a loss.
// The work receives the token and a check that throws after a loss. PHP reports errno only as text: the message ends
// with "Resource temporarily unavailable" if the lock stays busy, and with "timed out" in an outage.
function with_lock(string $name, callable $work): mixed
{
    $pid = getmypid();
    set_error_handler(fn($level, $message) => str_ends_with($message, 'Interrupted system call')
        ?: throw new RuntimeException("cannot lock $name: $message"));
    try {
        do {
            // Without "@", PHP leaks the result if a signal handler throws just as fopen returns.
            $lock = @fopen("/locks/.wait=30s/$name", 'r+e');
        } while (!$lock);
    } finally {
        restore_error_handler();
    }
    try {
        $lost = fn() => throw new RuntimeException("lost $name");
        return $work((int) fgets($lock) ?: $lost(), fn() => fsync($lock) ?: $lost());
    } finally {
        if (getmypid() === $pid) { // A forked child must neither keep nor release the lock.
            flock($lock, LOCK_UN);
        }
        fclose($lock);
    }
}
