<?php
namespace App;

use DateTimeInterface;
use Illuminate\Console\Scheduling\{Event, SchedulingMutex};
use RuntimeException;

// Implements Laravel's onOneServer(). A small file per task records the latest minute that a host has claimed.
final class HoldfastSchedulingMutex implements SchedulingMutex
{
    public function __construct(private string $directory) {}

    public function create(Event $event, DateTimeInterface $time): bool
    {
        $name = sha1($event->mutexName());
        $fail = fn() => throw new RuntimeException("cannot claim a run in $this->directory; check the mount");
        $lock = fopen("$this->directory/.wait=30s/$name.claim", 'r+e') ?: $fail();
        try {
            if ($this->exists($event, $time)) {
                return false;
            }
            file_put_contents("$this->directory/$name.minute", intdiv($time->getTimestamp(), 60)) ?: $fail();
            return fsync($lock) ?: $fail(); // Fails if the lock was lost.
        } finally {
            fclose($lock);
        }
    }

    public function exists(Event $event, DateTimeInterface $time): bool
    {
        // Mode c+ creates a missing file. file_exists() could mistake an outage for a task that has never run.
        $path = "$this->directory/" . sha1($event->mutexName()) . '.minute';
        $file = fopen($path, 'c+e');
        if (!$file || ($minute = fread($file, 20)) === false) {
            throw new RuntimeException("cannot read $path; check the mount");
        }
        return (int) $minute >= intdiv($time->getTimestamp(), 60);
    }
}
