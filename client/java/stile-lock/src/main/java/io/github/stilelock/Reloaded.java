package io.github.stilelock;

import io.github.stilelock.internal.driver.Log;
import java.io.UncheckedIOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Credentials that are read now, and again for each connection, since a program may outlive them.
 * While a file is invalid, as in the middle of its renewal, the previous value stays in force.
 */
final class Reloaded<T> implements Function<Log, T> {
  private final Supplier<T> reader;

  /** False for a pipe, which can be read only once. */
  private final boolean reloads;

  private volatile T value;
  private volatile String lastWarning = "";

  Reloaded(Supplier<T> reader, Path... files) {
    this.reader = reader;
    this.reloads = Stream.of(files).allMatch(Files::isRegularFile);
    this.value = reader.get();
  }

  /** Returns what was last read. */
  T latest() {
    return value;
  }

  @Override
  public T apply(Log log) {
    try {
      if (reloads) {
        value = reader.get();
        lastWarning = "";
      }
    } catch (IllegalArgumentException | UncheckedIOException e) {
      String warning = e.getMessage() + "; the previous credentials stay in force";
      if (!warning.equals(lastWarning)) {
        lastWarning = warning;
        log.add(Level.WARNING, warning, null); // A connection must not wait for the log.
      }
    }
    return value;
  }
}
