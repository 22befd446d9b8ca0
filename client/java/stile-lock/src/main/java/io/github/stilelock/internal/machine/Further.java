package io.github.stilelock.internal.machine;

import org.jspecify.annotations.Nullable;

/** Opens further connections to an address whose own don't suit a call: SPEC.md 13.16. */
final class Further {
  private final Node node;
  private String failure = "";
  private int failures;
  private long backoffUntil;

  Further(Node node) {
    this.node = node;
  }

  /** Returns a further connection that is being opened, or null just after one has failed. */
  @Nullable Conn dial(long now) {
    if (now < backoffUntil) {
      return null;
    }
    for (Endpoint endpoint : node.endpoints) {
      Conn dial = endpoint.further ? endpoint.dialling() : null;
      // After a failure, one dial at a time shows whether the server takes connections again.
      if (dial != null && (failures > 0 || dial.backlog.size() < Conn.MAX_WAITING)) {
        return dial;
      }
    }
    Endpoint endpoint = node.add(true);
    endpoint.demand(now);
    return endpoint.dialling();
  }

  void connected() {
    failures = 0;
    backoffUntil = 0;
  }

  void failed(String reason, long now) {
    failure = "a further connection failed: " + reason;
    backoffUntil = now + Backoff.after(failures++);
    node.warn(failure);
  }

  String failure() {
    return failure;
  }
}
