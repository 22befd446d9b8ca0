package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.SECOND;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.UndeliveredException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** The release of a grant, or the cancel of a nonce, until a server confirms it: SPEC.md 13.12. */
public final class Delivery extends FollowUp {
  private static final long DELIVER_FOR = 5 * SECOND;

  /** The time between the copies of a release that is still owed: SPEC.md 13.12. */
  private static final long RESEND_OWED_EVERY = 3 * SECOND;

  private final String line;
  final String key;
  final String proof;
  private final Timers.Timer timer;
  private @Nullable Conn origin;
  private @Nullable Pending pending;
  private long deadline;
  private long leaseEnd;
  private int retries;

  /** How many copies may have had an effect. Those for the claim's record don't count. */
  private int copies;

  /** Completes when a block may end without the answer; null if it must wait: SPEC.md 13.24. */
  private @Nullable CompletableFuture<@Nullable Void> blockEnd;

  private long mishapsAtGrant;
  private boolean unawaited;
  private boolean inBackground;

  private boolean delivered;
  private @Nullable Pending firstCopy;
  private @Nullable Conn firstCopyConfirmedOn;

  /** How many acquires were started before this release. */
  private long acquiresBefore;

  /** The acquires that wait for the answer, since they cannot follow on the same connection. */
  private @Nullable Set<Call<?>> followers;

  /** The claim of a resumed lock, which is released after the answer: SPEC.md 13.22. */
  private @Nullable Claim claim;

  /**
   * A server has confirmed that the claim is a record, which no renewal and no exit shortens. A
   * server without records sets this too.
   */
  private boolean claimIsRecord;

  private Delivery(Machine machine, String profile, String line, String key, String proof) {
    super(machine, profile);
    this.line = line;
    this.key = key;
    this.proof = proof;
    this.timer = machine.timers.create(this::proceed);
  }

  public static Delivery ofToken(Machine machine, String key, String token) {
    return new Delivery(machine, "core", Wire.release(key, token), key, token);
  }

  static Delivery ofNonce(Machine machine, String key, String nonce) {
    return new Delivery(machine, "resume", Wire.cancel(key, nonce), key, nonce);
  }

  Delivery before(@Nullable Claim claim) {
    this.claim = claim;
    return this;
  }

  /** Lets a block end once the release is written, unless there is a mishap before that. */
  void endBlockWhenWritten(CompletableFuture<@Nullable Void> blockEnd, long mishapsAtGrant) {
    this.blockEnd = blockEnd;
    this.mishapsAtGrant = mishapsAtGrant;
  }

  /** The completion of {@link #written} may still be on its way in another thread. */
  public void forwardResult(CompletableFuture<@Nullable Void> block) {
    result.whenComplete((none, error) -> {
      if (error == null || unawaited) {
        block.complete(null);
      } else {
        block.completeExceptionally(error);
      }
    });
  }

  void written() {
    CompletableFuture<@Nullable Void> block = blockEnd;
    blockEnd = null;
    if (block != null && !isDone() && machine.mishaps == mishapsAtGrant) {
      unawaited = true;
      machine.unawaited++;
      machine.effects.completions.add(() -> block.complete(null));
    }
  }

  /** Whether the block has ended without the answer. */
  boolean isUnawaited() {
    return unawaited;
  }

  /** Notes that the holder does not wait for this release. */
  Delivery inBackground() {
    inBackground = true;
    return this;
  }

  /**
   * Whether the program may have gone on without the answer to this release: SPEC.md 13.24. Any
   * release that is held up counts, because the end of a block waits for only a second.
   */
  boolean mayLackCaller(long now) {
    boolean isHeldUp = now - (deadline - DELIVER_FOR) >= RESEND_EVERY;
    return profile.equals("core") && (unawaited || inBackground || isHeldUp);
  }

  boolean isOfToken(String token) {
    return proof.equals(token);
  }

  /** Whether the active server has answered any copy. */
  boolean isDelivered() {
    return delivered;
  }

  @Nullable Conn firstCopyConfirmedOn() {
    return firstCopyConfirmedOn;
  }

  /** Starts a release that no caller waits for. */
  void start(@Nullable Conn origin, long now) {
    start(origin, now, now);
  }

  void start(@Nullable Conn origin, long leaseEnd, long now) {
    this.origin = origin;
    this.leaseEnd = leaseEnd;
    deadline = now + DELIVER_FOR;
    machine.calls.add(this);
    if (profile.equals("core")) {
      leadAcquires();
    }
    proceed(now);
  }

  /** Has later acquires of the key follow this call. */
  void leadAcquires() {
    acquiresBefore = machine.acquires;
    machine.releases.computeIfAbsent(key, unused -> new ArrayDeque<>(1)).addFirst(this);
  }

  /** Returns the connection on which an acquire of the key must follow, or null: SPEC.md 13.17. */
  @Nullable Conn carrier() {
    Conn connection = pending != null ? pending.connection : queuedAt();
    return connection != null && machine.pool.serves(connection) ? connection : null;
  }

  /** Whether the request for the lock must wait on this connection until the claim is a record. */
  boolean awaitsRecord(Conn connection) {
    return claim != null && !claimIsRecord && connection.supports("value");
  }

  boolean precedes(Acquire acquire) {
    return acquiresBefore < acquire.number();
  }

  Set<Call<?>> followers() {
    if (followers == null) {
      followers = new LinkedHashSet<>();
    }
    return followers;
  }

  /** Lets the acquires that wait for this release look again. */
  private void changed(long now) {
    if (isDone() && !machine.owed.contains(this)) {
      Deque<Delivery> ofKey = machine.releases.get(key);
      if (ofKey != null && ofKey.removeLastOccurrence(this) && ofKey.isEmpty()) {
        machine.releases.remove(key);
      }
    }
    if (followers != null) {
      for (Call<?> call : List.copyOf(followers)) {
        if (followers.remove(call)) {
          call.proceed(now);
        }
      }
    }
  }

  @Override
  void proceed(long now) {
    deliver(now);
    changed(now);
  }

  private void deliver(long now) {
    if (isDone()) {
      if (now >= leaseEnd) {
        settle();
        return;
      }
      timer.set(now + RESEND_OWED_EVERY);
    } else if (now >= deadline) {
      undelivered(now);
      return;
    } else {
      retryIn(RESEND_EVERY, now);
    }
    if (pending != null && !pending.connection.isSilent()) {
      return;
    }
    if (claim != null && claim.remaining(now) == 0) {
      return; // Another caller may have resumed the lock.
    }
    Conn connection = route(origin, now);
    if (connection != null && claim != null && awaitsRecord(connection)) {
      pending = claim.sendRecord(connection, this, now);
    } else if (connection != null) {
      copies++;
      pending = connection.send(line, key, proof, this, now);
      if (firstCopy == null) {
        firstCopy = pending;
      }
      if (blockEnd != null) {
        connection.awaitWrite(this);
      }
    } else if (queuedAt() != null && !isDone()) {
      timer.set(deadline); // The connection resumes its backlog when it has room, or fails.
    }
  }

  private void undelivered(long now) {
    String reasons = machine.pool.describe(Map.of());
    fail(new UndeliveredException(this + ": no server confirmed it within 5 seconds " + reasons));
    if (now < leaseEnd) {
      machine.owed.add(this);
      timer.set(now + RESEND_OWED_EVERY);
    }
  }

  private void settle() {
    machine.owed.remove(this);
    timer.stop();
    stopWaiting();
  }

  @Override
  public void answered(Pending request, Answer answer, long now) {
    if (request == pending) {
      pending = null;
    }
    if (answer.requestOp() == 'F') {
      recordAnswered(request, answer, now);
    } else {
      decide(request, answer, now);
    }
    changed(now);
  }

  /** Handles an answer in the first step of the release of a resumed lock: SPEC.md 13.22. */
  private void recordAnswered(Pending request, Answer answer, long now) {
    boolean owed = machine.owed.contains(this);
    if (claimIsRecord || (isDone() && !owed)) {
      return;
    }
    if (isDeclined(answer)) {
      boolean hasLead = declined(request, answer, now);
      if (!owed) {
        retrySoon(now);
      } else if (hasLead) {
        timer.set(now + RESEND_EVERY);
      }
    } else if (answer.op() == 'F' || answer.isError("unknown-op")) {
      claimIsRecord = true;
      nextStep(request.connection, now);
    } else {
      fail(
          answer.isError("not-held")
              ? notHeld(copies > 0)
              : answer.toException(toString(), copies > 0));
      settle();
    }
  }

  /** Goes on at once, with the connection that has just answered. */
  private void nextStep(Conn connection, long now) {
    origin = connection;
    pending = null;
    forgetFailures();
    deliver(now);
  }

  private LeaseLostException notHeld(boolean mayHaveHappened) {
    return new LeaseLostException(this + ": the lock was no longer held", mayHaveHappened);
  }

  private void decide(Pending request, Answer answer, long now) {
    boolean confirmed = answer.op() == 'R' || answer.isError("not-held");
    delivered |= !isDeclined(answer);
    if (confirmed && request == firstCopy) {
      firstCopyConfirmedOn = request.connection;
    }
    if (confirmed && claim != null) {
      claim.release(now);
    }
    if (isDone()) {
      if (!isDeclined(answer)) {
        settle();
      } else if (machine.owed.contains(this) && declined(request, answer, now)) {
        timer.set(now + RESEND_EVERY);
      }
      return;
    }
    if (isDeclined(answer)) {
      copies--;
      declined(request, answer, now);
      retrySoon(now);
    } else if (answer.op() != 'E') {
      succeed(null);
    } else if (!answer.isError("not-held")) {
      fail(answer.toException(toString(), copies > 1));
    } else if (copies > 1 && now < leaseEnd) {
      succeed(null); // An earlier copy released it.
    } else {
      fail(notHeld(copies > 1));
    }
  }

  @Override
  public void dropped(Pending request, String reason, long now) {
    if (request != pending) {
      return;
    }
    pending = null;
    unanswered(request);
    changed(now);
    if (isDone()) {
      return;
    }
    for (Conn other : machine.pool.usable()) {
      if (!other.endpoint.address.equals(request.connection.endpoint.address)) {
        retrySoon(now);
        return;
      }
    }
  }

  @Override
  public void silent(Pending request, long now) {
    unanswered(request);
    changed(now);
  }

  private void retrySoon(long now) {
    retryIn(Math.min(Backoff.after(retries++), RESEND_EVERY), now);
  }

  private void retryIn(long pause, long now) {
    timer.set(Math.min(now + pause, deadline));
  }

  @Override
  boolean releases() {
    return true;
  }

  @Override
  void stopTimers() {
    timer.stop();
    if (unawaited) {
      machine.unawaited--;
    }
  }

  @Override
  public String toString() {
    return "release of \"" + Wire.show(key) + "\"";
  }
}
