<?php
// Hold a lock while the work runs. Mount with lost=TERM,grace=5s to stop the work if the lock is lost.
function with_lock(string $name, callable $work): mixed
{
    $lock = fopen("/locks/.wait=30s/$name", 'r+e') ?: throw new RuntimeException("cannot lock $name");
    try {
        return $work((int) fgets($lock) ?: throw new RuntimeException("lost $name"));
    } finally {
        fclose($lock);
    }
}
