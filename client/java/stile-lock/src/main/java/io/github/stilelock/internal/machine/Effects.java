package io.github.stilelock.internal.machine;

import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import org.jspecify.annotations.Nullable;

/** The work for the driver, which empties these queues after each step. */
public final class Effects {
  /** Only a warning about a single lock or call has a text, which is the same for all of them. */
  public record LogEntry(Level level, String message, @Nullable String text) {}

  public final Queue<Conn> dials = new ArrayDeque<>();
  public final Queue<Conn> writes = new ArrayDeque<>();
  public final Queue<Conn> resets = new ArrayDeque<>();
  public final Queue<LogEntry> logs = new ArrayDeque<>();

  /** This is a list, because an ArrayDeque loses all its elements if it has no memory to grow. */
  public final List<Runnable> completions = new ArrayList<>();
}
