Feature: A majority of the nodes decides
  Such a cluster has the profile quorum. Node one is the first active node. Nodes two and
  three are the others, in the order of the list of peers. "The active" is the node that
  is active now.

  Rule: 12.7 A node without a majority grants nothing

    @N-12.7-last-node @quorum @safe @must @needs-quorum
    Scenario: The last node answers no-active
      Given a cluster that serves
      When node two is killed
      And node three is killed
      Then node one grants nothing, and soon answers no-active

  Rule: 12.7 A key has one holder at a time, also in a partition

    @N-12.7-partition @quorum @safe @must @needs-quorum @needs-partitions @timed
    Scenario: In a partition only the side with a majority grants a key
      Given a cluster that serves
      And the suite polls all nodes for grants
      And Ann speaks to node one
      When node one is cut off from nodes two and three
      And Ann sends "A door -1 20" to node one
      Then a node serves on the side of nodes two and three within the failover time
      And Bob holds door at the active
      And Ann gets no grant of door from node one
      And node one grants nothing, and soon answers no-active
      When the partition is healed
      Then soon exactly one node grants, and goes on alone
      And Bob can release door at the active
      And all tokens are distinct
      And the tokens rise

  Rule: 12.7 Answered changes are not lost

    @N-12.7-all-killed @quorum @safe @must @needs-quorum @timed
    Scenario: Locks survive the death of all nodes
      Given a cluster that serves
      And Ann takes 40 keys at node one
      And Ann releases 10 of them at node one
      When all nodes are killed
      And all nodes are started
      Then node one serves again soon
      And what Ann holds is still held at node one
      And what Ann has released is free at node one
      And Ann can release the rest at node one
