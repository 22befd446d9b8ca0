package io.github.stilelock.internal.driver;

/**
 * Lets a caller's stack overflow before its call has changed anything. Later, the error would leave
 * a lock without an owner, or stop the whole client: SPEC.md 13.34.
 *
 * <p>The JVM doesn't tell how much of a stack is left, so these methods try to use that much.
 */
public final class Stack {
  // A frame takes about 56 bytes when it is compiled, and 200 before.
  private static final int FRAMES_FOR_RELEASE = 32;
  private static final int FRAMES_FOR_ACQUIRE = 2 * FRAMES_FOR_RELEASE;

  /** A step may load classes, and link lambdas. */
  private static final int FRAMES_FOR_STEP = 256;

  private Stack() {}

  /** Throws unless there is space for an acquire, and for the release of its lock. */
  static void checkForAcquire() {
    descend(FRAMES_FOR_ACQUIRE, 1, 2, 3, 4, 5);
  }

  /** Throws unless there is space to hand a release to the I/O thread, and to wait for it. */
  public static void checkForRelease() {
    descend(FRAMES_FOR_RELEASE, 1, 2, 3, 4, 5);
  }

  /** Returns whether this thread may run a step of the machine. */
  static boolean hasSpaceForStep() {
    try {
      descend(FRAMES_FOR_STEP, 1, 2, 3, 4, 5);
      return true;
    } catch (StackOverflowError full) {
      return false;
    }
  }

  /** The numbers outlive each call, so the compiler must keep them in the frames. */
  private static long descend(int frames, long a, long b, long c, long d, long e) {
    return frames == 0 ? a : descend(frames - 1, b, c, d, e, a + 1) ^ a ^ b ^ c ^ d ^ e;
  }
}
