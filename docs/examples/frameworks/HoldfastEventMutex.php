<?php
namespace App;

use Illuminate\Console\Scheduling\{Event, EventMutex};
use RuntimeException;

// Implements Laravel's withoutOverlapping() with a lock that is released when the task finishes or is killed.
final class HoldfastEventMutex implements EventMutex
{
    private array $locks = [];

    public function __construct(private string $directory) {}

    public function create(Event $event): bool
    {
        // PHP reports errno only as text. Laravel's own error handler would hide that text from error_get_last().
        set_error_handler(fn($level, $message) => str_ends_with($message, 'Resource temporarily unavailable')
            ?: throw new RuntimeException("cannot lock {$event->getSummaryForDisplay()}: $message; check the mount"));
        try {
            // Commands inherit the descriptor, so they keep the lock if they outlive the scheduler.
            $lock = fopen("$this->directory/.wait=0/{$this->name($event)}", 'r+');
        } finally {
            restore_error_handler();
        }
        if ($lock) {
            $this->locks[$this->name($event)] = $lock;
        }
        return (bool) $lock;
    }

    public function exists(Event $event): bool
    {
        return file_exists("$this->directory/{$this->name($event)}");
    }

    public function forget(Event $event): void
    {
        if ($lock = $this->locks[$this->name($event)] ?? null) {
            unset($this->locks[$this->name($event)]);
            flock($lock, LOCK_UN);
            fclose($lock);
        }
    }

    private function name(Event $event): string
    {
        return sha1($event->mutexName());
    }
}
