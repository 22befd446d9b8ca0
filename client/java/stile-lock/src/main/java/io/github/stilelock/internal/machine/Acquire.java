package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static io.github.stilelock.internal.machine.Timers.NEVER;

import io.github.stilelock.NotGrantedException;
import io.github.stilelock.RefusedException;
import io.github.stilelock.StileException;
import org.jspecify.annotations.Nullable;

/**
 * One acquire, from the call to the start of the lease: SPEC.md 13.6, 13.10 and 13.11.
 *
 * <p>Until it is done, it has a pending request, or waits in its {@link Order} to send one, or is
 * parked in its {@link Several}.
 */
public final class Acquire extends Seeker<Grant> {
  private static final long ANSWER_GRACE = 200 * MILLISECOND;
  private static final int MAX_RESTARTS = 10;

  /** How long after its limit a call that skips work waits for any answer: SPEC.md 13.7. */
  private static final long SLOW_ANSWER_GRACE = 1000 * MILLISECOND;

  /** How long after its start a try waits for a slow answer: SPEC.md 13.7. */
  private static final long TRY_FOR = 2000 * MILLISECOND;

  private final Timers.Timer limit;

  /** Whether the call skips work and has no wait, so that it waits for a node: SPEC.md 13.7. */
  private final boolean awaitsNode;

  /** When {@link LongWait} asks who is in the way. */
  long warnAt = NEVER;

  /** Whether the key is the client's own: a claim, or the probe of once. */
  public boolean isInternal;

  /** Whether the call has only its 200 ms, because it is no longer the caller's try. */
  private boolean isBrief;

  private long began;
  private Terms terms;
  Nonce nonce = new Nonce();
  private long number;
  private long deadline = NEVER;
  @Nullable Pending pending;

  /** The grant that is being confirmed, or that the caller has received. */
  @Nullable Grant grant;

  private boolean hasSent;
  boolean answerLost;
  private @Nullable Delivery cancel;
  private int restarts;

  /** While this is set, the call sends only its try, and is parked if that is not granted. */
  private @Nullable Several batch;

  private @Nullable Pending tried;
  private boolean parked;
  private boolean handedOut;

  /** Null if there were none at the call, and in the second try that they earn: SPEC.md 13.24. */
  private @Nullable SecondTry ownReleases;

  private @Nullable Conn lastAsked;

  /** The timeout that the call holds back until the client's own releases have ended. */
  private @Nullable NotGrantedException heldBack;

  public Acquire(Machine machine, Terms terms) {
    this(machine, terms, true);
  }

  /** A caller that repeats the call while no node serves passes false for {@code mayAwaitNode}. */
  Acquire(Machine machine, Terms terms, boolean mayAwaitNode) {
    super(machine);
    this.terms = terms;
    this.awaitsNode = mayAwaitNode && terms.skipsWork() && terms.waitMillis() == Wire.NO_QUEUE;
    this.limit = machine.timers.create(this::onLimit);
  }

  String key() {
    return terms.key();
  }

  /** Returns the position among all acquires of this client. */
  long number() {
    return number;
  }

  @Override
  boolean mayHaveHappened() {
    return answerLost || pending != null;
  }

  @Override
  void begin(long now) {
    began = now;
    ownReleases = SecondTry.of(machine, terms.key(), now);
    startWait(now);
    if (!terms.leads()) {
      machine.longWaits.started(this, deadline, now);
    }
    if (batch == null) {
      proceed(now);
    }
  }

  private void startWait(long now) {
    number = ++machine.acquires;
    if (terms.waitMillis() == Wire.NO_QUEUE) {
      deadline = now;
      limit.set(now + ANSWER_GRACE);
    } else if (terms.waitMillis() != Wire.NO_LIMIT) {
      deadline = now + terms.waitMillis() * MILLISECOND;
      limit.set(deadline);
    }
  }

  /** Starts the call with a request that does not queue: SPEC.md 13.21. */
  void startTry(Several owner, Conn connection, long now) {
    batch = owner;
    start(now);
    send(route.use(connection), now);
    tried = pending;
    if (owner.startsWith(this)) {
      line().await(this, now); // Later calls for the key must not overtake between try and wait.
    }
  }

  boolean isTrying() {
    return !parked && !isDone();
  }

  boolean isGranted() {
    return handedOut;
  }

  /** From now on the call waits as its terms say. */
  void leaveBatch(long now) {
    batch = null;
    if (parked && !isDone()) {
      proceed(now);
    }
  }

  private void tellBatch(long now) {
    if (batch != null) {
      batch.tryEnded(now);
    }
  }

  @Override
  void proceed(long now) {
    if (heldBack != null) {
      limit.set(now); // A release has changed.
      return;
    }
    pending = null;
    parked = batch != null;
    if (batch == null || batch.startsWith(this)) {
      line().await(this, now);
    } else {
      line().leave(this, now);
    }
    tellBatch(now);
  }

  private Order line() {
    return machine.lines.computeIfAbsent(terms.key(), key -> new Order(machine, key));
  }

  /** Sends a request if it can. Every earlier call of the key has one out. */
  void ask(long now) {
    if (batch != null) {
      return;
    }
    stopWaiting();
    pending = nonce.takeRevived();
    if (pending != null) {
      line().sent(this, pending);
      return;
    }
    if (now >= deadline && awaitsStranded()) {
      waitIn(machine.awaitingConnection);
      return;
    }
    Pending ahead = line().ahead(this);
    Conn connection = ahead == null ? behindRelease(now) : behind(ahead, now);
    if (connection != null) {
      send(connection, now);
    }
  }

  /** Returns a connection on which the call cannot overtake a release of its key: SPEC.md 13.17. */
  private @Nullable Conn behindRelease(long now) {
    for (Delivery release : machine.releasesOf(terms.key())) {
      Conn connection = release.carrier();
      if (connection == null || !route.mayPrefer(connection)) {
        continue;
      }
      if (fit(connection).isGood() && !release.awaitsRecord(connection)) {
        return route.use(connection);
      }
      if (release.precedes(this)) {
        waitIn(release.followers());
        return null;
      }
    }
    return route.next(now);
  }

  /** Returns a connection on which the call cannot overtake an earlier one: SPEC.md 13.17. */
  private @Nullable Conn behind(Pending ahead, long now) {
    Conn connection = ahead.connection;
    if (!connection.isUsable()) {
      waitIn(machine.awaitingConnection);
      return null;
    }
    Fit fit = fit(connection);
    if (mayUse(connection) && fit.isGood() && !route.leadsAwayFrom(connection)) {
      return route.use(connection);
    }
    if (ahead.barrier == Pending.Barrier.PASSED) {
      return route.next(now);
    }
    if (ahead.barrier == Pending.Barrier.REFUSED || !connection.supports("resume")) {
      if (missingProfile(connection) != null) {
        return route.next(now);
      }
      return fit == Fit.FULL || !mayUse(connection) ? null : route.use(connection);
    }
    if (!connection.hasRoom()) {
      waitIn(connection.backlog);
    } else if (ahead.barrier == Pending.Barrier.NONE) {
      line().sendBarrier(ahead, now);
    }
    return null;
  }

  @Override
  Fit fit(Conn connection) {
    if (!connection.hasRoomToWait()) {
      return Fit.FULL;
    }
    Pending last = connection.lastAcquire(terms.key());
    if (last == null) {
      return Fit.FREE;
    }
    if (nonce.clashesWith(last)) {
      return Fit.NEEDS_NEW_NONCE;
    }
    return last.latestDeadline > deadline ? Fit.BEHIND_LONGER_WAIT : Fit.BEHIND_SHORTER_WAIT;
  }

  @Override
  @Nullable String missingProfile(Conn connection) {
    if (!terms.value().isEmpty() && !connection.supports("value")) {
      return "value";
    }
    return terms.share() == 1 || connection.supports("share") ? null : "share";
  }

  @Override
  boolean mayUse(Conn connection) {
    // The acquire keeps its nonce while a silent server may still grant it.
    return super.mayUse(connection)
        && (nonce.stranded.isEmpty() || !nonce.clashesWith(connection.lastAcquire(terms.key())));
  }

  @Override
  boolean isBehindOwnKey() {
    return line().ahead(this) != null;
  }

  /** The key may be busy with this call's own grant, which must not make the call skip. */
  @Override
  boolean needsPromptAnswer() {
    return awaitsNode && answerLost;
  }

  @Override
  boolean awaitsRestart(long now) {
    boolean queues = terms.waitMillis() != Wire.NO_QUEUE && !isInternal;
    return queues && machine.settings.retryFor() == null && machine.pool.mayBeRestarting(now);
  }

  /**
   * Whether the call does not queue, and would have failed already, were it not behind a call that
   * awaits a restart.
   */
  private boolean isHeldUpByRestart(long now) {
    boolean failsAtOnce =
        terms.waitMillis() == Wire.NO_QUEUE && machine.settings.retryFor() == null;
    boolean isDown = machine.pool.mayBeRestarting(now) && machine.pool.isUnreachable();
    return failsAtOnce && isDown && line().holdsBack(this);
  }

  private void send(Conn connection, long now) {
    long waitMillis = batch != null ? Wire.NO_QUEUE : terms.waitMillis();
    if (waitMillis > 0) {
      if (now >= deadline) {
        timeOut(true, null, now); // A wait of 0 would have no limit.
        return;
      }
      // The first request has the caller's limit as it is (SPEC.md 13.6), also after a barrier.
      long left = Wire.ceilMillis(deadline - now);
      if (hasSent || (waitMillis - left) * MILLISECOND > ANSWER_GRACE / 2) {
        waitMillis = left;
      }
    }
    hasSent = true;
    lastAsked = connection;
    Pending last = connection.lastAcquire(terms.key());
    String proof = connection.supports("resume") ? nonceFor(connection, last, now) : "";
    String line =
        Wire.acquire(
            terms.key(), waitMillis, terms.leaseMillis(), proof, terms.share(), terms.value());
    pending = connection.send(line, terms.key(), proof, this, now);
    pending.latestDeadline = last == null ? deadline : Math.max(deadline, last.latestDeadline);
    pending.movedFrom = nonce.movedFrom;
    if (last != null) {
      pending.chain = last.chain;
    }
    line().sent(this, pending);
  }

  private String nonceFor(Conn connection, @Nullable Pending last, long now) {
    if (nonce.clashesWith(last)) {
      Delivery.ofNonce(machine, terms.key(), nonce.value).start(connection, now);
      nonce = new Nonce();
    }
    if (nonce.value.isEmpty()) {
      nonce.value = machine.newNonce();
    }
    return nonce.value;
  }

  @Override
  public boolean hasMovedOn(Pending request) {
    return request != pending;
  }

  @Override
  public void answered(Pending request, Answer answer, long now) {
    if (request == pending) {
      decide(request, answer, now);
      return;
    }
    boolean awaited = nonce.stranded.remove(request) && !isDone();
    if (awaited && grant == null && (answer.op() == 'A' || answer.op() == 'T')) {
      // The silent server decided first after all.
      if (pending != null) {
        nonce.stranded.add(pending);
      }
      stopWaiting();
      decide(request, answer, now);
    } else if (answer.op() == 'A' && !isRepeated(answer.value()) && !isCancelled(request)) {
      var unwanted = new Grant(machine, terms, answer.value(), request.connection);
      unwanted.setLease(now, answer.leaseMillis());
      Release.inBackground(unwanted, now);
      if (awaited) {
        // A request with this nonce could still get the released grant: SPEC.md 13.10.
        nonce = new Nonce();
      }
    }
  }

  /** The machine may have forgotten a grant that lives on as a record, or in another client. */
  private boolean isRepeated(String token) {
    return (grant != null && grant.token.equals(token)) || machine.knowsToken(token);
  }

  /** Whether a cancel ends whatever this request was granted. */
  private boolean isCancelled(Pending request) {
    return cancel != null
        && !cancel.result.isCompletedExceptionally()
        && request.proof.equals(nonce.value);
  }

  private void decide(Pending request, Answer answer, long now) {
    pending = null;
    switch (answer.op()) {
      case 'A' -> granted(request, answer, now);
      case 'T' -> timedOut(request, answer.holding(), now);
      case 'M' -> {
        markMoved(request);
        route.redirected(request, answer, now);
        proceed(now);
      }
      default -> refused(request, answer, now);
    }
  }

  private void timedOut(Pending request, @Nullable Holding holding, long now) {
    if (!request.proof.isEmpty()) {
      // Only the timeout of a try proves that the nonce is spent. Any other timeout may come from
      // a node that holds requests, and knows nothing of the earlier ones: SPEC.md 13.6.
      boolean spent = request == tried || terms.waitMillis() == Wire.NO_QUEUE;
      boolean stranded = !nonce.stranded.isEmpty();
      answerLost = !spent && (stranded || nonce.mayHaveGrant);
      nonce.unsettled = stranded || answerLost;
    }
    if (request == tried && now < deadline) {
      nonce = new Nonce();
      route.restartAt(request.connection);
      proceed(now);
    } else {
      // A node that only holds requests names no holder, and has no T for a try: SPEC.md 13.7.
      boolean isFromActive = terms.waitMillis() == Wire.NO_QUEUE || holding != null;
      boolean unserved = !isFromActive && route.mayHaveBeenHeld(request, now);
      timeOut(unserved, holding, now);
    }
  }

  private void refused(Pending request, Answer answer, long now) {
    if (answer.isUnavailable()) {
      route.declined(request, answer, now);
      proceed(now);
      return;
    }
    if (answer.isError("superseded") && nonce.unsettled) {
      // A server has read an older request of this call after this one (SPEC.md 13.10).
      nonce.mayHaveGrant = true;
      moveOn(request, "answered superseded", now);
      return;
    }
    if (answer.isError("bad-request") && !terms.value().isEmpty()) {
      route.failUnsupported("value", now);
      return;
    }
    RefusedException error = answer.toException(toString(), answerLost);
    if (answer.isError("spent") || (request == tried && !error.mayHaveHappened())) {
      route.queueEnded(request, now);
      restart(request.connection, error, now);
    } else {
      nonce.unsettled |= error.mayHaveHappened();
      giveUp(error, now);
    }
  }

  /** Asks again with a new nonce. */
  private void restart(Conn connection, StileException ifHopeless, long now) {
    nonce = new Nonce();
    if (++restarts > MAX_RESTARTS) {
      giveUp(ifHopeless, now);
    } else {
      route.restartAt(connection);
      proceed(now);
    }
  }

  @Override
  public void dropped(Pending request, String reason, long now) {
    boolean wasStranded = nonce.stranded.remove(request);
    nonce.mayHaveGrant |= (wasStranded || request == pending) && !request.proof.isEmpty();
    if (request == pending) {
      moveOn(request, reason, now);
    }
  }

  @Override
  public void silent(Pending request, long now) {
    if (request == pending && !request.proof.isEmpty()) {
      nonce.stranded.add(request);
      moveOn(request, "silent", now);
    }
  }

  private void moveOn(Pending request, String reason, long now) {
    answerLost = true;
    nonce.unsettled |= !request.proof.isEmpty();
    markMoved(request);
    route.unanswered(request, reason, now);
    proceed(now);
  }

  /** The next server may know the nonce, since queues and grants are replicated. */
  private void markMoved(Pending request) {
    if (!request.proof.isEmpty()) {
      nonce.known = true;
      nonce.movedFrom = request.position();
    }
  }

  private void granted(Pending request, Answer answer, long now) {
    Conn connection = request.connection;
    parked = false;
    line().leave(this, now);
    grant = new Grant(machine, terms, answer.value(), connection);
    grant.setLease(connection.lastAnsweredSentAt(), answer.leaseMillis());
    if (!isInternal) {
      machine.shortened.check(
          grant, terms.key(), terms.leaseMillis(), answer.leaseMillis(), now - began);
    }
    long remaining = grant.remaining(now);
    // A repeated grant tells only the rest of its lease.
    long whole =
        Math.max(answer.leaseMillis(), nonce.known ? terms.leaseMillis() : 0) * MILLISECOND;
    if (connection.supports("keep") && (remaining == 0 || remaining < whole / 2)) {
      route.queueEnded(request, now);
      pending =
          grant.sendKeep(connection, terms.leaseMillis(), new AcquireConfirm(this, grant), now);
    } else if (remaining > 0) {
      handOut(grant, now);
    } else {
      route.queueEnded(request, now);
      Release.inBackground(grant, now);
      restartAfterLateGrant(connection, now);
    }
  }

  void restartAfterLateGrant(Conn connection, long now) {
    grant = null;
    String message = this + ": each lease had ended when its grant arrived: use a longer lease";
    if (terms.leaseMillis() > 0) {
      message += " than " + Wire.seconds(terms.leaseMillis()) + " s";
    }
    restart(connection, new NotGrantedException(message, false, true), now);
  }

  void handOut(Grant confirmed, long now) {
    if (nonce.keepLost) {
      // The length of the default lease is known only from an answer.
      long asked = terms.leaseMillis() > 0 ? terms.leaseMillis() : confirmed.leaseMillis();
      confirmed.capByEarlierKeep(asked);
    }
    confirmed.handOut(now);
    succeed(confirmed);
    handedOut = true;
    tellBatch(now);
  }

  private void onLimit(long now) {
    if (heldBack != null && ownReleases != null) {
      awaitReleases(ownReleases, heldBack, now);
      return;
    }
    if (pending != null && now < deadline + ANSWER_GRACE) {
      limit.set(deadline + ANSWER_GRACE);
      return;
    }
    if (pending == null && awaitsRestart(now)) {
      route.failUnconnected(now); // As if it had not waited for the restart.
      return;
    }
    if (isHeldUpByRestart(now)) {
      route.failUnconnected(now);
      return;
    }
    if (pending != null && tryGoesOn(pending, now)) {
      limit.set(Math.min(now + ANSWER_GRACE, began + TRY_FOR));
      return;
    }
    boolean awaitsAnswer = awaitsAnswer(now);
    if (awaitsAnswer && now < givesUpAt()) {
      limit.set(Math.min(now + ANSWER_GRACE, givesUpAt()));
      return;
    }
    boolean unserved =
        awaitsAnswer || !isBehindAnotherAcquire() || (needsPromptAnswer() && !isBehindOwnKey());
    if (pending != null) {
      route.unanswered(pending, "no answer in time", now);
    }
    timeOut(unserved, null, now);
  }

  /** Whether the call is a try that waits for a slow answer after its 200 ms: SPEC.md 13.7. */
  private boolean tryGoesOn(Pending request, long now) {
    boolean isTry = terms.waitMillis() == Wire.NO_QUEUE && !isBrief && !terms.skipsWork();
    if (!isTry || now >= began + TRY_FOR) {
      return false;
    }
    boolean isRetry = !route.isInFirstRound() || answerLost;
    boolean isLateRetry = isRetry && request.sentAt >= began + ANSWER_GRACE;
    return request.connection.isUsable() && !isLateRetry && !isBehindWaitingAcquire(now);
  }

  /** Whether the call skips work, and an answer may still come that need not wait for the key. */
  private boolean awaitsAnswer(long now) {
    if (pending == null && !awaitsNode) {
      return awaitsStranded();
    }
    return terms.skipsWork() && !isBehindWaitingAcquire(now);
  }

  /** A distant node falls silent at each ping, and may answer soon after: SPEC.md 13.7. */
  private boolean awaitsStranded() {
    return terms.skipsWork() && !awaitsNode && !nonce.stranded.isEmpty();
  }

  /** Returns when a call that skips work stops waiting for its answer: SPEC.md 13.7. */
  private long givesUpAt() {
    if (awaitsNode) {
      // The search ends the call if it finds no node, but not if a node answers only the pings.
      return pending == null ? NEVER : route.overdueAt();
    }
    long endOfGrace = deadline + SLOW_ANSWER_GRACE;
    long endOfRetries = began + machine.settings.retryForOrDefault().toNanos();
    boolean isUsable = pending != null && pending.connection.isUsable();
    return isUsable ? Math.max(endOfGrace, endOfRetries) : endOfGrace;
  }

  /** Whether an older acquire of the key explains the missing answer: SPEC.md 3.3. */
  private boolean isBehindAnotherAcquire() {
    if (pending != null) {
      return grant == null && hasOlderAcquire(pending.connection);
    }
    Pending ahead = line().ahead(this);
    return ahead != null && ahead.connection.isUsable() && ahead.barrier != Pending.Barrier.SENT;
  }

  /** Whether that older acquire still waits, so that the answer would have to wait for the key. */
  private boolean isBehindWaitingAcquire(long now) {
    Pending last = pending != null ? pending : line().ahead(this);
    return last != null && last.latestDeadline > now && isBehindAnotherAcquire();
  }

  private boolean hasOlderAcquire(Conn connection) {
    for (Pending request : connection.acquires(terms.key())) {
      if (!request.owner.hasMovedOn(request)) {
        return request != pending;
      }
    }
    return false;
  }

  private void timeOut(boolean unserved, @Nullable Holding holding, long now) {
    String text =
        unserved ? "no server granted or refused it in time " + route : "not granted in time";
    String message = this + ": " + text;
    var error =
        holding == null
            ? new NotGrantedException(message, mayHaveHappened(), unserved)
            : new NotGrantedException(
                message + ": " + holding,
                mayHaveHappened(),
                unserved,
                holding.by(),
                holding.heldFor(),
                holding.waiting());
    if (grant != null || !mayHaveMetOwnLock(unserved)) {
      giveUp(error, now);
      return;
    }
    heldBack = error;
    answerLost = mayHaveHappened();
    parked = false;
    route.stop();
    stopWaiting();
    limit.set(now);
    withdraw(now);
    nonce.stranded.clear();
  }

  private boolean mayHaveMetOwnLock(boolean unserved) {
    if (ownReleases == null || ownReleases.cameFirstOn(lastAsked)) {
      return false;
    }
    // An unserved call takes no key for busy. It waits only in place of a block that did not wait.
    return !unserved || ownReleases.hasFastRelease();
  }

  /** The client's own released lock may have caused the timeout: SPEC.md 13.24. */
  private void awaitReleases(SecondTry releases, NotGrantedException timeout, long now) {
    boolean cameFirst = releases.cameFirstOn(lastAsked);
    // A grant that the call has abandoned would refuse its second try.
    Delivery ownCancel = cameFirst ? null : cancel;
    Delivery underWay = releases.underWay();
    if (underWay == null && ownCancel != null && !ownCancel.isDone()) {
      underWay = ownCancel;
    }
    if (underWay != null) {
      waitIn(underWay.followers());
      return;
    }
    NotGrantedException error = timeout;
    if (!releases.areDelivered() || (ownCancel != null && !ownCancel.isDelivered())) {
      String text = ": no server has confirmed this client's last release of the key " + route;
      error = new NotGrantedException(this + text, answerLost, true);
    } else if (!cameFirst) {
      tryAgain(now);
      return;
    }
    giveUp(error, now);
  }

  private void tryAgain(long now) {
    heldBack = null;
    ownReleases = null;
    nonce = new Nonce();
    tried = null;
    terms = terms.withWait(Wire.NO_QUEUE);
    isBrief = true;
    route.start(now);
    startWait(now);
    proceed(now);
  }

  /** The caller no longer wants the lock, even if it has just been granted. */
  @Override
  public void abandon(long now) {
    if (!isDone() || grant != null) {
      super.abandon(now);
    }
  }

  /** Ends the acquire without a lock, and leaves nothing behind at the servers. */
  @Override
  void giveUp(RuntimeException error, long now) {
    fail(error);
    if (heldBack == null) {
      withdraw(now);
    }
    tellBatch(now);
  }

  /** Takes back whatever the call has asked of the servers. */
  private void withdraw(long now) {
    Conn connection = pending == null ? null : pending.connection;
    pending = null;
    if (grant != null) {
      Release.inBackground(grant, now);
    } else if (!nonce.value.isEmpty() && (nonce.unsettled || connection != null)) {
      cancel = Delivery.ofNonce(machine, terms.key(), nonce.value);
      if (tried != null || heldBack != null) {
        cancel.leadAcquires(); // The try may hold a key that the caller asks for next.
      }
      cancel.start(connection, now);
    }
    line().leave(this, now);
  }

  @Override
  void stopTimers() {
    limit.stop();
    super.stopTimers();
  }

  @Override
  public String toString() {
    return "acquire of \"" + Wire.show(terms.key()) + "\"";
  }
}
