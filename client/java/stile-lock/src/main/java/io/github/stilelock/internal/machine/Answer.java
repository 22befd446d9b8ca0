package io.github.stilelock.internal.machine;

import io.github.stilelock.ForbiddenException;
import io.github.stilelock.OverQuotaException;
import io.github.stilelock.RefusedException;
import java.util.List;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * One line from a server: SPEC.md 2.4.
 *
 * @param op the op of the answer
 * @param requestOp the op of the request, or '?' if the server could not tell
 * @param key the key of the request, or "?"
 * @param value the token (A, R, K, W, F, U), nonce (C), verdict (X), address (H, M) or code (E)
 * @param leaseMillis the lease (A, K, W, F)
 * @param text the profiles (H), the explanation (E) or the holder's value (W)
 * @param holders the number of holders (W)
 * @param holding who is in the way, if the server has told that (T, W)
 */
public record Answer(
    char op,
    char requestOp,
    String key,
    String value,
    long leaseMillis,
    String text,
    int holders,
    @Nullable Holding holding) {
  private static final String MAX_TOKEN = Long.toUnsignedString(-1);
  private static final Set<String> NO_EFFECT =
      Set.of(
          "bad-request",
          "bad-key",
          "unknown-op",
          "not-held",
          "spent",
          "queue-full",
          "no-room",
          "limit",
          "unauthorized",
          "version",
          "no-active",
          "stopping");

  Answer(char op, char requestOp, String key, String value, long leaseMillis, String text) {
    this(op, requestOp, key, value, leaseMillis, text, 0, null);
  }

  public boolean isError(String code) {
    return op == 'E' && value.equals(code);
  }

  /** Whether the server did nothing, and another server or a later try may succeed. */
  boolean isUnavailable() {
    return isError("no-active") || isError("stopping") || isError("limit");
  }

  public String explanation() {
    return Wire.show((value + " " + text).trim());
  }

  RefusedException toException(String call, boolean mayHaveHappened) {
    String message = call + ": refused: " + explanation();
    return switch (value) {
      case "forbidden" -> new ForbiddenException(message, mayHaveHappened);
      case "over-quota" -> new OverQuotaException(message, mayHaveHappened);
      default ->
          new RefusedException(
              message, mayHaveHappened || !NO_EFFECT.contains(value), Wire.show(value));
    };
  }

  /** Returns null if the line is malformed. */
  public static @Nullable Answer parse(String line) {
    if (line.startsWith("E ")) {
      return parseError(line.split(" ", 5));
    }
    String[] fields = line.split(" ", -1);
    for (String field : fields) {
      if (!Wire.isField(field)) {
        return null;
      }
    }
    if (fields[0].equals("M")) {
      return parseRedirect(fields);
    }
    if (!isOp(fields[0]) || !Wire.isKey(field(fields, 1))) {
      return null;
    }
    if (fields[0].equals("T")) {
      return new Answer('T', 'A', fields[1], "", 0, "", 0, Holding.parse(fields));
    }
    if (fields[0].equals("W")) {
      return parseHolder(fields);
    }
    return parseResult(line.charAt(0), fields[1], field(fields, 2), field(fields, 3));
  }

  private static @Nullable Answer parseResult(char op, String key, String value, String last) {
    return switch (op) {
      case 'A', 'K', 'F' -> {
        long lease = parseMillis(last);
        yield isToken(value) && lease >= 0 ? new Answer(op, op, key, value, lease, "") : null;
      }
      case 'X' ->
          value.equals("direct") || value.equals("indirect")
              ? new Answer(op, op, key, value, 0, "")
              : null;
      case 'P' -> new Answer(op, op, key, "", 0, "");
      case 'R', 'U' -> isToken(value) ? new Answer(op, op, key, value, 0, "") : null;
      case 'C' -> isNonce(value) ? new Answer(op, op, key, value, 0, "") : null;
      case 'H' ->
          key.equals("1") && Address.fromWire(value) != null && isList(last)
              ? new Answer(op, op, key, value, 0, last)
              : null;
      default -> null;
    };
  }

  private static @Nullable Answer parseHolder(String[] fields) {
    long lease = parseMillis(field(fields, 3));
    int holders = Wire.isNumber(field(fields, 4), 9) ? Integer.parseInt(fields[4]) : 0;
    String value = field(fields, 5).startsWith("=") ? Wire.parseValue(fields[5]) : "";
    return isToken(field(fields, 2)) && lease >= 0 && holders > 0 && value != null
        ? new Answer('W', 'W', fields[1], fields[2], lease, value, holders, Holding.parse(fields))
        : null;
  }

  private static @Nullable Answer parseRedirect(String[] fields) {
    boolean valid =
        fields.length >= 4
            && isOp(fields[1])
            && Wire.isKey(fields[2])
            && Address.fromWire(fields[3]) != null;
    return valid ? new Answer('M', fields[1].charAt(0), fields[2], fields[3], 0, "") : null;
  }

  private static @Nullable Answer parseError(String[] fields) {
    if (!Wire.isField(field(fields, 3))) {
      return null;
    }
    String op = fields[1];
    String key = fields[2];
    boolean valid = key.equals("?") ? isOp(op) || op.equals("?") : isOp(op) && Wire.isKey(key);
    return valid ? new Answer('E', op.charAt(0), key, fields[3], 0, field(fields, 4)) : null;
  }

  /** Returns -1 if the field is malformed. */
  static long parseMillis(String field) {
    int point = field.indexOf('.');
    String whole = point < 0 ? field : field.substring(0, point);
    String fraction = point < 0 ? "0" : field.substring(point + 1);
    if (!Wire.isNumber(whole, 9) || !Wire.isDigits(fraction, 3)) {
      return -1;
    }
    return Long.parseLong(whole) * 1000 + Long.parseLong(fraction + "00", 0, 3, 10);
  }

  private static String field(String[] fields, int index) {
    return index < fields.length ? fields[index] : "";
  }

  private static boolean isOp(String field) {
    return field.length() == 1 && field.charAt(0) >= 'A' && field.charAt(0) <= 'Z';
  }

  private static boolean isToken(String field) {
    return Wire.isNumber(field, MAX_TOKEN.length())
        && !field.equals("0")
        && (field.length() < MAX_TOKEN.length() || field.compareTo(MAX_TOKEN) <= 0);
  }

  private static boolean isNonce(String field) {
    for (char c : field.toCharArray()) {
      if (c > 'z' || !(Character.isLetterOrDigit(c) || c == '_' || c == '-')) {
        return false;
      }
    }
    return !field.isEmpty() && field.length() <= 32;
  }

  private static boolean isList(String field) {
    return !List.of(field.split(",", -1)).contains("");
  }
}
