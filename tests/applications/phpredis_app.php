<?php
// PHP's sessions in phpredis, with locking: written at one node, and read and ended at another.

// phpredis reports what fails as a warning or a notice.
set_error_handler(fn ($level, $message) => throw new ErrorException($message));
ini_set('session.save_handler', 'redis');
ini_set('session.use_cookies', '0');
ini_set('redis.session.locking_enabled', '1');

function open(string $variable): void
{
    $url = parse_url(getenv($variable));
    session_save_path("tcp://{$url['host']}:{$url['port']}?database=" . substr($url['path'], 1));
    session_id('ann');
    session_start();
}

open('REDIS_URL');
$_SESSION['cart'] = ['tea', 'milk'];
session_write_close();

open('OTHER_URL');
$_SESSION === ['cart' => ['tea', 'milk']] or throw new Exception('the session was lost');
session_destroy();

open('REDIS_URL');
$_SESSION === [] or throw new Exception('the session has survived its end');
session_write_close();
