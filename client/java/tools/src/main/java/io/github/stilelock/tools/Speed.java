package io.github.stilelock.tools;

import com.google.gson.JsonObject;
import io.github.stilelock.LockOptions;
import io.github.stilelock.Stile;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.stream.LongStream;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/**
 * Measures pairs of acquire and release, each caller with a key of its own: this client, and
 * Redisson's RLock. The arguments are the addresses of Stile and of Redis. client/tables.py reads
 * the output.
 */
public final class Speed {
  private static final int MANY_CALLERS = 64;
  private static final Duration LEASE = Duration.ofSeconds(30);
  private static final Duration MEASUREMENT = Duration.ofSeconds(1);

  /** Redisson needs about this long on two cores until the JIT has compiled it. */
  private static final Duration WARM_UP = Duration.ofSeconds(Long.getLong("warmup", 10));

  private interface Pair {
    void run(String key) throws InterruptedException;
  }

  private Speed() {}

  public static void main(String[] args) throws Exception {
    try (Stile stile = Stile.connect(args[0])) {
      var options = LockOptions.defaults().withLease(LEASE);
      measure("stile-lock", WARM_UP.dividedBy(3), key -> stile.acquire(key, options).release());
    }
    var config = new Config();
    config.useSingleServer().setAddress("redis://" + args[1]);
    RedissonClient redisson = Redisson.create(config);
    try {
      measure(
          "Redisson, RLock",
          WARM_UP,
          key -> {
            RLock lock = redisson.getLock(key);
            lock.lock(LEASE.toSeconds(), TimeUnit.SECONDS);
            lock.unlock();
          });
    } finally {
      redisson.shutdown();
    }
  }

  private static void measure(String name, Duration warmUp, Pair pair) throws Exception {
    latencies(MANY_CALLERS, warmUp.dividedBy(4), pair);
    latencies(1, warmUp.multipliedBy(3).dividedBy(4), pair); // Leaves a core to the JIT.
    for (int callers : List.of(1, MANY_CALLERS)) {
      long[] nanos = latencies(callers, MEASUREMENT, pair).sorted().toArray();
      var line = new JsonObject();
      line.addProperty("with", name);
      line.addProperty("callers", callers);
      line.addProperty("pairs_per_s", nanos.length / MEASUREMENT.toSeconds());
      line.addProperty("median_ms", nanos[nanos.length / 2] / 1e6);
      System.out.println(line);
    }
  }

  private static LongStream latencies(int callers, Duration duration, Pair pair) throws Exception {
    var end = new CompletableFuture<Long>();
    var tasks = new ArrayList<FutureTask<LongStream>>();
    for (int i = 0; i < callers; i++) {
      String key = "speed/" + i;
      var task = new FutureTask<>(() -> repeat(pair, key, end.get()));
      tasks.add(task);
      new Thread(task).start();
    }
    end.complete(System.nanoTime() + duration.toNanos());
    LongStream all = LongStream.empty();
    for (var task : tasks) {
      all = LongStream.concat(all, task.get());
    }
    return all;
  }

  private static LongStream repeat(Pair pair, String key, long end) throws InterruptedException {
    var nanos = LongStream.builder();
    for (long start = System.nanoTime(); start - end < 0; start = System.nanoTime()) {
      pair.run(key);
      nanos.add(System.nanoTime() - start);
    }
    return nanos.build();
  }
}
