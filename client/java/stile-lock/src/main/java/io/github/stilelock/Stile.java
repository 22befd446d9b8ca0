package io.github.stilelock;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.internal.driver.Blocks;
import io.github.stilelock.internal.driver.Driver;
import io.github.stilelock.internal.driver.Futures;
import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.internal.driver.RealTime;
import io.github.stilelock.internal.machine.Acquire;
import io.github.stilelock.internal.machine.Grant;
import io.github.stilelock.internal.machine.Once;
import io.github.stilelock.internal.machine.Resume;
import io.github.stilelock.internal.machine.Seeker;
import io.github.stilelock.internal.machine.Several;
import io.github.stilelock.internal.machine.Terms;
import io.github.stilelock.internal.machine.Wire;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.BiConsumer;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * A client of one Stile cluster. Create one for the program, and share it among platform threads
 * and virtual threads.
 *
 * <pre>{@code
 * try (var locks = Stile.connect("lock1:5625,lock2:5625");
 *     var lock = locks.acquire("orders/42", Duration.ofSeconds(5))) {
 *   lock.onLost(job::cancel);
 *   store.write(order, lock.token());
 * }
 * }</pre>
 *
 * <p>A key has 1 to 255 bytes of UTF-8 without spaces or control characters, and is not {@code
 * "?"}. Other keys cause an {@link IllegalArgumentException}; see {@link #keyOf}.
 *
 * <p>Locks are fair and <b>not reentrant</b>: a holder that acquires its key again waits for
 * itself. Only {@link #asLock} is reentrant.
 *
 * <p>If an error such as an {@link OutOfMemoryError} hits the client's own work, the client has
 * <em>failed</em> for good. All its locks are lost at once, and all calls throw an exception with
 * that error as its cause (SPEC.md 13.34). {@link #newClient} creates a client that works.
 *
 * <p>Copies of a process must not share a client: create a {@linkplain #newClient new one} after
 * restoring a snapshot, as with CRaC or SnapStart (SPEC.md 9.8).
 */
public final class Stile implements AutoCloseable {
  private static final int MAX_KEYS = 1000;

  private final Setup setup;
  private final @Nullable Hook hook;
  private final Driver driver;
  private final LazyResults lazyResults;
  private final ThreadLocal<Map<String, LockView.Hold>> holds =
      ThreadLocal.withInitial(HashMap::new);
  private volatile boolean closed;

  Stile(Setup setup) {
    this.setup = setup;
    var log = new Log(setup.logger());
    this.hook = setup.onEvent() == null ? null : new Hook(setup.onEvent(), log);
    this.lazyResults = new LazyResults(log);
    this.driver =
        Driver.start(
            setup.settings(),
            setup.dialer().apply(log),
            log,
            hook == null ? null : hook.background,
            hook == null ? null : hook::reconnected);
  }

  /**
   * Creates a client with the default settings, and waits up to 3 seconds for its first connection.
   * Servers that are down are no error: the client keeps dialling them in the background.
   *
   * @param addresses {@code host:port} of each server, separated by commas; a host without a port
   *     means 5625. Or a URL like {@code stiles://SECRET@lock1,lock2?ca=CA}, which also gives TLS
   *     and the secret (SPEC.md 13.36)
   * @throws IllegalArgumentException if an address or the URL is malformed
   */
  public static Stile connect(String addresses) {
    return builder(addresses).connect();
  }

  /** Returns a builder for a client with a secret, TLS or other settings. See {@link #connect}. */
  public static StileBuilder builder(String addresses) {
    return new StileBuilder(Servers.parse(addresses));
  }

  /**
   * Returns a builder with the settings that the command {@code stile} reads from the environment.
   * What you then set on the builder wins.
   *
   * <ul>
   *   <li>{@code STILE_URL}: a URL with the servers, the secret and the CA. The other variables
   *       replace its secret and its CA
   *   <li>{@code STILE_URL_FILE}: a file with that URL
   *   <li>{@code STILE_ADDRS}: the servers, which must be those of the URL if there is one;
   *       127.0.0.1:5625 without either
   *   <li>{@code STILE_SECRET_FILE}: the file with the secret
   *   <li>{@code STILE_TLS}: {@code true} for TLS with the authorities of the URL or the JVM
   *   <li>{@code STILE_TLS_CA}, {@code STILE_TLS_CERT}, {@code STILE_TLS_KEY}: PEM files, which
   *       imply TLS
   *   <li>{@code STILE_PLAINTEXT}: {@code true} for {@link StileBuilder#plaintext}
   *   <li>{@code STILE_NAME}: see {@link StileBuilder#name}
   *   <li>{@code STILE_RETRY_FOR}, like {@code 1m30s}: see {@link StileBuilder#retryFor}
   * </ul>
   *
   * <p>The files are read again for each connection. While one is invalid, the client logs that and
   * uses its previous content. A variable that looks like a misspelling of one of these gets a
   * warning when the client connects (SPEC.md 13.26).
   *
   * @throws IllegalArgumentException if a variable is blank or invalid, or its file is; also for
   *     {@code STILE_SECRET}, and for a misspelling of one of the first three if nothing gives the
   *     servers. Other variables are ignored.
   */
  public static StileBuilder fromEnv() {
    return fromEnv(System.getenv());
  }

  /** Like {@link #fromEnv()}, with these variables. */
  public static StileBuilder fromEnv(Map<String, String> variables) {
    return Environment.read(variables, null);
  }

  /**
   * Like {@link #fromEnv(Map)}, with addresses or a URL that replace those of the variables. For
   * plain addresses, a URL in a variable still gives TLS. It gives its secret only if it has all of
   * these addresses.
   */
  public static StileBuilder fromEnv(Map<String, String> variables, String addresses) {
    return Environment.read(variables, requireNonNull(addresses, "addresses"));
  }

  /**
   * Returns a valid key for any text. Visible ASCII characters other than {@code %} and {@code ?}
   * stay as they are, and the rest is percent-encoded. If the result is empty or too long, it is
   * cut and ends with a SHA-256 hash.
   */
  public static String keyOf(String text) {
    return Keys.of(text);
  }

  /** Waits for a lock without limit. See {@link #acquire(String, LockOptions)}. */
  public StileLock acquire(String key) throws InterruptedException {
    return acquire(key, LockOptions.defaults());
  }

  /**
   * Waits for a lock for at most this long; zero tries once. See {@link #acquire(String,
   * LockOptions)}.
   */
  public StileLock acquire(String key, Duration wait) throws InterruptedException {
    return acquire(key, LockOptions.defaults().withWait(wait));
  }

  /**
   * Waits for a lock, without limit unless the options have one. The call rides out a failover.
   * After any exception you do not hold the lock, and nothing stays in the queue (SPEC.md 13.6).
   *
   * @throws NotGrantedException if the wait ends without the lock
   * @throws NoConnectionException if no server can be reached
   * @throws NoActiveException if no server becomes active
   * @throws StileException if a server refuses the request, or the client is closed
   * @throws InterruptedException if the thread is interrupted
   */
  public StileLock acquire(String key, LockOptions options) throws InterruptedException {
    return acquire(key, options.terms(key));
  }

  private StileLock acquire(String key, Terms terms) throws InterruptedException {
    long start = startOfWait();
    try {
      checkInterrupt();
      return awaitLock(driver.acquire(terms), key, terms.share(), !terms.leads(), start);
    } catch (InterruptedException | RuntimeException e) {
      reportFailure(key, start, e);
      throw e;
    }
  }

  /** Only a hook needs the clock. */
  private long startOfWait() {
    return hook == null ? 0 : driver.now();
  }

  /** Whatever fails, no request and no lock is left behind: SPEC.md 13.6. */
  private StileLock awaitLock(
      Seeker<Grant> call, String key, int share, boolean mayReleaseFast, long start)
      throws InterruptedException {
    try {
      return handOut(Futures.get(call.result()), key, share, mayReleaseFast, start);
    } catch (Throwable e) {
      driver.abandon(call);
      throw e;
    }
  }

  private StileLock handOut(
      Grant grant, String key, int share, boolean mayReleaseFast, long start) {
    StileLock lock = newLock(grant, key, share, mayReleaseFast, start);
    lock.writeWarning();
    return lock;
  }

  private StileLock newLock(
      Grant grant, String key, int share, boolean mayReleaseFast, long start) {
    var lock = new StileLock(driver, grant, key, share, mayReleaseFast && setup.fastRelease());
    if (hook != null) {
      lock.reportTo(hook, driver.now() - start);
    }
    return lock;
  }

  private void reportFailure(String key, long start, Throwable error) {
    if (hook != null && error instanceof Exception exception) {
      hook.failed(key, driver.now() - start, exception);
    }
  }

  private <T> T await(Seeker<T> call) throws InterruptedException {
    try {
      return Futures.get(call.result());
    } catch (Throwable e) {
      driver.abandon(call);
      throw e;
    }
  }

  StileLock acquireUninterruptibly(String key, LockOptions options) {
    Terms terms = options.terms(key);
    long start = startOfWait();
    try {
      return awaitLockUninterruptibly(driver.acquire(terms), key, terms.share(), start);
    } catch (RuntimeException e) {
      reportFailure(key, start, e);
      throw e;
    }
  }

  private StileLock awaitLockUninterruptibly(Acquire call, String key, int share, long start) {
    try {
      return handOut(Futures.getUninterruptibly(call.result()), key, share, true, start);
    } catch (Throwable e) {
      driver.abandon(call);
      throw e;
    }
  }

  static void checkInterrupt() throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
  }

  /**
   * Like {@link #acquire(String, LockOptions)}, without blocking. The future completes on a worker
   * thread of the client, where dependent stages may block.
   *
   * <p>Cancelling or completing <em>this</em> future, as {@link CompletableFuture#orTimeout
   * orTimeout} does, leaves the queue. Cancelling a dependent stage does not.
   *
   * <p><b>Prefer {@link #callLockedAsync}.</b> If a coroutine or a dependent stage is cancelled
   * just as this future completes, nobody gets the lock to release it.
   */
  public CompletableFuture<StileLock> acquireAsync(String key, LockOptions options) {
    long start = startOfWait();
    var future = new CompletableFuture<StileLock>();
    Acquire call = driver.acquire(options.terms(key));
    future.whenComplete((lock, error) -> {
      if (!call.result().isDone()) {
        driver.abandon(call);
      }
    });
    BiConsumer<Grant, @Nullable Throwable> deliver =
        (grant, error) -> {
          StileLock lock;
          try {
            if (error != null) {
              reportFailure(key, start, error);
              future.completeExceptionally(error);
              return;
            }
            lock = newLock(grant, key, options.share(), true, start);
            writeWarning(grant, lock, future);
          } catch (Throwable e) {
            driver.abandon(call);
            future.completeExceptionally(e);
            return;
          }
          if (!future.complete(lock)) {
            lock.startRelease();
          }
        };
    call.result()
        .whenComplete((grant, error) -> {
          if (future.isDone()) {
            driver.abandon(call);
            if (hook != null) {
              var cancel = new CancellationException("the caller gave up");
              hook.failedInBackground(key, driver.now() - start, cancel);
            }
            return;
          }
          try {
            driver.workers().execute(() -> deliver.accept(grant, error));
          } catch (Throwable noThread) {
            driver.abandon(call);
            driver.completeWithoutWorker(() -> future.completeExceptionally(noThread));
          }
        });
    return future;
  }

  private void writeWarning(Grant grant, StileLock lock, CompletableFuture<StileLock> future) {
    String warning = grant.takeWarning();
    if (warning != null) {
      // The caller may give up while the log blocks.
      future.whenCompleteAsync(
          (taken, gaveUp) -> {
            if (taken != lock) {
              lock.startRelease();
            }
          },
          driver.workers());
      driver.log().warn(warning);
    }
  }

  /**
   * Returns the lock if it is free, or an empty result if it is taken. It waits up to 2 seconds for
   * a slow answer, but does not retry through an outage.
   *
   * @throws NotGrantedException if no active server answers, as during a failover
   * @throws StileException as {@link #acquire(String, LockOptions)} does
   */
  public Optional<StileLock> tryAcquire(String key) {
    return tryOnce(key, LockOptions.defaults());
  }

  /** Like {@link #tryAcquire(String)}, but waits for at most this long. */
  public Optional<StileLock> tryAcquire(String key, Duration wait) throws InterruptedException {
    return tryAcquire(key, LockOptions.defaults().withWait(wait));
  }

  /** Like {@link #tryAcquire(String)}, with options. It waits only if they have a wait. */
  public Optional<StileLock> tryAcquire(String key, LockOptions options)
      throws InterruptedException {
    try {
      return Optional.of(acquire(key, options.withWait(options.waitOr(Duration.ZERO))));
    } catch (NotGrantedException e) {
      return emptyIfTaken(e);
    }
  }

  Optional<StileLock> tryOnce(String key, LockOptions options) {
    try {
      return Optional.of(acquireUninterruptibly(key, options.withWait(Duration.ZERO)));
    } catch (NotGrantedException e) {
      return emptyIfTaken(e);
    }
  }

  private static Optional<StileLock> emptyIfTaken(NotGrantedException e) {
    if (e.isUnserved()) {
      throw e;
    }
    return Optional.empty();
  }

  /** Calls {@link #resume(String, long, LockOptions)} with the default options. */
  public StileLock resume(String key, long token) throws InterruptedException {
    return resume(key, token, LockOptions.defaults());
  }

  /**
   * Takes over a lock that was {@linkplain StileLock#detach detached}, here or in another process,
   * and gives it the lease of the options, or else the server's default. Their share must be that
   * of the grant; their wait and their value are ignored. Do not resume with a longer lease than
   * the first process used, because a delayed renewal from that process could still shorten the
   * lease.
   *
   * <p>Only one caller at a time can resume a lock. The client proves that with a second lock, on
   * {@code KEY#resumed-TOKEN}, which it renews and releases with the first (SPEC.md 13.22).
   *
   * @throws AlreadyResumedException if another caller has resumed the lock, and has not detached it
   * @throws LeaseLostException if the key is not held with this token
   * @throws IllegalStateException if this client has acquired the lock and still holds it
   * @throws StileException as {@link #acquire(String, LockOptions)} does
   */
  public StileLock resume(String key, long token, LockOptions options) throws InterruptedException {
    Terms terms = options.terms(key);
    checkToken(token);
    long start = startOfWait();
    try {
      checkInterrupt();
      Grant claim = claim(terms, token);
      return awaitLock(driver.resume(terms, token, claim), key, terms.share(), true, start);
    } catch (InterruptedException | RuntimeException e) {
      reportFailure(key, start, e);
      throw e;
    }
  }

  private Grant claim(Terms lock, long token) throws InterruptedException {
    long giveUpAt = driver.now() + driver.askForClaimNanos();
    while (true) {
      try {
        return await(driver.acquireClaim(lock, token));
      } catch (NotGrantedException e) {
        if (!e.isUnserved()) {
          throw Resume.alreadyResumed(lock.key());
        } else if (driver.now() >= giveUpAt) {
          throw e;
        }
      }
    }
  }

  private static void checkToken(long token) {
    if (token == 0) {
      throw new IllegalArgumentException("token is 0: no grant has that token");
    }
  }

  /**
   * Releases a lock of which only the key and the token are known, such as one that was {@linkplain
   * StileLock#detach detached}. The call waits for a server to confirm that, even if the thread is
   * interrupted (SPEC.md 13.12). It also works after the client was closed.
   *
   * <p><b>A holder in another process goes on until it hears of the loss</b>, usually at its next
   * renewal. If this client holds the lock, the lock is lost before the release is sent: its block
   * is interrupted, and its {@link StileLock#onLost} actions are started. The call does not wait
   * for that work to stop.
   *
   * @param token the token, as {@link StileLock#token} returns it
   * @throws LeaseLostException if the key is not held with this token. If {@link
   *     StileException#mayHaveHappened} is true, an earlier copy of this release may have ended it.
   * @throws UndeliveredException if no server confirms within 5 seconds. The client then gives the
   *     release up, unless it held the lock itself.
   * @throws StileException if a server refuses the request, or the client has failed
   */
  public void release(String key, long token) {
    String bytes = Wire.key(key);
    checkToken(token);
    try {
      Futures.getUninterruptibly(driver.releaseByToken(bytes, token));
    } catch (ClientClosedException e) {
      if (driver.failure().hasHappened()) {
        throw e;
      }
      // A closed client without an outstanding lock has no connection left: SPEC.md 13.31.
      try (Stile late = newClient()) {
        late.release(key, token);
      }
    }
  }

  /** Calls {@link #callLocked(String, LockOptions, LockedCallable)} with the default options. */
  public <T extends @Nullable Object, E extends Exception> T callLocked(
      String key, LockedCallable<T, E> work) throws E, InterruptedException {
    return callLocked(key, LockOptions.defaults(), work);
  }

  /**
   * Acquires a lock, runs work on this thread, releases the lock, and returns the work's result. If
   * the lock is lost, the client interrupts the work once, and clears that interrupt afterwards. If
   * the work still runs 5 seconds later, the client logs a warning (SPEC.md 13.32).
   *
   * <p>If the result is a {@link java.util.concurrent.Future} or a {@link CompletionStage} that is
   * not done, the call returns at once, and the lock is held until that future is done. In place of
   * a plain {@link CompletableFuture} the caller gets one that completes after the release, and
   * reports a loss. A future of another class is returned as it is, and a loss is only logged.
   * Futures that implement neither interface, such as those of Vert.x, do not keep the lock.
   *
   * <p><b>A lazy result runs without the lock.</b> The client warns, once for each block in the
   * code, of a reactive type such as {@code Mono}, of Kotlin's {@code Flow} and {@code Sequence},
   * and of a stream with an operation such as {@code map}.
   *
   * <p>Cancelling the returned future cancels the work's future, which releases the lock. <b>The
   * task behind a cancelled future may go on</b>, as that of {@link CompletableFuture#supplyAsync}
   * does. Use {@link #callLockedAsync} for such work. To return a future without holding the lock,
   * start the work in a {@code try} block with {@link #acquire(String)}.
   *
   * @throws E if the work throws it; the work's own exception always wins
   * @throws LeaseLostException if the lock was lost while the work ran, also if the work has
   *     committed a transaction
   * @throws StileException as {@link #acquire(String, LockOptions)} does; the work has not run then
   * @throws InterruptedException if someone else interrupts the thread
   */
  public <T extends @Nullable Object, E extends Exception> T callLocked(
      String key, LockOptions options, LockedCallable<T, E> work) throws E, InterruptedException {
    requireNonNull(work, "work");
    T result = acquireForBlock(key, options, options.blockTerms(key)).callAndClose(work);
    return lazyResults.check(result, work, key);
  }

  /** Calls {@link #callLockedAsync(String, LockOptions, Function)} with the default options. */
  public <T extends @Nullable Object> CompletableFuture<T> callLockedAsync(
      String key, Function<StileLock, ? extends CompletionStage<T>> work) {
    return callLockedAsync(key, LockOptions.defaults(), work);
  }

  /**
   * Acquires a lock without blocking, starts the work on a worker thread of the client, and holds
   * the lock until the work's stage completes. The returned future completes after the release,
   * with the result or the exception that {@link #callLocked} would have.
   *
   * <p>The returned future may be cancelled or completed at any moment. Before the work has
   * started, that leaves the queue or releases the lock. Work that has started is not stopped, and
   * keeps the lock until its stage completes. A loss does not stop the work either: use {@link
   * StileLock#onLost}.
   */
  public <T extends @Nullable Object> CompletableFuture<T> callLockedAsync(
      String key, LockOptions options, Function<StileLock, ? extends CompletionStage<T>> work) {
    requireNonNull(work, "work");
    return AsyncBlock.start(
        driver,
        acquireAsync(key, options),
        work,
        result -> lazyResults.checkOnWorker(result, work, key));
  }

  /** Calls {@link #runLocked(String, LockOptions, LockedRunnable)} with the default options. */
  public <E extends Exception> void runLocked(String key, LockedRunnable<E> work)
      throws E, InterruptedException {
    runLocked(key, LockOptions.defaults(), work);
  }

  /** Like {@link #callLocked(String, LockOptions, LockedCallable)}, for work without a result. */
  public <E extends Exception> void runLocked(
      String key, LockOptions options, LockedRunnable<E> work) throws E, InterruptedException {
    requireNonNull(work, "work");
    acquireForBlock(key, options, options.blockTerms(key)).runAndClose(work);
  }

  private StileLock acquireForBlock(String key, LockOptions options, Terms terms)
      throws InterruptedException {
    Blocks.called(key, options.share(), /* isJob= */ false);
    return acquire(key, terms);
  }

  /** Calls {@link #runIfFree(String, LockOptions, LockedRunnable)} with the default options. */
  public <E extends Exception> boolean runIfFree(String key, LockedRunnable<E> work)
      throws E, InterruptedException {
    return runIfFree(key, LockOptions.defaults(), work);
  }

  /**
   * Like {@link #runLocked(String, LockOptions, LockedRunnable)}, but skips the work if the key is
   * busy. It waits for the key only if the options have a wait. Without one, it rides out a
   * failover like {@link #acquire(String)}: see {@link StileBuilder#retryFor} (SPEC.md 13.25). The
   * call waits for a slow answer, also beyond its wait (SPEC.md 13.7).
   *
   * @return whether the work ran
   * @throws NotGrantedException if no active server has answered in time, so that the key may be
   *     free
   * @throws StileException as {@link #acquire(String, LockOptions)} does
   */
  public <E extends Exception> boolean runIfFree(
      String key, LockOptions options, LockedRunnable<E> work) throws E, InterruptedException {
    requireNonNull(work, "work");
    Optional<StileLock> lock = acquireIfFree(key, options);
    if (lock.isPresent()) {
      lock.get().runAndClose(work);
    }
    return lock.isPresent();
  }

  private Optional<StileLock> acquireIfFree(String key, LockOptions options)
      throws InterruptedException {
    try {
      return Optional.of(acquireForBlock(key, options, options.blockTerms(key).ifFree()));
    } catch (NotGrantedException e) {
      return emptyIfTaken(e);
    }
  }

  /** Calls {@link #callIfFree(String, LockOptions, LockedCallable)} with the default options. */
  public <T, E extends Exception> Optional<T> callIfFree(
      String key, LockedCallable<? extends @Nullable T, E> work) throws E, InterruptedException {
    return callIfFree(key, LockOptions.defaults(), work);
  }

  /**
   * Like {@link #runIfFree(String, LockOptions, LockedRunnable)}, for work with a result, which is
   * treated as in {@link #callLocked(String, LockOptions, LockedCallable)}.
   *
   * @return the result; empty if the work was skipped, or returned null
   */
  public <T, E extends Exception> Optional<T> callIfFree(
      String key, LockOptions options, LockedCallable<? extends @Nullable T, E> work)
      throws E, InterruptedException {
    requireNonNull(work, "work");
    Optional<StileLock> lock = acquireIfFree(key, options);
    if (lock.isEmpty()) {
      return Optional.empty();
    }
    T result = lock.get().callAndClose(work);
    return Optional.ofNullable(lazyResults.check(result, work, key));
  }

  /**
   * Calls {@link #lead(String, LockOptions, LockedRunnable)} with the default options. The work
   * must not return while its service runs, because that ends the term.
   */
  public void lead(String key, LockedRunnable<Exception> work) throws InterruptedException {
    lead(key, LockOptions.defaults(), work);
  }

  /**
   * Runs work on this thread whenever this client is the leader, until the client is closed. The
   * leader is the holder of the key, and the token is its term. With {@linkplain
   * LockOptions#withShare permits}, that many candidates lead at the same time.
   *
   * <p><b>The work must not return while its service runs</b>, because that ends the term. Let the
   * work wait until it is interrupted, and then stop the service. The call warns once if the work
   * returns within a second.
   *
   * <p>If the lease cannot be renewed, the lock counts as lost when a third of the lease is left,
   * 10 seconds at most. The work is interrupted, and has that time to stop before another leader
   * can start.
   *
   * <p>When the work returns or throws, the next candidate leads. This client logs any exception
   * and joins the queue again after a pause, which grows from 0.1 to 30 seconds while terms are
   * short. A wait in the options is ignored.
   *
   * <p>To stop leading, interrupt the thread. The lock is renewed until the work has stopped. If
   * that interrupt coincides with the interrupt for a lost lock, the call goes on, so limit your
   * wait for the thread and then {@linkplain #close close} the client.
   *
   * @throws InterruptedException if someone else interrupts the thread; the lock is released
   * @throws UnsupportedException if the servers cannot grant the requested share, or the options
   *     have a value and the servers keep none
   * @throws ForbiddenException if the client's account may not hold the key
   * @throws NoConnectionException if the secret needs TLS or {@link StileBuilder#plaintext}
   * @throws ClientClosedException if the client has failed; its cause tells why
   */
  public void lead(String key, LockOptions options, LockedRunnable<Exception> work)
      throws InterruptedException {
    requireNonNull(work, "work");
    options.checkLimitsHolders("lead");
    Terms terms = options.leaderTerms(key);
    var backoff = new LeaderBackoff();
    var leaderWork = new LeaderWork(work, driver::now);
    long pause = 0;
    while (!driver.awaitEnd(Duration.ofMillis(pause)) || !closed) {
      // Only the end of the pause shows that the work has not returned because the program stops.
      if (!closed) {
        leaderWork.warnIfReturnedAtOnce(driver.log(), key);
      }
      try {
        pause = backoff.millisAfterTerm(serveTerm(acquire(key, terms), leaderWork));
      } catch (ClientClosedException e) {
        if (closed) {
          return;
        }
        throw e;
      } catch (UnsupportedException | ForbiddenException e) {
        throw e;
      } catch (StileException e) {
        if (needsTls(e)) {
          throw e;
        }
        driver.log().warn("cannot lead", e);
        pause = backoff.millisAfterFailedAcquire();
      }
    }
  }

  /** Whether a call has failed because every address is refused, which no retry cures. */
  boolean needsTls(StileException e) {
    return e instanceof NoConnectionException && driver.needsTls();
  }

  private Duration serveTerm(StileLock lock, LockedRunnable<Exception> work)
      throws InterruptedException {
    long start = driver.now();
    try {
      lock.runAndClose(work);
    } catch (InterruptedException e) {
      throw e;
    } catch (Exception e) {
      if (e.getCause() instanceof InterruptedException wrapped
          && !(e instanceof LeaseLostException)
          && !lock.lost().isDone()) {
        throw wrapped;
      }
      if (!isClosed()) {
        driver.log().warn("leadership ended", "leadership ended: " + lock, e);
      }
    }
    return since(start);
  }

  /**
   * Calls {@link #runOnce(String, Every, LockOptions, LockedRunnable)} with the default options.
   */
  public <E extends Exception> OnceResult runOnce(String key, Every every, LockedRunnable<E> work)
      throws E, InterruptedException {
    return runOnce(key, every, LockOptions.defaults(), work);
  }

  /**
   * Runs work on one machine per period, however many call this with the same key. The machines'
   * clocks must agree within 5 seconds (SPEC.md 13.23).
   *
   * <p>The work runs as in {@link #callLocked}. If it succeeds, the key stays held until the period
   * is over, with a record of who did it. If it throws, is interrupted, releases its lock, or its
   * machine dies, the next caller tries. A caller that finds the work running waits 5 seconds, or
   * the wait in the options, but at most half of what is left of the period. If the key is still
   * held then, the result is {@link OnceResult.Skipped} or {@link OnceResult.Busy}, and nothing is
   * thrown. Like {@link #runIfFree}, the call waits for a slow answer.
   *
   * <p>A holder may be dead. So without a wait in the options, the call goes on waiting until the
   * holder has renewed its lease, but at most for 60 seconds or that half of the period.
   *
   * <p>With permits, the work runs once for each permit. Then, and with servers that lack records,
   * a caller cannot tell done from running, and gets {@link OnceResult.Busy} for both. Time without
   * an active server then extends the period.
   *
   * <p>Servers that lose their locks, as in split brain, let the work run again. Work that must
   * never happen twice needs the fencing token.
   *
   * @throws IllegalArgumentException if the period is {@linkplain Every too long}, or if the key
   *     has the record of a longer period; the work has not run then
   * @throws StileException as {@link #callLocked} does; another machine may then repeat the work.
   *     If the work has succeeded, the message begins with "the job ran, but that is not recorded".
   *     The call sends the record until the lock's lease ends.
   * @throws InterruptedException if someone else interrupts the thread, also if the work then
   *     returns with the interrupt status set
   */
  public <E extends Exception> OnceResult runOnce(
      String key, Every every, LockOptions options, LockedRunnable<E> work)
      throws E, InterruptedException {
    requireNonNull(work, "work");
    options.checkLimitsHolders("runOnce");
    Once once = driver.once(options.blockTerms(key), every.period, new RealTime(driver));
    Blocks.called(key, options.share(), /* isJob= */ true);
    long start = startOfWait();
    var job = new OnceJob<>(driver, once, work);
    OnceResult notHere;
    StileLock lock;
    try {
      checkInterrupt();
      notHere = once.claim();
      lock = notHere == null ? handOut(once.grant(), key, options.share(), false, start) : null;
    } catch (Throwable e) {
      once.giveBack();
      reportFailure(key, start, e);
      throw e;
    }
    if (notHere != null) {
      if (hook != null) {
        reportFailure(
            key, start, new NotGrantedException("not run here: " + notHere, false, false));
      }
      return notHere;
    }
    lock.runAndClose(job);
    return new OnceResult.Ran();
  }

  void pause(Duration duration) throws InterruptedException {
    new RealTime(driver).sleep(duration);
  }

  /**
   * Returns who holds a key, or an empty result if it is free. That was true a moment ago, and is
   * no substitute for holding the lock.
   *
   * @throws UnsupportedException if the servers have no values
   * @throws RefusedException if the servers refuse the secret
   * @throws StileException as {@link #acquire(String, LockOptions)} does
   */
  public Optional<Holder> holder(String key) throws InterruptedException {
    return holder(key, null);
  }

  Optional<Holder> holder(String key, @Nullable Long otherThan) throws InterruptedException {
    checkInterrupt();
    return await(driver.who(Wire.key(key), otherThan)).map(Holder::new);
  }

  /** Returns a watch that tells the holder of a key, and then each change. */
  public Watch watch(String key) {
    Wire.key(key);
    return new Watch(this, driver.log(), key);
  }

  /**
   * Acquires 1 to 1,000 keys, all or none. The wait in the options is for all of them. Clients of
   * all languages take the keys in one order, so such calls cannot deadlock (SPEC.md 13.21). Up to
   * 900 keys that are free cost one round trip.
   *
   * @throws LeaseLostException if one lock is lost while the call waits for another
   * @throws StileException as {@link #acquire(String, LockOptions)} does
   */
  public LockGroup acquireAll(Collection<String> keys, LockOptions options)
      throws InterruptedException {
    return acquireAll(keys, options, /* inBlock= */ false);
  }

  private LockGroup acquireAll(Collection<String> keys, LockOptions options, boolean inBlock)
      throws InterruptedException {
    var byBytes = new TreeMap<String, String>();
    keys.forEach(key -> byBytes.put(Wire.key(key), key));
    if (byBytes.isEmpty() || byBytes.size() > MAX_KEYS) {
      throw new IllegalArgumentException(byBytes.size() + " keys: give 1 to " + MAX_KEYS);
    }
    List<String> ordered = List.copyOf(byBytes.values());
    long start = driver.now();
    var group = new LockGroup(driver);
    var calls = new ArrayList<Acquire>(ordered.size());
    try {
      if (ordered.size() > 1) {
        tryAll(ordered, options, inBlock, calls);
      }
      for (String key : ordered) {
        int i = group.locks().size();
        if (i == calls.size()) {
          checkInterrupt();
          Terms terms = options.renewedTerms(key, inBlock);
          calls.add(driver.acquire(i == 0 ? terms : rest(terms, start)));
        }
        Acquire call = calls.get(i);
        boolean isGranted = i < calls.size() - 1;
        Grant grant = isGranted ? Futures.get(call.result()) : awaitUnless(group.lost, call);
        group.add(new StileLock(driver, grant, key, options.share(), setup.fastRelease()));
      }
      handOut(group, options, start);
      return group;
    } catch (Throwable e) {
      int taken = group.locks().size();
      calls.subList(taken, calls.size()).forEach(driver::abandon);
      try {
        group.close(false);
      } catch (StileException notReleased) {
        e.addSuppressed(notReleased);
      }
      if (taken < ordered.size()) {
        reportFailure(ordered.get(taken), start, e);
      }
      throw e;
    }
  }

  private void handOut(LockGroup group, LockOptions options, long start) {
    if (hook != null) {
      long waited = driver.now() - start;
      group.locks().values().forEach(lock -> lock.reportTo(hook, waited));
    }
    if (options.renews()) {
      group.locks().values().forEach(StileLock::writeWarning);
    } else {
      group.locks().values().forEach(StileLock::stopRenewing); // That queues their warnings.
    }
  }

  /** Adds the acquires that stand to the calls. All of them but the last are granted. */
  private void tryAll(List<String> keys, LockOptions options, boolean inBlock, List<Acquire> calls)
      throws InterruptedException {
    checkInterrupt();
    Several batch =
        driver.tryAll(keys.stream().map(key -> options.renewedTerms(key, inBlock)).toList());
    try {
      calls.addAll(Futures.get(batch.result()));
    } catch (Throwable e) {
      driver.abandon(batch);
      throw e;
    }
  }

  /** Returns the terms with what is left of their wait. */
  private Terms rest(Terms terms, long start) {
    if (terms.waitMillis() <= 0) {
      return terms;
    }
    long left = terms.waitMillis() - since(start).toMillis();
    if (left <= 0) {
      throw new NotGrantedException("the wait ended before all keys were asked for", false, true);
    }
    return terms.withWait(left);
  }

  private Grant awaitUnless(CompletableFuture<String> lost, Acquire call)
      throws InterruptedException {
    Futures.get(CompletableFuture.anyOf(call.result(), lost));
    if (lost.isDone()) {
      throw driver.failure().chain(new LeaseLostException(Futures.get(lost), false));
    }
    return Futures.get(call.result());
  }

  /** Like {@link #callLocked(String, LockOptions, LockedCallable)}, with {@link #acquireAll}. */
  public <T extends @Nullable Object, E extends Exception> T callAllLocked(
      Collection<String> keys, LockOptions options, LockGroup.Work<T, E> work)
      throws E, InterruptedException {
    requireNonNull(work, "work");
    if (!keys.isEmpty()) {
      Blocks.called(keys.iterator().next(), options.share(), /* isJob= */ false);
    }
    LockGroup group = acquireAll(keys, options, /* inBlock= */ true);
    String firstKey = group.locks().keySet().iterator().next();
    return lazyResults.check(group.callAndClose(work), work, firstKey);
  }

  private Duration since(long start) {
    return Duration.ofNanos(driver.now() - start);
  }

  /**
   * Returns a key as a reentrant {@link java.util.concurrent.locks.Lock}. This acquires nothing
   * yet.
   */
  public LockView asLock(String key) {
    return asLock(key, LockOptions.defaults());
  }

  /** Like {@link #asLock(String)}, with options. Their wait is ignored. */
  public LockView asLock(String key, LockOptions options) {
    return new LockView(this, holds, key, options);
  }

  /**
   * Creates another client with the same settings, as {@link #connect} does. This one may be
   * closed.
   */
  public Stile newClient() {
    return new Stile(setup);
  }

  /**
   * Returns whether the client has a connection to a server that answers. This asks no server, so
   * it cannot tell whether one of them is active: {@link #holder} does that.
   */
  public boolean isConnected() {
    return driver.isConnected();
  }

  /** Returns whether {@link #close} was called. */
  public boolean isClosed() {
    return closed;
  }

  /**
   * Ends all waiting calls with a {@link ClientClosedException}, and stops all renewals. But
   * releases go on, and {@link #lead} returns normally. <b>Stop the work first, and close the
   * client afterwards:</b> work that goes on beyond its lease runs beside the next holder.
   *
   * <p>The call waits up to one second for releases under way, for the blocks that it interrupts,
   * and for the holders of {@linkplain #asLock views} to unlock. It then waits up to another second
   * for the logger and the hook. It does not wait for other work.
   *
   * <p>Closing releases no lock, since its work may be running. Each held lock counts as lost,
   * which interrupts a block such as {@link #runLocked}. The end of the block, or {@link
   * StileLock#close}, still releases the lock, and throws {@link LeaseLostException}. A {@linkplain
   * #resume resumed} lock is detached instead, so that another caller can resume it.
   *
   * <p>The connections and a daemon thread stay until each lock is released or its lease has ended.
   * So {@link StileBuilder#freeAfterExit} still applies (SPEC.md 13.31).
   */
  @Override
  public void close() {
    closed = true;
    driver.close();
  }
}
