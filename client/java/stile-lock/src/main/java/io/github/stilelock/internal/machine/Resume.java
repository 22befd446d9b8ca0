package io.github.stilelock.internal.machine;

import io.github.stilelock.LeaseLostException;
import org.jspecify.annotations.Nullable;

/** Takes over a grant by its token, once the caller has its {@link Claim}: SPEC.md 13.22. */
public final class Resume extends Repeatable<Grant> {
  private final Terms terms;
  private final Claim claim;
  private @Nullable Grant grant;

  public Resume(Machine machine, Terms terms, String token, Grant claim) {
    super(machine, "keep", Wire.keep(terms.key(), token, terms.leaseMillis()), terms.key(), token);
    this.terms = terms;
    this.claim = new Claim(machine, claim);
  }

  @Override
  void begin(long now) {
    claim.onLoss(() -> fail(claimLost()));
    proceed(now);
  }

  /** After a stall, an answer or the next round may come before the timer that ends the claim. */
  @Override
  void proceed(long now) {
    if (claim.remaining(now) == 0) {
      giveUp(claimLost(), now);
    } else {
      super.proceed(now);
    }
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
    if (answer.isError("not-held")) {
      giveUp(new LeaseLostException(this + ": it is not held with this token", false), now);
    } else if (answer.op() == 'E') {
      giveUp(answer.toException(toString(), answerLost), now);
    } else if (machine.grants.containsKey(answer.value())) {
      String message = this + ": this client holds it already: detach it first";
      giveUp(new IllegalStateException(message), now);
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
    return "resume of \"" + Wire.show(key) + "\"";
  }
}
