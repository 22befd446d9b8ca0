package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static io.github.stilelock.internal.machine.Timers.NEVER;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.PriorityQueue;
import java.util.Queue;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import java.util.function.ToLongFunction;
import java.util.stream.IntStream;

/** A machine with scripted servers, in virtual time. Its methods take milliseconds. */
final class World {
  private record Event(long at, long order, Runnable action) {}

  final List<Server> servers = new ArrayList<>();
  final List<Address> dialled = new ArrayList<>();

  /** The other server to which the lookup of an address leads. */
  final Map<Address, Server> leadsTo = new HashMap<>();

  private final Map<Conn, Server> reached = new HashMap<>();
  final Machine machine;
  long now;
  long latencyMillis = 1;
  long lookupMillis;

  /** Whether the machine is not told of its writes. */
  boolean socketsFull;

  /** How many IP addresses each name has. */
  int ips = 1;

  /** How long each step of a TLS handshake takes. Without TLS there are none. */
  List<Long> handshakeMillis = List.of();

  /** How much longer the requests of a connection take. */
  ToLongFunction<Conn> lagMillis = connection -> 0;

  private final Queue<Event> events =
      new PriorityQueue<>(Comparator.comparingLong(Event::at).thenComparingLong(Event::order));
  private long order;
  long tokens = 100;

  /** Creates three servers, and connects the client to the first {@code listed} of them. */
  World(int listed) {
    this(listed, 1000);
  }

  World(int listed, long connectMillis) {
    this(listed, connectMillis, Wire.NO_LIMIT);
  }

  World(int listed, long connectMillis, long maxHoldMillis) {
    this(listed, Duration.ofMillis(connectMillis), maxHoldMillis);
  }

  /** The timeout is null for the default. */
  World(int listed, Duration connectTimeout, long maxHoldMillis) {
    for (int i = 1; i <= 3; i++) {
      servers.add(new Server(Address.parse("10.0.0." + i + ":5625")));
    }
    var addresses = servers.stream().limit(listed).map(server -> server.address).toList();
    var settings =
        new Settings(
            addresses,
            "test",
            false,
            null,
            connectTimeout,
            maxHoldMillis,
            Settings.OFF,
            "me"::equals);
    machine = new Machine(settings, "n", new Random(1), now);
    run(10);
  }

  Acquire start(Terms terms) {
    var acquire = new Acquire(machine, terms);
    acquire.start(now);
    return acquire;
  }

  CompletableFuture<Void> release(Grant grant) {
    Delivery release = grant.newRelease();
    Release.start(grant, release, now);
    return release.result;
  }

  static Throwable failure(CompletableFuture<?> result) {
    return result.handle((value, error) -> error).getNow(null);
  }

  void later(long millis, Runnable action) {
    events.add(new Event(now + millis * MILLISECOND, order++, action));
  }

  void say(Conn connection, String line) {
    var bytes = ByteBuffer.wrap((line + "\n").getBytes(ISO_8859_1));
    later(latencyMillis, () -> connection.received(bytes, now));
  }

  void run(long millis) {
    long end = now + millis * MILLISECOND;
    while (true) {
      applyEffects();
      long event = events.isEmpty() ? NEVER : events.element().at();
      now = Math.max(now, Math.min(event, machine.timers.next()));
      if (now > end) {
        now = end;
        return;
      }
      if (event <= now) {
        events.remove().action().run();
      } else {
        machine.timers.run(now);
      }
    }
  }

  private void applyEffects() {
    while (!machine.effects.completions.isEmpty()) {
      machine.effects.completions.remove(0).run();
    }
    drain(
        machine.effects.resets, connection -> serverOf(connection).connections.remove(connection));
    drain(machine.effects.dials, this::dial);
    drain(machine.effects.writes, this::write);
  }

  private void dial(Conn connection) {
    if (connection.target != null) {
      long at = latencyMillis;
      for (int i = 0; !handshakeMillis.isEmpty() && i < Handshake.values().length; i++) {
        Handshake step = Handshake.values()[i];
        later(at, () -> connection.endpoint.handshakeReached(connection, step, now));
        at += step == Handshake.DONE ? 0 : handshakeMillis.get(i);
      }
      later(at, () -> serverOf(connection).accept(connection));
      return;
    }
    dialled.add(connection.endpoint.address);
    var target = new Target(IntStream.rangeClosed(1, ips).mapToObj(World::ip).toList(), "", null);
    later(lookupMillis, () -> connection.endpoint.connect(connection, target, now));
  }

  private static InetAddress ip(int number) {
    return new InetSocketAddress("10.9.9." + number, 0).getAddress();
  }

  private void write(Conn connection) {
    for (String line : new String(connection.takeOutput(), ISO_8859_1).split("\n")) {
      later(
          latencyMillis + lagMillis.applyAsLong(connection),
          () -> serverOf(connection).read(connection, line));
    }
    if (!socketsFull) {
      connection.flushed();
    }
  }

  private static <T> void drain(Queue<T> queue, Consumer<T> action) {
    while (!queue.isEmpty()) {
      action.accept(queue.remove());
    }
  }

  Server serverOf(Conn connection) {
    return reached.computeIfAbsent(connection, first -> lookUp(first.endpoint.address));
  }

  private Server lookUp(Address address) {
    Server named =
        servers.stream().filter(server -> server.address.equals(address)).findAny().orElseThrow();
    return leadsTo.getOrDefault(address, named);
  }

  /** Grants and confirms everything, unless a test scripts an op. */
  final class Server {
    final Address address;
    final List<Conn> connections = new ArrayList<>();
    private final List<String> received = new ArrayList<>();
    private final Map<Character, BiConsumer<Conn, String>> scripts = new HashMap<>();
    boolean down;
    boolean dropsDials;
    long frozenUntil;

    Server(Address address) {
      this.address = address;
    }

    void on(String ops, BiConsumer<Conn, String> script) {
      ops.chars().forEach(op -> scripts.put((char) op, script));
    }

    void answer(String ops, String answer) {
      on(ops, (connection, line) -> say(connection, answer));
    }

    void ignore(String ops) {
      on(ops, (connection, line) -> {});
    }

    void recover() {
      scripts.clear();
      down = false;
    }

    void crash() {
      down = true;
      resetConnections();
    }

    void resetConnections() {
      connections.forEach(connection -> connection.fail("connection reset", now));
    }

    List<String> received(String ops) {
      return received.stream().filter(line -> ops.indexOf(line.charAt(0)) >= 0).toList();
    }

    private void accept(Conn connection) {
      if (down) {
        connection.fail("connection refused", now);
      } else if (connection.state() == Conn.State.DIALLING && !dropsDials) {
        connections.add(connection);
        connection.established(address, "", now);
      }
    }

    private void read(Conn connection, String line) {
      // Always an event, so that no line overtakes those that waited for the thaw.
      events.add(new Event(Math.max(now, frozenUntil), order++, () -> execute(connection, line)));
    }

    private void execute(Conn connection, String line) {
      if (connections.contains(connection)) {
        received.add(line);
        scripts.getOrDefault(line.charAt(0), this::serve).accept(connection, line);
      }
    }

    private void serve(Conn connection, String line) {
      String[] fields = line.split(" ");
      switch (fields[0]) {
        case "H" -> say(connection, "H 1 " + address + " keep,ping,hello,resume,share,value");
        case "A" -> say(connection, "A " + fields[1] + " " + ++tokens + " " + fields[3]);
        case "W" -> say(connection, "E W " + fields[1] + " not-held");
        default -> say(connection, line);
      }
    }
  }
}
