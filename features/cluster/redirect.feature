Feature: Every node answers, and standbys redirect to the active one
  Node one is the first active node. Nodes two and three are the others, in the order of
  the list of peers. "The active" is the node that is active now.

  Rule: 12.2 A redirect names the node that serves, and changes nothing

    @N-12.2-names-the-active @cluster @must
    Scenario: Every standby names the active's address
      Given a cluster that serves
      Then Ann gets a redirect to node one for each of these at node two
        """
        A door -1 5
        A door 0 5
        A door 3 5
        R door 1
        """
      And Bob gets a redirect to node one for each of these at node three
        """
        A door -1 5
        A door 0 5
        A door 3 5
        R door 1
        """

    @N-12.2-keep @keep @must
    Scenario: A standby redirects K
      Given a cluster that serves
      Then Ann gets a redirect to node one for each of these at node two
        """
        K door 1 5
        """

    @N-12.2-nonce @resume @must
    Scenario: A standby redirects C, and A with a nonce
      Given a cluster that serves
      Then Ann gets a redirect to node one for each of these at node two
        """
        A door -1 5 n1
        A door 0 5 n1
        C door n1
        """

    @N-12.2-follows @cluster @must @timed
    Scenario: After a failover the remaining standby names the new active
      Given a cluster that serves
      When node one is killed
      Then a node serves within the failover time
      And the others redirect to the active
      When node one is started
      And the suite polls all nodes for grants
      Then soon exactly one node grants, and goes on alone
      And the others redirect to the active

    @N-12.2-never-itself @cluster @must @timed
    Scenario: No node names itself, whatever happens
      Given a cluster that serves
      And the suite polls all nodes for grants
      When node one is killed
      Then a node serves within the failover time
      When node one is started
      And 2 s pass
      And the active is asked to stop
      And 1 s pass
      Then no node has named itself

    @N-12.2-no-effect @cluster @must
    Scenario: A redirected request has no effect
      Given a cluster that serves
      And Ann holds door at node one
      When Ann sends "R door {Ann:door}" to node two
      Then Ann receives "M R door {one}" from node two
      When Bob sends "A window 0 20" to node two
      Then Bob receives "M A window {one}" from node two
      And door is held at node one
      And window is free at node one
      And Ann can release door at node one

  Rule: 12.3 What a node answers in each state

    @N-12.3-ping @ping @must
    Scenario: A standby answers P
      Given a cluster that serves
      Then Ann gets the answer of a server to each of these at node two
        | P word | P word |

    @N-12.3-hello @hello @must
    Scenario: A standby answers H with its own address
      Given a cluster that serves
      Then Ann gets the answer of a server to each of these at node two
        | H 1 somebody | H 1 {two}     |
        | H 9          | E H 9 version |

    @N-12.3-malformed @cluster @must
    Scenario: A standby refuses malformed lines as every node does
      Given a cluster that serves
      Then Ann gets the answer of a server to each of these at node two
        | A door      | E A door bad-request |
        | A door 05 5 | E A door bad-request |
        | R door 0    | E R door bad-request |
        | A ? 0 5     | E A ? bad-key        |
        | B door 1    | E B door unknown-op  |

    @N-12.3-starting @cluster @must @timed
    Scenario: A starting node holds requests until it knows the active node
      Given a cluster that serves
      When node two is killed and started at once
      And Ann sends "A door -1 5" to node two
      Then Ann receives "M A door {one}" from node two

    @N-12.3-all-starting @cluster @must @timed
    Scenario: Nodes that start together answer within the limit for holding requests
      Given three nodes that were started at once
      Then each node answers its first request as one that is starting

    @N-12.3-limit @cluster @must @needs-partitions @timed
    Scenario: A request that is held ends at its own limit
      Given a cluster that serves
      And node two is killed
      And node two is cut off from nodes one and three
      When node two is started
      And Ann sends "A door 0.3 5" to node two
      Then the wait of Ann for door of 0.3 s ends in time at node two

    @N-12.3-waiters-too @cluster @safe @must
    Scenario: A node that hands off its role redirects waiting clients to its successor
      Given a cluster that serves
      And Ann holds door at node one
      And Bob waits for door at node one
      When node one is asked to stop
      Then Bob is sent to the successor for door at node one, and it serves
      And door is held at the active

    @N-12.3-stopping-alone @cluster @must @without-quorum
    Scenario: The last node tells waiting clients that it stops
      Given a cluster that serves
      And Ann holds door at node one
      And node two is killed
      And node three is killed
      And Bob waits for door at node one
      And nothing happens for 1 s
      When node one is asked to stop
      Then Bob receives "E A door stopping" from node one
