package io.github.stilelock.internal.machine;

import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** Asks who holds a key: SPEC.md 4.7. */
public final class Query extends Repeatable<Optional<Query.Sighting>> {
  /** The wait ends a request that its caller has given up: SPEC.md 13.20. */
  private static final long WAIT_MILLIS = 30_000;

  /** The oldest holder, with the bytes of its value. */
  public record Sighting(
      String token, long leaseMillis, int holders, String value, @Nullable Holding holding) {}

  private @Nullable SecondTry ownReleases;

  /** With a token, or "0" for none, the server answers when the holder is another. */
  public Query(Machine machine, String key, @Nullable String token) {
    super(
        machine,
        "value",
        token == null ? Wire.who(key) : Wire.who(key, token, WAIT_MILLIS),
        key,
        "");
  }

  @Override
  void begin(long now) {
    ownReleases = SecondTry.of(machine, key, now);
    proceed(now);
  }

  /** Whether this client had released that holder's lock before it asked: SPEC.md 13.24. */
  boolean wasReleasedHere(Sighting holder) {
    return ownReleases != null && ownReleases.releasesToken(holder.token());
  }

  @Override
  boolean mayHaveHappened() {
    return false;
  }

  @Override
  void served(Pending request, Answer answer, long now) {
    if (answer.op() == 'W') {
      succeed(
          Optional.of(
              new Sighting(
                  answer.value(),
                  answer.leaseMillis(),
                  answer.holders(),
                  answer.text(),
                  answer.holding())));
    } else if (answer.isError("not-held")) {
      succeed(Optional.empty());
    } else {
      fail(answer.toException(toString(), false));
    }
  }

  @Override
  public String toString() {
    return "question for the holder of \"" + Wire.show(key) + "\"";
  }
}
