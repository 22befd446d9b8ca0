package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static io.github.stilelock.internal.machine.Timers.NEVER;
import static io.github.stilelock.internal.machine.Timers.SECOND;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.StileException;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A granted lock and its lease: SPEC.md 13.11. Only a step of the machine may call {@link #keep}
 * and {@link #detach}. Any thread may call the other public methods.
 */
public final class Grant {
  /** The client counts on only so much of a lease, because its clock may be slow: SPEC.md 7.4. */
  private static final long COUNTED_PERCENT = 99;

  private static final long MAX_LEADER_NOTICE = 10 * SECOND;
  private static final String RAN_OUT = "its lease ended before it was renewed";
  static final String ENDED_BY_SERVER = "the server had ended it";

  final String token;
  final Machine machine;
  private final Terms terms;
  final long mishapsAtGrant;
  private final Timers.Timer timer;
  private final CompletableFuture<String> lost = new CompletableFuture<>();

  /** The first keep is under way. The others wait, so that they take effect in order. */
  final Deque<Keep> keeps = new ArrayDeque<>(1);

  volatile Renewal.@Nullable Holder holder;
  volatile long leaseMillis;
  volatile long leaseEnd;

  /** What an error names. It does not shrink with the renewals under an account's max-hold. */
  private volatile long wholeLeaseMillis;

  /** When the lock has been held for its maxHold: SPEC.md 13.28. */
  private volatile long holdEnd = NEVER;

  /** A leader's notice before the last renewal, if that still applies. */
  volatile long leastNotice;

  /** Why the holder can no longer rely on the lock; null while it can. */
  private volatile @Nullable String endReason;

  private volatile boolean lossAnnounced;
  private volatile boolean blockReturnedFuture;

  /** For the caller that has got or renewed this grant to write. */
  private volatile @Nullable String warning;

  /** Null unless the lock was resumed. */
  volatile @Nullable Claim claim;

  /** Null unless this grant is a claim. It runs when the claim is lost. */
  private @Nullable Runnable onClaimLoss;

  Conn connection;
  long leaseStart;
  long renewNotBefore;

  /** When a server last showed that the lock is held; never, until the caller has it. */
  long shownAt = NEVER;

  /** When the client read the grant, or the answer to the last keep. */
  long answeredAt;

  boolean renews;
  private boolean wasKept;
  private boolean ended;
  boolean released;

  /** The release by key and token that waits until the holder is told. */
  @Nullable Delivery releaseByToken;

  /** The list in which a {@link Failure} keeps its locks. */
  boolean isListed;

  @Nullable Grant nextListed;

  /** The shortest lease among unanswered keeps. A server may read one after a newer keep. */
  private long leaseCapMillis = Long.MAX_VALUE;

  Grant(Machine machine, Terms terms, String token, Conn connection) {
    this.machine = machine;
    this.terms = terms;
    this.token = token;
    this.connection = connection;
    this.renews = terms.renews();
    this.mishapsAtGrant = machine.mishaps;
    this.timer = machine.timers.create(this::onTimer);
    machine.grants.put(token, this);
  }

  String key() {
    return terms.key();
  }

  public long token() {
    return Long.parseUnsignedLong(token);
  }

  public long leaseMillis() {
    return leaseMillis;
  }

  /** Returns what a renewal asks for. A grant names only what was left: SPEC.md 13.22. */
  long renewalMillis() {
    boolean asksAsAcquired = !wasKept && terms.leaseMillis() > 0;
    return asksAsAcquired ? terms.leaseMillis() : Math.max(1, leaseMillis);
  }

  /** Returns what is left of the lease, or 0 if the lock is released or lost. */
  public long remaining(long now) {
    boolean stands = endReason == null && now < holdEnd && !machine.failure.hasHappened();
    long own = stands ? Math.max(0, leaseEnd - now) : 0;
    return claim == null ? own : Math.min(own, claim.remaining(now));
  }

  /** A slow log must not use up a lease that nothing renews meanwhile: SPEC.md 13.34. */
  synchronized void warnCaller(String message) {
    queueWarning();
    warning = message;
    if (!renews || !connection.supports("keep")) {
      queueWarning();
    }
  }

  public @Nullable String takeWarning() {
    if (warning == null) {
      return null;
    }
    synchronized (this) {
      String taken = warning;
      warning = null;
      return taken;
    }
  }

  /** A warning must not vanish if no caller comes to take it. */
  void queueWarning() {
    String message = takeWarning();
    if (message != null) {
      machine.log(Level.WARNING, message);
    }
  }

  long leaseEnd() {
    return leaseEnd;
  }

  boolean lossAnnounced() {
    return lossAnnounced;
  }

  public @Nullable Claim claim() {
    return claim;
  }

  /** From now on the lock is lost with its claim: SPEC.md 13.22. */
  void resumedWith(Claim claim) {
    this.claim = claim;
    claim.onLoss(() -> {
      announceLoss(withLength("its claim has ended, so another caller may have resumed it"));
      forget();
    });
  }

  void claimFor(Runnable onLoss) {
    onClaimLoss = onLoss;
  }

  public boolean isLost(long now) {
    // In this order, a release by another thread does not look like a loss.
    return (remaining(now) == 0 && endReason == null) || lossAnnounced;
  }

  /** Returns a future that completes with a message when the lock is lost. */
  public CompletableFuture<String> lost() {
    return lost;
  }

  /** Says why the lock is lost. The caller's thread may notice that before the client's does. */
  public String lossMessage(long now) {
    String reason = reasonOfEnd();
    if (reason == null && now < holdEnd) {
      reason = "was lost: " + withLength(RAN_OUT);
    }
    return this + " " + (reason == null ? "was lost" : reason);
  }

  private @Nullable String reasonOfEnd() {
    boolean endedByFailure = !lossAnnounced && machine.failure.hasHappened();
    return endedByFailure ? "was lost: " + machine.failure.reason() : endReason;
  }

  /** Tells the holder of the loss. This runs outside a step, and again after an error. */
  public void tellLoss() {
    if (!lost.isDone()) {
      lost.complete(this + " " + reasonOfEnd());
    }
    Renewal.Holder toTell = holder;
    if (toTell != null) {
      toTell.tellLoss();
    }
  }

  public Renewal.@Nullable Holder holder() {
    return holder;
  }

  /** Whether so little of the count is left that a leader should stop. It allocates nothing. */
  public boolean isAboutToEnd(long now) {
    return leaseEnd - now < leaderNotice(leaseMillis * MILLISECOND);
  }

  /** The length shows a wrong unit: SPEC.md 13.33. */
  private String withLength(String reason) {
    return reason + " (the lease was " + Wire.seconds(wholeLeaseMillis) + " s)";
  }

  /** Stops the renewal once this holder has gone. */
  public void renewFor(Renewal.Holder holder) {
    this.holder = holder;
  }

  /** Whether the lock is renewed, but so little of its lease is left that a leader should stop. */
  public boolean isInDanger(long now) {
    return terms.renews() && remaining(now) < leaderNotice(leaseMillis * MILLISECOND);
  }

  long leaderNotice(long lease) {
    return Math.max(leastNotice, Math.min(lease / 3, MAX_LEADER_NOTICE));
  }

  long millisLeft(long now) {
    return Math.max(1, (leaseEnd - now) / MILLISECOND);
  }

  private long maxHoldMillis() {
    if (terms.maxHoldMillis() != Terms.CLIENTS_MAX_HOLD) {
      return terms.maxHoldMillis();
    }
    return terms.leads() ? Wire.NO_LIMIT : machine.settings.maxHoldMillis();
  }

  void handOut(long now) {
    if (maxHoldMillis() != Wire.NO_LIMIT) {
      holdEnd = now + maxHoldMillis() * MILLISECOND;
    }
    shownAt = now;
    answeredAt = now;
    machine.unreleased.add(this);
    schedule();
  }

  Conn connection() {
    return connection;
  }

  void setLease(long start, long millis) {
    leaseStart = start;
    leaseMillis = millis;
    wholeLeaseMillis = Math.max(wholeLeaseMillis, Math.min(millis, leaseCapMillis));
    leaseEnd = count(start, Math.min(millis, leaseCapMillis));
  }

  /** Returns until when the client counts on a lease that began no earlier than {@code start}. */
  static long count(long start, long millis) {
    return start + millis * (MILLISECOND * COUNTED_PERCENT / 100);
  }

  /** Returns the length of the lease that the count stands for, in nanoseconds. */
  long countedLease() {
    return (leaseEnd - leaseStart) / COUNTED_PERCENT * 100;
  }

  /** Sets the timer to the next renewal or to the loss, whichever comes first. */
  void schedule() {
    if (!ended) {
      long lossAt = Math.min(holdEnd, endReason == null ? noticeAt() : leaseEnd);
      timer.set(Math.min(Renewal.dueAt(this), lossAt));
    }
  }

  private long noticeAt() {
    return terms.leads() ? leaseEnd - leaderNotice(countedLease()) : leaseEnd;
  }

  private void onTimer(long now) {
    if (ended) {
      machine.unreleased.remove(this); // The count of a lost lock has ended.
      return;
    }
    if (!checkLease(now)) {
      return;
    }
    if (now >= noticeAt()) {
      // The renewal goes on, to keep the next leader out until this one has stopped.
      announceLoss(withLength("its lease is about to end"));
    }
    if (now >= Renewal.dueAt(this)) {
      Renewal.renew(this, now);
    }
    schedule();
  }

  /** Returns whether the lease still runs, and loses the lock if it has ended. */
  boolean checkLease(long now) {
    if (!ended && holdEnd <= Math.min(now, leaseEnd)) {
      String reason = "it was held for its maxHold of " + Wire.seconds(maxHoldMillis()) + " s";
      machine.warn("a lock was held for its maxHold", this + " was lost: " + reason);
      lose(reason);
    } else if (now >= leaseEnd) {
      lose(withLength(RAN_OUT));
    } else if (claim != null) {
      claim.checkLease(now);
    }
    return !ended;
  }

  void lose(String reason) {
    announceLoss(reason);
    end();
    if (machine.unreleased.contains(this)) {
      timer.set(leaseEnd);
    }
  }

  /** Whether closing waits for the release. Leader elections such as Spring's hold a view. */
  boolean delaysClosing() {
    return (terms.inBlock() && !blockReturnedFuture) || (holder != null && holder.isThread());
  }

  /** Nothing interrupts the work behind a future, so closing does not wait for that work. */
  public void blockReturnedFuture() {
    blockReturnedFuture = true;
  }

  /** Asks the work to stop, and leaves the release to the holder: SPEC.md 13.31. */
  void clientClosed(long now) {
    if (onClaimLoss != null) {
      return; // A claim ends with its lock.
    }
    renews = false;
    keeps.removeIf(Keep::isDone);
    if (!keeps.isEmpty()) {
      startNextKeep(now); // Only a final keep outlives the close.
      return;
    }
    announceLoss("the client was closed");
    if (claim != null) {
      handOn(now); // The API has no block that holds a resumed lock.
    }
  }

  private void announceLoss(String reason) {
    if (endReason == null) {
      String end = "was lost: " + reason;
      lossAnnounced = true;
      endReason = end;
      machine.effects.completions.add(new Loss(this));
      if (onClaimLoss != null) {
        onClaimLoss.run();
      }
    }
  }

  private void end() {
    if (ended) {
      return;
    }
    ended = true;
    queueWarning();
    if (endReason == null && !machine.failure.hasHappened()) {
      endReason = "was released";
    }
    machine.grantEnded(token);
    timer.stop();
    for (Keep keep : keeps) {
      keep.fail(notHeld(keep.mayHaveHappened()));
    }
    keeps.clear();
    if (claim != null) {
      claim.lockEnded(leaseMillis);
    }
  }

  /** Returns the error for a loss that a caller has noticed itself. */
  public LeaseLostException lossError(String message) {
    return machine.failure.chain(new LeaseLostException(message, false));
  }

  LeaseLostException notHeld(boolean mayHaveHappened) {
    var error = new LeaseLostException(this + " " + reasonOfEnd(), mayHaveHappened);
    return machine.failure.chain(error);
  }

  public void keep(Keep keep, long now) {
    if (machine.failure.hasHappened()) {
      keep.fail(notHeld(false));
      return;
    }
    if (keep.purpose == Keep.Purpose.FINAL && keep.record.isEmpty()) {
      machine.exitListener.untie(terms.key(), token, now);
    }
    if (keep.releases()) {
      machine.unreleased.remove(this);
    }
    boolean renewsAfterClose = machine.isClosed() && lossAnnounced && !keep.releases();
    if (!checkLease(now) || renewsAfterClose) {
      keep.fail(notHeld(false));
      return;
    }
    if (keep.purpose == Keep.Purpose.FINAL) {
      renews = false;
      holdEnd = NEVER;
    }
    machine.calls.add(keep);
    keeps.add(keep);
    if (keeps.size() == 1) {
      keep.proceed(now);
    }
  }

  Pending sendKeep(Conn over, long millis, Pending.Owner owner, long now) {
    return over.send(Wire.keep(terms.key(), token, millis), terms.key(), token, owner, now);
  }

  Pending askForHolder(Conn over, Keep check, long now) {
    return over.send(Wire.who(terms.key()), terms.key(), "", check, now);
  }

  /** From now on a release could remove the record: SPEC.md 13.23. */
  Pending sendRecord(Conn over, long millis, String record, Pending.Owner owner, long now) {
    released = true;
    return over.send(
        Wire.finish(terms.key(), token, millis, record), terms.key(), token, owner, now);
  }

  /** A server may read the keep at any time from now on, and it may shorten the lease. */
  void keepSent(Keep.Purpose purpose, long millis, long now) {
    if (purpose == Keep.Purpose.MANUAL) {
      wholeLeaseMillis = Math.min(wholeLeaseMillis, millis);
    }
    if (millis < leaseMillis) {
      leastNotice = 0;
    }
    leaseEnd = Math.min(leaseEnd, count(now, millis));
    schedule();
  }

  void keepUnanswered(long millis) {
    leaseCapMillis = Math.min(leaseCapMillis, millis);
  }

  /** Caps the counts by a keep that was sent before the lock is handed out: SPEC.md 13.11. */
  void capByEarlierKeep(long millis) {
    keepUnanswered(millis);
    setLease(leaseStart, leaseMillis);
  }

  void kept(Keep keep, Pending request, long millis, long now) {
    if (keep.purpose == Keep.Purpose.FINAL) {
      keep.succeed(null);
      forget();
      return;
    }
    if (checkLease(now) && !keep.isDone()) {
      connection = request.connection;
      shownAt = request.sentAt;
      answeredAt = now;
      if (keep.purpose == Keep.Purpose.CHECK) {
        leaseEnd = Math.min(leaseEnd, count(request.sentAt, millis));
      } else {
        if (keep.purpose == Keep.Purpose.AUTOMATIC) {
          Renewal.allowForShrinking(this, request.sentAt, millis, now);
        } else if (onClaimLoss == null) {
          machine.shortened.check(
              this, terms.key(), keep.leaseMillis(), millis, now - request.sentAt);
        }
        wasKept = true;
        setLease(request.sentAt, millis);
      }
    }
    endKeep(keep, now);
  }

  void endKeep(Keep keep, long now) {
    if (checkLease(now) && keeps.remove(keep)) {
      keep.succeed(null);
      startNextKeep(now);
    }
  }

  void keepFailed(Keep keep, StileException error, long now) {
    keeps.remove(keep);
    keep.fail(error);
    if (!keep.record.isEmpty()) {
      forget();
    }
    if (keep.purpose == Keep.Purpose.AUTOMATIC) {
      Renewal.failed(this, error, now);
    }
    startNextKeep(now);
  }

  private void startNextKeep(long now) {
    if (!keeps.isEmpty()) {
      keeps.getFirst().proceed(now);
    }
    schedule();
  }

  public Delivery newRelease() {
    return Delivery.ofToken(machine, terms.key(), token).before(claim);
  }

  boolean isHeld(long now) {
    return !machine.failure.hasHappened() && checkLease(now) && endReason == null;
  }

  /** Sends the final keep of a job. A loss has asked the job to stop, so it may be half done. */
  void finish(Keep keep, long now) {
    if (isHeld(now)) {
      keep(keep, now);
    } else {
      Release.afterLoss(this, keep, now);
    }
  }

  /** Leaves the lock to another client. A lost lock stays for its release: SPEC.md 13.22. */
  public void detach(CompletableFuture<@Nullable Void> result, long now) {
    if (isHeld(now)) {
      handOn(now);
      machine.effects.completions.add(() -> result.complete(null));
    } else {
      machine.effects.completions.add(() -> result.completeExceptionally(notHeld(false)));
    }
  }

  /** Ends the grant here, and lets another caller resume it at once. */
  private void handOn(long now) {
    machine.exitListener.untie(terms.key(), token, now);
    forget();
    if (claim != null) {
      claim.release(now);
    }
  }

  /** Ends the grant here, and sends nothing more for it. */
  void forget() {
    released = true;
    machine.unreleased.remove(this);
    timer.stop();
    end();
  }

  @Override
  public String toString() {
    return "lock \"" + Wire.show(terms.key()) + "\"";
  }
}
