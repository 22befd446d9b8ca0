Feature: Values survive a failover
  Node one is the first active node. "The active" is the node that is active now.

  Rule: 12.4 When a node becomes active

    @N-12.4-values @value @must @timed
    Scenario: The next active node tells the values of grants and records
      Given a cluster that serves
      And Ann sends "A door 0 30 =ann" to node one
      And Ann is granted door at node one
      And Bob holds gate at node one
      And Bob sends "F gate {Bob:gate} 30 =done" to node one
      And Bob receives "F gate {Bob:gate} 30" from node one
      And nothing happens for 1 s
      When node one is killed
      Then a node serves within the failover time
      When Cid sends "W door" to the active
      Then Cid receives "W door {Ann:door} LEASE 1 =ann" from the active
      When Cid sends "W gate" to the active
      Then Cid receives "W gate {Bob:gate} LEASE 1 =done" from the active

  Rule: 12.3 What a node answers

    @N-12.3-watchers-too @value @must @timed
    Scenario: A standby redirects W, and so does a node that stops while a W waits
      Given a cluster that serves
      When Ann sends "W door" to node two
      Then Ann receives "M W door {one}" from node two
      When Ann sends "W door 0 0" to node one
      And nothing happens for 1 s
      And node one is asked to stop
      Then Ann receives "M W door ADDR" from node one
