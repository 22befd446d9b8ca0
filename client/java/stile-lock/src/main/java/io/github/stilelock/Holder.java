package io.github.stilelock;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.stilelock.internal.machine.Holding;
import io.github.stilelock.internal.machine.Query;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;

/** Who held a key a moment ago. Of several holders, this is the oldest. */
public final class Holder {
  private final Query.Sighting seen;

  Holder(Query.Sighting seen) {
    this.seen = seen;
  }

  /** Returns the holder's fencing token. */
  public long token() {
    return Long.parseUnsignedLong(seen.token());
  }

  /** Returns the holder's {@linkplain LockOptions#withValue(String) value} as text, or "". */
  public String value() {
    return new String(valueBytes(), UTF_8);
  }

  /** Returns the holder's value, or no bytes. */
  public byte[] valueBytes() {
    return seen.value().getBytes(ISO_8859_1);
  }

  /** Returns what was left of its lease when the server answered. */
  public Duration expiresIn() {
    return Duration.ofMillis(seen.leaseMillis());
  }

  /** Returns how many hold the key. */
  public int holders() {
    return seen.holders();
  }

  /**
   * Returns the {@linkplain StileBuilder#name name} of the holder's client, if the server has told
   * it. Any client can give itself any name.
   */
  public Optional<String> by() {
    return Optional.ofNullable(seen.holding()).map(Holding::by);
  }

  /** Returns how long the holder has held the key. A server need not tell that. */
  public Optional<Duration> heldFor() {
    return Optional.ofNullable(seen.holding()).map(Holding::heldFor);
  }

  /** Returns how many acquires wait for the key. A server need not tell that. */
  public OptionalInt waiting() {
    Holding holding = seen.holding();
    return holding == null ? OptionalInt.empty() : OptionalInt.of(holding.waiting());
  }

  @Override
  public String toString() {
    return "Holder[token=" + seen.token() + ", holders=" + holders() + "]";
  }
}
