Feature: One node is active, and the next one by priority takes over
  Node one is the first active node. Nodes two and three are the others, in the order of
  the list of peers. "The active" is the node that is active now.

  Rule: 12.1 One node serves, and when it fails, a standby does

    @N-12.1-start @cluster @must @timed
    Scenario: Of three nodes that start at once one serves
      Given three nodes that were started at once
      Then a node serves within the startup time
      And the others redirect to the active
      When the suite polls all nodes for grants
      Then soon exactly one node grants, and goes on alone

    @N-12.1-start-order @cluster @must @timed
    Scenario: The first node of the list becomes active
      Given three nodes that were started at once
      Then a node serves within the startup time
      And node one serves again soon
      When the suite polls all nodes for grants
      Then for 3 s no node grants but node one

    @N-12.1-killed @cluster @must @timed
    Scenario: A standby serves when the active is killed
      Given a cluster that serves
      When node one is killed
      Then a node serves within the failover time
      And the others redirect to the active

    @N-12.1-silent @cluster @must @timed
    Scenario: A standby takes over when the active node falls silent
      The connections of the active node stay open, so the others only see silence.
      Given a cluster that serves
      When node one is paused
      Then a node serves within the failover time
      And the others redirect to the active

    @N-12.1-promotion-order @cluster @must @timed
    Scenario: The standby of highest priority takes over
      Given a cluster that serves
      When node one is killed
      Then a node serves within the failover time
      And the active is the live node of highest priority
      And the others redirect to the active

    @N-12.1-next-in-order @cluster @safe @must @without-quorum @timed
    Scenario: The third node takes over if the second one is down
      Given a cluster that serves
      And Ann holds door at node one
      And node two is killed
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      And node three is the active
      And door is held at the active

    @N-12.1-one-survivor @cluster @safe @must @without-quorum @timed
    Scenario: The last node serves when two of three were killed
      Given a cluster that serves
      And Ann holds door at node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      And nothing happens for 1 s
      When the active is killed
      Then a node serves within the failover time
      And door is held at the active
      And Ann can release door at the active

    @N-12.1-two-nodes @cluster @safe @must @without-quorum @timed
    Scenario: An even number of nodes fails over, too
      Given a cluster of two nodes that serves
      And Ann holds door at node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      And door is held at the active

    @N-12.1-alone @cluster @must @without-quorum
    Scenario: A node that starts alone serves
      Given three nodes that are not running
      When node two is started
      Then a node serves within the startup time
      And node two is the active

    @N-12.1-take-back @cluster @safe @must @timed
    Scenario: A node of higher priority becomes active again, and no client notices
      Given a cluster that serves
      And node one is killed
      And a node serves within the failover time
      And Ann holds door at the active
      And clients that take keys in turns and try for 1 s only
      When node one is started
      Then node one serves again soon
      And the others redirect to the active
      And door is held at node one
      And no acquire of the clients has failed
      And their calls are linearizable
      And the tokens rise
      And Ann can release door at node one

  Rule: 12.1 A node that stops hands off its role before it redirects

    @N-12.1-first-redirect @cluster @must
    Scenario: The first redirect names a node that serves
      That node serves the request, or holds it for at most 1 s. It never redirects back,
      answers no-active, or refuses the connection.
      Given a cluster that serves
      Then node one is asked to stop under load, and its first M names a node that serves

    @N-12.1-ctrl-c @cluster @safe @must
    Scenario: Ctrl+C hands off the role and the locks before the first redirect
      Ctrl+C is the signal SIGINT. In the other scenarios, a node is asked to stop with SIGTERM.
      Given a cluster that serves
      And Ann takes 20 keys at node one
      Then node one is interrupted with Ctrl+C under load, and its first M names a node that serves
      And what Ann holds is still held at the active
      And node one ends

    @N-12.1-work-goes-on @cluster @safe @must
    Scenario: No acquire fails while a node hands off its role
      Given a cluster that serves
      And clients that take keys in turns and try for 1 s only
      And 0.5 s pass
      When node one is asked to stop
      And node one ends
      And 0.5 s pass
      Then no acquire of the clients has failed
      And their calls are linearizable

    @N-12.1-nothing-lost @cluster @safe @must @timed
    Scenario: All grants and releases survive a handoff
      Given a cluster that serves
      And Ann takes 60 keys at node one
      And Ann releases 20 of them at node one
      When node one is asked to stop
      And node one ends
      Then a node serves within the failover time
      And what Ann holds is still held at the active
      And what Ann has released is free at the active
      And Ann can release the rest at the active

  Rule: 12.1 A partial partition creates no second active node

    @N-12.1-partial-partition @cluster @should @needs-partitions @timed
    Scenario Outline: The active node stays the only one while a third node reaches both
      Given a cluster that serves
      And the suite polls all nodes for grants
      When node <one> <can't> node <other>
      Then for 3 s no node grants but node one
      When the partition is healed
      Then soon exactly one node grants, and goes on alone
      And the tokens rise

      Examples:
        | name                | one | can't           | other |
        | both-ways           | one | is cut off from | two   |
        | active-not-heard    | one | can't reach     | two   |
        | standby-not-heard   | two | can't reach     | one   |
        | connections-refused | one | is reset by     | two   |
