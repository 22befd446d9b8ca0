package io.github.stilelock.internal.machine;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.nio.ByteBuffer;
import org.jspecify.annotations.Nullable;

/** Cuts a stream into lines: SPEC.md 2.2. */
public final class LineReader {
  private final byte[] line = new byte[1024];
  private int length;

  /** Consumes input up to the end of the next non-empty line. Returns null if there is none. */
  public @Nullable String next(ByteBuffer input) {
    while (input.hasRemaining() && !isTooLong()) {
      byte b = input.get();
      if (b != '\n') {
        line[length++] = b;
        continue;
      }
      int end = length > 0 && line[length - 1] == '\r' ? length - 1 : length;
      length = 0;
      if (end > 0) {
        return new String(line, 0, end, ISO_8859_1);
      }
    }
    return null;
  }

  public boolean isTooLong() {
    return length == line.length;
  }
}
