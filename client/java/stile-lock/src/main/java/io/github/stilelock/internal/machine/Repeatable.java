package io.github.stilelock.internal.machine;

import org.jspecify.annotations.Nullable;

/** A request that is routed like an acquire, but may be repeated freely: SPEC.md 13.20. */
abstract class Repeatable<T> extends Seeker<T> {
  private final String profile;
  private final String line;
  private final String proof;
  final String key;
  @Nullable Pending pending;
  boolean answerLost;

  Repeatable(Machine machine, String profile, String line, String key, String proof) {
    super(machine);
    this.profile = profile;
    this.line = line;
    this.key = key;
    this.proof = proof;
  }

  /** Ends the call with the answer of the active server. */
  abstract void served(Pending request, Answer answer, long now);

  @Override
  final @Nullable String missingProfile(Conn connection) {
    return connection.supports(profile) ? null : profile;
  }

  @Override
  void proceed(long now) {
    stopWaiting();
    Conn connection = route.next(now);
    pending = connection == null ? null : connection.send(line, key, proof, this, now);
  }

  @Override
  public final void answered(Pending request, Answer answer, long now) {
    if (request != pending || isDone()) {
      return;
    }
    pending = null;
    if (answer.op() == 'M') {
      route.redirected(request, answer, now);
      proceed(now);
    } else if (answer.isUnavailable()) {
      route.declined(request, answer, now);
      proceed(now);
    } else if (answer.isError("unknown-op")) {
      route.failUnsupported(profile, now);
    } else {
      served(request, answer, now);
    }
  }

  @Override
  public final void dropped(Pending request, String reason, long now) {
    if (request == pending && !isDone()) {
      answerLost = true;
      route.unanswered(request, reason, now);
      proceed(now);
    }
  }

  @Override
  public final void silent(Pending request, long now) {
    dropped(request, "silent", now);
  }
}
