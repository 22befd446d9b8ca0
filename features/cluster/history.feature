Feature: A mixed workload keeps its locks through faults
  The other scenarios each look at one lock and one fault. Here many clients use many keys while
  faults follow and overlap each other, and the suite checks the history of all their requests and
  answers. The run's --seed decides what the clients do, and how the faults overlap. A failure shows
  the requests for the key that proves it.

  Rule: 12.6 A fault loses at most the last changes, and with a majority none

    @N-12.6-history @cluster @safe @must @timed @long
    Scenario: Under a mixed workload and faults no key has two holders, and every waiter is served
      Clients wait, give up, drop their connections, release early or late, and let leases expire.
      They also use renewals, shares, nonces and values if the nodes list their profiles. Former
      holders send each request with their old tokens. Keys, values and durations come from the whole
      grammar. At each node one client renews all the time, also while that node starts or stops.
      The clients hold fewer keys if a node refuses one for a limit.

      The first crash, stop and pause of the active node each overlap with a fault of the standby of
      highest priority. That standby is down and starts just before or just after that moment, or it is
      paused. A crashed active node may start again at once. The third node always keeps running, so the
      overlap allows no further loss.

      In every run, a restarted standby also takes over after a single fault. No other node has become
      active since its restart, so it has only the table that it got when it joined.

      In the history no held key is granted, tokens rise, and no held lock is refused its renewal or
      release. A key is free after its release or the end of its lease, and goes to its waiter. No wait
      ends early.

      Without the profile quorum, what was answered in the last second before a crash or a pause may
      be lost, and so may a release during a pause or a partition. After a partition, the grant with the
      greatest token holds each key, until the latest end of its lease that either side has answered.
      If a node of such a cluster stalls by itself, a failure doesn't count, and the scenario runs again.

      Given a cluster that serves
      And a mixed workload that holds 2000 keys
      When each node in turn crashes and returns
      And each node in turn stops and returns
      And each node in turn pauses and returns
      And the standbys restart, and the active node pauses when all has settled
      And each node in turn is cut off from the others, and clients work on both sides
      And active nodes crash for as long as the cluster must go on serving
      Then the history of the workload follows the protocol
