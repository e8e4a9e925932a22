<?php
// Runs docs/examples/hold.php as a service. tests/e2e/lib/example_table.py describes the protocol.
require __DIR__ . '/hold.php';

function report(string $line): void
{
    file_put_contents('output', "$line\n", FILE_APPEND);
}

function work(int $token): void
{
    report("begin $token");
    match (file_get_contents('control')) {
        'f' => throw new RuntimeException('the work failed'),
        'c' => Fiber::suspend(), // PHP destroys the fiber, because nothing refers to it.
        'x' => report(str_repeat('x', 1 << 30)), // Exceeding memory_limit is fatal, and skips finally blocks.
        '' => usleep(1000),
    };
    report("end $token");
}

if (PHP_SAPI !== 'cli') {
    chdir($_SERVER['DOCUMENT_ROOT']);
    with_lock('job', 'work');
    exit('served');
}
// PHP has no threads, so its concurrent tasks are the requests to PHP-FPM.
try {
    for ($i = 0; $i < $argv[1] * $argv[2]; $i++) {
        (new Fiber('with_lock'))->start('job', 'work');
    }
} catch (RuntimeException $error) {
    report("error {$error->getMessage()}");
}
report('idle');
fgets(STDIN);
