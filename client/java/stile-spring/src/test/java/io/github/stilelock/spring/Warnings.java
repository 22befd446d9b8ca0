package io.github.stilelock.spring;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** Collects what the annotation logs, or the lines with another beginning. */
final class Warnings extends Handler implements AutoCloseable {
  final List<String> lines = new CopyOnWriteArrayList<>();
  private final Logger logger;

  private final String beginning;

  Warnings() {
    this("@WithLock");
  }

  Warnings(String beginning) {
    this("io.github.stilelock", beginning);
  }

  Warnings(String loggerName, String beginning) {
    this.logger = Logger.getLogger(loggerName);
    this.beginning = beginning;
    logger.addHandler(this);
  }

  @Override
  public void publish(LogRecord record) {
    if (record.getMessage().startsWith(beginning)) {
      lines.add(record.getMessage());
    }
  }

  @Override
  public void flush() {}

  @Override
  public void close() {
    logger.removeHandler(this);
  }
}
