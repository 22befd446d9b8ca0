package io.github.stilelock.spring;

import io.github.stilelock.StileEvent;

/**
 * A bean that gets the events of the auto-configured client, as {@link
 * io.github.stilelock.StileBuilder#onEvent} describes them. It must be quick, and must not depend
 * on that client.
 */
@FunctionalInterface
public interface StileEventListener {
  /** Takes note of a wait, a hold, a loss or a reconnect. */
  void onEvent(StileEvent event);
}
