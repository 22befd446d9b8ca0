package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Conn;
import io.github.stilelock.internal.machine.Endpoint;
import io.github.stilelock.internal.machine.Handshake;
import io.github.stilelock.internal.machine.Machine;
import io.github.stilelock.internal.machine.Target;
import java.io.IOException;
import java.net.UnknownHostException;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/** The sockets behind the machine's connections. The driver's lock guards them. */
final class Sockets {
  private final Driver driver;
  private final Dialer dialer;
  private final Selector selector;
  private final Map<Conn, Future<?>> dials = new HashMap<>();
  private final Map<Conn, Transport> transports = new HashMap<>();
  private final ByteBuffer buffer = ByteBuffer.allocateDirect(64 * 1024);

  Sockets(Driver driver, Dialer dialer, Selector selector) {
    this.driver = driver;
    this.dialer = dialer;
    this.selector = selector;
  }

  /** Carries out the machine's writes, resets and dials. */
  void apply(Machine machine) {
    while (!machine.effects.writes.isEmpty()) {
      write(machine.effects.writes.remove());
    }
    while (!machine.effects.resets.isEmpty()) {
      reset(machine.effects.resets.remove());
    }
    while (!machine.effects.dials.isEmpty()) {
      Conn connection = machine.effects.dials.remove();
      Target target = connection.target;
      dials.put(connection, driver.submit(() -> dial(connection, target)));
    }
  }

  /** Runs on a worker, without the lock. */
  private void dial(Conn connection, @Nullable Target target) {
    try {
      Endpoint endpoint = connection.endpoint;
      if (target == null) {
        Target found = dialer.prepare(endpoint.node, driver.workers());
        driver.execute(now -> endpoint.connect(connection, found, now));
      } else {
        Consumer<Handshake> progress =
            step -> driver.execute(now -> endpoint.handshakeReached(connection, step, now));
        Transport transport = dialer.open(endpoint.address, target, false, progress);
        driver.execute(now -> register(connection, transport, target.secret(), now));
      }
    } catch (IOException | ExecutionException | InterruptedException | RuntimeException | Error e) {
      driver.execute(now -> connection.fail(describe(e), now));
    }
  }

  private void register(Conn connection, Transport transport, String secret, long now) {
    if (dials.remove(connection) == null || connection.state() == Conn.State.CLOSED) {
      transport.reset();
      return;
    }
    transports.put(connection, transport);
    try {
      transport
          .channel
          .configureBlocking(false)
          .register(selector, SelectionKey.OP_READ, connection);
      selector.wakeup();
      connection.established(transport.peer, secret, now);
    } catch (IOException e) {
      connection.fail(describe(e), now);
    }
  }

  /** Serves the sockets that the selector has found ready. */
  void serveSelected() {
    for (SelectionKey key : selector.selectedKeys()) {
      if (key.isValid() && key.attachment() instanceof Lifeline lifeline) {
        lifeline.serve(buffer, driver.now());
      } else if (key.isValid()) {
        read((Conn) key.attachment());
      }
    }
    selector.selectedKeys().clear();
  }

  private void read(Conn connection) {
    Transport transport = transports.get(connection);
    try {
      transport.read(buffer, bytes -> connection.received(bytes, driver.now()));
      flush(connection, transport);
    } catch (IOException e) {
      connection.fail(describe(e), driver.now());
    }
  }

  private void write(Conn connection) {
    Transport transport = transports.get(connection);
    try {
      transport.enqueue(ByteBuffer.wrap(connection.takeOutput()));
      flush(connection, transport);
    } catch (IOException e) {
      connection.fail(describe(e), driver.now());
    }
  }

  private void flush(Conn connection, Transport transport) throws IOException {
    boolean flushed = transport.flush();
    if (flushed) {
      connection.flushed();
    }
    int interest = SelectionKey.OP_READ | (flushed ? 0 : SelectionKey.OP_WRITE);
    SelectionKey key = transport.channel.keyFor(selector);
    if (key.interestOps() != interest) {
      key.interestOps(interest);
      selector.wakeup();
    }
  }

  private void reset(Conn connection) {
    Future<?> dial = dials.remove(connection);
    if (dial != null) {
      dial.cancel(true);
    }
    Transport transport = transports.remove(connection);
    if (transport != null) {
      transport.reset();
      selector.wakeup(); // A registered socket closes at the next selection.
    }
  }

  void close() {
    dials.values().forEach(dial -> dial.cancel(true));
    dials.clear();
    dialer.close();
    transports.values().forEach(Transport::close);
    transports.clear();
  }

  /** Like {@link #close}, but sends nothing more, since an error may have left half a request. */
  void reset() {
    transports.values().forEach(Transport::reset);
    transports.clear();
    close();
  }

  private static String describe(Throwable e) {
    if (e instanceof ExecutionException) {
      return describe(e.getCause());
    }
    if (e instanceof UnknownHostException) {
      return "unknown host";
    }
    return e instanceof Error || e.getMessage() == null ? e.toString() : e.getMessage();
  }
}
