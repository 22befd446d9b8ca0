package io.github.stilelock.internal.machine;

import static io.github.stilelock.internal.machine.Timers.MILLISECOND;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** One key with its queue, leases and nonces, as if a cluster replicated it perfectly. */
final class ModelServer {
  private static final class Waiter {
    Conn connection;
    String nonce;
    String lease;
    String answer;
  }

  private record Holder(String nonce, String token, long until, String record) {}

  private final World world;
  private final String key;
  private final List<Waiter> unanswered = new ArrayList<>();
  private final Set<String> spent = new HashSet<>();
  private Holder holder;

  ModelServer(World world, String key) {
    this.world = world;
    this.key = key;
  }

  /** Returns the token of the holder, or null. */
  String token() {
    return holder == null || world.now >= holder.until() ? null : holder.token();
  }

  /** Adds to the lease, as an outage does: SPEC.md 12.4. */
  void extend(long millis) {
    if (token() != null) {
      String lease = Wire.seconds((holder.until() - world.now) / MILLISECOND + millis);
      hold(holder.nonce(), holder.token(), lease, holder.record());
    }
  }

  void receive(Conn connection, String line) {
    settle();
    String[] fields = line.split(" ");
    if (fields[0].equals("A")) {
      acquire(connection, fields[2], fields[3], fields[4]);
    } else if (fields[0].equals("C")) {
      end(fields[2]);
      world.say(connection, line);
    } else if (fields[0].equals("W")) {
      String held =
          holder == null ? null : withLease("W " + key + " " + token()) + " 1 " + holder.record();
      world.say(connection, held == null ? "E W " + key + " not-held" : held.strip());
    } else if (fields[0].equals("F") && fields[2].equals(token())) {
      spent.add(holder.nonce());
      hold("", holder.token(), fields[3], fields[4]);
      world.say(connection, line);
    } else if (fields[2].equals(token()) && (fields[0].equals("R") || holder.record().isEmpty())) {
      hold(holder.nonce(), holder.token(), fields[0].equals("K") ? fields[3] : "0", "");
      world.say(connection, line);
    } else {
      world.say(connection, "E " + fields[0] + " " + key + " not-held");
    }
    settle();
  }

  private void acquire(Conn connection, String wait, String lease, String nonce) {
    answerWaiters(nonce, "E A " + key + " superseded");
    var waiter = new Waiter();
    waiter.connection = connection;
    waiter.nonce = nonce;
    waiter.lease = lease;
    unanswered.add(waiter);
    if (spent.contains(nonce)) {
      waiter.answer = "E A " + key + " spent";
    } else if (holder != null && holder.nonce().equals(nonce)) {
      waiter.answer = "A " + key + " " + holder.token();
    } else if (!wait.equals("0")) {
      world.later(Math.max(0, millis(wait)), () -> timeOut(waiter));
    }
  }

  private void timeOut(Waiter waiter) {
    if (waiter.answer == null && unanswered.contains(waiter)) {
      end(waiter.nonce);
      settle();
    }
  }

  private void end(String nonce) {
    spent.add(nonce);
    answerWaiters(nonce, "T " + key);
    if (holder != null && holder.nonce().equals(nonce)) {
      holder = null;
    }
  }

  private void answerWaiters(String nonce, String answer) {
    for (Waiter waiter : unanswered) {
      if (waiter.answer == null && waiter.nonce.equals(nonce)) {
        waiter.answer = answer;
      }
    }
  }

  private void hold(String nonce, String token, String lease, String record) {
    holder = new Holder(nonce, token, world.now + millis(lease) * MILLISECOND, record);
    world.later(millis(lease), this::settle);
  }

  /** Passes a free key on, and sends the answers whose turn has come: SPEC.md 3.3. */
  private void settle() {
    unanswered.removeIf(waiter -> waiter.connection.state() == Conn.State.CLOSED);
    if (holder != null && token() == null) {
      end(holder.nonce());
    }
    var blocked = new HashSet<Conn>();
    for (Waiter waiter : List.copyOf(unanswered)) {
      if (holder == null && waiter.answer == null) {
        hold(waiter.nonce, Long.toString(++world.tokens), waiter.lease, "");
        waiter.answer = "A " + key + " " + holder.token();
      }
      if (waiter.answer == null) {
        blocked.add(waiter.connection);
      } else if (!blocked.contains(waiter.connection)) {
        unanswered.remove(waiter);
        world.say(
            waiter.connection,
            waiter.answer.startsWith("A") ? withLease(waiter.answer) : waiter.answer);
      }
    }
  }

  private String withLease(String grant) {
    long left = grant.endsWith(" " + token()) ? holder.until() - world.now : 0;
    return grant + " " + Wire.seconds(left / MILLISECOND);
  }

  private static long millis(String seconds) {
    return Math.round(Double.parseDouble(seconds) * 1000);
  }
}
