<?php
// Laravel's queue and its worker, on phpredis: jobs, a delayed job, retries with a backoff, and a job that fails.

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\Capsule\Manager;
use Illuminate\Queue\Events\JobFailed;
use Illuminate\Queue\Worker;
use Illuminate\Queue\WorkerOptions;
use Illuminate\Redis\RedisManager;

foreach (['Queue', 'Redis', 'Events', 'Bus'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}

class Flaky
{
    public static array $runs = [];

    public function fire($job, array $data): void
    {
        self::$runs[$data['name']][] = time();
        count(self::$runs[$data['name']]) > $data['failures'] or throw new DomainException($data['name']);
        $job->delete();
    }
}

class Strict implements ExceptionHandler
{
    public function report(Throwable $error) { $error instanceof DomainException or throw $error; }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) { throw $error; }
    public function renderForConsole($output, Throwable $error) { throw $error; }
}

$capsule = new Manager();
$app = $capsule->getContainer();
$events = new Dispatcher($app);
$app->instance('events', $events);
$app->instance(Illuminate\Contracts\Events\Dispatcher::class, $events);
$app->instance('redis', new RedisManager($app, 'phpredis', [
    'default' => ['url' => getenv('REDIS_URL')],
    'other' => ['url' => getenv('OTHER_URL')],
]));
$capsule->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'default']);
$capsule->addConnection(['driver' => 'redis', 'connection' => 'other', 'queue' => 'default', 'block_for' => 1], 'work');
$failed = [];
$events->listen(JobFailed::class, function ($event) use (&$failed) { $failed[] = $event->exception->getMessage(); });

$queue = $capsule->getConnection();
$due = time() + 2;
$queue->later(2, 'Flaky', ['name' => 'later', 'failures' => 0]);
foreach (['now' => 0, 'retried' => 2, 'hopeless' => 9] as $name => $failures) {
    $queue->push('Flaky', ['name' => $name, 'failures' => $failures]);
}
$queue->size() === 4 or throw new Exception('jobs were not stored');

$worker = new Worker($capsule->getQueueManager(), $events, new Strict(), fn () => false);
for ($deadline = time() + 90; $queue->size() > 0;) {
    time() < $deadline or throw new Exception('waited in vain');
    $worker->runNextJob('work', 'default', new WorkerOptions(backoff: 1, sleep: 0, maxTries: 3));
}
$runs = array_map('count', Flaky::$runs);
$runs == ['now' => 1, 'later' => 1, 'retried' => 3, 'hopeless' => 3] or throw new Exception(json_encode($runs));
Flaky::$runs['later'][0] >= $due or throw new Exception('the delayed job ran early');
$failed === ['hopeless'] or throw new Exception('these failed: ' . json_encode($failed));
