package io.github.stilelock.internal.machine;

import io.github.stilelock.UnsupportedException;
import java.util.List;
import org.jspecify.annotations.Nullable;

/** One renewal, sent until it is answered or the lease ends: SPEC.md 13.11. */
public final class Keep extends FollowUp {
  public enum Purpose {
    /** The client renews in the background. */
    AUTOMATIC,
    /** The holder asked for it. */
    MANUAL,
    /** The client finds out whether a server still knows the lock, and adds no time. */
    CHECK,
    /** The holder is done, and leaves the key to this lease. */
    FINAL
  }

  /** The settings that limit a record. */
  static final String RECORD_LIMITS =
      "the account's max-lease or, below cluster version 5, the servers' --max-lease";

  /** A record may end so much before its period, as the machines' clocks may differ by as much. */
  private static final long RECORD_MAY_LACK_MILLIS = 5000;

  final Purpose purpose;

  /** The value with which a final keep turns the grant into a record (SPEC.md 4.8), or "". */
  final String record;

  private final Grant grant;
  private long leaseMillis;
  private final Timers.Timer timer;
  private @Nullable Pending pending;
  private boolean answerLost;

  /** The latest request is a W, which changes no lease: SPEC.md 13.18. */
  private boolean asksHolder;

  /** A server has answered a W as one without the profile "value", so the check is a K. */
  private boolean whoRefused;

  private long notBefore;

  /** When the lease is to end, however late a copy is sent; never, if it counts from each copy. */
  private long endsAt = Timers.NEVER;

  public Keep(Machine machine, Grant grant, long leaseMillis, Purpose purpose) {
    this(machine, grant, leaseMillis, purpose, "");
  }

  Keep(Machine machine, Grant grant, long leaseMillis, Purpose purpose, String record) {
    super(machine, record.isEmpty() ? "keep" : "value");
    this.record = record;
    this.grant = grant;
    this.leaseMillis = leaseMillis;
    this.purpose = purpose;
    this.timer = machine.timers.create(this::proceed);
  }

  /** Has later copies ask only for what is left of the lease. */
  Keep countedFrom(long now) {
    endsAt = now + leaseMillis * Timers.MILLISECOND;
    return this;
  }

  long leaseMillis() {
    return leaseMillis;
  }

  boolean mayHaveHappened() {
    return pending != null || answerLost;
  }

  @Override
  void proceed(long now) {
    if (isDone() || !grant.checkLease(now) || (pending != null && !pending.connection.isSilent())) {
      return;
    }
    if (now < notBefore) {
      timer.set(notBefore);
      return;
    }
    timer.set(now + RESEND_EVERY);
    Conn connection = route(grant.connection(), now);
    if (connection != null) {
      send(connection, now);
    } else if (noServerRenews()) {
      grant.keepFailed(this, unsupported(), now);
    } else if (queuedAt() != null) {
      timer.stop(); // The connection resumes its backlog when it has room, or fails.
    }
  }

  private boolean noServerRenews() {
    List<Conn> usable = machine.pool.usable();
    for (Conn connection : usable) {
      if (connection.supports(profile)) {
        return false;
      }
    }
    return !usable.isEmpty() && !grant.connection().supports(profile);
  }

  private void send(Conn connection, long now) {
    if (pending != null) {
      abandonRequest();
    }
    notBefore = now + RESEND_EVERY;
    asksHolder = purpose == Purpose.CHECK && connection.supports("value") && !whoRefused;
    if (asksHolder) {
      pending = grant.askForHolder(connection, this, now);
      return;
    }
    if (purpose == Purpose.CHECK) {
      leaseMillis = grant.millisLeft(now);
    } else if (endsAt != Timers.NEVER) {
      leaseMillis = Wire.ceilMillis(Math.max(1, endsAt - now));
    }
    pending =
        record.isEmpty()
            ? grant.sendKeep(connection, leaseMillis, this, now)
            : grant.sendRecord(connection, leaseMillis, record, this, now);
    if (purpose != Purpose.FINAL) {
      grant.keepSent(purpose, leaseMillis, now);
    }
  }

  private void abandonRequest() {
    pending = null;
    answerLost = true;
    if (!asksHolder) {
      grant.keepUnanswered(leaseMillis);
    }
  }

  @Override
  public void answered(Pending request, Answer answer, long now) {
    boolean latest = request == pending;
    if (latest) {
      pending = null;
    }
    if (answer.op() == 'F' && millisTooShort(answer, now) > RECORD_MAY_LACK_MILLIS) {
      grant.keepFailed(this, shortRecord(millisTooShort(answer, now)), now);
    } else if (answer.op() == 'K' || answer.op() == 'F') {
      grant.kept(this, request, answer.leaseMillis(), now);
    } else if (answer.op() == 'W' && !isDone()) {
      Renewal.checked(grant, this, request, answer, now);
    } else if (latest && !isDone()) {
      notKept(request, answer, now);
    }
  }

  /** Returns how long before its period a record ends. */
  private long millisTooShort(Answer answer, long now) {
    long wanted = endsAt == Timers.NEVER ? leaseMillis : (endsAt - now) / Timers.MILLISECOND;
    return wanted - answer.leaseMillis();
  }

  private UnsupportedException shortRecord(long millis) {
    String text = "%s: the server ends it %d s before the period: raise %s";
    return new UnsupportedException(text.formatted(this, millis / 1000, RECORD_LIMITS), true);
  }

  private void notKept(Pending request, Answer answer, long now) {
    if (isDeclined(answer)) {
      declined(request, answer, now);
      proceed(now);
    } else if (answer.isError("not-held")) {
      grant.lose(Grant.ENDED_BY_SERVER);
    } else if (answer.isError("unknown-op") && asksHolder) {
      whoRefused = true;
      send(request.connection, now);
    } else if (answer.isError("unknown-op")) {
      grant.keepFailed(this, unsupported(), now);
    } else {
      grant.keepFailed(this, answer.toException(toString(), answerLost), now);
    }
  }

  private UnsupportedException unsupported() {
    String lacks = record.isEmpty() ? "renew leases" : "keep records";
    return new UnsupportedException(this + ": the server does not " + lacks, mayHaveHappened());
  }

  @Override
  public void silent(Pending request, long now) {
    unanswered(request);
    proceed(now);
  }

  @Override
  public void dropped(Pending request, String reason, long now) {
    if (request == pending) {
      unanswered(request);
      abandonRequest();
      proceed(now);
    }
  }

  @Override
  boolean releases() {
    return purpose == Purpose.FINAL;
  }

  @Override
  void stopTimers() {
    timer.stop();
    if (pending != null) {
      abandonRequest();
    }
  }

  @Override
  public String toString() {
    return (record.isEmpty() ? "renewal of " : "record of ") + grant;
  }
}
