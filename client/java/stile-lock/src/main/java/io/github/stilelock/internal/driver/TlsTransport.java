package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Address;
import io.github.stilelock.internal.machine.Handshake;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.util.Arrays;
import java.util.function.Consumer;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLEngineResult;
import javax.net.ssl.SSLEngineResult.HandshakeStatus;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;

/** A TLS connection: SPEC.md 11.7. */
final class TlsTransport extends Transport {
  private final SSLEngine engine;
  private final ByteBuffer incoming;
  private final ByteBuffer outgoing;

  TlsTransport(SocketChannel channel, SSLContext context, Address address) throws IOException {
    super(channel);
    engine = context.createSSLEngine(address.host, address.port);
    engine.setUseClientMode(true);
    SSLParameters parameters = engine.getSSLParameters();
    parameters.setEndpointIdentificationAlgorithm("HTTPS"); // Verifies the host name.
    engine.setSSLParameters(parameters);
    incoming = ByteBuffer.allocate(engine.getSession().getPacketBufferSize());
    outgoing = ByteBuffer.allocate(engine.getSession().getPacketBufferSize());
  }

  /** Completes the handshake. The channel must be in blocking mode. */
  void handshake(Consumer<Handshake> progress) throws IOException {
    var buffer = ByteBuffer.allocate(engine.getSession().getApplicationBufferSize());
    engine.beginHandshake();
    advanceHandshake();
    flush();
    progress.accept(Handshake.SENT);
    fill(incoming);
    progress.accept(Handshake.ANSWERED);
    // A server says something before the hello only if it is about to close.
    unwrap(buffer, farewell -> {});
    flush();
    while (engine.getHandshakeStatus() != HandshakeStatus.NOT_HANDSHAKING) {
      read(buffer, farewell -> {});
      flush();
    }
    progress.accept(Handshake.DONE);
  }

  @Override
  void read(ByteBuffer buffer, Consumer<ByteBuffer> receiver) throws IOException {
    fill(incoming);
    unwrap(buffer, receiver);
  }

  private void unwrap(ByteBuffer buffer, Consumer<ByteBuffer> receiver) throws IOException {
    incoming.flip();
    while (incoming.hasRemaining() && succeeded(engine.unwrap(incoming, buffer.clear()))) {
      advanceHandshake();
      if (buffer.flip().hasRemaining()) {
        receiver.accept(buffer);
      }
    }
    if (!incoming.compact().hasRemaining()) {
      throw recordTooLarge();
    }
  }

  @Override
  void enqueue(ByteBuffer bytes) throws IOException {
    do {
      SSLEngineResult result = wrap(bytes);
      if (!succeeded(result) || (result.bytesProduced() == 0 && bytes.hasRemaining())) {
        throw new SSLException("TLS renegotiation is not supported");
      }
    } while (bytes.hasRemaining());
  }

  private SSLEngineResult wrap(ByteBuffer bytes) throws IOException {
    SSLEngineResult result = engine.wrap(bytes, outgoing.clear());
    super.enqueue(ByteBuffer.wrap(Arrays.copyOf(outgoing.array(), outgoing.position())));
    return result;
  }

  /** Does what the engine needs until it waits for the server. Key updates come here too. */
  private void advanceHandshake() throws IOException {
    while (true) {
      switch (engine.getHandshakeStatus()) {
        case NEED_TASK -> engine.getDelegatedTask().run();
        case NEED_WRAP -> enqueue(ByteBuffer.allocate(0));
        default -> {
          return;
        }
      }
    }
  }

  private static boolean succeeded(SSLEngineResult result) throws IOException {
    return switch (result.getStatus()) {
      case OK -> true;
      case BUFFER_UNDERFLOW -> false;
      case BUFFER_OVERFLOW -> throw recordTooLarge();
      case CLOSED -> throw closedByServer();
    };
  }

  private static SSLException recordTooLarge() {
    return new SSLException("TLS record too large");
  }

  @Override
  void endOutput() throws IOException {
    engine.closeOutbound();
    wrap(ByteBuffer.allocate(0));
  }
}
