package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static io.github.stilelock.internal.machine.Timers.SECOND;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/** One connection, from its dial to its end: SPEC.md 3.2, 10.2, 13.3 and 13.13. */
public final class Conn {
  private static final long PING_WHEN_BUSY = SECOND;
  private static final long PING_WHEN_IDLE = 15 * SECOND;
  private static final long SILENT_AFTER_PING = 200 * MILLISECOND;
  private static final long RESET_AFTER_PING = 2 * SECOND;
  static final String HELLO_REFUSED = "hello refused: ";

  // A server may close a connection with more than 1,024 unanswered requests. Acquires stop
  // earlier, to leave room for the releases that they wait for.
  private static final int MAX_REQUESTS = 1000;
  static final int MAX_WAITING = 900;

  public enum State {
    DIALLING,
    GREETING,
    LIVE,
    CLOSED
  }

  public final Endpoint endpoint;

  /** The calls that wait for this connection to open, or to have room. */
  final Set<Call<?>> backlog = new LinkedHashSet<>();

  /** Null until the name is looked up. */
  public @Nullable Target target;

  /** The address that the server gives as its own, if it has the profile "hello". */
  @Nullable Address node;

  /** Until then the connection is reset if no connection serves a call: SPEC.md 13.9. */
  long astrayUntil = Long.MIN_VALUE;

  long openedAt;

  private final Machine machine;
  private final LineReader input = new LineReader();
  private final StringBuilder output = new StringBuilder();
  private final List<Delivery> unwritten = new ArrayList<>();
  private final Set<Pending> unanswered = new LinkedHashSet<>();

  /** The unanswered requests by op and key. An answer belongs to the oldest. */
  private final Map<String, Deque<Pending>> queues = new HashMap<>();

  private final Timers.Timer watchdog;
  private State state = State.DIALLING;
  private Address peer;
  private List<String> profiles = List.of();
  private @Nullable Pending ping;
  private boolean silent;
  private long requests;
  private long readAt = -1;
  private long busySince;
  private long usedAt;
  private long lastAnsweredSentAt;

  Conn(Machine machine, Endpoint endpoint) {
    this.machine = machine;
    this.endpoint = endpoint;
    this.peer = endpoint.address;
    this.watchdog = machine.timers.create(this::watch);
  }

  public State state() {
    return state;
  }

  Address peer() {
    return peer;
  }

  boolean isSilent() {
    return silent;
  }

  boolean isUsable() {
    return state == State.LIVE && !silent;
  }

  boolean supports(String profile) {
    return profile.equals("core") || profiles.contains(profile);
  }

  boolean hasRoom() {
    return unanswered.size() < MAX_REQUESTS;
  }

  boolean hasRoomToWait() {
    return hasRoomToWait(1);
  }

  boolean hasRoomToWait(int requests) {
    return unanswered.size() + requests <= MAX_WAITING;
  }

  /** Returns when the connection last served a request other than a ping. */
  long usedAt(long now) {
    return unanswered.size() > (ping == null ? 0 : 1) ? now : usedAt;
  }

  /** Returns when the latest answered request was sent. No lease that is read now began earlier. */
  long lastAnsweredSentAt() {
    return lastAnsweredSentAt;
  }

  /** Returns the unanswered acquires of a key, oldest first. */
  Iterable<Pending> acquires(String key) {
    Deque<Pending> queue = queues.get('A' + key);
    return queue == null ? List.of() : queue;
  }

  @Nullable Pending lastAcquire(String key) {
    Deque<Pending> queue = queues.get('A' + key);
    return queue == null ? null : queue.getLast();
  }

  /** The dial succeeded. */
  public void established(Address peer, String secret, long now) {
    this.peer = peer;
    openedAt = now;
    state = State.GREETING;
    send(Wire.hello(machine.settings.name(), secret), "1", "", this::greeted, now);
  }

  private void greeted(Pending request, Answer answer, long now) {
    if (answer.op() == 'H') {
      node = Address.fromWire(answer.value());
      profiles = List.of(answer.text().split(","));
    } else if (!answer.isError("unknown-op")) {
      fail(HELLO_REFUSED + answer.explanation(), now);
      return;
    }
    state = State.LIVE;
    endpoint.connected(this, now);
    machine.connectionsChanged(now);
  }

  Pending send(String line, String key, String proof, Pending.Owner owner, long now) {
    var request = new Pending(this, ++requests, proof, owner, now);
    if (unanswered.isEmpty()) {
      busySince = now;
    }
    unanswered.add(request);
    queues.computeIfAbsent(line.charAt(0) + key, unused -> new ArrayDeque<>(1)).add(request);
    if (output.isEmpty()) {
      machine.effects.writes.add(this);
    }
    output.append(line);
    watchdog.setNoLaterThan(now + PING_WHEN_BUSY);
    return request;
  }

  /** Removes and returns the bytes to write. */
  public byte[] takeOutput() {
    byte[] bytes = output.toString().getBytes(ISO_8859_1);
    output.setLength(0);
    return bytes;
  }

  /** Tells the release when the operating system has all that was sent so far. */
  void awaitWrite(Delivery release) {
    unwritten.add(release);
  }

  /** The operating system has all bytes that {@link #takeOutput} has returned. */
  public void flushed() {
    if (output.isEmpty() && !unwritten.isEmpty()) {
      unwritten.forEach(Delivery::written);
      unwritten.clear();
    }
  }

  public void received(ByteBuffer bytes, long now) {
    if (state == State.CLOSED) {
      return;
    }
    readAt = now;
    if (silent) {
      silent = false;
      watchdog.set(nextWatch());
      machine.connectionsChanged(now);
    }
    String line;
    while (state != State.CLOSED && (line = input.next(bytes)) != null) {
      dispatch(line, now);
    }
    if (input.isTooLong()) {
      fail("the server sent a line of more than 1,024 bytes", now);
    }
    serveBacklog(now);
  }

  private void serveBacklog(long now) {
    while (!backlog.isEmpty() && state != State.GREETING && (hasRoom() || !isUsable())) {
      Call<?> call = backlog.iterator().next();
      call.stopWaiting();
      call.proceed(now);
    }
  }

  /** The usual cause is the wrong port: SPEC.md 13.33. */
  private static String whyMalformed(String line) {
    if (line.startsWith("HTTP/")) {
      return "the server speaks HTTP, like a node's admin port:"
          + " use the node's client port, which is 5625 by default";
    }
    return "the server sent the malformed answer \"" + Wire.show(line) + "\"";
  }

  private void dispatch(String line, long now) {
    Answer answer = Answer.parse(line);
    if (answer == null) {
      fail(whyMalformed(line), now);
      return;
    }
    String name = answer.requestOp() + answer.key();
    Deque<Pending> queue = queues.get(name);
    if (queue == null || !matches(queue.getFirst(), answer)) {
      fail(
          answer.op() == 'E'
              ? "the server answered " + answer.explanation()
              : "the server sent an answer that matches no request",
          now);
      return;
    }
    Pending request = queue.removeFirst();
    if (queue.isEmpty()) {
      queues.remove(name);
    }
    unanswered.remove(request);
    if (answer.op() == 'M') {
      machine.mishaps++;
    }
    if (request != ping) {
      usedAt = now;
    }
    lastAnsweredSentAt = Math.max(lastAnsweredSentAt, request.sentAt);
    request.owner.answered(request, answer, now);
  }

  private boolean matches(Pending request, Answer answer) {
    return switch (answer.op()) {
      case 'R', 'K', 'F', 'C' -> answer.value().equals(request.proof);
      case 'A' -> !machine.knowsToken(answer.value()) || request.owner.hasMovedOn(request);
      default -> true;
    };
  }

  /** Ends the connection or its dial. Its requests move on, oldest first. */
  public void fail(String reason, long now) {
    if (state == State.CLOSED) {
      return;
    }
    if (state == State.LIVE) {
      machine.mishaps++;
    }
    state = State.CLOSED;
    watchdog.stop();
    machine.effects.writes.remove(this);
    machine.effects.dials.remove(this);
    machine.effects.resets.add(this);
    endpoint.disconnected(reason, readAt >= 0, now);
    List<Pending> dropped = List.copyOf(unanswered);
    unanswered.clear();
    queues.clear();
    for (Pending request : dropped) {
      request.owner.dropped(request, reason, now);
    }
    serveBacklog(now);
    machine.connectionsChanged(now);
  }

  /** Detects a server that vanished without a reset. */
  private void watch(long now) {
    if (now >= nextWatch()) {
      if (ping == null) {
        String word = Long.toString(requests);
        ping = send(Wire.ping(word), word, "", (request, anyAnswer, at) -> ping = null, now);
      } else if (!silent) {
        fallSilent(now);
      } else {
        if (state == State.LIVE) { // The hello has a limit of its own.
          fail("no answer to a ping for 2 seconds", now);
        }
        return;
      }
    }
    watchdog.set(nextWatch());
  }

  private void fallSilent(long now) {
    silent = true;
    machine.mishaps++;
    for (Pending request : List.copyOf(unanswered)) {
      request.owner.silent(request, now);
    }
    serveBacklog(now);
  }

  private long nextWatch() {
    if (ping == null) {
      return unanswered.isEmpty()
          ? readAt + PING_WHEN_IDLE
          : Math.max(readAt, busySince) + PING_WHEN_BUSY;
    }
    // Only one ping is in flight. If bytes came after it, count as if a new one had been sent.
    long pingedAt = readAt <= ping.sentAt ? ping.sentAt : readAt + PING_WHEN_BUSY;
    return pingedAt + (silent ? RESET_AFTER_PING : SILENT_AFTER_PING);
  }
}
