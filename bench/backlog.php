<?php
// Laravel's queue for bench/backlog.sh, on the server at $REDIS_URL. A job notes its run in the file $RUNS.
//
//   backlog.php delay FROM TO   adds the jobs with these numbers as delayed jobs, which are due at once
//   backlog.php work            runs four workers

declare(strict_types=1);

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Contracts\Queue\Job;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\Capsule\Manager;
use Illuminate\Queue\Worker;
use Illuminate\Queue\WorkerOptions;
use Illuminate\Redis\RedisManager;

foreach (['Queue', 'Redis', 'Events', 'Bus'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}

class Note
{
    public function fire(Job $job, array $data): void
    {
        file_put_contents(getenv('RUNS'), "{$data['number']}\n", FILE_APPEND);
        $job->delete();
    }
}

class Printer implements ExceptionHandler
{
    public function report(Throwable $error): void { echo "error: {$error->getMessage()}\n"; }
    public function shouldReport(Throwable $error): bool { return true; }
    public function render($request, Throwable $error): never { throw $error; }
    public function renderForConsole($output, Throwable $error): never { throw $error; }
}

$capsule = new Manager();
$app = $capsule->getContainer();
$events = new Dispatcher($app);
$app->instance('events', $events);
$app->instance(Illuminate\Contracts\Events\Dispatcher::class, $events);
$app->instance('redis', new RedisManager($app, 'phpredis', ['default' => ['url' => getenv('REDIS_URL')]]));
$capsule->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'default']);

if ($argv[1] === 'delay') {
    $payload = str_repeat('x', (int) getenv('PAYLOAD_BYTES'));
    $later = fn (int $number) =>
        $capsule->getConnection()->later(0, 'Note', ['number' => $number, 'payload' => $payload]);
    foreach (array_chunk(range((int) $argv[2], (int) $argv[3] - 1), 200) as $numbers) {
        $app['redis']->connection()->pipeline(fn () => array_map($later, $numbers));
    }
} else {
    pcntl_fork();
    pcntl_fork();
    $worker = new Worker($capsule->getQueueManager(), $events, new Printer(), fn (): bool => false);
    while (true) {
        $worker->runNextJob('default', 'default', new WorkerOptions(sleep: 1));
    }
}
