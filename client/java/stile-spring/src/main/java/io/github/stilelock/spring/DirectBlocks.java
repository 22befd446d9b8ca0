package io.github.stilelock.spring;

import io.github.stilelock.Stile;
import io.github.stilelock.internal.driver.Blocks;
import java.lang.StackWalker.StackFrame;
import java.lang.System.Logger.Level;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Warns of {@code runLocked} and its like in a transaction that may write. The block may have a
 * transaction of its own, or write nothing, so its lock is neither held longer nor refused.
 */
final class DirectBlocks {
  private static final System.Logger LOG = System.getLogger(Stile.class.getPackageName());
  private static final Set<String> PASSED_OVER =
      Set.of(DirectBlocks.class.getName(), Blocks.class.getName(), Stile.class.getName());
  private static final String BLOCK =
      "%s locks \"%s\" in an open transaction, which commits after the release, so the next holder"
          + " can overwrite the block's writes: use @WithLock, which holds the lock until the"
          + " commit, or take the lock before the transaction begins";
  private static final String JOB =
      "%s runs the job \"%s\" in an open transaction, so the job stays recorded even if its writes"
          + " are rolled back: call runOnce outside of the transaction, and begin that in the job";

  private static final Set<String> warned = ConcurrentHashMap.newKeySet();

  private DirectBlocks() {}

  static void watch() {
    Blocks.observeWith(DirectBlocks::check);
  }

  private static void check(String key, boolean isJob) {
    if (OpenTransaction.active().stream().noneMatch(OpenTransaction::canWrite)) {
      return;
    }
    StackFrame caller =
        StackWalker.getInstance()
            .walk(frames -> frames.dropWhile(DirectBlocks::isPassedOver).findFirst())
            .orElseThrow();
    if (caller.getClassName().equals(LockedMethod.class.getName())) {
      return;
    }
    String place = caller.toStackTraceElement().toString();
    if (warned.add(place)) {
      // The key is not checked yet.
      LOG.log(
          Level.WARNING, (isJob ? JOB : BLOCK).formatted(place, key.replaceAll("\\p{Cc}", "?")));
    }
  }

  private static boolean isPassedOver(StackFrame frame) {
    return PASSED_OVER.contains(frame.getClassName());
  }
}
