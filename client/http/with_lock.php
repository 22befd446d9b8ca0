<?php

// Runs a function under a lock of Stile's HTTP API. Copy this file into your project; it needs PHP 8.1 or later.
// The rules that it follows are at https://github.com/stile-lock/stile/blob/main/docs/http.md.
//
// LOCKS_URL is the URL of a node or of a load balancer, and LOCKS_SECRET is the secret.

declare(strict_types=1);

/** The lock was not acquired, so the work has not run. The code is the HTTP status, or 0. */
final class LockError extends RuntimeException
{
}

/** The lock was lost while the work ran, or would not last for the next step. */
final class LockLost extends RuntimeException
{
}

/**
 * Waits up to $wait seconds for the key, and calls $work with the fencing token and a function $renew.
 *
 * PHP has no background thread, so the work must call $renew($seconds) before each step, with the longest time
 * that the step can take. $renew throws LockLost unless the lock lasts that long, and returns how long it lasts.
 *
 * @template T
 * @param callable(string, Closure(float=): float): T $work
 * @return T
 */
function with_lock(string $key, float $wait, float $lease, callable $work): mixed
{
    return (new HttpLock($key, $lease))->run($wait, $work);
}

/** The outcome of one attempt. The status is 0 if no response came, and $sent is when the attempt began. */
final class LockResponse
{
    /** @var array<mixed> */
    public readonly array $fields;

    public function __construct(public readonly int $status, private readonly string $body, public readonly float $sent)
    {
        $parsed = json_decode($body, true);
        $this->fields = is_array($parsed) ? $parsed : [];
    }

    public function isOk(): bool
    {
        return $this->status === 200;
    }

    public function hasGrant(): bool
    {
        return is_string($this->fields['token'] ?? null) && isset($this->fields['lease'], $this->fields['safe_for']);
    }

    public function isConflict(string $code): bool
    {
        return $this->status === 409 && ($this->fields['code'] ?? null) === $code;
    }

    /** The status decides, because a gateway can write anything into the body. */
    public function needsRetry(): bool
    {
        $undecided = in_array($this->status, [0, 202, 429], true) || $this->status >= 500;
        return $undecided || $this->isConflict('spent') || $this->isConflict('superseded');
    }

    public function __toString(): string
    {
        $detail = $this->fields['detail'] ?? null;
        return "status $this->status: " . (is_string($detail) ? $detail : substr($this->body, 0, 200));
    }
}

/** Sends requests to the lock server. */
final class LockServer
{
    public const RETRY_FOR = 10.0; // seconds; enough for a failover or a restart
    public const TIMEOUT = 5.0; // seconds for a response that does not wait for the key

    public static function now(): float
    {
        return hrtime(true) / 1e9;
    }

    /**
     * Repeats $attempt until its response is final or the seconds have passed. Returns the last response.
     *
     * @param callable(): LockResponse $attempt
     */
    public static function retrying(float $seconds, callable $attempt): LockResponse
    {
        $giveUp = self::now() + $seconds;
        while (true) {
            $response = $attempt();
            if (!$response->needsRetry() || self::now() >= $giveUp) {
                return $response;
            }
            if ($response->status !== 202) {
                usleep(200_000);
            }
        }
    }

    /**
     * Makes one attempt. $id is the Idempotency-Key.
     *
     * @param array<string, string|float|null> $params
     */
    public static function attempt(
        string $method,
        string $path,
        array $params,
        ?string $id = null,
        float $timeout = self::TIMEOUT,
    ): LockResponse {
        $url = rtrim(getenv('LOCKS_URL') ?: 'http://127.0.0.1:5627', '/') . "/v1/$path";
        $form = http_build_query($params, '', '&');
        $options = ['method' => $method, 'timeout' => $timeout, 'ignore_errors' => true, 'follow_location' => 0];
        $options['header'] = ['Authorization: Bearer ' . trim((string) getenv('LOCKS_SECRET'))];
        if ($id !== null) {
            $options['header'][] = "Idempotency-Key: $id";
        }
        if ($method === 'DELETE') {
            $url .= "?$form"; // some proxies refuse a DELETE that has a body
        } else {
            $options['header'][] = 'Content-Type: application/x-www-form-urlencoded';
            $options['content'] = $form;
        }
        $response = self::exchange($url, $options);
        $cutShort = $response->isOk() && $method !== 'DELETE' && !$response->hasGrant();
        return $cutShort ? new LockResponse(0, 'the response has no grant', $response->sent) : $response;
    }

    /** @param array<string, mixed> $options */
    private static function exchange(string $url, array $options): LockResponse
    {
        $sent = self::now();
        // A network error is a warning, which the error handlers of many frameworks would throw.
        $failure = 'no response';
        set_error_handler(function (int $level, string $message) use (&$failure): bool {
            $failure = $message;
            return true;
        });
        try {
            $stream = fopen($url, 'r', false, stream_context_create(['http' => $options]));
            if ($stream === false) {
                return new LockResponse(0, $failure, $sent);
            }
            $statusLine = stream_get_meta_data($stream)['wrapper_data'][0] ?? '';
            $status = (int) (explode(' ', $statusLine)[1] ?? 0);
            return new LockResponse($status, (string) stream_get_contents($stream), $sent);
        } finally {
            restore_error_handler();
        }
    }
}

/** One lock, from its acquire to its release. */
final class HttpLock
{
    private const POLL = 5.0; // the longest wait of one request, in seconds; proxies end long requests
    private const RESERVE = 262_144; // bytes of memory for the releases after the script has reached its memory_limit

    /** @var array<int, self>|null the locks whose run has not ended; null before the first run */
    private static ?array $running = null;
    private static ?string $reserve = null;

    private ?int $owner = null; // the process that must still release or cancel; a forked child must not
    /** @var list<resource> a pair of sockets; each forked child holds the first one open */
    private array $forkWatch = [];
    private string $id;
    private ?string $token = null;
    private float $deadline = 0.0;
    private float $margin = 0.0;
    private ?string $lost = null;

    public function __construct(private readonly string $key, private readonly float $lease)
    {
        $this->id = bin2hex(random_bytes(16));
    }

    /** This is for an exit in a shutdown function, after which PHP skips the other shutdown functions. */
    public function __destruct()
    {
        $this->abandonAtExit();
    }

    /**
     * @template T
     * @param callable(string, Closure(float=): float): T $work
     * @return T
     */
    public function run(float $wait, callable $work): mixed
    {
        $this->owner = self::process();
        $this->abandonAtShutdown();
        try {
            $token = $this->acquire($wait);
            if (function_exists('pcntl_fork')) {
                $this->forkWatch = stream_socket_pair(STREAM_PF_UNIX, STREAM_SOCK_STREAM, 0) ?: [];
            }
            $result = $work($token, $this->renewFor(...));
            $heldToTheEnd = $this->release();
        } finally { // also after an exception that a signal handler throws during the wait
            unset(self::$running[spl_object_id($this)]);
            $this->forkWatch = [];
            $this->abandon();
        }
        if (!$heldToTheEnd) {
            throw new LockLost("$this->key: " . ($this->lost ?? 'the lease ended before the work did'));
        }
        return $result;
    }

    /** Some hosts disable getmypid, together with the functions that fork. */
    private static function process(): int
    {
        return function_exists('getmypid') ? (int) getmypid() : 0;
    }

    /**
     * PHP runs no finally at exit or after a fatal error. It never forgets a shutdown function, so all locks share one.
     * That function queues again behind the others, because an event loop in one of them may go on with the work.
     */
    private function abandonAtShutdown(): void
    {
        if (self::$running === null) {
            self::$reserve = str_repeat(' ', self::RESERVE);
            register_shutdown_function(static function (): void {
                self::$reserve = null;
                register_shutdown_function(self::abandonAll(...));
            });
        }
        self::$running[spl_object_id($this)] = $this;
    }

    private static function abandonAll(): void
    {
        foreach (array_reverse(self::$running) as $lock) {
            $lock->abandonAtExit();
        }
    }

    /** A program that forks and exits leaves its work to the child, so the lock must stay while a child lives. */
    private function abandonAtExit(): void
    {
        if ($this->forkWatch !== [] && $this->owner === self::process()) {
            [$inherited, $watched] = $this->forkWatch;
            $this->forkWatch = [];
            fclose($inherited);
            if (!feof($watched)) {
                $this->owner = null;
            }
        }
        $this->abandon();
    }

    /** Ends the wait or the lock, unless that is done already. */
    private function abandon(): void
    {
        if ($this->owner !== self::process()) {
            return;
        }
        if ($this->token === null) {
            $this->cancel();
            $this->owner = null;
        } else {
            $this->release();
        }
    }

    private function timeLeft(): float
    {
        return $this->deadline - LockServer::now();
    }

    private function acquire(float $wait): string
    {
        $waitUntil = LockServer::now() + $wait;
        $attempt = fn (): LockResponse => $this->askForKey(max(0.0, $waitUntil - LockServer::now()));
        $response = LockServer::retrying($wait + LockServer::RETRY_FOR, $attempt);
        if ($response->isOk()) {
            $this->token = $response->fields['token'];
            $this->countOn($response);
            if ($this->timeLeft() < $this->lease / 2) { // the grant came late
                $response = $this->renew();
            }
        }
        if (!$response->isOk()) {
            throw new LockError("$this->key: $response", $response->status);
        }
        if ($this->timeLeft() <= $this->margin) {
            throw new LockError("$this->key: too little of the lease is left");
        }
        return $this->token;
    }

    private function askForKey(float $wait): LockResponse
    {
        $params = ['key' => $this->key, 'wait' => round($wait, 3), 'lease' => $this->lease, 'poll' => self::POLL];
        $timeout = min($wait, self::POLL) + LockServer::TIMEOUT;
        $response = LockServer::attempt('POST', 'locks', $params, $this->id, $timeout);
        if ($response->isConflict('spent')) {
            $this->cancel(); // or the new acquire could wait behind the lock of an earlier attempt
            $this->id = bin2hex(random_bytes(16));
        }
        return $response;
    }

    /** No step begins within the margin. It must not shrink when max-hold shortens the leases. */
    private function countOn(LockResponse $grant): void
    {
        $this->margin = max($this->margin, $grant->fields['lease'] / 5);
        $this->deadline = $grant->sent + $grant->fields['safe_for'];
    }

    /** Every renewal asks for the same lease. A silent node must leave time to try another node. */
    private function renew(): LockResponse
    {
        $params = ['key' => $this->key, 'token' => $this->token, 'lease' => $this->lease];
        $timeout = min(max($this->lease / 3, 1.0), LockServer::TIMEOUT);
        $attempt = fn (): LockResponse => LockServer::attempt('PUT', 'locks', $params, timeout: $timeout);
        $response = LockServer::retrying(LockServer::RETRY_FOR, $attempt);
        if ($response->isOk()) {
            $this->countOn($response);
        }
        return $response;
    }

    /** This is the work's $renew. */
    private function renewFor(float $seconds = 0.0): float
    {
        $response = $this->renew();
        $left = $this->timeLeft();
        if (!$response->isOk()) {
            $this->lost = (string) $response;
        } elseif ($left <= max($seconds, $this->margin)) {
            $this->lost = sprintf('the lease ends in %.3f s, too soon for the next step', $left);
        }
        if ($this->lost !== null) {
            throw new LockLost("$this->key: $this->lost");
        }
        return $left;
    }

    /**
     * Returns whether the lock was held until now. A lost lock is released too: after a soft break, the next
     * waiter needs that. A 410 proves nothing, because a proxy may have sent the release twice.
     */
    private function release(): bool
    {
        $left = $this->timeLeft();
        if ($this->owner !== self::process()) { // a forked child has returned from the work
            return $this->lost === null && $left > 0;
        }
        $params = ['key' => $this->key, 'token' => $this->token];
        $attempt = fn (): LockResponse => LockServer::attempt('DELETE', 'locks', $params);
        $response = LockServer::retrying(min(max($left, 1.0), LockServer::RETRY_FOR), $attempt);
        $this->owner = null;
        if (!in_array($response->status, [200, 410], true)) {
            error_log("$this->key: not released, so the lock ends with its lease: $response");
        }
        $wasStillHeld = $response->isOk() && isset($response->fields['token']) && empty($response->fields['repeated']);
        return $this->lost === null && ($left > 0 || $wasStillHeld);
    }

    /** An attempt without a response may have been granted, or may still wait. */
    private function cancel(): void
    {
        $attempt = fn (): LockResponse => LockServer::attempt('DELETE', 'acquires', ['key' => $this->key], $this->id);
        LockServer::retrying(LockServer::RETRY_FOR, $attempt);
    }
}
