package io.github.stilelock.internal;

import io.github.stilelock.LeaseLostException;
import org.jspecify.annotations.Nullable;

/** Takes over a grant by its token: SPEC.md 13.22. */
final class Resume extends Query<Grant> {
  private final Terms terms;
  private @Nullable Grant grant;

  Resume(Machine machine, Terms terms, String token) {
    super(machine, "keep", Wire.keep(terms.key(), token, terms.leaseMillis()), terms.key(), token);
    this.terms = terms;
  }

  @Override
  boolean mayHaveHappened() {
    return answerLost || pending != null;
  }

  @Override
  void served(Request request, Answer answer, long now) {
    if (answer.isError("not-held")) {
      fail(new LeaseLostException(this + ": it is not held with this token", false));
    } else if (answer.op() == 'E') {
      fail(answer.toException(toString(), answerLost));
    } else if (machine.grants.containsKey(answer.value())) {
      fail(new IllegalStateException(this + ": this client holds it already: detach it first"));
    } else {
      grant = new Grant(machine, terms, answer.value(), request.connection);
      if (answerLost) {
        grant.keepUnanswered(answer.leaseMillis());
      }
      grant.setLease(request.sentAt, answer.leaseMillis());
      grant.handOut(now);
      succeed(grant);
    }
  }

  /** The lock stays at the server, so that the caller can try again. */
  @Override
  void abandon(long now) {
    super.abandon(now);
    if (grant != null) {
      grant.forget();
    }
  }

  @Override
  public String toString() {
    return "resume of \"" + Wire.show(key) + "\"";
  }
}
