package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.NEVER;
import static io.github.stilelock.internal.machine.Timers.SECOND;

import io.github.stilelock.ForbiddenException;
import io.github.stilelock.StileException;
import io.github.stilelock.UnsupportedException;
import org.jspecify.annotations.Nullable;

/**
 * Renewal in the background, and the check after a lost connection: SPEC.md 13.18 and 13.32.
 *
 * <p>The state is in the {@link Grant}, so that a lock needs no further object.
 */
public final class Renewal {
  /** The pause after a renewal that was answered "forbidden". */
  private static final long RETRY_FORBIDDEN = 3 * SECOND;

  /** What the driver knows of the program's hold on a lock. */
  public interface Holder {
    /** Says why the program can't close the lock any more. Returns null while it can. */
    @Nullable String fate();

    /** Whether a thread holds the lock through a view. */
    boolean isThread();

    /** Tells the program of the loss. This runs outside a step, and again after an error. */
    void tellLoss();
  }

  private Renewal() {}

  static long dueAt(Grant grant) {
    return grant.renews && grant.keeps.isEmpty()
        ? Math.max(grant.leaseStart + thirdOfLease(grant), grant.renewNotBefore)
        : NEVER;
  }

  private static long thirdOfLease(Grant grant) {
    return grant.countedLease() / 3;
  }

  static void renew(Grant grant, long now) {
    Holder holder = grant.holder;
    String fate = holder == null ? null : holder.fate();
    if (fate != null) {
      grant.renews = false;
      grant.machine.warn(
          "a lock was never closed", grant + " " + fate + ": its lease will run out");
    } else {
      var keep = new Keep(grant.machine, grant, grant.renewalMillis(), Keep.Purpose.AUTOMATIC);
      grant.keep(keep, now);
    }
  }

  public static void stop(Grant grant, long now) {
    grant.renews = false;
    grant.queueWarning();
    grant.schedule();
  }

  /**
   * Under an account's max-hold, renewals get ever shorter leases with the same end: SPEC.md 10.5.
   * That must neither use up a leader's notice nor end in a burst of keeps.
   */
  static void allowForShrinking(Grant grant, long start, long millis, long now) {
    long notice = grant.leaderNotice(grant.countedLease());
    boolean keepsEnd = Grant.count(start, millis) + notice / 2 >= grant.leaseEnd;
    grant.leastNotice = keepsEnd ? notice : 0;
    if (keepsEnd && millis < grant.leaseMillis * 3 / 4) {
      grant.renewNotBefore = now + FollowUp.RESEND_EVERY;
    }
  }

  static void failed(Grant grant, StileException error, long now) {
    grant.renews &= !(error instanceof UnsupportedException);
    grant.renewNotBefore =
        now + (error instanceof ForbiddenException ? RETRY_FORBIDDEN : FollowUp.RESEND_EVERY);
    grant.machine.warn("a renewal failed", String.valueOf(error.getMessage()));
  }

  /** Asks whether a lock that was held over a lost connection still is: SPEC.md 13.18. */
  static void checkIfHeldAt(Grant grant, long lostAt, long now) {
    if (grant.shownAt > lostAt || !grant.keeps.isEmpty() || !grant.checkLease(now)) {
      return;
    }
    if (grant.renews) {
      renew(grant, now);
    } else {
      grant.keep(new Keep(grant.machine, grant, grant.millisLeft(now), Keep.Purpose.CHECK), now);
    }
  }

  /** Of several holders, the answer names only the one with the lowest token: SPEC.md 13.18. */
  static void checked(Grant grant, Keep check, Pending request, Answer holder, long now) {
    int order = Long.compareUnsigned(Long.parseUnsignedLong(holder.value()), grant.token());
    boolean mayShare = order < 0 && holder.holders() > 1;
    if (order == 0) {
      grant.leaseEnd = Math.min(grant.leaseEnd, Grant.count(request.sentAt, holder.leaseMillis()));
    } else if (!mayShare) {
      grant.lose(Grant.ENDED_BY_SERVER);
      return;
    }
    grant.connection = request.connection;
    grant.shownAt = request.sentAt;
    grant.endKeep(check, now);
  }
}
