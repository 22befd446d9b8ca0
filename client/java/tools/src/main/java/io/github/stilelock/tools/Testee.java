package io.github.stilelock.tools;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import io.github.stilelock.AlreadyResumedException;
import io.github.stilelock.ClientClosedException;
import io.github.stilelock.Every;
import io.github.stilelock.Holder;
import io.github.stilelock.LeaseLostException;
import io.github.stilelock.LockGroup;
import io.github.stilelock.LockOptions;
import io.github.stilelock.NoActiveException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.OnceResult;
import io.github.stilelock.RefusedException;
import io.github.stilelock.Stile;
import io.github.stilelock.StileBuilder;
import io.github.stilelock.StileException;
import io.github.stilelock.StileLock;
import io.github.stilelock.UndeliveredException;
import io.github.stilelock.UnsupportedException;
import io.github.stilelock.Watch;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.time.ZoneOffset;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.StringJoiner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;

/** Lets {@code stile-conformance client} drive the client: see conformance/TESTEE.md. */
public final class Testee {
  private static final String HANDSHAKE =
      """
      {"stile_testee":1,"client":"stile-java","version":"VERSION","profiles":\
      ["core","keep","ping","hello","resume","share","value","secret","limits","block",\
      "fast_release","exit","renew","enter"]}\
      """;
  private static final Map<Class<?>, String> ERRORS =
      Map.ofEntries(
          Map.entry(NotGrantedException.class, "timeout"),
          Map.entry(LeaseLostException.class, "not_held"),
          Map.entry(AlreadyResumedException.class, "not_held"),
          Map.entry(NoConnectionException.class, "no_connection"),
          Map.entry(NoActiveException.class, "no_active"),
          Map.entry(RefusedException.class, "refused"),
          Map.entry(UndeliveredException.class, "undelivered"),
          Map.entry(UnsupportedException.class, "unsupported"),
          Map.entry(ClientClosedException.class, "closed"),
          Map.entry(InterruptedException.class, "cancelled"),
          Map.entry(IllegalArgumentException.class, "bad_argument"));

  private final PrintStream out = new PrintStream(System.out, true, UTF_8);
  private final Map<Long, StileLock> locks = new ConcurrentHashMap<>();
  private final Map<Long, LockGroup> groups = new ConcurrentHashMap<>();
  private final Map<Long, Thread> callers = new ConcurrentHashMap<>();
  private final Map<Long, CompletableFuture<JsonObject>> leaves = new ConcurrentHashMap<>();
  private volatile Stile client;

  private Testee() {}

  public static void main(String[] args) throws IOException {
    warmUp();
    new Testee().serve();
  }

  /** Loads classes before the handshake, so that this does not disturb the timing of scenarios. */
  private static void warmUp() {
    var nowhere = JsonParser.parseString("{\"addrs\":[\"127.0.0.1:1\"]}").getAsJsonObject();
    try (Stile unconnected = dial(nowhere)) {
      unconnected.tryAcquire("door");
    } catch (StileException expected) {
      System.err.println("warmed up with " + nowhere);
    }
  }

  private void serve() throws IOException {
    out.println(HANDSHAKE.replace("VERSION", Stile.class.getPackage().getImplementationVersion()));
    var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    String line;
    while ((line = in.readLine()) != null) {
      JsonObject request = JsonParser.parseString(line).getAsJsonObject();
      var caller = new Thread(() -> reply(request));
      callers.put(number(request, "id"), caller);
      caller.setDaemon(true);
      caller.start();
    }
  }

  private void reply(JsonObject request) {
    var reply = new JsonObject();
    reply.add("id", request.get("id"));
    if (request.get("do").getAsString().equals("leave")) {
      // The thread of the block replies.
      leaves.get(number(request, "lock")).complete(request);
      return;
    }
    try {
      carryOut(request, reply);
      reply.addProperty("ok", true);
    } catch (UnsupportedOperationException e) {
      reply.addProperty("unsupported", e.getMessage());
    } catch (Exception e) {
      describe(e, reply);
    }
    callers.remove(number(request, "id"));
    out.println(reply);
  }

  private void carryOut(JsonObject request, JsonObject reply)
      throws IOException, InterruptedException {
    String command = request.get("do").getAsString();
    switch (command) {
      case "dial" -> client = dial(request);
      case "acquire" -> describe(acquire(request), reply);
      case "resume" -> describe(resume(request), reply);
      case "acquire_all" -> acquireAll(request);
      case "enter" -> enter(request, reply);
      case "holder" -> describe(client.holder(key(request)), reply);
      case "watch" -> reply.add("seen", watch(request));
      case "once" -> once(request, reply);
      case "release" -> release(request);
      case "release_token" -> client.release(key(request), token(request));
      case "keep" -> describe(keep(lock(request), number(request, "lease_ms")), reply);
      case "lock" -> describe(lock(request), reply);
      case "cancel" ->
          Optional.ofNullable(callers.get(number(request, "call"))).ifPresent(Thread::interrupt);
      case "detach" -> {
        lock(request).detach();
        if (flag(request, "exit")) {
          Runtime.getRuntime().halt(0);
        }
      }
      case "close" -> client.close();
      case "block" -> pauseJvm(number(request, "ms"));
      default -> throw new UnsupportedOperationException(command);
    }
  }

  private static Stile dial(JsonObject request) {
    var addresses = new StringJoiner(",");
    for (JsonElement address : request.getAsJsonArray("addrs")) {
      addresses.add(address.getAsString());
    }
    StileBuilder builder =
        Stile.builder(addresses.toString())
            .onlyListed(flag(request, "only_listed"))
            .fastRelease(flag(request, "fast_release"))
            .logger(new PlainLogger());
    if (request.has("secret")) {
      builder.secret(request.get("secret").getAsString());
    }
    if (request.has("retry_for_ms")) {
      builder.retryFor(Duration.ofMillis(number(request, "retry_for_ms")));
    }
    if (request.has("free_after_exit_ms")) {
      builder.freeAfterExit(Duration.ofMillis(number(request, "free_after_exit_ms")));
    }
    return builder.connect();
  }

  private StileLock acquire(JsonObject request) throws InterruptedException {
    return register(number(request, "id"), client.acquire(key(request), options(request)));
  }

  private StileLock resume(JsonObject request) throws InterruptedException {
    long token = token(request);
    return register(number(request, "id"), client.resume(key(request), token, options(request)));
  }

  private static long token(JsonObject request) {
    return Long.parseUnsignedLong(request.get("token").getAsString());
  }

  private StileLock register(long id, StileLock lock) {
    locks.put(id, lock);
    lock.onLost(() -> reportLoss(id));
    return lock;
  }

  private void reportLoss(long id) {
    out.println("{\"event\":\"lost\",\"lock\":" + id + "}");
  }

  private void acquireAll(JsonObject request) throws InterruptedException {
    groups.put(number(request, "id"), client.acquireAll(keys(request), options(request)));
  }

  private static List<String> keys(JsonObject request) {
    return request.getAsJsonArray("keys").asList().stream().map(JsonElement::getAsString).toList();
  }

  private void enter(JsonObject request, JsonObject reply) throws InterruptedException {
    long id = number(request, "id");
    request.addProperty("renew", true);
    var entered = new JsonObject();
    JsonObject leave;
    if (request.has("keys")) {
      leave =
          client.callAllLocked(keys(request), options(request), all -> stay(id, entered, reply));
    } else {
      leave =
          client.callLocked(
              key(request),
              options(request),
              lock -> {
                locks.put(id, lock);
                describe(lock, entered);
                return stay(id, entered, reply);
              });
    }
    if (flag(leave, "exit")) {
      Runtime.getRuntime().halt(0);
    }
    if (flag(leave, "again")) {
      var once = LockOptions.defaults().withWait(Duration.ZERO).withLease(Duration.ofSeconds(30));
      if (request.has("keys")) {
        groups.put(number(leave, "id"), client.acquireAll(keys(request), once.withoutRenewal()));
      } else {
        StileLock again = client.acquire(key(request), once.withoutRenewal());
        describe(register(number(leave, "id"), again), reply);
      }
    }
  }

  /** Replies from inside a block, and waits for the leave, which then gets the call's own reply. */
  private JsonObject stay(long id, JsonObject entered, JsonObject reply) {
    var left = new CompletableFuture<JsonObject>();
    leaves.put(id, left);
    entered.addProperty("id", id);
    entered.addProperty("ok", true);
    out.println(entered);
    try {
      left.get();
    } catch (InterruptedException | ExecutionException e) {
      // An interrupt is how the work of a block learns of the loss.
      reportLoss(id);
    }
    JsonObject leave = left.join();
    reply.add("id", leave.get("id"));
    if (flag(leave, "fail")) {
      throw new IllegalStateException("the work failed");
    }
    return leave;
  }

  private void release(JsonObject request) throws InterruptedException {
    LockGroup group = groups.get(number(request, "lock"));
    if (group != null) {
      group.release();
    } else {
      lock(request).release();
    }
  }

  private JsonArray watch(JsonObject request) throws InterruptedException {
    Watch watch = client.watch(key(request));
    var seen = new JsonArray();
    while (seen.size() < number(request, "count")) {
      var holder = new JsonObject();
      describe(watch.next(), holder);
      seen.add(holder);
    }
    return seen;
  }

  private void once(JsonObject request, JsonObject reply) throws IOException, InterruptedException {
    OnceResult result =
        client.runOnce(
            key(request),
            period(request),
            options(request),
            lock -> {
              if (flag(request, "fail")) {
                throw new IOException("the job failed");
              }
            });
    reply.addProperty("result", result.getClass().getSimpleName().toLowerCase(Locale.ROOT));
    if (result instanceof OnceResult.Skipped skipped) {
      reply.addProperty("by", skipped.by());
    }
  }

  /** The only aligned period of the suite is the minute. */
  private static Every period(JsonObject request) {
    return request.has("period")
        ? Every.minutes(1, ZoneOffset.UTC)
        : Every.of(Duration.ofMillis(number(request, "period_ms")));
  }

  private static String key(JsonObject request) {
    return request.has("key") ? request.get("key").getAsString() : "";
  }

  private static void describe(Optional<Holder> found, JsonObject reply) {
    reply.addProperty("held", found.isPresent());
    found.ifPresent(holder -> {
      reply.addProperty("token", Long.toUnsignedString(holder.token()));
      reply.addProperty("holders", holder.holders());
      reply.addProperty("expires_in_ms", holder.expiresIn().toMillis());
      if (holder.valueBytes().length > 0) {
        reply.addProperty("value", HexFormat.of().formatHex(holder.valueBytes()));
      }
    });
  }

  private static LockOptions options(JsonObject request) {
    var options = LockOptions.defaults();
    long wait = number(request, "wait_ms");
    if (wait != 0) {
      options = options.withWait(Duration.ofMillis(wait == -1 ? 0 : wait));
    }
    long lease = number(request, "lease_ms");
    if (lease != 0) {
      options = options.withLease(Duration.ofMillis(lease));
    }
    if (request.has("share")) {
      int share = request.get("share").getAsInt();
      options = share == 0 ? options.shared() : options.withShare(share);
    }
    if (request.has("value")) {
      options = options.withValue(HexFormat.of().parseHex(request.get("value").getAsString()));
    }
    return flag(request, "renew") ? options : options.withoutRenewal();
  }

  private static StileLock keep(StileLock lock, long millis) throws InterruptedException {
    lock.keep(millis == 0 ? lock.lease() : Duration.ofMillis(millis));
    return lock;
  }

  /** Users cannot block the I/O thread. A long garbage collection can, and it stops all threads. */
  private static void pauseJvm(long millis) throws IOException, InterruptedException {
    String script = "kill -STOP $PPID; sleep " + millis / 1000.0 + "; kill -CONT $PPID";
    if (new ProcessBuilder("sh", "-c", script).start().waitFor() != 0) {
      throw new IOException("failed: " + script);
    }
  }

  private static void describe(StileLock lock, JsonObject reply) {
    reply.addProperty("token", Long.toUnsignedString(lock.token()));
    reply.addProperty("held", lock.isHeld());
    reply.addProperty("expires_in_ms", lock.expiresIn().toMillis());
  }

  private static void describe(Exception error, JsonObject reply) {
    boolean maybe =
        error instanceof StileException e
            ? e.mayHaveHappened()
            : !(error instanceof IllegalArgumentException);
    reply.addProperty(
        "error",
        ERRORS.getOrDefault(
            error instanceof RefusedException ? RefusedException.class : error.getClass(),
            "other"));
    reply.addProperty("outcome", maybe ? "maybe" : "no");
    reply.addProperty("text", error.toString());
    if (error instanceof RefusedException refused) {
      reply.addProperty("code", refused.code());
    }
  }

  private StileLock lock(JsonObject request) {
    return locks.get(number(request, "lock"));
  }

  private static long number(JsonObject request, String name) {
    return request.has(name) ? request.get(name).getAsLong() : 0;
  }

  private static boolean flag(JsonObject request, String name) {
    return request.has(name) && request.get(name).getAsBoolean();
  }
}
