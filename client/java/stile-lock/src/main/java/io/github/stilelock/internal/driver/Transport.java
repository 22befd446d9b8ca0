package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Address;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.function.Consumer;

/** A TCP connection that buffers what the operating system does not take at once. */
class Transport {
  final SocketChannel channel;
  final Address peer;
  private final Queue<ByteBuffer> unsent = new ArrayDeque<>();

  Transport(SocketChannel channel) throws IOException {
    this.channel = channel;
    this.peer = Address.of((InetSocketAddress) channel.getRemoteAddress());
  }

  /** Reads once, and passes on what has arrived. The buffer is only for the time of this call. */
  void read(ByteBuffer buffer, Consumer<ByteBuffer> receiver) throws IOException {
    fill(buffer.clear());
    if (buffer.flip().hasRemaining()) {
      receiver.accept(buffer);
    }
  }

  final void fill(ByteBuffer buffer) throws IOException {
    if (channel.read(buffer) < 0) {
      throw closedByServer();
    }
  }

  static EOFException closedByServer() {
    return new EOFException("closed by the server");
  }

  void enqueue(ByteBuffer bytes) throws IOException {
    unsent.add(bytes);
  }

  /** Writes as much as possible, and returns whether that was everything. */
  final boolean flush() throws IOException {
    while (!unsent.isEmpty()) {
      channel.write(unsent.element());
      if (unsent.element().hasRemaining()) {
        return false;
      }
      unsent.remove();
    }
    return true;
  }

  /** Closes without delivering what is left in the send buffer: SPEC.md 11.3. */
  final void reset() {
    // After an Error the channel stays open, because an orderly close of a lifeline frees its keys.
    try {
      channel.setOption(StandardSocketOptions.SO_LINGER, 0);
    } catch (IOException ignored) {
      // The connection is gone already.
    }
    try {
      channel.close();
    } catch (IOException ignored) {
      // The connection is gone already.
    }
  }

  final void close() {
    try (channel) {
      endOutput();
      flush();
    } catch (IOException ignored) {
      // The connection is gone already.
    }
  }

  /** Enqueues whatever the peer expects before an orderly close. */
  void endOutput() throws IOException {}
}
