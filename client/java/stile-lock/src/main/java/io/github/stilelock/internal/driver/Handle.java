package io.github.stilelock.internal.driver;

import io.github.stilelock.internal.machine.Renewal;
import java.lang.ref.WeakReference;
import org.jspecify.annotations.Nullable;

/** Notices that the program's object for a lock was collected, or that its thread has ended. */
public final class Handle extends WeakReference<Object> implements Renewal.Holder {
  private volatile @Nullable Thread owner;

  public Handle(Object lock) {
    super(lock);
  }

  public void ownedBy(Thread owner) {
    this.owner = owner;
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
