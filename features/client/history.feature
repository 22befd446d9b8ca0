Feature: A mixed workload never gives a lock two holders

  The other scenarios each pair one rule with one fault. Here many users share one client, while
  the servers delay, ignore, reset and redirect its requests in any mixture. The run's --seed
  decides what the users do, and the order of the faults. A failure shows the lines of one key.

  Rule: 13.11 The client's count never lies after the server's own end of the lease

    @C-13.11-history @keep @safe @must @timed @long
    Scenario Outline: Whatever becomes of its requests, the client counts on no more than it has
      Users acquire, wait, give up, keep with other leases, renew, release, and ask whether they
      still hold their locks. Some of them want the same key. If the testee lists the profiles,
      users also take permits and several keys, and detach and resume locks.

      Any call may fail. But the client never counts on a lock beyond a lease that a server may
      have, and tells the user when the count ends. It gives no grant to two users, and leaves the
      release of a lock to its user. When the faults have ended, the users release all their locks.

      Given 3 servers with one lock table
      And the client is given <addresses>
      When a mixed workload runs for 12 s, while the servers <faults>
      Then the client has never opened a way to two holders
      And every call has ended
      And the client renews nothing any more

      Examples: With few kinds of faults, more requests get through between them
        | name     | addresses | faults                            |
        | delays   | server 1  | delay                             |
        | silence  | server 1  | ignore                            |
        | failover | server 1  | reset and redirect                |
        | mixture  | server 1  | delay, ignore, reset and redirect |

      @needs-core
      Examples: A client with the profile core uses all its addresses
        | name            | addresses          | faults                            |
        | three-addresses | servers 1, 2 and 3 | delay, ignore, reset and redirect |
