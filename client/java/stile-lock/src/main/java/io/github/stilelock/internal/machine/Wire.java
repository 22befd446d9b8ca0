package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.HexFormat;
import org.jspecify.annotations.Nullable;

/**
 * The fields and requests of the protocol: SPEC.md 2 and 4.
 *
 * <p>Bytes are ISO 8859-1 strings here. The JVM stores those with one byte per character, and they
 * can be keys of maps.
 */
public final class Wire {
  public static final int MAX_KEY = 255;
  public static final int MAX_SHARE = 9999;
  public static final long NO_LIMIT = 0;
  public static final long NO_QUEUE = -1;

  /** Every server grants leases of at least this length: SPEC.md 7.1. */
  public static final long GUARANTEED_LEASE_MILLIS = 60_000;

  private static final int MAX_VALUE = 255;
  static final int MAX_NAME = 64;
  private static final int MAX_SECRET = 255;
  static final Duration MAX_DURATION = Duration.ofMillis(999_999_999_999L);

  private Wire() {}

  /** Checks a key and returns its bytes. */
  public static String key(String text) {
    String bytes = encode(requireNonNull(text, "key"));
    if (!isKey(bytes)) {
      throw new IllegalArgumentException(
          "invalid key \""
              + escape(text)
              + "\": "
              + rule(MAX_KEY)
              + ", and not be \"?\"; Stile.keyOf makes a key of any text");
    }
    return bytes;
  }

  /** Checks the name of a client and returns its bytes. */
  public static String name(String text) {
    return field("name", text, MAX_NAME);
  }

  /** Checks a secret and returns its bytes. */
  public static String secret(String text) {
    return field("secret", text, MAX_SECRET);
  }

  /** Checks a value and returns its bytes. */
  public static String value(byte[] value) {
    if (value.length > MAX_VALUE) {
      throw new IllegalArgumentException(
          "the value has " + value.length + " bytes: it may have " + MAX_VALUE);
    }
    return new String(value, ISO_8859_1);
  }

  /** Returns the field of a value, or "" for none: SPEC.md 2.9. */
  static String valueField(String bytes) {
    var field = new StringBuilder(bytes.isEmpty() ? "" : "=");
    for (char c : bytes.toCharArray()) {
      if (c <= ' ' || c == 0x7f || c == '~') {
        field.append('~').append((char) (c ^ 0x40));
      } else {
        field.append(c);
      }
    }
    return field.toString();
  }

  /** Returns the bytes in a value's field, or null if it is malformed. */
  static @Nullable String parseValue(String field) {
    var value = new StringBuilder();
    for (int i = 1; i < field.length(); i++) {
      char c = field.charAt(i);
      value.append(c == '~' && ++i < field.length() ? (char) (field.charAt(i) ^ 0x40) : c);
    }
    String bytes = value.toString();
    return bytes.length() <= MAX_VALUE && valueField(bytes).equals(field) ? bytes : null;
  }

  private static String field(String what, String text, int maxLength) {
    String bytes = encode(requireNonNull(text, what));
    if (!isField(bytes) || bytes.length() > maxLength) {
      throw new IllegalArgumentException("invalid " + what + ": " + rule(maxLength));
    }
    return bytes;
  }

  private static String rule(int maxLength) {
    return "it must have 1 to " + maxLength + " bytes without spaces or control characters";
  }

  /** Checks a duration and rounds it up to milliseconds. */
  public static long millis(String what, Duration duration) {
    if (requireNonNull(duration, what).isNegative() || duration.compareTo(MAX_DURATION) > 0) {
      throw new IllegalArgumentException(
          what + " is " + duration + ": it must not be negative or exceed 999,999,999 seconds");
    }
    return ceilMillis(duration.toNanos());
  }

  /** Like {@link #millis}, but refuses zero. */
  public static long positiveMillis(String what, Duration duration) {
    long millis = millis(what, duration);
    if (millis == 0) {
      throw new IllegalArgumentException(what + " is zero: it must be positive");
    }
    return millis;
  }

  public static long ceilMillis(long nanos) {
    return Math.ceilDiv(nanos, MILLISECOND);
  }

  static boolean isKey(String bytes) {
    return isField(bytes) && bytes.length() <= MAX_KEY && !bytes.equals("?");
  }

  static boolean isField(String bytes) {
    for (int i = 0; i < bytes.length(); i++) {
      if (bytes.charAt(i) <= ' ' || bytes.charAt(i) == 0x7f) {
        return false;
      }
    }
    return !bytes.isEmpty();
  }

  static boolean isDigits(String bytes, int maxLength) {
    for (int i = 0; i < bytes.length(); i++) {
      if (bytes.charAt(i) < '0' || bytes.charAt(i) > '9') {
        return false;
      }
    }
    return !bytes.isEmpty() && bytes.length() <= maxLength;
  }

  static boolean isNumber(String bytes, int maxLength) {
    return isDigits(bytes, maxLength) && (bytes.length() == 1 || bytes.charAt(0) != '0');
  }

  /** Returns the UTF-8 of a text, or no bytes if it has an unpaired surrogate. */
  static String encode(String text) {
    for (int i = 0; i < text.length(); i++) {
      if (text.charAt(i) > 0x7f) {
        String bytes = new String(text.getBytes(UTF_8), ISO_8859_1);
        return decode(bytes).equals(text) ? bytes : "";
      }
    }
    return text;
  }

  static String decode(String bytes) {
    return new String(bytes.getBytes(ISO_8859_1), UTF_8);
  }

  /** Returns bytes as text that is safe in a log or on a terminal: SPEC.md 2.8. */
  public static String show(String bytes) {
    return escape(decode(bytes));
  }

  private static String escape(String text) {
    var shown = new StringBuilder();
    for (char c : text.toCharArray()) {
      switch (Character.getType(c)) {
        case Character.CONTROL,
            Character.FORMAT,
            Character.LINE_SEPARATOR,
            Character.PARAGRAPH_SEPARATOR ->
            shown.append("\\u").append(HexFormat.of().toHexDigits(c));
        default -> shown.append(c);
      }
    }
    return shown.toString();
  }

  /** Returns the shortest form of a duration. */
  static String seconds(long millis) {
    var text = new StringBuilder().append(millis / 1000);
    if (millis % 1000 != 0) {
      text.append('.');
    }
    for (long rest = millis % 1000; rest != 0; rest = rest % 100 * 10) {
      text.append(rest / 100);
    }
    return text.toString();
  }

  static String acquire(
      String key, long waitMillis, long leaseMillis, String nonce, int share, String value) {
    String extras =
        optional(nonce) + (share == 1 ? "" : " /" + share) + optional(valueField(value));
    return "A " + key + " " + limit(waitMillis) + " " + seconds(leaseMillis) + extras + "\n";
  }

  static String release(String key, String token) {
    return "R " + key + " " + token + "\n";
  }

  static String keep(String key, String token, long leaseMillis) {
    return "K " + key + " " + token + " " + seconds(leaseMillis) + "\n";
  }

  static String finish(String key, String token, long leaseMillis, String value) {
    return "F " + key + " " + token + " " + seconds(leaseMillis) + " " + valueField(value) + "\n";
  }

  static String who(String key) {
    return "W " + key + "\n";
  }

  static String who(String key, String token, long waitMillis) {
    return "W " + key + " " + token + " " + limit(waitMillis) + "\n";
  }

  private static String limit(long waitMillis) {
    return waitMillis == NO_QUEUE ? "-1" : seconds(waitMillis);
  }

  static String cancel(String key, String nonce) {
    return "C " + key + " " + nonce + "\n";
  }

  public static String exit(InetSocketAddress own, String tie, long delayMillis) {
    String ip = own.getAddress().getHostAddress().replaceFirst("%.*", "");
    String host = ip.contains(":") ? "[" + ip + "]" : ip;
    return "X " + host + ":" + own.getPort() + " " + tie + " " + seconds(delayMillis) + "\n";
  }

  public static String untie(String key, String token) {
    return "U " + key + " " + token + "\n";
  }

  public static String ping(String word) {
    return "P " + word + "\n";
  }

  public static String hello(String name, String secret) {
    return "H 1 " + name + optional(secret) + "\n";
  }

  private static String optional(String field) {
    return field.isEmpty() ? "" : " " + field;
  }
}
