<?php
// Laravel's cache, locks and rate limiter over phpredis, against the node in the argument.
require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';

use Illuminate\Cache\{RateLimiter, RedisStore, Repository};

function check($ok) { $ok || throw new Exception('unexpected result'); }

$redis = new Illuminate\Redis\RedisManager(null, 'phpredis', ['default' => ['url' => "$argv[1]/10"]]);
$cache = new Repository(new RedisStore($redis, 'app'));
check($cache->add('a', ['x' => 1], 600) && !$cache->add('a', 2, 600) && $cache->pull('a') === ['x' => 1]);
check($cache->remember('n', 600, fn () => 5) === 5 && $cache->increment('n', 3) === 8 && $cache->decrement('n') === 7);
$many = ['p' => 'x', 'q' => 'y', 'r' => 'z'];
check($cache->putMany($many, 600) && $cache->many(array_keys($many)) === $many);
[$mine, $theirs] = [$cache->lock('mutex', 600), $cache->lock('mutex', 600)];
check($mine->get() && !$theirs->get() && !$theirs->release() && $mine->release() && $theirs->get());
$limiter = new RateLimiter($cache);
check($limiter->hit('login') === 1 && $limiter->hit('login') === 2 && $limiter->tooManyAttempts('login', 2));
$throttle = new Illuminate\Redis\Limiters\DurationLimiter($redis->connection(), 'throttle', 1, 600);
check($throttle->acquire() && !$throttle->acquire());
check($cache->flush() && $cache->get('n') === null);
