package io.github.stilelock.tools;

import java.lang.System.Logger.Level;
import java.util.ResourceBundle;

/** Logs to standard error, without the startup time of java.util.logging. */
final class PlainLogger implements System.Logger {
  @Override
  public String getName() {
    return "testee";
  }

  @Override
  public boolean isLoggable(Level level) {
    return true;
  }

  @Override
  public void log(Level level, ResourceBundle bundle, String message, Throwable thrown) {
    log(level, message);
    thrown.printStackTrace();
  }

  @Override
  public void log(Level level, ResourceBundle bundle, String message, Object... parameters) {
    System.err.println(level + ": " + message);
  }
}
