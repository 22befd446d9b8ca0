Feature: A failover keeps locks and queues
  Node one is the first active node. Nodes two and three are the others, in the order of
  the list of peers. "The active" is the node that is active now.

  Rule: 12.4 When a node becomes active

    @N-12.4-places @resume @safe @must @needs-resume @timed
    Scenario: Waiters with a nonce keep their places over a failover
      Given a cluster that serves
      And Ann holds door at node one
      And Bob waits for door under the nonce n1 at node one
      And Cid waits for door under the nonce n2 at node one
      And Dan waits for door under the nonce n3 at node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      When Eve waits for door under the nonce n4 at the active
      And Dan waits for door under the nonce n3 at the active
      And Cid waits for door under the nonce n2 at the active
      And Bob waits for door under the nonce n1 at the active
      And Ann releases door at the active
      Then Bob is granted door at the active
      And Cid has received nothing from the active
      When Bob releases door at the active
      Then Cid is granted door at the active
      When Cid releases door at the active
      Then Dan is granted door at the active
      When Dan releases door at the active
      Then Eve is granted door at the active

    @N-12.4-places-in-a-handoff @resume @safe @must @needs-resume @timed
    Scenario: Waiters with a nonce keep their places in a handoff
      Given a cluster that serves
      And Ann holds door at node one
      And Bob waits for door under the nonce n1 at node one
      And Cid waits for door under the nonce n2 at node one
      When node one is asked to stop
      Then Cid receives "M A door ADDR" from node one
      And Bob receives "M A door ADDR" from node one
      And a node serves within the failover time
      When Cid waits for door under the nonce n2 at the active
      And Bob waits for door under the nonce n1 at the active
      And Ann releases door at the active
      Then Bob is granted door at the active
      And Cid has received nothing from the active
      When Bob releases door at the active
      Then Cid is granted door at the active

    @N-12.4-lease @cluster @safe @must @timed
    Scenario: A lease continues across a failover
      Given a cluster that serves
      And Ann holds door with a lease of 4 s at node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      When 0.5 s pass
      And Bob waits for door at the active
      Then Bob is granted door when the lease of Ann ends, later by the outage at most

    @N-12.4-lease-in-a-handoff @cluster @safe @must @timed
    Scenario: A lease continues across a handoff
      Given a cluster that serves
      And Ann holds door with a lease of 4 s at node one
      And nothing happens for 1 s
      When node one is asked to stop
      And node one ends
      Then a node serves within the failover time
      When Bob waits for door at the active
      Then Bob is granted door when the lease of Ann ends, later by the outage at most

    @N-12.4-kept-lease @keep @safe @must @needs-keep @timed
    Scenario: A renewed lease continues at the next active node
      Given a cluster that serves
      And Ann holds door with a lease of 1.5 s at node one
      And Ann keeps door for 20 s at node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      When nothing happens for 1 s
      Then door is held at the active
      And Ann can release door at the active

  Rule: 7.1 No setting shortens a lease that was granted

    @N-7.1-default-keep @keep @safe @must @needs-keep @timed
    Scenario: After a failover, a keep that asks for the default shortens no lease
      The holder may count on a longer default, which the node before had.
      Given a cluster that serves
      And Ann holds door with a lease of 60 s at node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      And Ann keeps door with the default lease, which ends no sooner than her lease before, at the active

  Rule: 12.5 A node that was paused does not serve until it knows that no other took over

    @N-12.5-woken @cluster @safe @must @timed
    Scenario: An active node that resumes doesn't grant a key that another node has granted
      Given a cluster that serves
      And Ann holds door at node one
      And Bob speaks to node one
      And nothing happens for 1 s
      When node one is paused
      Then a node serves within the failover time
      And Cid holds window at the active
      When Bob sends "A window -1 5" to node one
      And node one is resumed
      Then Bob is not granted window at node one
      When the suite polls all nodes for grants
      Then soon exactly one node grants, and goes on alone
      And door is held at the active
      And window is held at the active

  Rule: 12.6 A failover loses only changes that were not replicated

    @N-12.6-replicated @cluster @safe @must @timed
    Scenario: Changes answered a second before the active node is killed survive
      Given a cluster that serves
      And Ann takes 60 keys at node one
      And Ann releases 20 of them at node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      And what Ann holds is still held at the active
      And what Ann has released is free at the active
      And Ann can release the rest at the active

    @N-12.6-nonces @resume @safe @must @needs-resume @timed
    Scenario: Granted and spent nonces survive a failover
      Given a cluster that serves
      And Ann holds door under the nonce n1 at node one
      And Bob holds window under the nonce n2 at node one
      And Bob releases window at node one
      And Cid sends "C gate n3" to node one
      And Cid receives "C gate n3" from node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      When Ann sends "A door 5 20 n1" to the active
      Then Ann is told of her grant of door again at the active
      When Bob sends "A window 5 20 n2" to the active
      Then Bob receives "E A window spent" from the active
      When Cid sends "A gate 5 20 n3" to the active
      Then Cid receives "E A gate spent" from the active

    @N-12.6-shares @share @safe @must @needs-share @timed
    Scenario: The permits of a semaphore survive a failover
      Given a cluster that serves
      And Ann sends "A door -1 20 /2" to node one
      And Ann is granted door at node one
      And Bob sends "A door -1 20 /2" to node one
      And Bob is granted door at node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      When Cid sends "A door -1 20 /3" to the active
      Then Cid receives "T door" from the active
      When Ann releases door at the active
      And Cid sends "A door -1 20 /2" to the active
      Then Cid is granted door at the active
      And Bob can release door at the active

    @N-12.6-restarted @cluster @safe @must @timed
    Scenario: Nothing is lost when the active node is killed and restarts at once
      The node restarts with an empty lock table, and the standbys have the complete one.
      Given a cluster that serves
      And Ann takes 40 keys at node one
      And nothing happens for 1 s
      When node one is killed and started at once
      Then a node serves within the failover time
      And what Ann holds is still held at the active
      When 2 s pass
      Then a node serves within the startup time
      And what Ann holds is still held at the active
      And Ann can release the rest at the active

    @N-12.6-broken-link @cluster @safe @must @needs-partitions @timed
    Scenario: A standby whose link was broken for a moment catches up
      Given a cluster that serves
      When node one is reset by node two
      And Ann takes 20 keys at node one
      And the partition is healed
      And 5 s pass
      And node one is killed
      Then a node serves within the failover time
      And what Ann holds is still held at the active

    @N-12.6-under-load @cluster @safe @must @timed
    Scenario: Tokens protect the resource when the active node is killed under load
      Given a cluster that serves
      And clients that take keys in turns
      And 1 s pass
      When node one is killed
      Then a node serves within the failover time
      When 1 s pass
      Then the resource has accepted no stale write
      And all tokens are distinct
      And the tokens rise

  Rule: 12.6 When two active nodes meet, one steps down

    @N-12.6-step-down @cluster @safe @must @needs-partitions @timed
    Scenario: After a partition exactly one node serves
      Given a cluster that serves
      And the suite polls all nodes for grants
      When node one is cut off from nodes two and three
      Then a node serves on the side of nodes two and three within the failover time
      When 0.5 s pass
      And the partition is healed
      Then soon exactly one node grants, and goes on alone
      And the others redirect to the active

    @N-12.6-lower-steps-down @cluster @must @without-quorum @needs-partitions @timed
    Scenario: Of two active nodes the one of lower priority steps down
      Given a cluster that serves
      And the suite polls all nodes for grants
      When node one is cut off from nodes two and three
      Then a node serves on the side of nodes two and three within the failover time
      When 0.5 s pass
      And the partition is healed
      Then soon exactly one node grants, and goes on alone
      And node one is the active
      And node one has never redirected

    @N-12.6-greater-token @cluster @safe @must @without-quorum @needs-partitions @timed
    Scenario: Of two grants of one key the one with the greater token stays
      Given a cluster that serves
      And the suite polls all nodes for grants
      When node one is cut off from nodes two and three
      Then a node serves on the side of nodes two and three within the failover time
      When Ann asks for door at node one
      And Bob asks for door at the active
      And 0.5 s pass
      And the partition is healed
      Then soon exactly one node grants, and goes on alone
      And of the grants of door the one with the greater token holds, and no other

    @N-12.6-both-sides @cluster @safe @must @without-quorum @needs-partitions @timed
    Scenario: A key that only one side of a partition has granted stays held
      Given a cluster that serves
      And the suite polls all nodes for grants
      When node one is cut off from nodes two and three
      Then a node serves on the side of nodes two and three within the failover time
      When Ann holds door at node one
      And Bob holds window at the active
      And the partition is healed
      Then soon exactly one node grants, and goes on alone
      And door is held at the active
      And window is held at the active

    @N-12.6-kept-apart @keep @safe @must @needs-keep @without-quorum @needs-partitions @timed
    Scenario: A lease that only one side of a partition has renewed continues
      Given a cluster that serves
      And the suite polls all nodes for grants
      And Ann holds door with a lease of 5 s at node one
      And nothing happens for 1 s
      When node one is cut off from nodes two and three
      Then a node serves on the side of nodes two and three within the failover time
      When Ann keeps door for 20 s at the active
      And the partition is healed
      Then soon exactly one node grants, and goes on alone
      When 2.5 s pass
      Then door is held at the active

    @N-12.6-waiters-told @cluster @must @without-quorum @needs-partitions @timed
    Scenario: A node that steps down redirects its waiting clients
      Given a cluster that serves
      When node one is cut off from nodes two and three
      Then a node serves on the side of nodes two and three within the failover time
      When Ann holds door at node two
      And Bob waits for door at node two
      And the partition is healed
      Then Bob is sent to the successor for door at node two, and it serves

    @N-12.6-one-way @cluster @safe @must @needs-partitions @timed
    Scenario Outline: After a cut in one direction exactly one node serves
      Given a cluster that serves
      And node three is killed
      And the suite polls all nodes for grants
      When node <from> can't reach node <to>
      And 2 s pass
      And the partition is healed
      Then soon exactly one node grants, and goes on alone
      And all tokens are distinct
      And the tokens of each node rise

      Examples:
        | name       | from | to  |
        | of-active  | one  | two |
        | of-standby | two  | one |
