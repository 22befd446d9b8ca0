package io.github.stilelock;

import java.util.List;
import java.util.Optional;
import java.util.ResourceBundle;
import java.util.concurrent.CopyOnWriteArrayList;

/** A logger that keeps warnings and errors. */
final class Warnings implements System.Logger {
  final List<String> messages = new CopyOnWriteArrayList<>();
  final List<Throwable> errors = new CopyOnWriteArrayList<>();

  @Override
  public String getName() {
    return "test";
  }

  @Override
  public boolean isLoggable(Level level) {
    return level.compareTo(Level.WARNING) >= 0;
  }

  @Override
  public void log(Level level, ResourceBundle bundle, String message, Throwable thrown) {
    if (isLoggable(level)) {
      messages.add(message);
      Optional.ofNullable(thrown).ifPresent(errors::add);
    }
  }

  @Override
  public void log(Level level, ResourceBundle bundle, String message, Object... parameters) {
    log(level, bundle, message, (Throwable) null);
  }
}
