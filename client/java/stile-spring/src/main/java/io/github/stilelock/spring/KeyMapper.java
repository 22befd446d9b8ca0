package io.github.stilelock.spring;

import io.github.stilelock.Stile;
import java.lang.System.Logger.Level;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Pattern;

/**
 * Applies {@link Stile#keyOf} for one method or registry. A direct call takes its key as it is, so
 * the first valid key that this changes gets a warning: SPEC.md 13.33.
 */
final class KeyMapper {
  private static final System.Logger LOG = System.getLogger(Stile.class.getPackageName());
  private static final Pattern INVISIBLE = Pattern.compile("[\\p{Cc}\\p{Cf}\\p{Zl}\\p{Zp}]");

  private final String owner;
  private final AtomicBoolean warned = new AtomicBoolean();

  KeyMapper(String owner) {
    this.owner = owner;
  }

  String keyOf(String text, Stile client) {
    String key = Stile.keyOf(text);
    boolean needsWarning = !key.equals(text) && !warned.get() && isKey(text, client);
    if (needsWarning && warned.compareAndSet(false, true)) {
      LOG.log(
          Level.WARNING,
          ("%s takes the key \"%s\" for \"%s\", which is a valid key too: a direct call such as"
                  + " runLocked must pass its text through Stile.keyOf to take the same lock")
              .formatted(owner, key, show(text)));
    }
    return key;
  }

  /** {@link Stile#asLock} checks its key, and sends nothing. */
  private static boolean isKey(String text, Stile client) {
    try {
      client.asLock(text);
      return true;
    } catch (IllegalArgumentException e) {
      return false;
    }
  }

  /** The text may come from a user, and must not break or reorder a line of the log. */
  private static String show(String text) {
    return INVISIBLE
        .matcher(text)
        .replaceAll(found -> "\\\\u%04x".formatted(found.group().codePointAt(0)));
  }
}
