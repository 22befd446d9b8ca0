package io.github.stilelock.internal.machine;

import static java.util.Objects.requireNonNull;

import io.github.stilelock.LeaseLostException;
import io.github.stilelock.NoConnectionException;
import io.github.stilelock.NotGrantedException;
import io.github.stilelock.OnceResult;
import io.github.stilelock.OnceResult.Skipped;
import io.github.stilelock.UnsupportedException;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeParseException;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.LongConsumer;
import org.jspecify.annotations.Nullable;

/** The steps before and after a job that runs once per period: SPEC.md 13.23. They block. */
public final class Once {
  private static final Duration WAIT = Duration.ofSeconds(5);
  private static final Duration MAX_CLOCK_ERROR = Duration.ofSeconds(30);
  private static final Duration EXTRA_WAIT = Duration.ofSeconds(1);
  private static final Duration RESTART_PAUSE = Duration.ofMillis(250);
  private static final Duration MAX_EXTRA_WAITS = Duration.ofSeconds(60);
  private static final DateTimeFormatter TIME =
      DateTimeFormatter.ofPattern("uuuu-MM-dd'T'HH:mm:ss.SSS'Z'", Locale.ROOT)
          .withZone(ZoneOffset.UTC);

  /** The wall clock, the log, and the ways to wait. */
  public interface Host {
    Instant now();

    /** The text is the same for all keys: see {@link Warning}. */
    void warn(String text, String message);

    void sleep(Duration duration) throws InterruptedException;

    <T extends @Nullable Object> T await(CompletableFuture<T> future) throws InterruptedException;
  }

  private final Machine machine;
  private final Consumer<LongConsumer> executor;
  private final Host host;
  private final Terms terms;
  private final Period period;
  private final Instant called;
  private Instant until;
  private Instant waitedUntil;
  private boolean records;
  private boolean warnedOfClock;
  private @Nullable Grant grant;

  public Once(
      Machine machine, Consumer<LongConsumer> executor, Host host, Terms terms, Period period) {
    this.machine = machine;
    this.executor = executor;
    this.host = host;
    this.terms = terms;
    this.period = period;
    this.called = host.now();
    this.until = period.until(called);
    this.waitedUntil = called;
    this.records = terms.share() == 1; // With permits, the job runs once for each.
  }

  /** Returns why the job does not run here, or null if the caller now has the {@link #grant}. */
  public @Nullable OnceResult claim() throws InterruptedException {
    Duration half = Duration.between(called, until).dividedBy(2);
    long asked = terms.waitMillis();
    Duration wait =
        min(half, asked == Wire.NO_LIMIT ? WAIT : Duration.ofMillis(Math.max(0, asked)));
    OnceResult result = records ? claimByRecord(wait) : claimByLease(wait);
    until = period.untilAtGrant(called, waitedUntil, host.now());
    return result;
  }

  public Grant grant() {
    return requireNonNull(grant);
  }

  /** Releases the grant, if there is one, because the job can't begin. */
  public void giveBack() {
    Grant granted = grant;
    if (granted != null) {
      executor.accept(now -> Release.inBackground(granted, now));
    }
  }

  private @Nullable OnceResult claimByRecord(Duration wait) throws InterruptedException {
    Instant waitEnd = called.plus(wait);
    Instant extraWaitsEnd = endOfExtraWaits();
    var signOfLife = new SignOfLife();
    while (grant == null) {
      Instant asked = host.now();
      var query = new Query(machine, terms.key(), null);
      Optional<Query.Sighting> holder;
      try {
        holder = run(query);
      } catch (UnsupportedException oldServers) {
        records = false;
        return claimByLease(wait);
      } catch (NoConnectionException e) {
        if (!awaitsRestart(waitEnd)) {
          throw e;
        }
        host.sleep(RESTART_PAUSE);
        continue;
      }
      boolean wasReleasedHere = holder.filter(query::wasReleasedHere).isPresent();
      Skipped done = holder.isEmpty() ? null : parse(holder.get().value());
      if (done != null) {
        checkClock(done, Duration.ofMillis(holder.get().leaseMillis()));
      }
      boolean isOtherHolder = holder.isPresent() && done == null && !wasReleasedHere;
      if (isOtherHolder) {
        signOfLife.note(holder.get(), asked, host.now());
      }
      boolean mayBeDead = isOtherHolder && !signOfLife.wasSeen();
      Instant end = waitEnd;
      if (mayBeDead && !asked.isBefore(waitEnd)) {
        end = Collections.min(List.of(host.now().plus(EXTRA_WAIT), extraWaitsEnd));
      }
      boolean waitIsOver = !asked.isBefore(end);
      if (done != null && done.until().isAfter(period.horizon(called, wait))) {
        checkPeriod(done, holder.get().token());
        return done;
      } else if (done != null) {
        remove(holder.get().token(), done.until());
      } else if (isOtherHolder && waitIsOver) {
        return new OnceResult.Busy();
      } else {
        try {
          acquire(min(WAIT, Duration.between(host.now(), end)));
        } catch (NotGrantedException e) {
          if (waitIsOver && e.isUnserved()) {
            throw e; // That acquire has waited for a node already.
          }
          // The next question tells why.
        }
      }
    }
    return null;
  }

  /** Whether the call looks again, although no server can be reached. */
  private boolean awaitsRestart(Instant waitEnd) throws InterruptedException {
    if (machine.settings.retryFor() != null || host.now().plus(RESTART_PAUSE).isAfter(waitEnd)) {
      return false;
    }
    var mayBeRestarting = new CompletableFuture<Boolean>();
    executor.accept(now -> mayBeRestarting.complete(machine.pool.mayBeRestarting(now)));
    return host.await(mayBeRestarting);
  }

  /** A call with a wait of its own makes no extra wait for a holder that may be dead. */
  private Instant endOfExtraWaits() {
    Duration half = Duration.between(called, until).dividedBy(2);
    return terms.waitMillis() == Wire.NO_LIMIT ? called.plus(min(half, MAX_EXTRA_WAITS)) : called;
  }

  /** The server counts the record's lease on its own clock. An outage makes the lease longer. */
  private void checkClock(Skipped record, Duration lease) {
    Duration ahead = Duration.between(host.now(), record.until()).minus(lease);
    if (warnedOfClock || ahead.compareTo(MAX_CLOCK_ERROR) <= 0) {
      return;
    }
    warnedOfClock = true;
    host.warn(
        "once: check both clocks",
        ("once of \"%s\": the record ends at %s, but its lease has %d s left: the clock of this"
                + " machine or of %s is off by %d s: check both clocks")
            .formatted(
                Wire.show(terms.key()),
                record.until(),
                lease.toSeconds(),
                record.by(),
                ahead.toSeconds()));
  }

  /** Refuses a record that this call's period can't have written, in any time zone. */
  private void checkPeriod(Skipped record, String token) {
    if (!period.isShorterThanRecord(record.at(), record.until())) {
      return;
    }
    String keyForShell = Wire.decode(terms.key()).replace("'", "'\\''");
    throw new IllegalArgumentException(
        ("once of \"%s\": the record of a longer period keeps the job from running until %s."
                + " To end that record, run: stile release --token %s -- '%s'")
            .formatted(Wire.show(terms.key()), TIME.format(record.until()), token, keyForShell));
  }

  /** Ends the record of an earlier period in time, although an outage has added to its lease. */
  private void remove(String token, Instant end) throws InterruptedException {
    while (host.now().isBefore(end)) {
      host.sleep(Duration.between(host.now(), end));
    }
    waitedUntil = end;
    Delivery release = Delivery.ofToken(machine, terms.key(), token);
    executor.accept(now -> release.start(null, now));
    try {
      host.await(release.result);
    } catch (LeaseLostException ignored) {
      // It has ended by itself, or by another caller.
    }
  }

  /** The wait is for other machines. It must not cut short the search for a server. */
  private @Nullable OnceResult claimByLease(Duration wait) throws InterruptedException {
    Duration half = Duration.between(called, until).dividedBy(2);
    Instant giveUpAt = called.plus(min(machine.settings.retryForOrDefault(), half.minus(wait)));
    boolean hasStalled = false;
    while (true) {
      try {
        acquire(wait);
        return null;
      } catch (NotGrantedException e) {
        if (!e.isUnserved()) {
          return new OnceResult.Busy();
        } else if (!host.now().isBefore(giveUpAt)) {
          throw e;
        }
        hasStalled = true;
      } catch (NoConnectionException e) {
        // A node that stands still also lets the dials fail.
        if (!hasStalled || !host.now().isBefore(giveUpAt)) {
          throw e;
        }
      }
    }
  }

  private void acquire(Duration wait) throws InterruptedException {
    long millis = Wire.ceilMillis(wait.toNanos());
    Terms withWait = terms.withWait(millis > 0 ? millis : Wire.NO_QUEUE);
    grant = run(new Acquire(machine, withWait.ifFree(), /* mayAwaitNode= */ records));
  }

  /** Asks with another key, so that a crash right now does not block the job for a period. */
  public void checkMaximum() throws InterruptedException {
    Instant start = host.now();
    long needed = min(period.longest(), Duration.between(start, until)).toMillis();
    if (needed <= Wire.GUARANTEED_LEASE_MILLIS) {
      return;
    }
    Grant probe;
    try {
      // An account's max-hold applies to all but a record and the key with "#max".
      probe = probe(records ? "#max" : "#hold", needed, 0);
    } catch (UnsupportedException noReaders) {
      probe = probe("#" + grant().token, needed, 1); // Nobody uses this key again.
    }
    Grant granted = probe;
    executor.accept(now -> Release.inBackground(granted, now));
    if (probe.leaseMillis() + Duration.between(start, host.now()).toMillis() + 2 < needed) {
      String limits =
          records
              ? Keep.RECORD_LIMITS
              : "their --max-lease or the account's max-lease and max-hold";
      throw new IllegalArgumentException(
          "period is %s, but the servers grant at most %s: raise %s"
              .formatted(period.longest(), Duration.ofMillis(probe.leaseMillis()), limits));
    }
  }

  private Grant probe(String suffix, long leaseMillis, int share) throws InterruptedException {
    String key =
        terms.key().substring(0, Math.min(terms.key().length(), 255 - suffix.length())) + suffix;
    long wait = machine.settings.retryForOrDefault().plus(WAIT).toMillis();
    var probe = new Acquire(machine, new Terms(key, wait, leaseMillis, share, false, false));
    probe.isInternal = true;
    return run(probe);
  }

  public boolean hasTimeLeft() {
    return host.now().isBefore(until);
  }

  /** Leaves the key held for the rest of the period, or releases it if nothing is left. */
  public CompletableFuture<@Nullable Void> finish() {
    Grant held = grant();
    Instant now = host.now();
    long left = Wire.ceilMillis(Duration.between(now, until).toNanos());
    if (left <= 0) {
      Delivery release = held.newRelease();
      executor.accept(at -> Release.start(held, release, at));
      return release.result;
    }
    String record =
        "once until=%s at=%s by=%s"
            .formatted(TIME.format(until), TIME.format(now), machine.settings.name());
    var keep = new Keep(machine, held, left, Keep.Purpose.FINAL, records ? record : "");
    executor.accept(at -> held.finish(keep.countedFrom(at), at));
    return keep.result;
  }

  /** Returns null if a value is no record. */
  static @Nullable Skipped parse(String value) {
    var fields = new HashMap<String, String>();
    for (String field : value.split(" ")) {
      int sign = field.indexOf('=');
      fields.putIfAbsent(field.substring(0, sign + 1), field.substring(sign + 1));
    }
    try {
      Instant until = TIME.parse(fields.getOrDefault("until=", ""), Instant::from);
      Instant at = TIME.parse(fields.getOrDefault("at=", ""), Instant::from);
      return value.startsWith("once ")
          ? new Skipped(Wire.show(fields.getOrDefault("by=", "")), at, until)
          : null;
    } catch (DateTimeParseException e) {
      return null;
    }
  }

  private <T> T run(Seeker<T> call) throws InterruptedException {
    executor.accept(call::start);
    try {
      return host.await(call.result);
    } catch (Throwable e) {
      if (!call.result.isCompletedExceptionally()) {
        executor.accept(call::abandon);
      }
      throw e;
    }
  }

  private static Duration min(Duration a, Duration b) {
    return a.compareTo(b) < 0 ? a : b;
  }
}
