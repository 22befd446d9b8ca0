package io.github.stilelock.internal;

import org.jspecify.annotations.Nullable;

/** A request that is routed like an acquire, but may be repeated freely: SPEC.md 13.20. */
abstract class Query<T> extends Seeker<T> {
  private final String profile;
  private final String line;
  private final String proof;
  final String key;
  @Nullable Request pending;
  boolean answerLost;

  Query(Machine machine, String profile, String line, String key, String proof) {
    super(machine);
    this.profile = profile;
    this.line = line;
    this.key = key;
    this.proof = proof;
  }

  /** Ends the call with the answer of the active server. */
  abstract void served(Request request, Answer answer, long now);

  @Override
  final @Nullable String missingProfile(Connection connection) {
    return connection.supports(profile) ? null : profile;
  }

  @Override
  void proceed(long now) {
    stopWaiting();
    Connection connection = search.next(now);
    pending = connection == null ? null : connection.send(line, key, proof, this, now);
  }

  @Override
  public final void answered(Request request, Answer answer, long now) {
    if (request != pending || isDone()) {
      return;
    }
    pending = null;
    if (answer.op() == 'M') {
      search.redirected(request, answer, now);
      proceed(now);
    } else if (answer.isUnavailable()) {
      search.declined(request, answer, now);
      proceed(now);
    } else if (answer.isError("unknown-op") && profile.equals("value")) {
      search.valueRefused(request, now);
    } else if (answer.isError("unknown-op")) {
      search.failUnsupported(profile, now);
    } else {
      served(request, answer, now);
    }
  }

  @Override
  public final void dropped(Request request, String reason, long now) {
    if (request == pending && !isDone()) {
      answerLost = true;
      search.unanswered(request, reason, now);
      proceed(now);
    }
  }

  @Override
  public final void silent(Request request, long now) {
    dropped(request, "silent", now);
  }
}
