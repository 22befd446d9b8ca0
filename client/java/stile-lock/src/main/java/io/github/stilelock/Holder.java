package io.github.stilelock;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.stilelock.internal.Who;
import java.time.Duration;

/** Who held a key a moment ago. Of several holders, this is the oldest. */
public final class Holder {
  private final Who.Sighting seen;

  Holder(Who.Sighting seen) {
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

  @Override
  public String toString() {
    return "Holder[token=" + seen.token() + ", holders=" + holders() + "]";
  }
}
