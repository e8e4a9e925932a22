<?php
// The artisan program of a small Laravel application.  The test provides setup.php and schedule.php next to it.
//
//   php artisan schedule:COMMAND [ARGUMENT...]  Runs one of Laravel's commands.  $NOW is the time of day.
//   php artisan run-unchecked                   Runs the tasks as if another host locked them after exists().
//   php artisan loop START SECONDS              Repeats schedule:run in one process.  A minute lasts SECONDS.
use Illuminate\Console\Events\ScheduledTaskStarting;
use Illuminate\Console\Scheduling\Schedule;
use Illuminate\Support\{Carbon, Str};
use Symfony\Component\Console\{Input\ArgvInput, Output\ConsoleOutput};

require 'Illuminate/autoload.php';
require 'HoldfastEventMutex.php';
require 'HoldfastSchedulingMutex.php';

Carbon::setTestNow('2030-01-01 ' . (getenv('NOW') ?: '0:00:00'));
$app = new Illuminate\Foundation\Application(getcwd());
Illuminate\Support\Facades\Facade::setFacadeApplication($app);
$app['env'] = 'production';
$app['config'] = new Illuminate\Config\Repository(['app' => ['timezone' => 'UTC']]);
$app['cache.store'] = new Illuminate\Cache\Repository(new Illuminate\Cache\ArrayStore);
$app->instance('log', new Symfony\Component\HttpKernel\Log\Logger('error', 'php://stderr'));
$app->bind(Illuminate\Contracts\Debug\ExceptionHandler::class, Illuminate\Foundation\Exceptions\Handler::class);
if (interface_exists(Illuminate\Contracts\Foundation\MaintenanceMode::class)) {
    $app->bind(Illuminate\Contracts\Foundation\MaintenanceMode::class,
        Illuminate\Foundation\FileBasedMaintenanceMode::class);
}
if (class_exists(Illuminate\Console\Signals::class)) {
    Illuminate\Console\Signals::resolveAvailabilityUsing(fn() => false); // trap() needs the full console application.
}
(new Illuminate\Foundation\Bootstrap\HandleExceptions)->bootstrap($app);
$app->register(new class($app) extends Illuminate\Support\ServiceProvider {
    public function register()
    {
        require 'setup.php';
    }
});

function loadSchedule(): Schedule
{
    $schedule = app()->instance(Schedule::class, new Schedule);
    require 'schedule.php';
    return $schedule;
}

/** @param string[] $words The command's name and its arguments. */
function runCommand(array $words): void
{
    loadSchedule();
    $class = 'Illuminate\Console\Scheduling\\' . Str::studly(strtr($words[0], ':', '-')) . 'Command';
    $command = new $class;
    $command->setLaravel(app());
    $command->run(new ArgvInput($words), new ConsoleOutput);
}

if ($argv[1] == 'run-unchecked') {
    foreach (loadSchedule()->events() as $event) {
        $event->run($app);
    }
} elseif ($argv[1] == 'loop') {
    $app['events']->listen(ScheduledTaskStarting::class, function () use (&$started) { $started = true; });
    while (true) {
        $started = false;
        Carbon::setTestNow(Carbon::create(2030)->addMinutes((int) ((microtime(true) - $argv[2]) / $argv[3])));
        runCommand(['schedule:run']);
        echo $started ? '' : "task skipped\n";
        usleep(200_000);
    }
} else {
    runCommand(array_slice($argv, 1));
}
