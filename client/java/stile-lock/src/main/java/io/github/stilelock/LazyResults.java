package io.github.stilelock;

import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.internal.machine.Wire;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;

/**
 * Warns of a block whose result stands for work that has not begun: SPEC.md 13.33. A future needs
 * no warning, because the block keeps its lock until the future is done.
 */
final class LazyResults {
  private static final String TEXT = "a block returned work that has not begun";

  /** By name, because the client depends on none of these libraries. */
  private static final Set<String> LAZY_TYPES =
      Set.of(
          "io.reactivex.CompletableSource",
          "io.reactivex.MaybeSource",
          "io.reactivex.ObservableSource",
          "io.reactivex.SingleSource",
          "io.reactivex.rxjava3.core.CompletableSource",
          "io.reactivex.rxjava3.core.MaybeSource",
          "io.reactivex.rxjava3.core.ObservableSource",
          "io.reactivex.rxjava3.core.SingleSource",
          "io.smallrye.mutiny.Uni",
          "java.util.concurrent.Flow$Publisher",
          "java.util.stream.BaseStream",
          "kotlin.sequences.Sequence",
          "kotlinx.coroutines.flow.Flow",
          "org.reactivestreams.Publisher");

  /**
   * The subtypes that usually only carry finished values: {@code Mono.just} and its like, and a
   * stream without any operation, such as {@code list.stream()}.
   */
  private static final Set<String> FINISHED_TYPES =
      Set.of(
          "java.util.stream.DoublePipeline$Head",
          "java.util.stream.IntPipeline$Head",
          "java.util.stream.LongPipeline$Head",
          "java.util.stream.ReferencePipeline$Head",
          "reactor.core.Fuseable$ScalarCallable");

  private static final ClassValue<Boolean> IS_LAZY =
      new ClassValue<>() {
        @Override
        protected Boolean computeValue(Class<?> type) {
          var names = new HashSet<String>();
          addNames(type, names);
          return names.stream().anyMatch(LAZY_TYPES::contains)
              && names.stream().noneMatch(FINISHED_TYPES::contains);
        }
      };

  private final Log log;

  /** The names of the blocks' classes. Each lambda in a program's code has a class of its own. */
  private final Set<String> warnedOf = ConcurrentHashMap.newKeySet();

  LazyResults(Log log) {
    this.log = log;
  }

  private static void addNames(@Nullable Class<?> type, Set<String> names) {
    if (type == null || !names.add(type.getName())) {
      return;
    }
    addNames(type.getSuperclass(), names);
    for (Class<?> each : type.getInterfaces()) {
      addNames(each, names);
    }
  }

  /** Returns the result of a block that has ended. It warns once for each block in the code. */
  <T extends @Nullable Object> T check(T result, Object block, String key) {
    String warning = warningOf(result, block, key);
    if (warning != null) {
      log.warn(TEXT, warning, null);
    }
    return result;
  }

  /** Like {@link #check}, for a block with a future, which has no calling thread. */
  void checkOnWorker(@Nullable Object result, Object block, String key) {
    String warning = warningOf(result, block, key);
    if (warning != null) {
      log.warnLater(TEXT, warning, null);
    }
  }

  private @Nullable String warningOf(@Nullable Object result, Object block, String key) {
    if (result == null
        || !IS_LAZY.get(result.getClass())
        || !warnedOf.add(block.getClass().getName())) {
      return null;
    }
    // The words must also be true of a publisher that is running already.
    return ("the block of \"%s\" returned a %s. Work that begins only when that result is"
            + " subscribed to or read runs without the lock: finish the work in the block,"
            + " or start it as a future in callLockedAsync")
        .formatted(Wire.show(Wire.key(key)), result.getClass().getName());
  }
}
