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
  private static final List<Integer> CALLERS = List.of(1, 64);
  private static final Duration LEASE = Duration.ofSeconds(30);

  // The libraries take turns, so that the JIT and other programs disturb both alike.
  private static final Duration TURN = Duration.ofMillis(250);
  private static final int WARM_UP_TURNS = Integer.getInteger("warmup", 16);
  private static final int MEASURED_TURNS = 4;

  private interface Pair {
    void run(String key) throws InterruptedException;
  }

  private record Series(String library, int callers, Pair pair, LongStream.Builder nanos) {}

  private Speed() {}

  public static void main(String[] args) throws Exception {
    var config = new Config();
    config.useSingleServer().setAddress("redis://" + args[1]);
    RedissonClient redisson = Redisson.create(config);
    try (Stile stile = Stile.connect(args[0])) {
      var options = LockOptions.defaults().withLease(LEASE);
      Pair ours = key -> stile.acquire(key, options).release();
      Pair theirs =
          key -> {
            RLock lock = redisson.getLock(key);
            lock.lock(LEASE.toSeconds(), TimeUnit.SECONDS);
            lock.unlock();
          };
      compare(ours, theirs, WARM_UP_TURNS);
      compare(ours, theirs, MEASURED_TURNS).forEach(Speed::print);
    } finally {
      redisson.shutdown();
    }
  }

  private static List<Series> compare(Pair ours, Pair theirs, int turns) throws Exception {
    var all = new ArrayList<Series>();
    for (int callers : CALLERS) {
      all.add(new Series("stile-lock", callers, ours, LongStream.builder()));
      all.add(new Series("Redisson, RLock", callers, theirs, LongStream.builder()));
    }
    for (int turn = 0; turn < turns; turn++) {
      for (Series series : all) {
        latencies(series.callers(), series.pair()).forEach(series.nanos());
      }
    }
    return all;
  }

  private static void print(Series series) {
    long[] nanos = series.nanos().build().sorted().toArray();
    var line = new JsonObject();
    line.addProperty("with", series.library());
    line.addProperty("callers", series.callers());
    line.addProperty("pairs_per_s", nanos.length * 1000L / (MEASURED_TURNS * TURN.toMillis()));
    line.addProperty("median_ms", nanos[nanos.length / 2] / 1e6);
    System.out.println(line);
  }

  private static LongStream latencies(int callers, Pair pair) throws Exception {
    var end = new CompletableFuture<Long>();
    var tasks = new ArrayList<FutureTask<LongStream>>();
    for (int i = 0; i < callers; i++) {
      String key = "speed/" + i;
      var task = new FutureTask<>(() -> repeat(pair, key, end.get()));
      tasks.add(task);
      new Thread(task).start();
    }
    end.complete(System.nanoTime() + TURN.toNanos());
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
