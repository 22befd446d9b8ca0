package io.github.stilelock;

import java.time.Duration;
import org.jspecify.annotations.Nullable;

/** What a client tells its {@linkplain StileBuilder#onEvent hook}, for metrics and traces. */
public final class StileEvent {
  /** What has happened. Later releases may add kinds. */
  public enum Kind {
    /**
     * A call for a lock has ended, with a token or an error. A call for several keys has one event
     * for each key, or one for the key that it failed at.
     */
    WAIT,
    /** A lock has ended, in whatever way. Each lock that the program got has exactly one. */
    HOLD,
    /**
     * A lock was lost, or a release that nobody waits for has failed. It comes before the lock's
     * {@link #HOLD}, unless only the answer to the release tells.
     */
    LOSS,
    /** A lost connection is back. */
    RECONNECT
  }

  private final Kind kind;
  private final @Nullable String key;
  private final long token;
  private final Duration duration;
  private final @Nullable Exception error;
  private final @Nullable String address;

  StileEvent(
      Kind kind,
      @Nullable String key,
      long token,
      long nanos,
      @Nullable Exception error,
      @Nullable String address) {
    this.kind = kind;
    this.key = key;
    this.token = token;
    this.duration = Duration.ofNanos(nanos);
    this.error = error;
    this.address = address;
  }

  /** Returns what has happened. */
  public Kind kind() {
    return kind;
  }

  /** Returns the key, or null for a reconnect. */
  public @Nullable String key() {
    return key;
  }

  /** Returns the fencing token, or 0 if there is no lock. */
  public long token() {
    return token;
  }

  /** Returns how long the call, the hold or the outage has lasted. It is zero for a loss. */
  public Duration duration() {
    return duration;
  }

  /**
   * Returns why a wait failed or a lock was lost, and otherwise null. A wait that ran out has a
   * {@link NotGrantedException}, and so has a {@link Stile#runOnce} whose work does not run here.
   */
  public @Nullable Exception error() {
    return error;
  }

  /** Returns the server's address for a reconnect, and otherwise null. */
  public @Nullable String address() {
    return address;
  }

  @Override
  public String toString() {
    return "%s of %s after %s%s"
        .formatted(kind, key != null ? key : address, duration, error == null ? "" : ": " + error);
  }
}
