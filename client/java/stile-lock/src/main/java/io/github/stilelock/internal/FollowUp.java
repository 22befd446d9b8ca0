package io.github.stilelock.internal;

import static io.github.stilelock.internal.Timers.MILLISECOND;

import org.jspecify.annotations.Nullable;

/** A call that follows an acquire. It prefers the connection of that acquire: SPEC.md 13.4. */
abstract class FollowUp extends Call<@Nullable Void> {
  static final long RESEND_EVERY = 200 * MILLISECOND;

  private final String profile;
  private @Nullable Connection declinedBy;
  private @Nullable Endpoint redirect;

  FollowUp(Machine machine, String profile) {
    super(machine);
    this.profile = profile;
  }

  /** Returns the connection for the next request, or null if the call now waits for one. */
  final @Nullable Connection route(@Nullable Connection origin, long now) {
    stopWaiting();
    Connection connection = choose(origin);
    if (connection == null) {
      machine.rotation.demandAll(now);
      machine.awaitingConnection.add(this);
      return null;
    }
    if (!connection.hasRoom()) {
      machine.othersAwaitingRoom.add(this);
      return null;
    }
    declinedBy = null;
    redirect = null;
    return connection;
  }

  private @Nullable Connection choose(@Nullable Connection origin) {
    Connection named = redirect == null ? null : redirect.usable();
    if (isReady(named)) {
      return named;
    }
    if (isReady(origin)) {
      return origin;
    }
    Connection fallback = null;
    for (Connection connection : machine.rotation.usable()) {
      if (fallback != null && !fallback.hasRoom() && connection.endpoint.isSpare()) {
        break; // A spare would only redirect to the full connection.
      }
      if (isReady(connection)) {
        return connection;
      }
      if (fallback == null && connection.supports(profile)) {
        fallback = connection;
      }
    }
    return fallback;
  }

  private boolean isReady(@Nullable Connection connection) {
    return connection != null
        && connection != declinedBy
        && connection.isUsable()
        && connection.supports(profile)
        && connection.hasRoom();
  }

  /** Whether the server did nothing, and the call should try again. */
  static boolean isDeclined(Answer answer) {
    return answer.op() == 'M' || answer.isUnavailable();
  }

  /** Steers the next request away from a server that declined. */
  final void declined(Request request, Answer answer, long now) {
    declinedBy = request.connection;
    redirect = answer.op() == 'M' ? machine.rotation.follow(request.connection, answer, now) : null;
    if (answer.op() != 'M') {
      machine.rotation.demandAll(now); // The active server may be one that is not connected.
    }
  }
}
