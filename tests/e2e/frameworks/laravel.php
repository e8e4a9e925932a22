<?php
// Runs Laravel's schedule:run at a given time. Usage: php laravel.php callback|command|background TIME
use Illuminate\Console\Scheduling\{Schedule, ScheduleRunCommand};

require 'Illuminate/autoload.php';
require 'HoldfastEventMutex.php';
require 'HoldfastSchedulingMutex.php';

[, $kind, $time] = $argv;
Illuminate\Support\Carbon::setTestNow("2030-01-01 $time");
$app = new Illuminate\Foundation\Application(getcwd());
$app['env'] = 'production';
$app->instance(Psr\Log\LoggerInterface::class, new Symfony\Component\HttpKernel\Log\Logger(null, 'php://stderr'));
$app->bind(Illuminate\Contracts\Debug\ExceptionHandler::class, Illuminate\Foundation\Exceptions\Handler::class);
(new Illuminate\Foundation\Bootstrap\HandleExceptions)->bootstrap($app);
$app->register(new class($app) extends Illuminate\Support\ServiceProvider {
    public function register()
    {
        require 'setup.php';
    }
});

$schedule = $app->instance(Schedule::class, new Schedule);
$event = $kind == 'callback' ? $schedule->call(fn() => system('sh work')) : $schedule->exec('sh work');
$event->name('report')->everyMinute()->onOneServer()->withoutOverlapping();
if ($kind == 'background') {
    $event->runInBackground();
}
if (getenv('LATE_CHECK')) {
    // Simulates a lock that another host acquires after the scheduler's exists() check.
    $event->run($app);
    exit;
}
$command = new ScheduleRunCommand;
$command->setLaravel($app);
$command->run(new Symfony\Component\Console\Input\ArrayInput([]), new Symfony\Component\Console\Output\ConsoleOutput);
