<?php
// Usage: caller.php KEY WAIT LEASE WORK SECONDS. See recipeCase for the kinds of work.
declare(strict_types=1);
require __DIR__ . '/../../../../../client/http/with_lock.php';

[, $key, $wait, $lease, $work, $seconds] = $argv;
set_error_handler(fn (int $level, string $message) => throw new ErrorException($message)); // as frameworks do
pcntl_async_signals(true);
pcntl_signal(SIGINT, fn () => throw new LogicException('interrupted'));
try {
    echo with_lock($key, (float) $wait, (float) $lease, function (string $token, callable $renew) use ($work, $seconds) {
        echo "$token ";
        if ($work === 'fails') {
            throw new LogicException('failed');
        }
        try {
            for ($end = LockServer::now() + (float) $seconds; LockServer::now() < $end; usleep(100_000)) {
                if ($work !== 'blocks') {
                    $renew(0.1);
                }
            }
        } catch (LockLost $lost) {
            if ($work !== 'swallows') {
                throw $lost;
            }
        }
        return 'done';
    });
} catch (LockError | LockLost $error) {
    echo $error::class;
    error_log($error->getMessage());
} catch (LogicException $error) {
    echo $error->getMessage();
}
