Feature: A lease ends on time

  The suite measures time on its own clock. "Too early" counts from before it sent the
  request, and "too late" from after it read the answer. So a slow network can't fail a
  correct server.

  Rule: 7.1 A lease is never longer than requested

    @S-7.1-as-asked @core @must
    Scenario Outline: A server grants the whole lease, up to its maximum
      When Ann sends "A door -1 <lease>"
      Then Ann is granted door with a lease of <lease> s

      Examples:
        | name         | lease |
        | milliseconds | 0.25  |
        | second       | 1     |
        | five-seconds | 5     |

    @S-7.1-default @limits @must @needs-default-lease
    Scenario: The default lease is the configured one
      When Ann sends "A door -1 0"
      Then Ann is granted door with the default lease of the server

    @S-7.1-maximum @limits @must @needs-max-lease
    Scenario: A longer lease is cut to the maximum
      When Ann sends "A door -1 999999999.999"
      Then Ann is granted door with the longest lease of the server
      When Ann releases door
      Then door is free

    @S-7.1-sixty @limits @must @needs-max-lease
    Scenario: The maximum is at least 60 s
      When Ann sends "A door -1 60"
      Then Ann is granted door with a lease of 60 s
      When Ann releases door
      Then door is free

  Rule: 7.2 A lease runs from the grant, and is over at its end

    @S-7.2-reclaimed @core @must @timed
    Scenario: A key whose lease ended goes to the next waiter
      Given Ann holds door with a lease of 1 s
      And Bob waits for door
      Then Bob is granted door when the lease of Ann ends

    @S-7.2-free-again @core @must
    Scenario: A key whose lease ended is free if no client waits
      Given Ann holds door with a lease of 0.5 s
      When 0.8 s pass
      Then door is free

    @S-7.2-from-the-grant @core @must @timed
    Scenario: The lease of a waiter counts from its grant, not from its request
      Given Ann holds door
      And Bob waits for door with a lease of 1 s
      And Cid waits for door
      When 0.7 s pass
      And Ann releases door
      Then Bob is granted door with a lease of 1 s
      And Cid is granted door when the lease of Bob ends

    @S-7.2-late-release @core @must
    Scenario: A release after the end of the lease is refused, even if the key is still free
      Given Ann holds door with a lease of 0.5 s
      When 0.8 s pass
      And Ann sends "R door {Ann:door}"
      Then Ann receives "E R door not-held"

    @S-7.2-late-release-spares-the-next @core @must
    Scenario: A release after the end of the lease does not touch the next holder
      Given Ann holds door with a lease of 0.5 s
      And Bob waits for door
      Then Bob is granted door
      When Ann sends "R door {Ann:door}"
      Then Ann receives "E R door not-held"
      And door is held

    @S-7.2-each-its-own @core @must @timed
    Scenario: A later lease may end before an earlier one
      Given Ann holds door with a lease of 2 s
      And Ann holds window with a lease of 0.5 s
      And Bob waits for door
      And Bob waits for window
      Then Bob is granted window when the lease of Ann ends
      And Bob is granted door when the lease of Ann ends

    @S-7.2-chain @core @must @timed
    Scenario: Leases that end one after the other do not add up their lateness
      Given Ann holds door with a lease of 0.5 s
      And Bob waits for door with a lease of 0.5 s
      And Cid waits for door with a lease of 0.5 s
      And Dan waits for door
      Then Bob is granted door when the lease of Ann ends
      And Cid is granted door when the lease of Bob ends
      And Dan is granted door when the lease of Cid ends

    @S-7.2-to-the-millisecond @core @must @timed
    Scenario: A lease expires on time, even if the server's timer fires later
      Then 8 leases of 0.2 s of Ann are over 3 ms after their ends

  Rule: 7.3 A lease or a wait ends at most 50 ms late, unless the machine is overloaded

    @S-7.3-lease @core @should @timed
    Scenario: A lease ends within 50 ms of its time
      Given Ann holds door with a lease of 1 s
      And Bob waits for door
      Then Bob is granted door at most 50 ms after the lease of Ann

    @S-7.3-wait @core @should @timed
    Scenario: A wait ends within 50 ms of its time
      Given Ann holds door
      When Bob sends "A door 0.5 5"
      Then Bob receives "T door" at most 50 ms after its wait of 0.5 s
