Feature: A client acquires a lock from the active server

  Rule: 13.6 The client sends the caller's limit unchanged, and enforces it too

    @C-13.6-fields @core @safe @must
    Scenario Outline: The server receives the caller's wait and lease
      Given 2 servers
      And the client is connected to servers 1 and 2
      When Ann <asks>
      Then one of the servers receives "<line>"

      Examples:
        | name          | asks                                                     | line            |
        | no-limit      | acquires door with a lease of 30 s                       | A door 0 30     |
        | limit         | acquires door with a wait of 7 s and a lease of 20 s     | A door 7 20     |
        | milliseconds  | acquires door with a wait of 1.25 s and a lease of 0.5 s | A door 1.25 0.5 |
        | do-not-queue  | tries door with a lease of 30 s                          | A door -1 30    |
        | default-lease | acquires door with the default lease                     | A door 0 0      |

    @C-13.6-own-clock @core @must @timed
    Scenario: Without an answer a call ends 200 ms after its limit, as timed out
      Given 2 servers
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 0.5 s
      Then Ann's acquire ends with timeout, 0.7 s later

    @C-13.6-own-clock-try @core @must @timed
    Scenario: Without an answer a call that does not queue ends between 200 ms and 2 s after its start
      Given 2 servers
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann tries door
      Then Ann's acquire ends with timeout, 0.2 to 2 s later

    @C-13.6-server-timeout @core @must @timed
    Scenario: T ends the call as timed out
      Given 2 servers
      And each server answers each A with "T KEY"
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 2 s
      Then Ann's acquire ends with timeout, at once

    @C-13.6-gives-up-at-once @core @must @timed
    Scenario: A cancelled call returns at once
      Given 2 servers
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      When Ann gives up
      Then Ann's acquire ends with cancelled, at once

    @C-13.6-late-grant @core @must @timed
    Scenario: A grant that comes after the caller gave up is released at once
      The server speaks core only, so the client can't cancel the acquire.
      Given 2 servers
      And each server speaks core only
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      When Ann gives up
      And 0.3 s pass
      And the A of "door" is answered "A door 77 30"
      Then one of the servers receives "R door 77" at once

    @C-13.6-late-grant-after-limit @core @must @timed
    Scenario: A grant that comes after the call's own clock ended it is released at once
      Given 2 servers
      And each server speaks core only
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 0.3 s
      Then Ann's acquire ends with timeout
      When the A of "door" is answered "A door 77 30"
      Then one of the servers receives "R door 77" at once

    @C-13.6-cancel @resume @must @timed
    Scenario: The client cancels an abandoned acquire by its nonce
      Given 2 servers
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      When Ann gives up
      Then one of the servers receives "C door *" at once
      And its nonce is that of the A

    @C-13.6-cancel-again @resume @must @timed
    Scenario: A cancel is sent again until it is answered, like a release
      Given 2 servers
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      And the first server to receive a C resets the connection
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      When Ann gives up
      Then one of the servers receives "C door *" at once
      And another server receives "C door *" within 0.2 s
      And its nonce is that of the A
      And no server receives "C door *" for 1 s

    @C-13.6-cancel-pace @resume @must @timed
    Scenario: A cancel that can't be delivered is sent again every 200 ms for 5 s
      Given 1 server
      And each server leaves each A unanswered
      And each server resets the connection on each C
      And the client is connected to server 1
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      When Ann gives up
      Then copies of "C door *" come every 0.2 s for 5 s, and none after

    @C-13.6-cancel-after-failure @resume @must @timed
    Scenario: A call that failed is cancelled, too
      Each server reads the acquire and goes down. So it may have been granted,
      and nobody holds the lock.
      Given 2 servers
      And each server goes down on each A
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 2 s
      Then Ann's acquire ends with no_connection
      And one of the servers receives "A door * 30 *"
      When 0.5 s pass
      And server 1 is up again
      Then server 1 receives "C door *" within 1 s
      And its nonce is that of the A

    @C-13.6-cancel-after-timeout @resume @must
    Scenario: A call that ends with T is cancelled if one of its earlier requests was lost
      The lost request may have been granted. A node that holds requests (12.3) answers T without knowing of that grant.
      Given 2 servers
      And each server answers each A with "T KEY"
      And the first server to receive an A resets the connection
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 9 s
      Then one of the servers receives "A door * 30 *"
      And one of the servers receives "C door *"
      And its nonce is that of the first A
      And Ann's acquire ends with timeout "maybe"

    @C-13.6-a-nonce-each @resume @must
    Scenario: Each call has a nonce of its own
      Given 2 servers
      And the client is connected to servers 1 and 2
      When the client acquires 6 different keys, one after the other
      Then each A has a nonce, and no two have the same

    @C-13.6-shorter-limit @core @must @timed
    Scenario: A call with a shorter limit is not held back behind a longer one
      The call uses another connection, or ends by its own clock, because an answer on the
      first connection would be held back (3.3). The third acquire moves the rotation to
      the busy connection.
      Given 2 servers
      And the first server to receive an A leaves it unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      When the client acquires 1 different key, one after the other
      And Bob acquires door with a wait of 0.5 s
      Then another connection receives "A door * 30", or Bob's acquire ends with timeout within 0.7 s

  Rule: 13.7 An acquire moves to the next server, and fails only after all have failed

    @C-13.7-moves-on @core @must @timed
    Scenario: An acquire moves on when its connection is lost
      Given 2 servers
      And the client is connected to servers 1 and 2
      And the first server to receive an A resets the connection
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      And another server receives "A door 0 30" at once
      And Ann has the lock

    @C-13.7-all-before-an-error @core @must
    Scenario: The error comes after every server has read the acquire and dropped it
      Each server goes down as soon as it has read an A. The client may fail then, or retry until the wait is over.
      Given 3 servers
      And each server goes down on each A
      And the client is connected to servers 1, 2 and 3
      When Ann acquires door with a wait of 2 s
      Then Ann's acquire ends with no_connection
      And servers 1, 2 and 3 have received exactly 1 A each

    @C-13.7-wait-over @core @must @timed
    Scenario: An acquire is not resent if its connection is lost after its wait is over
      No time is left, and a wait of 0 would mean no limit.
      Given 2 servers
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 0.5 s
      Then one of the servers receives "A door 0.5 30"
      When 0.55 s pass
      And that connection is lost
      Then no server receives "A door 0 30" for 0.5 s
      And Ann's acquire ends with timeout

    @C-13.7-anew @core @must @timed
    Scenario: A call that loses its place in the queue retries a server that refused it
      The first server is not active, and the second one queues the call. If the second
      one dies, the first may have taken over. The client may pause for 250 ms while it dials.
      Given 2 servers
      And each server leaves each A unanswered
      And the first server to receive an A answers "E A KEY no-active"
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      And another server receives "A door 0 30" at once
      When 1.5 s pass
      And that server goes down
      Then another server receives "A door 0 30" within 0.25 s

    @C-13.7-goes-on @core @must @timed
    Scenario Outline: A call goes on while servers answer, as during a failover
      Each server is asked again and again, with pauses that grow.
      Given 3 servers
      And each server answers each A with "<answer>"
      And server 3 is down
      And the client is given servers 1, 2 and 3
      When Ann acquires door
      And 4 s pass
      Then Ann's acquire has not ended
      And servers 1 and 2 have received at most 30 A each
      When server 2 serves each A
      Then Ann's acquire succeeds within 0.5 s

      Examples:
        | name      | answer            |
        | no-active | E A KEY no-active |
        | stopping  | E A KEY stopping  |
        | moved     | M A KEY ADDR3     |

    @C-13.7-gives-up @core @must @timed
    Scenario: After 10 s without an active server, the error is "no active"
      Given 2 servers
      And server 1 is down
      And server 2 answers each A with "E A KEY stopping"
      And the client is given servers 1 and 2
      When 0.5 s pass
      And Ann acquires door
      And 9 s pass
      Then Ann's acquire has not ended
      And Ann's acquire ends with no_active "no", within 1.5 s

    @C-13.7-dialled-again @core @must @timed
    Scenario: An address that refuses is dialled again while a call needs it
      Server 2 restarts: first it refuses connections, then it serves.
      Given 2 servers
      And server 2 is down
      And server 1 answers each A with "M A KEY ADDR2"
      And the client is connected to server 1
      When Ann acquires door
      Then server 1 receives "A door 0 30"
      When 0.7 s pass
      And server 2 is up again
      Then server 2 receives "A door 0 30" within 0.3 s
      And Ann has the lock

    @C-13.7-mute-address @hello @needs-resume @must @timed
    Scenario: An address that accepts connections and stays silent delays no call
      Server 1 redirects the call there, and becomes active a moment later. A client without resume may send
      its acquire before the answer to the hello.
      Given 2 servers
      And server 2 accepts connections and says nothing
      And server 1 answers the next 2 A with "M A KEY ADDR2"
      And the client is connected to server 1
      When Ann acquires door
      Then Ann's acquire succeeds within 0.5 s
      And server 2 has had at most 1 connection at all times

    @C-13.7-one-serves @core @must
    Scenario: The client finds the only active server
      Given 3 servers
      And servers 1 and 2 answer each A with "E A KEY no-active"
      And the client is connected to servers 1, 2 and 3
      When Ann acquires door
      Then Ann has the lock
      And server 3 has received exactly 1 A

    @C-13.7-all-refuse @core @must @timed
    Scenario: When all addresses refuse, the error comes at once
      Given 2 servers
      And servers 1 and 2 are down
      And the client is given servers 1 and 2
      When Ann acquires door
      Then Ann's acquire ends with no_connection, within 0.5 s

    @C-13.7-lists-addresses @core @should
    Scenario: The error lists every address
      Given 3 servers
      And servers 1, 2 and 3 are down
      And the client is given servers 1, 2 and 3
      When Ann acquires door
      Then Ann's acquire ends with no_connection
      And the text of the error has the address of each server

    @C-13.7-dial-on-demand @core @must @timed
    Scenario: Without a live connection, the client dials at once
      Server 1 comes up, and the client needs it before the next reconnect is due.
      Given 2 servers
      And server 1 is down
      And the client is given servers 1 and 2
      When 0.5 s pass
      And server 1 is up again
      And server 2 goes down
      And 0.1 s pass
      And Ann acquires door
      Then server 1 receives "A door 0 30" at once
      And Ann has the lock

    @C-13.7-dial-limit @hello @must @timed
    Scenario: A dial on demand takes a second at most, hello included
      Server 1 accepts the connection and stays silent. The client waits for the dial in
      progress, and starts no second one. No dial in the background, which may have 3 s, is under way.
      Given 2 servers
      And servers 1 and 2 are down
      And server 1 accepts connections and says nothing
      And the client is given servers 1 and 2
      When 0.5 s pass
      And server 1 is up again
      And 0.1 s pass
      And Ann acquires door
      Then Ann's acquire ends with no_connection, within 1 s
      And server 1 has at most 1 open connection

    @C-13.7-never-beyond-the-limit @core @must @timed
    Scenario: A call never hangs beyond its caller's limit
      No server answers, not even a hello.
      Given 2 servers
      And each server accepts connections and says nothing
      And the client is given servers 1 and 2
      When Ann acquires door with a wait of 0.4 s
      Then Ann's acquire ends with timeout or no_connection, within 0.6 s

    @C-13.7-wait-left @core @must @timed
    Scenario: The next server receives the remaining wait
      Given 2 servers
      And the first server to receive an A leaves it unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 3 s
      Then one of the servers receives "A door 3 30"
      When 0.8 s pass
      And that connection is lost
      Then another server receives "A door * 30" at once
      And its wait is what is left of 3 s

    @C-13.7-same-nonce @resume @must @timed
    Scenario: An acquire that moves on keeps its nonce
      Given 2 servers
      And the client is connected to servers 1 and 2
      And the first server to receive an A resets the connection
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      And another server receives "A door 0 30 *" at once
      And its nonce is that of the A before
      And Ann has the lock

    @C-13.7-spent @resume @must @timed
    Scenario: A nonce that is spent is replaced by a new one
      Given 2 servers
      And the client is connected to servers 1 and 2
      And the first server to receive an A answers "E A KEY spent"
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      And one of the servers receives "A door 0 30 *" at once
      And its nonce is not that of the A before
      And Ann has the lock

    @C-13.7-to-the-caller @core @must
    Scenario Outline: The client returns a refusal of the call itself to the caller
      Given 2 servers
      And the first server to receive an A answers "E A KEY <code>"
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      And Ann's acquire ends with refused "<code>"
      And no server receives "A door * *" for 0.5 s

      Examples:
        | name         | code         |
        | queue-full   | queue-full   |
        | unauthorized | unauthorized |

    @C-13.7-retry-for @core @should
    Scenario: A client may go on trying for a given time
      Given 2 servers
      And servers 1 and 2 are down
      And the client may retry for 3 s
      And the client is given servers 1 and 2
      When Ann acquires door
      And 0.5 s pass
      And server 1 is up again
      Then Ann has the lock

    @C-13.7-retry-from-the-loss @core @should @timed
    Scenario: The retry time restarts when a call loses its place in the queue
      Given 2 servers
      And each server leaves each A unanswered
      And the client may retry for 2 s
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      When 4 s pass
      And servers 1 and 2 go down
      And 0.5 s pass
      And server 1 serves each A
      And server 1 is up again
      Then Ann has the lock

    @C-13.7-retry-from-a-refusal @core @should @timed
    Scenario: The retry time also restarts when a queued call is refused
      An active server that steps down refuses its waiters. The next one serves a moment
      later.
      Given 2 servers
      And each server leaves each A unanswered
      And the client may retry for 2 s
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      When 4 s pass
      And each server answers each A with "E A KEY no-active"
      And the A of "door" is answered "E A KEY no-active"
      And 1 s pass
      And each server serves each A
      Then Ann has the lock

    @C-13.7-held-is-not-queued @core @should @timed
    Scenario: Servers that only hold requests do not keep a call going
      The server knows of no active node. It holds each request for a while, and then
      refuses it.
      Given 1 server
      And server 1 answers each A with "E A KEY no-active" after 1.5 s
      And the client may retry for 2 s
      And the client is connected to server 1
      When Ann acquires door
      Then Ann's acquire ends with no_active, within 9 s

  Rule: 13.10 An acquire that waits at a silent server is also sent to another one

    @C-13.10-elsewhere @resume @must @timed
    Scenario: The active server falls silent, and another server has taken over
      Given 2 servers
      And the client is connected to servers 1 and 2
      And the first server to receive an A goes silent
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      And another server receives "A door 0 30 *", 1.2 s later
      And its nonce is that of the A before
      And Ann has the lock

    @C-13.10-late-answer @resume @must @timed
    Scenario Outline: A late answer of the silent server leaves no lock behind
      Ann has the lock with the token 101.
      Given 2 servers
      And each server leaves each P unanswered
      And the first server to receive an A leaves it unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      And another server receives "A door 0 30 *"
      And Ann has the lock with the token 101
      When the A of "door" is answered "<answer>"
      Then <end>
      And no server receives "C door *" for 0.5 s

      Examples:
        | name        | answer              | end                                               |
        | other-token | A door 77 30        | one of the servers receives "R door 77" at once   |
        | same-token  | A door 101 30       | no server receives "R door *" for 0.5 s           |
        | superseded  | E A door superseded | no server receives "R door *" for 0.5 s           |

    @C-13.10-released-grant @resume @needs-keep @needs-ping @must @timed
    Scenario: The client does not hand out a grant that it has released
      While the client renews the slow grant 77, the silent server grants 78, which the client may release. Then the keep
      is lost. If the client asks again with its nonce, it is told of the grant 78, whose release is still on its way.
      Given 2 servers
      And each server leaves each A unanswered
      And each server leaves each P unanswered
      And each server leaves each R unanswered
      And each server answers each K with "E K KEY not-held"
      And the first server to receive a K leaves it unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      And another server receives "A door 0 30 *"
      When 0.5 s pass
      And that request is answered "A door 77 0.8"
      Then one of the servers receives "K door 77 *"
      When each server serves each A
      And each server serves each P
      And each server answers each A that repeats the first nonce with "E A KEY spent"
      And the next A that repeats the first nonce is answered "A KEY 78 30"
      And the first A is answered "A door 78 30"
      And 0.1 s pass
      And that connection is lost
      Then Ann has the lock
      And the client has not released Ann's grant

    @C-13.10-speaks-again @resume @must @timed
    Scenario: After a pause of the network, the call still has its place
      The other server redirects to the one that is silent.
      Given 2 servers
      And each server leaves each P unanswered
      And server 1 leaves each A unanswered
      And server 2 answers each A with "M A KEY ADDR1"
      And the client is connected to servers 1 and 2
      When Ann acquires door
      And 1.8 s pass
      And the A of "door" is answered "A door 77 30"
      Then Ann has the lock with the token 77
      And server 1 has received exactly 1 A

    @C-13.10-superseded-by-pending @resume @must @timed
    Scenario: A request that is still pending supersedes a later one of the same call
      After a pause, a server may read the older request last. That request gets the grant.
      Given 2 servers
      And each server leaves each P unanswered
      And each server answers each A with "E A KEY superseded"
      And the first server to receive an A leaves it unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      And another server receives "A door 0 30 *"
      When 0.3 s pass
      Then Ann's acquire has not ended
      When the A of "door" is answered "A door 77 30"
      Then Ann has the lock with the token 77
      And no server has received "C door *"

    @C-13.10-superseded-by-lost @resume @must @timed
    Scenario: A request whose connection was lost supersedes a later one of the same call
      The older request will get no answer. So the client asks again with the same nonce, with pauses that grow.
      Given 2 servers
      And each server answers each A with "E A KEY superseded"
      And the first server to receive an A resets the connection
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      And another server receives "A door 0 30 *"
      And one of the servers receives "A door 0 30 *" within 0.5 s
      And its nonce is that of the first A
      When 1 s passes
      Then Ann's acquire has not ended
      And servers 1 and 2 have received at most 20 A each
      When each server serves each A
      Then Ann's acquire succeeds within 0.5 s
      And no server has received "C door *"

  Rule: 9.8 Two processes never use the same nonces

    @C-9.8-fork @fork @safe @needs-fork @must
    Scenario: A child process has connections and nonces of its own, and its parent keeps the locks
      Given 2 servers
      And the client is connected to servers 1 and 2
      And Ann holds door
      When the program forks, and the child releases Ann's lock and acquires gate
      Then the A of "gate" came on a connection of the child's own
      And no server has received "R door *"
      When the client acquires 4 different keys, one after the other
      Then no two A have the same nonce

  Rule: 9.9 A nonce is not repeated behind a younger acquire of its key

    @C-9.9-not-behind-a-younger @resume @must
    Scenario: The older of two callers loses its connection
      Ann asked first, and Bob later over the other connection. If Ann holds the key and
      her nonce went to that connection, her answer would be stuck behind Bob's, who waits
      for her. So the client cancels her nonce and uses a new one.
      Given 2 servers
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      When Bob acquires door
      Then another server receives "A door 0 30 *"
      When the server of the first A goes down
      Then the same connection receives "C door *"
      And its nonce is that of the first A
      And no A after the second has the nonce of the first

    @C-9.9-overtaken @resume @must @timed
    Scenario: The younger of two callers overtakes the older on the way to the active node
      Both come from server 3, and Bob was there first. Yet Ann may be ahead of him in the queue.
      Given 4 servers
      And servers 2, 3 and 4 are down
      And each server leaves each A unanswered
      And server 3 answers each A with "M A KEY ADDR4"
      And the client is given servers 1, 2, 3 and 4
      When Ann acquires door with a lease of 30 s
      Then server 1 receives "A door 0 30 *"
      When Bob acquires door with a lease of 20 s
      Then server 1 receives "A door 0 20 *"
      When server 2 is up again
      And server 3 is up again
      And server 4 is up again
      And 4.5 s pass
      And the A of "door" is answered "M A door ADDR2"
      Then server 2 receives "A door 0 30 *"
      When the A of "door" is answered "M A door ADDR3"
      Then server 4 receives "A door 0 20 *"
      When the A of "door" is answered "M A door ADDR3"
      Then server 4 receives "C door *"
      And its nonce is that of the first A

    @C-9.9-oldest-first @resume @must
    Scenario: Two callers that lose one connection move on in the order of their calls
      Given 2 servers
      And server 2 is down
      And each server leaves each A unanswered
      And the client is given servers 1 and 2
      When Ann acquires door with a lease of 30 s
      Then server 1 receives "A door 0 30 *"
      When Bob acquires door with a lease of 20 s
      Then server 1 receives "A door 0 20 *"
      When 0.5 s pass
      And server 2 is up again
      And server 1 goes down
      Then server 2 receives "A door 0 20 *"
      And it had received "A door 0 30 *" before that
