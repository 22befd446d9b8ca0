/**
 * The client as a state machine without I/O, threads or a clock (SPEC.md 13).
 *
 * <p>Calls, bytes and the time go in, and effects come out. Of the public API, this package uses
 * only the exceptions and {@code OnceResult}. {@code LayoutTest} checks that.
 *
 * <p>The machine itself:
 *
 * <ul>
 *   <li>{@code Machine}: the state, closing, and the outstanding locks (13.31)
 *   <li>{@code Call}: the wait of a caller, and its result
 *   <li>{@code Effects}: the work for the driver
 *   <li>{@code Failure}: the error that has ended the client, and who must hear of it (13.34)
 *   <li>{@code ExitListener}: what the lifelines hear (13.29)
 *   <li>{@code Warning}: the count in place of many similar warnings (13.34)
 *   <li>{@code Timers}: what is due, and when
 *   <li>{@code Backoff}: the pauses between tries (13.7)
 *   <li>{@code Settings}: the options of a client
 * </ul>
 *
 * <p>The wire:
 *
 * <ul>
 *   <li>{@code Wire}: requests, and their fields (2, 4)
 *   <li>{@code LineReader}: the lines in a stream (2.2)
 *   <li>{@code Answer}: an answer, and the error that it stands for (13.14)
 *   <li>{@code Holding}: what an answer tells of the holder (13.27)
 * </ul>
 *
 * <p>Connections:
 *
 * <ul>
 *   <li>{@code Address}: an address, and when two are the same (2.7)
 *   <li>{@code Pool}: all endpoints, and the rotation (13.1, 13.4, 13.5)
 *   <li>{@code Node}: the endpoints of one address
 *   <li>{@code Endpoint}: the place of one connection, its dial, and its retirement (13.2, 13.8,
 *       13.16)
 *   <li>{@code Target}: the IP addresses and the credentials for a dial (13.2)
 *   <li>{@code Redirect}: which redirects are followed (13.8, 13.9)
 *   <li>{@code Astray}: connections whose address has come to mean another node (13.9)
 *   <li>{@code Further}: further connections to an address (13.16). {@code Route} decides when a
 *       call needs one.
 *   <li>{@code Conn}: one connection, with its hello (13.20), its silence (13.3), its backlog
 *       (13.16), and the answers that fit nothing (13.13)
 *   <li>{@code Pending}: the request that an answer belongs to (3.2)
 * </ul>
 *
 * <p>Acquires:
 *
 * <ul>
 *   <li>{@code Terms}: the options of an acquire
 *   <li>{@code Acquire}: the call, its requests, and what each answer means (13.6, 13.10)
 *   <li>{@code AcquireConfirm}: the keep that confirms a late grant (13.11)
 *   <li>{@code Seeker}: any call that looks for the active node (13.7, 13.16)
 *   <li>{@code Route}: which connection such a call asks next, and when it gives up (13.7)
 *   <li>{@code Nonce}: the nonce of an acquire, and where that can be repeated (9.8, 9.9)
 *   <li>{@code Order}: the order of one client's calls for a key (13.17). {@code Acquire} picks the
 *       connection that keeps this order.
 *   <li>{@code SecondTry}: the client's own releases that earn a refused acquire a second try
 *       (13.24). {@code Acquire} makes that try.
 *   <li>{@code Several}: the tries for several keys (13.21). {@code Stile} has the later steps.
 *   <li>{@code Repeatable}: any seeker whose request may be repeated freely (13.20)
 *   <li>{@code Query}: the question who holds a key (13.20)
 *   <li>{@code LongWait}: the warning that names the holder (13.27)
 * </ul>
 *
 * <p>Locks:
 *
 * <ul>
 *   <li>{@code Grant}: a lock from its grant to its end, the count of its lease, and the limit on
 *       holding (13.11, 13.28)
 *   <li>{@code Loss}: the completion that tells a holder of its loss (13.11)
 *   <li>{@code Shortened}: the warning of a lease that is shorter than the user asked for (13.33)
 *   <li>{@code FollowUp}: which connection a keep or a delivery takes (13.4)
 *   <li>{@code Keep}: one keep or record on its way (13.11, 13.23)
 *   <li>{@code Renewal}: renewal in the background, and the check after a lost connection (13.18,
 *       13.32)
 *   <li>{@code Release}: the call that releases a lock, also by its key and token, and when it may
 *       be a fast release (13.12, 13.24, 13.28)
 *   <li>{@code Delivery}: a release or a cancel on its way (13.12, 13.24)
 *   <li>{@code Resume}: taking a lock over (13.22). {@code Grant} detaches a lock.
 *   <li>{@code Claim}: the claim of a resumed lock (13.22)
 *   <li>{@code Once}: the steps around a job that runs once per period, and its record (13.23).
 *       They run in the caller, whose host has the clock and does the waiting.
 *   <li>{@code Period}: the period of such a job (13.23)
 *   <li>{@code SignOfLife}: whether the holder of such a job's key is alive (13.23)
 * </ul>
 *
 * <p>The events of a lock are in {@code Hook}, beside the public API.
 */
@NullMarked
package io.github.stilelock.internal.machine;

import org.jspecify.annotations.NullMarked;
