package io.github.stilelock.internal.machine;

import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * What the extra fields of an answer T or W say of the oldest holder: SPEC.md 4.9.
 *
 * @param name the bytes of the name in its hello, or ""
 * @param heldFor how long it has held the key
 * @param waiting how many acquires wait for the key
 */
public record Holding(String name, Duration heldFor, int waiting) {
  /** Returns null if the answer tells of no holder. Ignores malformed fields. */
  static @Nullable Holding parse(String[] fields) {
    String name = "";
    long heldMillis = -1;
    int waiting = 0;
    for (int i = 2; i < fields.length; i++) { // The key may look like one of the fields.
      String field = fields[i];
      String text = field.substring(field.indexOf('=') + 1);
      if (field.startsWith("held=") && Answer.parseMillis(text) >= 0) {
        heldMillis = Answer.parseMillis(text);
      } else if (field.startsWith("waiting=") && Wire.isNumber(text, 9)) {
        waiting = Integer.parseInt(text);
      } else if (field.startsWith("by=") && Wire.isField(text) && text.length() <= Wire.MAX_NAME) {
        name = text;
      }
    }
    return heldMillis < 0 ? null : new Holding(name, Duration.ofMillis(heldMillis), waiting);
  }

  public @Nullable String by() {
    return name.isEmpty() ? null : Wire.decode(name);
  }

  /** Returns the text of SPEC.md 13.27. */
  @Override
  public String toString() {
    var text = new StringBuilder(name.isEmpty() ? "held" : "held by ");
    for (char c : name.toCharArray()) {
      text.append(c > '~' ? "\\x" + Integer.toHexString(c) : String.valueOf(c));
    }
    text.append(" for ").append(heldFor.toSeconds()).append(" s");
    return waiting == 0 ? text.toString() : text + ", " + waiting + " waiting";
  }
}
