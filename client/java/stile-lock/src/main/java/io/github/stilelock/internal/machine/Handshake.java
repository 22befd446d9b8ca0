package io.github.stilelock.internal.machine;

/** The steps of a TLS handshake, in their order. */
public enum Handshake {
  /** TCP is connected, and the client computes its first message. */
  BEGUN,
  /** The client waits for the server's first bytes. */
  SENT,
  /** The server is alive, and the client checks the server's certificate. */
  ANSWERED,
  DONE;

  /** Whether the time of this step depends on the client's CPU. */
  boolean isClientsWork() {
    return this == BEGUN || this == ANSWERED;
  }
}
