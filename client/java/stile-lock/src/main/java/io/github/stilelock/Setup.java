package io.github.stilelock;

import io.github.stilelock.internal.Log;
import io.github.stilelock.internal.Settings;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;
import org.jspecify.annotations.Nullable;

/** What a {@link StileBuilder} had when it connected, for any number of clients. */
record Setup(
    Settings settings,
    @Nullable Supplier<String> secret,
    @Nullable Supplier<SSLContext> tls,
    Log log,
    @Nullable Consumer<StileEvent> onEvent,
    boolean fastRelease) {}
