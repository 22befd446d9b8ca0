package io.github.stilelock.internal.machine;

import io.github.stilelock.AlreadyResumedException;
import io.github.stilelock.LeaseLostException;
import org.jspecify.annotations.Nullable;

/** Takes over a grant by its token, once the caller has its {@link Claim}: SPEC.md 13.22. */
public final class Resume extends Repeatable<Grant> {
  private final Terms terms;
  private final String token;
  private final Claim claim;
  private @Nullable Grant grant;

  public Resume(Machine machine, Terms terms, String token, Grant claim) {
    super(machine, "keep", Wire.keep(terms.key(), token, terms.leaseMillis()), terms.key(), token);
    this.terms = terms;
    this.token = token;
    this.claim = new Claim(machine, claim);
  }

  /** Starts the acquire of the claim, unless this client holds the lock itself. */
  public static void startClaim(Acquire ofClaim, String key, String token, long now) {
    Machine machine = ofClaim.machine;
    Grant held = machine.isClosed() ? null : machine.heldLock(key, token, now);
    if (held == null) {
      ofClaim.start(now);
    } else {
      ofClaim.fail(held.claim == null ? heldAlready(key) : alreadyResumed(key));
    }
  }

  private static IllegalStateException heldAlready(String key) {
    return new IllegalStateException(
        describe(key) + ": this client holds it already: detach it first");
  }

  public static AlreadyResumedException alreadyResumed(String key) {
    return new AlreadyResumedException(
        describe(key)
            + ": another caller has already resumed it: try again later, in case that caller has"
            + " died, or have that caller detach it first");
  }

  @Override
  void begin(long now) {
    claim.onLoss(() -> fail(claimLost()));
    proceed(now);
  }

  /** After a stall, an answer or the next round may come before the timer that ends the claim. */
  @Override
  void proceed(long now) {
    Grant held = machine.heldLock(key, token, now);
    if (claim.remaining(now) == 0) {
      giveUp(claimLost(), now);
    } else if (held != null) {
      refuse(held, mayHaveHappened(), now);
    } else {
      super.proceed(now);
    }
  }

  /** A keep of this call may have cut the lease on which that lock counts: SPEC.md 13.11. */
  private void refuse(Grant held, boolean mayHaveKept, long now) {
    if (mayHaveKept) {
      held.lose("a resume with its token may have changed its lease");
    }
    giveUp(heldAlready(key), now);
  }

  private LeaseLostException claimLost() {
    String message = this + ": its claim was lost, so another caller may have resumed it";
    return new LeaseLostException(message, mayHaveHappened());
  }

  @Override
  boolean mayHaveHappened() {
    return answerLost || pending != null;
  }

  @Override
  void served(Pending request, Answer answer, long now) {
    Grant held = machine.grants.get(token);
    if (answer.isError("not-held")) {
      giveUp(new LeaseLostException(this + ": it is not held with this token", false), now);
    } else if (answer.op() == 'E') {
      giveUp(answer.toException(toString(), answerLost), now);
    } else if (held != null) {
      refuse(held, true, now);
    } else if (claim.remaining(now) == 0) {
      giveUp(claimLost(), now);
    } else {
      long elapsed = now - request.sentAt;
      grant = new Grant(machine, terms, answer.value(), request.connection);
      machine.shortened.check(grant, key, terms.leaseMillis(), answer.leaseMillis(), elapsed);
      if (answerLost) {
        grant.keepUnanswered(answer.leaseMillis());
      }
      grant.setLease(request.sentAt, answer.leaseMillis());
      grant.resumedWith(claim);
      grant.handOut(now);
      succeed(grant);
    }
  }

  /** The lock stays at the server, so that the caller can try again. */
  @Override
  void giveUp(RuntimeException error, long now) {
    fail(error);
    if (grant != null) {
      grant.forget();
    }
    claim.release(now);
  }

  @Override
  public String toString() {
    return describe(key);
  }

  private static String describe(String key) {
    return "resume of \"" + Wire.show(key) + "\"";
  }
}
