Feature: A mixed workload keeps its locks through faults
  The other scenarios each look at one lock and one fault. Here many clients use many keys while
  one fault follows another, and the suite checks the history of all their requests and answers.
  The run's --seed decides what the clients do. A failure shows the few requests that prove it.

  Rule: 12.6 A fault loses at most the last changes, and with a majority none

    @N-12.6-history @cluster @safe @must @timed @long
    Scenario: Under a mixed workload and faults no key has two holders, and every waiter is served
      Clients wait, give up, drop their connections, release early or late, and let leases expire.
      They also use renewals, shares, nonces and values if the nodes list their profiles.

      In the history no held key is granted, tokens rise, and no held lock is refused its renewal or
      release. A key is free after its release or the end of its lease, and goes to its waiter.

      Without the profile quorum, what was answered in the last second before a crash or a pause may
      be lost, and so may a release during a pause. If a node of such a cluster stalls by itself,
      a failure doesn't count, and the scenario runs again.

      Given a cluster that serves
      And a mixed workload that holds 2000 keys
      When each node in turn crashes and returns
      And each node in turn stops and returns
      And each node in turn pauses and returns
      And active nodes crash for as long as the cluster must go on serving
      Then the history of the workload follows the protocol
