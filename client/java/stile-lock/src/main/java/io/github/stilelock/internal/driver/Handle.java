package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Grant;
import io.github.stilelock.internal.machine.Renewal;
import java.lang.ref.WeakReference;
import java.util.concurrent.Executor;
import org.jspecify.annotations.Nullable;

/**
 * The program's hold on a lock. It has the actions for a loss, and notices that the program's
 * object was collected, or that its thread has ended.
 */
public final class Handle extends WeakReference<Object> implements Renewal.Holder {
  private volatile @Nullable Thread owner;
  private volatile @Nullable Listener listeners;
  private volatile @Nullable Runnable interrupt;

  @SuppressWarnings("UnusedVariable") // It only keeps the program's object reachable.
  private volatile @Nullable Object pinned;

  public Handle(Object lock) {
    super(lock);
  }

  /** Keeps the program's object from being collected while the client has its grant. */
  public void pin(Object lock) {
    pinned = lock;
  }

  public void ownedBy(Thread owner) {
    this.owner = owner;
  }

  /**
   * Adds an action for {@link #tellLoss}.
   *
   * @param mayRunAnywhere whether a failed client may run the action itself, as its last resort
   */
  public synchronized void listen(Executor executor, Runnable action, boolean mayRunAnywhere) {
    listeners = new Listener(executor, action, mayRunAnywhere, listeners);
  }

  /** Sets what interrupts the lock's block. That must allocate nothing, and work only once. */
  public void interruptWith(Runnable interrupt) {
    this.interrupt = interrupt;
  }

  @Override
  public void tellLoss() {
    for (Listener listener = listeners; listener != null; listener = listener.next) {
      listener.tell();
    }
  }

  /** Interrupts the block of a lost lock from this thread, which must guard no lock. */
  static void interruptBlock(Grant grant) {
    Runnable action = grant.holder() instanceof Handle handle ? handle.interrupt : null;
    if (action != null) {
      action.run();
    }
  }

  /** Runs the callbacks of a lost lock that no worker has begun. */
  static void callBackHere(Grant grant) {
    Listener first = grant.holder() instanceof Handle handle ? handle.listeners : null;
    for (Listener listener = first; listener != null; listener = listener.next) {
      listener.runHere();
    }
  }

  @Override
  public @Nullable String fate() {
    if (refersTo(null)) {
      return "was garbage collected without being closed";
    }
    if (owner != null && !owner.isAlive()) {
      return "was not unlocked by the thread \"" + owner.getName() + "\", which has ended";
    }
    return null;
  }

  @Override
  public boolean isThread() {
    return owner != null;
  }
}
