package io.github.stilelock.tools;

import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/**
 * The speed program of Java: this client, {@link ValkeyLock}, and Redisson's RLock. {@code make
 * bench-peers} runs it. docs/internals/benchmarks.md describes its input and output.
 */
public final class Speed {
  private static final Duration LEASE = Duration.ofSeconds(30);
  private static final Duration LONG_HOLD = Duration.ofMillis(1);
  private static final AtomicLong NEW_KEYS = new AtomicLong();

  /** Runs the work while it holds the key. */
  interface Block {
    void run(String key, Runnable work) throws InterruptedException;
  }

  /** What a caller repeats, given its own key. */
  private interface Pair {
    void run(String key) throws InterruptedException;
  }

  private Speed() {}

  public static void main(String[] args) {
    // Redisson's threads would keep the JVM alive.
    try {
      serve();
      System.exit(0);
    } catch (Exception e) {
      e.printStackTrace();
      System.exit(1);
    }
  }

  private static void serve() throws Exception {
    System.out.println(
        String.join(
            ", ",
            "Java " + System.getProperty("java.version"),
            "Jedis " + version("redis.clients/jedis"),
            "Lettuce " + version("io.lettuce/lettuce-core"),
            "Redisson " + version("org.redisson/redisson")));
    var blocks = new HashMap<String, Block>();
    var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      String[] words = line.split(" ", -1);
      int callers = Integer.parseInt(words[3]);
      String name = String.join(" ", words[1], words[2], words[3]);
      Block block = blocks.computeIfAbsent(name, unused -> open(words[1], words[2], callers));
      long nanos = TimeUnit.MILLISECONDS.toNanos(Long.parseLong(words[4]));
      System.out.println(blocksPerSecond(pairOf(words[0], block), callers, nanos) + " 0");
    }
  }

  private static Pair pairOf(String style, Block block) {
    return switch (style) {
      case "threads/new-key" -> _ -> block.run("speed/new/" + NEW_KEYS.incrementAndGet(), () -> {});
      case "threads/hold" ->
          key -> block.run(key, () -> LockSupport.parkNanos(LONG_HOLD.toNanos()));
      default -> key -> block.run(key, () -> {});
    };
  }

  private static String version(String artifact) throws IOException {
    var properties = new Properties();
    try (var in =
        Speed.class.getResourceAsStream("/META-INF/maven/" + artifact + "/pom.properties")) {
      properties.load(in);
    }
    return properties.getProperty("version");
  }

  private static Block open(String library, String address, int callers) {
    if (library.equals("valkey")) {
      return callers == 1
          ? ValkeyLock.forOneCaller(address, LEASE)
          : ValkeyLock.forManyCallers(address, LEASE);
    }
    if (!library.equals("redis")) {
      Stile stile = Stile.builder(address).fastRelease(library.equals("stile-fast")).connect();
      var options = LockOptions.defaults().withLease(LEASE);
      return (key, work) -> stile.runLocked(key, options, _ -> work.run());
    }
    var config = new Config();
    config.useSingleServer().setAddress("redis://" + address);
    RedissonClient redisson = Redisson.create(config);
    return (key, work) -> {
      RLock lock = redisson.getLock(key);
      lock.lock(LEASE.toSeconds(), TimeUnit.SECONDS);
      work.run();
      lock.unlock();
    };
  }

  private static double blocksPerSecond(Pair pair, int callers, long nanos) throws Exception {
    var end = new CompletableFuture<Long>();
    var tasks = new ArrayList<FutureTask<Long>>();
    for (int i = 0; i < callers; i++) {
      String key = "speed/" + i;
      var task = new FutureTask<>(() -> repeat(pair, key, end.get()));
      tasks.add(task);
      new Thread(task).start();
    }
    long start = System.nanoTime();
    end.complete(start + nanos);
    long count = 0;
    for (var task : tasks) {
      count += task.get();
    }
    return count * 1e9 / (System.nanoTime() - start);
  }

  private static long repeat(Pair pair, String key, long end) throws InterruptedException {
    long count = 0;
    do {
      pair.run(key);
      count++;
    } while (System.nanoTime() - end < 0);
    return count;
  }
}
