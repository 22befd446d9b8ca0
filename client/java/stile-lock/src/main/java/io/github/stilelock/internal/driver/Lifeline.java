package io.github.stilelock.internal.driver;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;
import static io.github.stilelock.internal.machine.Timers.SECOND;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.github.stilelock.internal.driver.Lifelines.Untie;
import io.github.stilelock.internal.machine.Answer;
import io.github.stilelock.internal.machine.Endpoint;
import io.github.stilelock.internal.machine.LineReader;
import io.github.stilelock.internal.machine.Node;
import io.github.stilelock.internal.machine.Settings;
import io.github.stilelock.internal.machine.Target;
import io.github.stilelock.internal.machine.Timers;
import io.github.stilelock.internal.machine.Wire;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.function.ObjLongConsumer;
import org.jspecify.annotations.Nullable;

/**
 * The lifeline to one address: SPEC.md 4.10, 4.11 and 13.29.
 *
 * <p>A living process must never send a FIN here. The JDK sends one when it closes a channel
 * without SO_LINGER 0, and an interrupt closes a channel that is in blocking mode. So the socket
 * has SO_LINGER 0 until it is non-blocking, and only {@link #reset} closes it from then on.
 */
final class Lifeline {
  private static final long MIN_PAUSE = 250 * MILLISECOND;

  /** The longest pause before a lifeline is dialled again: SPEC.md 13.29. */
  private static final long MAX_PAUSE = 3 * SECOND;

  private static final long PAUSE_IF_REFUSED = 60 * SECOND;
  private static final long PING_EVERY = 15 * SECOND;
  private static final long ANSWER_WITHIN = 2 * SECOND;
  private static final long UNTIE_EVERY = 200 * MILLISECOND;
  private static final int LINGER_OFF = -1;
  private static final String OUT_OF_STEP = "the server sent a line that answers no request";

  /** A server may close a connection with more than 1,024 unanswered requests. */
  private static final int MAX_UNANSWERED = 500;

  private enum State {
    PAUSED,
    OPENING,
    IDLE,
    PINGED
  }

  private final Lifelines all;
  private final Node node;
  private final Timers.Timer timer;
  private final Timers.Timer resend;

  /** Oldest first, because an error names only the key. */
  private final List<Untie> unanswered = new ArrayList<>();

  private State state = State.PAUSED;
  private long pause = MIN_PAUSE;
  private long resets;
  private LineReader input = new LineReader();
  private @Nullable Future<?> dial;
  private @Nullable Target untriedIps;
  private @Nullable Transport transport;

  /** While the connection is a probe: the target that the lifeline dials after it. */
  private @Nullable Target probed;

  Lifeline(Lifelines all, Node node) {
    this.all = all;
    this.node = node;
    this.timer = all.machine.timers.create(this::onTimer);
    this.resend = all.machine.timers.create(this::sendOwed);
  }

  /** Dials at once, or pings. */
  void check(long now) {
    if (state == State.PAUSED || state == State.IDLE) {
      timer.set(now);
    }
  }

  private void onTimer(long now) {
    switch (state) {
      case PAUSED -> onWorker(() -> all.dialer.prepare(node, all.driver.workers()), this::probe);
      case IDLE -> {
        state = State.PINGED;
        timer.set(now + ANSWER_WITHIN);
        send(Wire.ping("lifeline"), now);
      }
      case OPENING, PINGED -> fail("no answer in time", now);
    }
  }

  /** Runs a blocking step of the dial. Its outcome is discarded after a reset. */
  private <T> void onWorker(Callable<T> step, ObjLongConsumer<T> next) {
    state = State.OPENING;
    long resetsBefore = resets;
    dial = all.driver.submit(() -> runStep(step, next, resetsBefore));
  }

  private <T> void runStep(Callable<T> step, ObjLongConsumer<T> next, long resetsBefore) {
    try {
      T result = step.call();
      all.driver.execute(now -> {
        if (resets == resetsBefore) {
          dial = null;
          next.accept(result, now);
        } else if (result instanceof Transport late) {
          late.reset();
        }
      });
    } catch (Exception | Error e) {
      all.driver.execute(now -> {
        if (resets == resetsBefore) {
          dial = null;
          fail(e.toString(), now);
        }
      });
    }
  }

  /** One match of the ports is no proof, so a probe with a tie that no nonce has comes first. */
  private void probe(Target target, long now) {
    probed = target;
    connect(target, Driver.randomTie(), now);
  }

  private void connect(Target target, String tie, long now) {
    untriedIps = target.isLast() ? null : target.rest();
    // Other dials that no call waits for have the same time: SPEC.md 13.2.
    long timeout = all.machine.settings.connectTimeoutOrDefault().toNanos();
    long least = target.isLast() ? Endpoint.BACKGROUND_CONNECT_TIMEOUT : 0;
    timer.set(now + Math.max(timeout, least));
    onWorker(
        () -> all.dialer.open(node.address, target, true, step -> {}),
        (opened, at) -> greet(opened, target.secret(), tie, at));
  }

  private void greet(Transport opened, String secret, String tie, long now) {
    transport = opened;
    input = new LineReader();
    Settings settings = all.machine.settings;
    try {
      var own = (InetSocketAddress) opened.channel.getLocalAddress();
      opened.channel.configureBlocking(false).register(all.selector, 0, this);
      updateLinger(now);
      send(
          Wire.hello(settings.name(), secret) + Wire.exit(own, tie, settings.freeAfterExitMillis()),
          now);
    } catch (IOException e) {
      fail(e.toString(), now);
    }
  }

  /** While an untie is owed, the end of the process must be a reset, which proves nothing. */
  void updateLinger(long now) {
    if (transport == null || probed != null) {
      return; // A probe always ends by a reset.
    }
    try {
      transport.channel.setOption(
          StandardSocketOptions.SO_LINGER, all.owed.isEmpty() ? LINGER_OFF : 0);
    } catch (IOException e) {
      fail(e.toString(), now);
    }
  }

  private void sendOwed(long now) {
    all.owed.stream().limit(MAX_UNANSWERED).forEach(untie -> sendUntie(untie, now));
  }

  void sendUntie(Untie untie, long now) {
    if (state != State.IDLE && state != State.PINGED) {
      return;
    }
    resend.setNoLaterThan(now + UNTIE_EVERY);
    if (unanswered.size() < MAX_UNANSWERED) {
      unanswered.add(untie);
      send(Wire.untie(untie.key(), untie.token()), now);
    }
  }

  private void send(String lines, long now) {
    if (transport == null) {
      return;
    }
    try {
      transport.enqueue(ByteBuffer.wrap(lines.getBytes(ISO_8859_1)));
      flush();
    } catch (IOException e) {
      fail(e.toString(), now);
    }
  }

  private void flush() throws IOException {
    if (transport != null) {
      int interest = SelectionKey.OP_READ | (transport.flush() ? 0 : SelectionKey.OP_WRITE);
      transport.channel.keyFor(all.selector).interestOps(interest);
      all.selector.wakeup();
    }
  }

  /** Serves the socket, which the selector has found ready. */
  void serve(ByteBuffer buffer, long now) {
    try {
      if (transport != null) {
        transport.read(buffer, bytes -> received(bytes, now));
      }
      flush();
    } catch (IOException e) {
      if (transport != null) { // Otherwise an answer has ended the connection already.
        fail(e.toString(), now);
      }
    }
  }

  private void received(ByteBuffer bytes, long now) {
    String line;
    while (transport != null && (line = input.next(bytes)) != null) {
      answered(Answer.parse(line), now);
    }
    if (transport != null && input.isTooLong()) {
      fail(OUT_OF_STEP, now);
    }
  }

  private void answered(@Nullable Answer answer, long now) {
    if (answer == null) {
      fail(OUT_OF_STEP, now);
    } else if (answer.requestOp() == 'U') {
      untieAnswered(answer, now);
    } else if (answer.requestOp() == 'P' && state == State.PINGED) {
      idle(now);
    } else if (answer.op() == 'X' && answer.value().equals("direct")) {
      accepted(now);
    } else if (answer.op() == 'X') {
      reset();
      all.giveUpForGood(node);
      all.warnOnce(node.address, "a proxy or NAT is between the client and the server");
    } else if (answer.isError("unknown-op")) {
      refused("the server does not offer the profile exit", now);
    } else if (answer.isError("limit")) {
      refused("the server has reached a limit on connections", now);
    } else if (answer.op() != 'H') {
      fail("the server answered " + answer.explanation(), now);
    }
  }

  private void accepted(long now) {
    Target target = probed;
    if (target != null) {
      reset();
      connect(target, all.tie, now);
      return;
    }
    all.machine.log(Level.DEBUG, node.address + ": lifeline accepted");
    pause = MIN_PAUSE;
    untriedIps = null;
    idle(now);
    sendOwed(now);
  }

  private void idle(long now) {
    state = State.IDLE;
    timer.set(now + PING_EVERY);
  }

  private void untieAnswered(Answer answer, long now) {
    Untie oldest =
        unanswered.stream()
            .filter(each -> each.key().equals(answer.key()))
            .findFirst()
            .orElse(null);
    if (oldest == null || (answer.op() == 'U' && !answer.value().equals(oldest.token()))) {
      fail(OUT_OF_STEP, now);
      return;
    }
    unanswered.remove(oldest);
    if (answer.op() == 'U' || answer.isError("not-held") || answer.isError("forbidden")) {
      all.untied(oldest, now);
    }
  }

  private void refused(String reason, long now) {
    reset();
    all.warnOnce(node.address, reason);
    timer.set(now + PAUSE_IF_REFUSED);
  }

  private void fail(String reason, long now) {
    Target next = untriedIps;
    reset();
    all.machine.log(Level.DEBUG, node.address + ": no lifeline: " + reason);
    if (next != null) {
      probe(next, now);
    } else {
      timer.set(now + pause);
      pause = Math.min(2 * pause, MAX_PAUSE);
    }
  }

  /** Ends the dial or the connection, and plans no other. */
  void reset() {
    resets++;
    state = State.PAUSED;
    untriedIps = null;
    probed = null;
    unanswered.clear();
    timer.stop();
    resend.stop();
    if (dial != null) {
      dial.cancel(true);
      dial = null;
    }
    if (transport != null) {
      transport.reset();
      transport = null;
      all.selector.wakeup(); // A registered socket closes at the next selection.
    }
  }
}
