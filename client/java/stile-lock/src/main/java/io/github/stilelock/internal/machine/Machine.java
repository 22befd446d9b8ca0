package io.github.stilelock.internal.machine;

import java.lang.System.Logger.Level;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.ObjLongConsumer;
import org.jspecify.annotations.Nullable;

/**
 * The client side of the protocol (SPEC.md 13), without I/O, threads or a clock.
 *
 * <p>Calls, bytes and the time come in. {@link Effects} come out. The driver also runs the {@link
 * #timers}. Only one thread may use the machine and its parts at a time.
 */
public final class Machine {
  private static final int REMEMBERED_TOKENS = 1024;
  private static final long START_WITHIN = 3 * Timers.SECOND;

  public final Effects effects = new Effects();

  /** Completes when a server is connected, every address was dialled once, or time is up. */
  public final CompletableFuture<@Nullable Void> started = new CompletableFuture<>();

  public final Failure failure = new Failure(this);
  public final Timers timers = new Timers();
  final LongWait longWaits = new LongWait(this);
  final Shortened shortened = new Shortened();
  public final Settings settings;
  final Random random;
  public final Pool pool;

  public final Set<Call<?>> calls = new LinkedHashSet<>();
  final Set<Call<?>> awaitingConnection = new LinkedHashSet<>();

  /** The calls for several keys whose tries are under way. */
  final Set<Several> batches = new HashSet<>();

  /** The acquires that wait, by key. */
  final Map<String, Order> lines = new HashMap<>();

  /** The releases that have ended as undelivered, and are still sent: SPEC.md 13.12. */
  final Set<Delivery> owed = new LinkedHashSet<>();

  /** The releases that are under way or owed, by key, youngest first: SPEC.md 13.17. */
  final Map<String, Deque<Delivery>> releases = new HashMap<>();

  /** How many acquires were started. */
  long acquires;

  /** How often a connection was lost, fell silent or was redirected: SPEC.md 13.24. */
  long mishaps;

  /** How many of the calls are releases whose block has ended. */
  public int unawaited;

  /** How many seekers are under way. */
  int seekers;

  /** The grants that are held, by token. */
  final Map<String, Grant> grants = new LinkedHashMap<>();

  /** The locks that their holders have not given up, also lost ones until their count ends. */
  final Set<Grant> unreleased = new HashSet<>();

  /** Gets the address and the outage of a connection that is back, as a completion. */
  public @Nullable ObjLongConsumer<String> onReconnect;

  public ExitListener exitListener = ExitListener.NONE;

  private final Set<String> endedTokens = new LinkedHashSet<>();
  private final String noncePrefix;
  private long nonces;
  private boolean closed;

  public Machine(Settings settings, String noncePrefix, Random random, long now) {
    this.settings = settings;
    this.noncePrefix = noncePrefix;
    this.random = random;
    this.pool = new Pool(this, now);
    timers
        .create(at -> effects.completions.add(() -> started.complete(null)))
        .set(now + START_WITHIN);
  }

  public void log(Level level, String message) {
    effects.logs.add(new Effects.LogEntry(level, message, null));
  }

  void warn(String text, String message) {
    effects.logs.add(new Effects.LogEntry(Level.WARNING, message, text));
  }

  String newNonce() {
    nonces++;
    return settings.isTied() ? tiedNonce(noncePrefix, nonces) : noncePrefix + nonces;
  }

  /** A tie leaves 11 characters. In base 36, they last 400 years at 10 million nonces a second. */
  static String tiedNonce(String tie, long counter) {
    return tie + Long.toString(counter, 36);
  }

  Iterable<Delivery> releasesOf(String key) {
    Deque<Delivery> ofKey = releases.get(key);
    return ofKey == null ? List.of() : ofKey;
  }

  /** Whether a call has already received this grant. */
  boolean knowsToken(String token) {
    return grants.containsKey(token) || endedTokens.contains(token);
  }

  /** Returns the lock with this key and token if this client holds it, or null. */
  @Nullable Grant heldLock(String key, String token, long now) {
    Grant grant = grants.get(token);
    return grant != null && grant.key().equals(key) && grant.checkLease(now) ? grant : null;
  }

  /** Remembers the token of an ended grant for a while, in case a server sends it again. */
  void grantEnded(String token) {
    grants.remove(token);
    endedTokens.add(token);
    if (endedTokens.size() > REMEMBERED_TOKENS) {
      endedTokens.remove(endedTokens.iterator().next());
    }
  }

  /** Resumes the calls that wait for a connection. */
  void connectionsChanged(long now) {
    if (!started.isDone() && pool.hasStarted()) {
      effects.completions.add(() -> started.complete(null));
    }
    for (Call<?> call : List.copyOf(awaitingConnection)) {
      if (awaitingConnection.remove(call)) {
        call.proceed(now);
      }
    }
  }

  /** A server is reachable again. The last connection of its endpoint ended at {@code lostAt}. */
  void reconnected(Conn connection, long lostAt, boolean afterFailedDials, long now) {
    ObjLongConsumer<String> listener = onReconnect;
    if (listener != null && lostAt >= 0 && !closed) {
      effects.completions.add(
          () -> listener.accept(connection.endpoint.address.toString(), now - lostAt));
    }
    if (afterFailedDials) {
      List.copyOf(owed).forEach(release -> release.proceed(now));
    }
    if (connection.supports("keep") && !closed) {
      long lastLoss = connection.endpoint.node.lastLoss();
      List.copyOf(grants.values()).forEach(grant -> Renewal.checkIfHeldAt(grant, lastLoss, now));
    }
  }

  /** Whether the machine takes no more calls, because it was closed or has failed. */
  public boolean isClosed() {
    return closed || failure.hasHappened();
  }

  /** Ends all calls but releases and cancels, and reports all locks as lost: SPEC.md 13.31. */
  public void close(long now) {
    closed = true;
    for (Call<?> call : List.copyOf(calls)) {
      if (!call.releases()) {
        call.clientClosed(now);
      }
    }
    for (Grant grant : List.copyOf(grants.values())) {
      grant.clientClosed(now);
    }
  }

  /** Whether the exit of the process could still free a key: SPEC.md 13.31. */
  public boolean hasOutstandingLock() {
    return !unreleased.isEmpty()
        || !owed.isEmpty()
        || calls.stream().anyMatch(Delivery.class::isInstance);
  }

  /** Whether the call that closes the client has nothing to wait for. Other work may go on. */
  public boolean mayEndClosing() {
    return closed
        && calls.isEmpty()
        && !exitListener.awaitsUntie()
        && unreleased.stream().noneMatch(Grant::delaysClosing);
  }

  /** Whether a closed client has nothing left to release. */
  public boolean isDrained() {
    return closed && calls.isEmpty() && !hasOutstandingLock();
  }

  /** Ends everything, since the connections are gone. */
  public void stop(long now) {
    close(now);
    for (Call<?> call : List.copyOf(calls)) {
      call.clientClosed(now);
    }
    effects.completions.add(() -> started.complete(null));
  }
}
