<?php
namespace App;

use Illuminate\Console\Events\{ScheduledTaskFailed, ScheduledTaskFinished};
use Illuminate\Console\Scheduling\{CallbackEvent, Event, EventMutex};
use Illuminate\Container\Container;
use RuntimeException;

// Implements Laravel's withoutOverlapping() with a lock that is released when the task finishes or is killed.
// A task's processes inherit the lock's descriptor, so they keep the lock if they outlive the scheduler.
final class HoldfastEventMutex implements EventMutex
{
    /** @var array<int, resource> The descriptors that this process has opened, by the object ID of the task. */
    private array $locks = [];

    // Each application needs its own directory, because Laravel identifies a task only by its command or name.
    public function __construct(private string $directory)
    {
        // For a background task, these events mean that its command has started or could not start.
        // Closing the scheduler's descriptor now prevents later tasks from inheriting the lock.
        Container::getInstance()->make('events')->listen(
            [ScheduledTaskFinished::class, ScheduledTaskFailed::class],
            fn(ScheduledTaskFinished|ScheduledTaskFailed $notice) => $this->close($notice->task));
    }

    public function create(Event $event): bool
    {
        $failure = "cannot lock {$event->getSummaryForDisplay()}";
        // In the foreground, sudo waits for the command and keeps the lock. In the background, it exits immediately.
        if ($event->user && $event->runInBackground && !$event instanceof CallbackEvent) {
            throw new RuntimeException("$failure: user() runs sudo, which does not pass the lock to a background "
                . "command; remove runInBackground(), or remove user() and run the scheduler as $event->user");
        }
        // PHP reports errno only as text. Laravel's own error handler would hide that text from error_get_last().
        set_error_handler(fn($level, $message) => str_ends_with($message, 'Resource temporarily unavailable')
            ?: throw new RuntimeException("$failure: $message; check the mount"));
        try {
            $lock = fopen("$this->directory/.wait=0/{$this->name($event)}", 'r+');
        } finally {
            restore_error_handler();
        }
        if (!$lock) {
            return false;
        }
        $this->locks[spl_object_id($event)] = $lock;
        $event->exitCode = null; // forget() must not see the previous run of a task that repeats within a minute.
        // Laravel 13's signal handler would call forget() while the task still runs. The lock needs no such cleanup.
        if (property_exists($event, 'releaseOnTerminationSignals')) {
            $event->releaseOnTerminationSignals = false;
        }
        return true;
    }

    public function exists(Event $event): bool
    {
        return file_exists("$this->directory/{$this->name($event)}");
    }

    public function forget(Event $event): void
    {
        // LOCK_UN releases the lock for all copies of the descriptor, such as that of a daemon that the task started.
        // Without an exit code, the command may still be running, so it keeps the lock until it exits.
        if ($event->exitCode !== null && $lock = $this->locks[spl_object_id($event)] ?? $this->inherited($event)) {
            flock($lock, LOCK_UN);
        }
        $this->close($event);
    }

    private function close(Event $event): void
    {
        if ($lock = $this->locks[spl_object_id($event)] ?? null) {
            unset($this->locks[spl_object_id($event)]);
            fclose($lock);
        }
    }

    /** @return resource|false The descriptor that schedule:finish inherits when it runs after a background command. */
    private function inherited(Event $event)
    {
        $path = realpath($this->directory) . "/.wait=0/{$this->name($event)}";
        foreach (glob('/proc/self/fd/*') ?: [] as $link) {
            if (str_starts_with((string) @readlink($link), $path)) { // Linux can append " (deleted)".
                return fopen('php://fd/' . basename($link), 'r+');
            }
        }
        return false;
    }

    private function name(Event $event): string
    {
        return sha1($event->mutexName());
    }
}
