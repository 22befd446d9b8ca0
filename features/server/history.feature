Feature: A mixed workload keeps every promise at once

  The other scenarios each look at one rule. Here many clients use many keys at the same time,
  and the suite checks the history of all their requests and answers. The run's --seed decides
  what the clients do. A failure shows the requests for the key that proves it.

  Rule: 7.3 A lease never ends early, whatever else happens to its key

    @S-7.3-history @core @must @timed @alone
    Scenario: Under a mixed workload no key has two holders, and every waiter is served
      Clients wait, give up, drop their connections, release early or late, and let leases expire.
      They also use renewals, shares, nonces and values if the server lists their profiles. Former
      holders send each request with their old tokens. Keys, values and waits come from the whole grammar.
      The suite holds fewer keys if --limits names a limit of locks, or if the server refuses one.
      Up to ten keys get leases so long that a timer may overflow, and the suite releases them afterwards.

      In the history no held key is granted, tokens rise, and no held lock is refused its renewal or
      release. A key is free after its release or the end of its lease, and goes to its waiter. No wait
      ends early.

      When a mixed workload that holds up to 2000 keys runs for 3 s
      Then the history of the workload follows the protocol
