package io.github.stilelock;

import io.github.stilelock.internal.driver.Dialer;
import io.github.stilelock.internal.driver.Log;
import io.github.stilelock.internal.machine.Settings;
import java.util.function.Consumer;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/** What a {@link StileBuilder} had when it connected, for any number of clients. */
record Setup(
    Settings settings,
    Function<Log, Dialer> dialer,
    System.Logger logger,
    @Nullable Consumer<StileEvent> onEvent,
    boolean fastRelease) {}
