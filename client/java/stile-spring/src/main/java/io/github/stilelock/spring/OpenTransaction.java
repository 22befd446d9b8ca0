package io.github.stilelock.spring;

import io.github.stilelock.LeaseLostException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/**
 * A transaction of this thread, and the locks that are held until it has ended.
 *
 * <p>Spring names only the innermost transaction. But with several databases, a method can also
 * write in an outer one, so each transaction is noted when it begins.
 */
final class OpenTransaction implements TransactionSynchronization {
  private static final String TEST_RUNNER =
      "org.springframework.test.context.transaction.TransactionContext";
  private static final boolean HAS_TEST_RUNNER =
      ClassUtils.isPresent(TEST_RUNNER, OpenTransaction.class.getClassLoader());
  private static final int MAX_FRAMES = 50;
  private static final Duration SLOW_RELEASE = Duration.ofMillis(500);
  private static final ThreadLocal<@Nullable OpenTransaction> INNERMOST = new ThreadLocal<>();

  private enum Origin {
    /** A manager that has the {@link CommitCheck}. */
    BEAN,
    OTHER_MANAGER,
    TEST_RUNNER
  }

  private final @Nullable OpenTransaction enclosing = innermost();
  private final boolean readOnly = TransactionSynchronizationManager.isCurrentTransactionReadOnly();
  private final Origin origin;

  /** Its connections. Spring unbinds them to suspend it, but not for another database. */
  private final Set<Object> resources = boundResources();

  private final Map<String, PostponedRelease> locks = new LinkedHashMap<>();

  private boolean isCurrent = true;
  private @Nullable String nameOfLastInner;
  private @Nullable LeaseLostException lossInCommit;
  private boolean isWatched;
  private volatile @Nullable KeyWait keyWait;
  private volatile @Nullable PostponedRelease lastLoss;

  /** JTA may end a transaction on another thread. */
  private volatile boolean ended;

  private OpenTransaction(Origin origin) {
    this.origin = origin;
    for (OpenTransaction outer = enclosing; outer != null; outer = outer.enclosing) {
      resources.removeAll(outer.resources);
    }
  }

  private static Set<Object> boundResources() {
    Set<Object> bound = Collections.newSetFromMap(new IdentityHashMap<>(4));
    bound.addAll(TransactionSynchronizationManager.getResourceMap().values());
    return bound;
  }

  /** Notes the transaction that a manager has just begun. */
  static void noteBegin(String name) {
    OpenTransaction outer = innermost();
    if (outer != null) {
      outer.nameOfLastInner = name;
    }
    noteCurrent(HAS_TEST_RUNNER && isBegunByTestRunner() ? Origin.TEST_RUNNER : Origin.BEAN);
  }

  /** {@code TestTransaction.isActive} would also be true in the threads that a test starts. */
  private static boolean isBegunByTestRunner() {
    return StackWalker.getInstance()
        .walk(frames -> frames.limit(MAX_FRAMES).anyMatch(OpenTransaction::beginsTestTransaction));
  }

  private static boolean beginsTestTransaction(StackWalker.StackFrame frame) {
    return frame.getClassName().equals(TEST_RUNNER)
        && frame.getMethodName().equals("startTransaction");
  }

  private static void noteCurrent(Origin origin) {
    boolean canBeNoted =
        TransactionSynchronizationManager.isActualTransactionActive()
            && TransactionSynchronizationManager.isSynchronizationActive();
    if (canBeNoted && current() == null) {
      var transaction = new OpenTransaction(origin);
      TransactionSynchronizationManager.registerSynchronization(transaction);
      INNERMOST.set(transaction);
    }
  }

  /** Returns the transaction that Spring's callbacks belong to, even after its commit. */
  static @Nullable OpenTransaction current() {
    if (TransactionSynchronizationManager.isSynchronizationActive()) {
      for (var each : TransactionSynchronizationManager.getSynchronizations()) {
        if (each instanceof OpenTransaction transaction) {
          return transaction;
        }
      }
    }
    return null;
  }

  /** Returns the last transaction that has begun and not ended. It may be suspended. */
  static @Nullable OpenTransaction innermost() {
    OpenTransaction each = INNERMOST.get();
    while (each != null && each.ended) {
      each = each.enclosing;
    }
    return each;
  }

  /**
   * Returns the transactions that this thread's statements can take part in. That of a test does
   * not count: the application has no such transaction, and it lasts as long as the test.
   */
  static List<OpenTransaction> active() {
    noteCurrent(Origin.OTHER_MANAGER);
    var active = new ArrayList<OpenTransaction>();
    for (OpenTransaction each = innermost(); each != null; each = each.enclosing) {
      boolean isActive = !each.ended && !each.isSuspended();
      if (isActive && each.origin != Origin.TEST_RUNNER) {
        active.add(each);
      }
    }
    return active;
  }

  private boolean isSuspended() {
    return !isCurrent && (resources.isEmpty() || !boundResources().containsAll(resources));
  }

  /** Includes suspended transactions, because the thread would otherwise wait for itself. */
  static @Nullable PostponedRelease find(String key) {
    for (OpenTransaction each = innermost(); each != null; each = each.enclosing) {
      PostponedRelease lock = each.lockOf(key);
      if (lock != null) {
        return lock;
      }
    }
    return null;
  }

  private synchronized @Nullable PostponedRelease lockOf(String key) {
    PostponedRelease lock = locks.get(key);
    return lock == null || lock.wasReleased() ? null : lock;
  }

  /** Returns the name of the last transaction that has begun directly inside this one, once. */
  @Nullable String takeNameOfLastInner() {
    String name = nameOfLastInner;
    nameOfLastInner = null;
    return name;
  }

  boolean canWrite() {
    return !readOnly && !ended;
  }

  /** Holds a lock until this transaction has ended, unless it cannot write. */
  synchronized void hold(PostponedRelease lock) {
    if (!canWrite() || locks.get(lock.key()) == lock) {
      return;
    }
    lock.transactionBegan();
    PostponedRelease released = locks.put(lock.key(), lock);
    if (released != null) {
      released.transactionEnded(/* committed= */ false, /* mayWait= */ true);
    }
    lock.lock().onLost(() -> noteLoss(lock));
    if (!isWatched) {
      isWatched = true;
      HoldLimit.start(this, lock.limit());
    }
  }

  /** Returns whether its {@link HoldLimit} has to go on. Otherwise the next lock starts another. */
  synchronized boolean staysWatched() {
    isWatched = locks.values().stream().anyMatch(each -> each.lock().isHeld());
    return isWatched;
  }

  /** Tells all transactions of this thread, since a suspended one holds its locks too. */
  static void noteWait(KeyWait wait) {
    for (OpenTransaction each = innermost(); each != null; each = each.enclosing) {
      each.keyWait = wait;
    }
  }

  static int countLocks() {
    int count = 0;
    for (OpenTransaction each = innermost(); each != null; each = each.enclosing) {
      count += each.locks().size();
    }
    return count;
  }

  @Nullable KeyWait keyWait() {
    return keyWait;
  }

  void noteLoss(PostponedRelease lock) {
    lastLoss = lock;
  }

  /** Fails a call in a transaction whose commit would fail. */
  void checkNotDoomed(String method) {
    PostponedRelease lost = lastLoss;
    if (lost != null && lockOf(lost.key()) == lost) {
      throw lost.loss("before the call of " + method);
    }
  }

  synchronized List<PostponedRelease> locks() {
    return List.copyOf(locks.values());
  }

  /** The release comes first, because the application's callbacks may need the key. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  @Override
  public void suspend() {
    isCurrent = false;
  }

  @Override
  public void resume() {
    isCurrent = true;
  }

  @Override
  public void beforeCommit(boolean isReadOnly) {
    boolean isLastCheck = origin == Origin.OTHER_MANAGER;
    locks().forEach(isLastCheck ? PostponedRelease::commitBegins : PostponedRelease::checkNotLost);
  }

  /** An exception of {@link #afterCommit} would skip the other callbacks, so it comes last. */
  @Override
  public void beforeCompletion() {
    if (locks().isEmpty()) {
      return;
    }
    TransactionSynchronizationManager.registerSynchronization(
        new TransactionSynchronization() {
          @Override
          public void afterCommit() {
            if (lossInCommit != null) {
              throw lossInCommit;
            }
          }
        });
  }

  @Override
  public void afterCommit() {
    lossInCommit = releaseAll(/* committed= */ true);
  }

  @Override
  public void afterCompletion(int status) {
    releaseAll(/* committed= */ false);
  }

  /**
   * Returns the first loss. After one slow release the others go on in the background, so that an
   * outage delays a commit only once.
   */
  private @Nullable LeaseLostException releaseAll(boolean committed) {
    LeaseLostException first = null;
    boolean mayWait = true;
    for (PostponedRelease lock : end()) {
      long began = System.nanoTime();
      LeaseLostException loss = lock.transactionEnded(committed, mayWait);
      mayWait &= System.nanoTime() - began < SLOW_RELEASE.toNanos();
      first = first == null ? loss : first;
    }
    return first;
  }

  private synchronized List<PostponedRelease> end() {
    ended = true;
    INNERMOST.set(innermost());
    List<PostponedRelease> held = locks();
    locks.clear();
    return held;
  }
}
