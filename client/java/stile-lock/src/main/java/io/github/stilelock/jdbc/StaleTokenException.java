package io.github.stilelock.jdbc;

import java.sql.SQLNonTransientException;

/** A fenced update changed no row: a later holder has written the row, or it does not exist. */
public final class StaleTokenException extends SQLNonTransientException {
  private static final long serialVersionUID = 1L;

  /** Creates an exception with a message. */
  public StaleTokenException(String message) {
    super(message);
  }
}
