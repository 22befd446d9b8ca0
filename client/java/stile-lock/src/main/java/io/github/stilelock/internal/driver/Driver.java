package io.github.stilelock.internal.driver;

import static io.github.stilelock.internal.machine.Timers.NEVER;
import static io.github.stilelock.internal.machine.Timers.SECOND;

import io.github.stilelock.internal.machine.Acquire;
import io.github.stilelock.internal.machine.Claim;
import io.github.stilelock.internal.machine.Delivery;
import io.github.stilelock.internal.machine.Effects;
import io.github.stilelock.internal.machine.Failure;
import io.github.stilelock.internal.machine.Grant;
import io.github.stilelock.internal.machine.Keep;
import io.github.stilelock.internal.machine.Machine;
import io.github.stilelock.internal.machine.Once;
import io.github.stilelock.internal.machine.Period;
import io.github.stilelock.internal.machine.Query;
import io.github.stilelock.internal.machine.Release;
import io.github.stilelock.internal.machine.Renewal;
import io.github.stilelock.internal.machine.Resume;
import io.github.stilelock.internal.machine.Seeker;
import io.github.stilelock.internal.machine.Settings;
import io.github.stilelock.internal.machine.Several;
import io.github.stilelock.internal.machine.Terms;
import io.github.stilelock.internal.machine.Wire;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.System.Logger.Level;
import java.nio.channels.Selector;
import java.security.SecureRandom;
import java.time.Duration;
import java.util.Base64;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.LongConsumer;
import java.util.function.ObjLongConsumer;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * Runs the machine with sockets, a clock and one I/O thread. Any thread may call it.
 *
 * <p>Nothing that a user does may delay a renewal. So callbacks and loggers run on other threads,
 * and callers never queue for the lock: a virtual thread without a carrier would hold up the I/O
 * thread behind it. The futures returned here complete on the I/O thread, and must not reach users.
 */
public final class Driver {
  private static final long CLOSE_WITHIN = SECOND;
  private static final int MAX_BATCH = 1024;

  private final long origin = System.nanoTime();
  private final ConcurrentLinkedQueue<LongConsumer> commands = new ConcurrentLinkedQueue<>();
  private final CompletableFuture<@Nullable Void> closingEnded = new CompletableFuture<>();
  private final CountDownLatch ended = new CountDownLatch(1);
  private final Failure failure;
  private final Workers workers;
  private final Breakdown breakdown;
  private final Log log;
  private final Overrun overrun;
  private final List<Queue> queues;
  private final Thread exitHook;
  private final Selector selector;
  private volatile boolean idle;
  private volatile boolean connected;
  private volatile boolean needsTls;
  private volatile boolean stopped;
  private volatile long wakeAt;

  // The lock guards the fields below it.
  private final ReentrantLock lock = new ReentrantLock();
  private final Machine machine;
  private final Completions completions;
  private final Sockets sockets;
  private final @Nullable Lifelines lifelines;

  private Driver(Settings settings, Dialer dialer, Log log, @Nullable Queue events)
      throws IOException {
    this.log = log;
    this.overrun = new Overrun(log);
    this.queues = events == null ? List.of(log.queue) : List.of(events, log.queue);
    // The exit waits for no event, since a hook may call System.exit to stop the work at a loss.
    this.exitHook = daemon("stile-log-exit", () -> awaitQueues(List.of(log.queue)));
    this.selector = Selector.open();
    this.sockets = new Sockets(this, dialer, selector);
    String prefix = settings.isTied() ? randomTie() : randomNoncePrefix();
    this.machine = new Machine(settings, prefix, new Random(), now());
    this.failure = machine.failure;
    this.completions = new Completions(machine.effects.completions);
    this.workers = new Workers(failure);
    this.breakdown = new Breakdown(this, failure, workers);
    this.lifelines =
        settings.isTied() ? new Lifelines(this, machine, dialer, selector, prefix) : null;
    if (lifelines != null) {
      lifelines.start(now());
    }
  }

  /** Returns when a server is connected, every address was dialled once, or after 3 seconds. */
  public static Driver start(
      Settings settings,
      Dialer dialer,
      Log log,
      @Nullable Queue events,
      @Nullable ObjLongConsumer<String> onReconnect) {
    try {
      var driver = new Driver(settings, dialer, log, events);
      driver.machine.onReconnect = onReconnect;
      driver.startThreads();
      Futures.getUninterruptibly(driver.machine.started);
      return driver;
    } catch (IOException e) {
      throw new UncheckedIOException("cannot open a selector", e);
    }
  }

  private void startThreads() {
    try {
      queues.forEach(Queue::start);
      changeExitHook(Runtime.getRuntime()::addShutdownHook);
      daemon("stile-io", this::run).start();
    } catch (OutOfMemoryError noThread) {
      terminate();
      throw noThread;
    }
  }

  private void changeExitHook(Consumer<Thread> change) {
    try {
      change.accept(exitHook);
    } catch (IllegalStateException ignored) {
      // The JVM is exiting already.
    }
  }

  public static String randomTie() {
    return "exit-" + randomNoncePrefix();
  }

  private static String randomNoncePrefix() {
    var bytes = new byte[12];
    new SecureRandom().nextBytes(bytes);
    return Base64.getUrlEncoder().encodeToString(bytes);
  }

  public static Thread daemon(String name, Runnable task) {
    var thread = new Thread(null, task, name, 0, /* inheritThreadLocals= */ false);
    thread.setDaemon(true);
    return thread;
  }

  public long now() {
    return System.nanoTime() - origin;
  }

  /** Returns the threads for work that may block. Once they have ended, the caller runs tasks. */
  public ExecutorService workers() {
    return workers;
  }

  /**
   * Completes a user's future after the workers have refused that task. The dependent stages are
   * the user's code, and the log's thread is the one that always exists and guards no lock.
   */
  public void completeWithoutWorker(Runnable completion) {
    log.queue.execute(completion);
  }

  /** Runs a step of a dial. The machine waits for its outcome, so it can't go on without one. */
  Future<?> submit(Runnable step) {
    return workers.submit(() -> {
      try {
        step.run();
      } catch (Throwable e) {
        fail(e);
      }
    });
  }

  public Failure failure() {
    return failure;
  }

  /** Waits until the client is closed or has failed, and returns false if the time ends first. */
  public boolean awaitEnd(Duration timeout) throws InterruptedException {
    return Waits.await(ended, timeout.toNanos());
  }

  public Log log() {
    return log;
  }

  public Overrun overrun() {
    return overrun;
  }

  public boolean isConnected() {
    return connected && !stopped && !failure.hasHappened();
  }

  /** Returns whether every address is refused, because the secret needs TLS. */
  public boolean needsTls() {
    return needsTls;
  }

  /** Returns how long a call looks for an active server. */
  public Duration retryFor() {
    return machine.settings.retryForOrDefault();
  }

  /** Returns how many nanoseconds a resume asks for its claim while no server serves. */
  public long askForClaimNanos() {
    return Claim.askFor(machine.settings.retryFor());
  }

  public Acquire acquire(Terms terms) {
    Stack.checkForAcquire();
    var acquire = new Acquire(machine, terms);
    execute(acquire::start);
    return acquire;
  }

  public Acquire acquireClaim(Terms lock, long token) {
    Stack.checkForAcquire();
    var acquire = new Acquire(machine, Claim.terms(lock, token));
    acquire.isInternal = true;
    execute(now -> Resume.startClaim(acquire, lock.key(), Long.toUnsignedString(token), now));
    return acquire;
  }

  public Several tryAll(List<Terms> terms) {
    Stack.checkForAcquire();
    var batch = new Several(machine, terms);
    execute(batch::start);
    return batch;
  }

  public void abandon(Several batch) {
    execute(batch::abandon);
  }

  /** With a token, or 0 for none, the call waits until the holder is another. */
  public Query who(String key, @Nullable Long token) {
    var who = new Query(machine, key, token == null ? null : Long.toUnsignedString(token));
    execute(who::start);
    return who;
  }

  public Once once(Terms terms, Period period, Once.Host host) {
    Stack.checkForAcquire();
    return new Once(machine, this::execute, host, terms, period);
  }

  public void stopRenewing(Grant grant) {
    execute(now -> Renewal.stop(grant, now));
  }

  public Seeker<Grant> resume(Terms terms, long token, Grant claim) {
    var resume = new Resume(machine, terms, Long.toUnsignedString(token), claim);
    execute(resume::start);
    return resume;
  }

  public CompletableFuture<@Nullable Void> detach(Grant grant) {
    var result = new CompletableFuture<@Nullable Void>();
    execute(now -> grant.detach(result, now));
    return result;
  }

  /** Takes back a call and its grant. A call that the machine has failed has left nothing. */
  public void abandon(Seeker<?> call) {
    if (!call.result().isCompletedExceptionally()) {
      execute(call::abandon);
    }
  }

  public CompletableFuture<@Nullable Void> keep(Grant grant, long leaseMillis) {
    return keep(grant, leaseMillis, Keep.Purpose.MANUAL);
  }

  private CompletableFuture<@Nullable Void> keep(
      Grant grant, long leaseMillis, Keep.Purpose purpose) {
    var keep = new Keep(machine, grant, leaseMillis, purpose);
    Claim claim = grant.claim();
    if (claim == null) {
      execute(now -> grant.keep(keep, now));
      return keep.result;
    }
    Keep ofClaim = claim.newKeep(leaseMillis, purpose);
    execute(now -> {
      grant.keep(keep, now);
      claim.keep(ofClaim, now);
    });
    return purpose == Keep.Purpose.FINAL ? keep.result : Claim.both(keep, ofClaim, grant);
  }

  public CompletableFuture<@Nullable Void> releaseAfter(Grant grant, long delayMillis) {
    return keep(grant, delayMillis, Keep.Purpose.FINAL);
  }

  public CompletableFuture<@Nullable Void> release(Grant grant) {
    return release(grant, null, this::execute);
  }

  /** Completes {@code blockEnd} like the result, or without error before it: SPEC.md 13.24. */
  public CompletableFuture<@Nullable Void> release(
      Grant grant,
      @Nullable CompletableFuture<@Nullable Void> blockEnd,
      Consumer<LongConsumer> executor) {
    Delivery release = grant.newRelease();
    if (blockEnd != null) {
      release.forwardResult(blockEnd);
    }
    executor.accept(
        blockEnd == null
            ? now -> Release.start(grant, release, now)
            : now -> Release.fast(grant, release, blockEnd, now));
    return release.result;
  }

  /** Returns when a holder in this client has been told, and the release may go out. */
  public CompletableFuture<@Nullable Void> releaseByToken(String key, long token) {
    Stack.checkForRelease();
    Delivery release = Delivery.ofToken(machine, key, Long.toUnsignedString(token));
    var own = new CompletableFuture<@Nullable Grant>();
    execute(now -> Release.byToken(release, own, now));
    Grant grant = Futures.getUninterruptibly(own);
    if (grant != null) {
      try {
        Handle.interruptBlock(grant); // A worker might do that only after the write.
      } finally {
        execute(now -> Release.afterTelling(grant, now));
      }
    }
    return release.result;
  }

  /**
   * Ends all calls, and gives releases and blocks a second. The I/O thread and the connections stay
   * until no lock is outstanding: SPEC.md 13.31.
   */
  public void close() {
    ended.countDown();
    execute(this::startClosing);
    Futures.getUninterruptibly(closingEnded);
    awaitQueues(queues);
  }

  private void startClosing(long now) {
    if (!failure.hasHappened()) {
      machine.close(now);
      machine.timers.create(at -> endClosing()).set(now + CLOSE_WITHIN);
    }
  }

  /** The log comes last, because a hook that throws adds lines and counts to it. */
  private void awaitQueues(List<Queue> awaited) {
    long deadline = now() + CLOSE_WITHIN;
    for (Queue queue : awaited) {
      log.logCounts(NEVER);
      Futures.awaitUninterruptibly(queue.last, Duration.ofNanos(deadline - now()));
    }
  }

  private void endClosing() {
    machine.effects.completions.add(() -> closingEnded.complete(null));
  }

  /**
   * Runs a command on the machine. A lone caller does that itself, which saves a thread switch,
   * unless its stack is nearly full. Otherwise the I/O thread does, and sends the requests of many
   * callers in one write.
   */
  public void execute(LongConsumer command) {
    commands.add(command);
    boolean wasStopped = stopped;
    boolean mayRunHere = wasStopped || (idle && Stack.hasSpaceForStep());
    if (!mayRunHere) {
      selector.wakeup();
      return;
    }
    try {
      // A StackOverflowError can come with the lock taken, so the lock is taken inside the try.
      if (wasStopped) {
        lock.lock();
      } else if (!lock.tryLock()) {
        selector.wakeup();
        return;
      }
      boolean dueSooner = step();
      // The command may have ended the last lock of a closed client.
      if (dueSooner || machine.isClosed()) {
        selector.wakeup();
      }
      unlockAndComplete();
    } catch (Throwable e) {
      fail(e);
      if (wasStopped) {
        throw e; // The I/O thread may have ended, and then nobody else would end the call.
      }
    }
  }

  /** Has the I/O thread run the {@link Breakdown}. This allocates nothing. */
  private void fail(Throwable error) {
    // The next thread that gets the lock must know that a step may be half done.
    failure.set(error);
    if (lock.isHeldByCurrentThread()) {
      lock.unlock();
    }
    selector.wakeup();
  }

  private void run() {
    try {
      while (turn()) {
        Thread.interrupted(); // A stray interrupt would make every select return at once.
        selector.select(Math.max(1, Wire.ceilMillis(wakeAt - now())));
      }
      if (!failure.hasHappened()) {
        terminate();
      }
    } catch (Throwable e) {
      fail(e);
    }
    if (failure.hasHappened()) {
      breakdown.run();
    }
  }

  /**
   * Does everything that is due, and returns whether to go on. If it throws, it may keep the lock.
   */
  private boolean turn() throws IOException {
    lock.lock();
    if (failure.hasHappened()) {
      lock.unlock();
      return false;
    }
    sockets.serveSelected();
    if (now() >= wakeAt) {
      // Read first: after a pause of the JVM, a server that has answered must not look silent.
      selector.selectNow();
      sockets.serveSelected();
      machine.timers.run(now());
      wakeAt = NEVER;
    }
    step();
    boolean isDrained = machine.isDrained();
    if (!isDrained && machine.isClosed()) {
      windDown();
    }
    unlockAndComplete();
    // The selectNow above may have used up the wakeup of a thread that has failed.
    return !isDrained && !failure.hasHappened();
  }

  private void windDown() {
    if (lifelines != null && !machine.hasOutstandingLock()) {
      lifelines.close();
    }
    if (!closingEnded.isDone() && machine.mayEndClosing()) {
      endClosing();
    }
  }

  /** Runs the commands and carries out their effects. Returns whether a timer is due sooner now. */
  private boolean step() {
    if (failure.hasHappened()) {
      refuseCommands();
      return false;
    }
    // The bound keeps a flood of commands from starving reads and renewals.
    for (int i = 0; (i < MAX_BATCH || stopped) && !commands.isEmpty(); i++) {
      // A command that throws stays, so that refuseCommands can end its call.
      commands.element().accept(now());
      commands.remove();
    }
    if (stopped) {
      machine.stop(now());
      return false;
    }
    if (!commands.isEmpty()) {
      selector.wakeup();
    }
    sockets.apply(machine);
    while (!machine.effects.logs.isEmpty()) {
      Effects.LogEntry entry = machine.effects.logs.remove();
      if (entry.text() == null) {
        log.add(entry.level(), entry.message(), null);
      } else {
        log.warnLater(entry.text(), entry.message(), null);
      }
    }
    idle = machine.calls.size() == machine.unawaited;
    connected = machine.pool.isConnected() && !machine.isClosed();
    needsTls = !connected && machine.pool.needsTls();
    // The alarm is never postponed: one early wakeup costs less than a wakeup for every call.
    long before = wakeAt;
    wakeAt = Math.min(before, machine.timers.next());
    return wakeAt < before;
  }

  /** Wakes callers only after the unlock, so that their next call finds the lock free. */
  private void unlockAndComplete() {
    @Nullable Runnable[] batch = completions.take();
    lock.unlock();
    Completions.run(batch);
  }

  /** A machine that has failed sends nothing, and its commands only end their calls. */
  private void refuseCommands() {
    if (!stopped) {
      return; // The holders are told first.
    }
    while (!commands.isEmpty()) {
      try {
        commands.element().accept(now());
      } catch (VirtualMachineError mayPass) {
        throw mayPass;
      } catch (RuntimeException | Error ignored) {
        // The command has met the half-done step, and would fail again.
      }
      commands.remove();
    }
    failure.failCalls();
  }

  /** This is the first step of the {@link Breakdown}. It allocates nothing. */
  void stopAndListLocks(Predicate<Runnable> listIfLoss) {
    lock.lock();
    try {
      failure.listHeldLocks();
      stopped = true;
      completions.handOver(listIfLoss);
    } finally {
      lock.unlock();
    }
  }

  void endWaits() {
    ended.countDown();
    closingEnded.complete(null);
    machine.started.complete(null);
  }

  void failCalls() {
    List<@Nullable Runnable[]> batches;
    lock.lock();
    try {
      refuseCommands();
      completions.take();
      batches = completions.unfinished();
    } finally {
      lock.unlock();
    }
    batches.forEach(Completions::run);
  }

  /** Resets the lifelines too, so that each key stays held until its lease ends. */
  void disconnect() {
    lock.lock();
    try {
      if (lifelines != null) {
        lifelines.close();
      }
      sockets.reset();
      closeSelector();
    } finally {
      lock.unlock();
    }
  }

  private void terminate() {
    stopped = true;
    try {
      execute(now -> {
        if (lifelines != null) {
          lifelines.close();
        }
        sockets.close();
      });
      closeSelector();
    } finally {
      endThreads();
    }
  }

  private void closeSelector() {
    try {
      selector.close();
    } catch (IOException e) {
      log.add(Level.DEBUG, "cannot close the selector", e);
    }
  }

  void endThreads() {
    workers.shutdown();
    closingEnded.complete(null);
    log.logCounts(NEVER);
    // The exit still waits for the last lines of a client that has outlived its close.
    log.queue.last.thenRun(() -> changeExitHook(Runtime.getRuntime()::removeShutdownHook));
    queues.forEach(Queue::stop);
  }
}
