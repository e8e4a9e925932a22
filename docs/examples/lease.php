<?php
// Hold a lease while processing the lines of standard input.
// Usage: php lease.php PATH SECONDS NOTE
[, $path, $seconds, $note] = $argv;

$lease = @fopen($path, 'x');
if ($lease === false) {
    $error = error_get_last()['message'];
    if (!str_contains($error, 'File exists')) {
        throw new RuntimeException($error);
    }
    // The read fails if the holder has just released the lease.
    if (preg_match('/^owner=(.*)$/m', (string) @file_get_contents($path), $owner)) {
        echo "held by $owner[1]\n";
    }
    exit(75);
}
// After the first command, LOCK_EX and chmod() leave the lease as it is.
fwrite($lease, "$note\nrenew {$seconds}s\n") or exit(79);
fclose($lease);
while (($item = fgets(STDIN)) !== false) {
    // If the lease is lost, LOCK_EX waits for the next holder before the call fails.
    file_put_contents($path, 'renew', LOCK_EX) or exit(79);
    echo "processed $item";
}
unlink($path) or exit(79);
