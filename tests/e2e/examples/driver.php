<?php
// Runs docs/examples/hold.php as a service. tests/e2e/lib/example_table.py describes the protocol.
require __DIR__ . '/hold.php';

function report(string $line): void
{
    file_put_contents('output', "$line\n", FILE_APPEND);
}

function check_until_lost(callable $check): void
{
    for (;; usleep(10000)) {
        $check();
    }
}

function work_after_child(int $token, callable $check): void
{
    pcntl_fork() ?: throw new LogicException('the child leaves the block');
    pcntl_wait($status);
    work($token, $check);
}

function work(int $token, callable $check): void
{
    $check();
    report("begin $token");
    match (file_get_contents('control')) {
        'f' => throw new RuntimeException('the work failed'),
        'c' => Fiber::suspend(), // PHP destroys the fiber, because nothing refers to it.
        'x' => report(str_repeat('x', 1 << 30)), // Exceeding memory_limit is fatal, and skips finally blocks.
        'l' => check_until_lost($check),
        'o' => pcntl_fork() ?: exit(sleep(600)),
        'e' => work_after_child($token, $check),
        '' => usleep(1000),
    };
    report("end $token");
}

if (PHP_SAPI !== 'cli') {
    chdir($_SERVER['DOCUMENT_ROOT']);
    with_lock('job', 'work');
    exit('served');
}
pcntl_async_signals(true);
pcntl_signal(SIGCHLD, fn() => null);
if ($argv[1] === 'timeout') {
    pcntl_signal(SIGALRM, fn() => throw new RuntimeException('timeout'));
    while (fgets(STDIN)) {
        try {
            pcntl_alarm(1);
            with_lock('job', 'work');
            pcntl_alarm(0);
        } catch (RuntimeException $error) {
            report($error->getMessage());
        }
        report('returned');
    }
    exit;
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
