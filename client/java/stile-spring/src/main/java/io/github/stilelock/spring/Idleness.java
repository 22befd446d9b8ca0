package io.github.stilelock.spring;

import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.time.Duration;

/**
 * How long the thread of a transaction has not run. Spring does not see statements, but such a
 * thread has certainly sent none. A virtual thread has no CPU time, so it never counts as idle.
 */
final class Idleness {
  private static final long UNKNOWN = -1;

  private final Thread thread = Thread.currentThread();
  private long cpuTime = UNKNOWN;
  private long ranAt = System.nanoTime();

  /** Call it regularly. */
  boolean hasLasted(Duration time) {
    long before = cpuTime;
    ThreadMXBean clocks = ManagementFactory.getThreadMXBean();
    if (clocks.isThreadCpuTimeSupported()) {
      cpuTime = clocks.getThreadCpuTime(thread.threadId());
    }
    boolean mayHaveRun = cpuTime == UNKNOWN ? thread.isAlive() : cpuTime != before;
    if (mayHaveRun) {
      ranAt = System.nanoTime();
    }
    return System.nanoTime() - ranAt >= time.toNanos();
  }
}
