package io.github.stilelock.internal.machine;

/** Renews a grant that arrived late, before the caller gets it: SPEC.md 13.11. */
final class AcquireConfirm implements Pending.Owner {
  private final Acquire acquire;
  private final Grant late;

  AcquireConfirm(Acquire acquire, Grant late) {
    this.acquire = acquire;
    this.late = late;
  }

  @Override
  public void answered(Pending request, Answer answer, long now) {
    if (request != acquire.pending) {
      return;
    }
    acquire.pending = null;
    if (answer.op() == 'K') {
      late.setLease(request.sentAt, answer.leaseMillis());
    }
    if ((answer.op() == 'K' || answer.isError("unknown-op")) && late.remaining(now) > 0) {
      acquire.handOut(late, now);
    } else if (answer.op() == 'M') {
      acquire.route.resetRound();
      acquire.route.redirected(request, answer, now);
      askAgain(now);
    } else if (answer.isError("not-held")) {
      late.forget();
      acquire.restartAfterLateGrant(request.connection, now);
    } else {
      Release.inBackground(late, now);
      acquire.restartAfterLateGrant(request.connection, now);
    }
  }

  @Override
  public void dropped(Pending request, String reason, long now) {
    if (request == acquire.pending) {
      acquire.answerLost = true;
      acquire.nonce.keepLost = !acquire.nonce.value.isEmpty();
      acquire.route.note(request, reason);
      askAgain(now);
    }
  }

  private void askAgain(long now) {
    acquire.grant = null;
    if (acquire.nonce.value.isEmpty()) {
      Release.inBackground(late, now);
    } else {
      // The same nonce will bring the same token.
      acquire.machine.grants.remove(late.token);
      late.queueWarning();
      acquire.nonce.known = true;
      acquire.nonce.unsettled = true;
      acquire.nonce.mayHaveGrant = true;
      acquire.nonce.movedFrom = null;
    }
    acquire.proceed(now);
  }
}
