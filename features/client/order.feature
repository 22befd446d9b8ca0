Feature: A client keeps the order of its calls, and no call is in another's way

  Rule: 13.17 A client's calls for one key reach the queue in the order in which they were made

    @C-13.17-follows @core @must
    Scenario: An acquire follows an unanswered one of its key on that connection
      One address has two connections, and the server promises no order between them.
      Given 1 server
      And server 1 leaves each A unanswered
      And the client is connected to server 1
      When Ann acquires door with a lease of 30 s
      Then server 1 receives "A door 0 30"
      When Bob acquires door with a lease of 20 s
      Then the same connection receives "A door 0 20"
      When Cy acquires door with a lease of 10 s
      Then the same connection receives "A door 0 10"

    @C-13.17-barrier @resume @must
    Scenario: An acquire goes to another connection only after a barrier
      Bob's answer would be held back behind Ann's, who waits without a limit.
      Given 1 server
      And server 1 leaves each A unanswered
      And server 1 leaves each C unanswered
      And the client is connected to server 1
      When Ann acquires door with a lease of 30 s
      Then server 1 receives "A door 0 30 *"
      When Bob acquires door with a wait of 20 s and a lease of 20 s
      Then the same connection receives "C door *"
      And its nonce is not that of the A before
      When 0.5 s pass
      Then no server has received "A door * 20"
      When the C of "door" is answered "C KEY NONCE"
      Then another connection receives "A door * 20"

    @C-13.17-behind-a-pause @core @must
    Scenario: A call does not overtake an earlier one that pauses
      After a second of refusals, Ann pauses for 250 ms each time. Bob comes within her pause.
      Given 2 servers
      And server 2 is down
      And server 1 answers each A with "E A KEY no-active"
      And the client is given servers 1 and 2
      When Ann acquires door with a lease of 30 s
      And 1 s passes
      And server 1 leaves each A unanswered
      And the A of "door" is answered "E A KEY no-active"
      And 0.05 s pass
      And Bob acquires door with a lease of 20 s
      Then server 1 receives "A door 0 20"
      And an unanswered "A door 0 30" came before that

  Rule: 13.16 A call never waits inside the client behind calls for other keys

    @C-13.16-further @limits @must
    Scenario: A call that finds the connection full gets a further one, for as long as it is needed
      If Ann had to wait for a place, and the 1,100 for a key that she holds, nobody could go on.
      Given 2 servers
      And server 2 is down
      And each server leaves each A unanswered
      And the client is given servers 1 and 2
      When 1100 callers acquire different keys
      And 2 s pass
      And Ann acquires door
      Then server 1 receives "A door 0 30"
      When each A is answered
      Then all of them have their locks
      And server 1 has only 1 open connection within 15 s
