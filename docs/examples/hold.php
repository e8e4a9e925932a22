<?php
// Hold a lock while the work runs. Mount with lost=TERM,grace=5s,lost_scope=renewed to stop it after a loss.
function with_lock(string $name, callable $work): mixed
{
    $lock = fopen("/locks/.wait=30s/$name", 'r+e') ?: throw new RuntimeException("cannot lock $name");
    try {
        return $work((int) fgets($lock) ?: throw new RuntimeException("lost $name"));
    } finally {
        fclose($lock);
    }
}
