Feature: A grant can carry a value, and anybody can ask who holds a key

  A leader puts its address on its grant, and the others ask for it or wait for the next
  leader. A holder that has finished can leave a record.

  Rule: 2.9 A value is 1 to 255 bytes, and comes back unchanged

    @S-2.9-unchanged @value @must
    Scenario Outline: W tells the value as it was sent
      Given Ann sends "A door -1 5 <value>"
      And Ann is granted door
      When Bob sends "W door"
      Then Bob receives "W door {Ann:door} LEASE 1 <value>"

      Examples:
        | name    | value           |
        | address | =10.0.0.7:8080  |
        | escaped | =two~`words~J~> |
        | bytes   | =\xff\xc3\xa9   |
        | longest | =~`{x:254}      |

    @S-2.9-malformed @value @must
    Scenario Outline: A malformed value is refused, and nothing is taken
      When Ann sends "A door -1 5 <value>"
      Then Ann receives "E A door bad-request"
      And door is free

      Examples:
        | name     | value    |
        | empty    | =        |
        | too-long | ={x:256} |
        | escape   | =~a      |

  Rule: 4.7 W tells the oldest holder, at once or when it changes

    @S-4.7-free @value @must
    Scenario: W of a free key takes nothing
      When Ann sends "W door"
      Then Ann receives "E W door not-held"
      And door is free

    @S-4.7-waiter @value @must
    Scenario: A waiter's value comes with its grant
      Given Ann sends "A door 0 5 =ann"
      And Ann is granted door
      And Bob sends "A door 0 5 =bob"
      And 0.1 s pass
      When Ann releases door
      Then Bob is granted door
      When Cid sends "W door"
      Then Cid receives "W door {Bob:door} LEASE 1 =bob"

    @S-4.7-oldest @value @must @needs-share
    Scenario: Of several holders W tells the oldest, and their number
      Given Ann sends "A cache 0 5 /0 =ann"
      And Ann is granted cache
      And Bob sends "A cache 0 5 /0 =bob"
      And Bob is granted cache
      When Cid sends "W cache"
      Then Cid receives "W cache {Ann:cache} LEASE 2 =ann"

    @S-4.7-next-holder @value @must @timed
    Scenario: A watcher learns of the next holder, and holds nobody up
      Given Ann holds door
      And Cid sends "W door {Ann:door} 0"
      And Bob sends "A door 0 5 =bob"
      Then Cid receives nothing for 0.3 s
      When Ann releases door
      Then Bob is granted door at once
      And Cid receives "W door {Bob:door} LEASE 1 =bob" at once

    @S-4.7-lease-ends @value @must
    Scenario: A watcher learns that the lease has ended
      Given Ann holds door with a lease of 0.5 s
      When Bob sends "W door {Ann:door} 0"
      Then Bob receives "E W door not-held"

    @S-4.7-changed-already @value @must
    Scenario: A watcher that knows of an earlier state is answered at once
      Given Ann holds door
      When Bob sends "W door 0 0"
      Then Bob receives "W door {Ann:door} LEASE 1"

    @S-4.7-wait-is-over @value @must
    Scenario: When its wait is over, a watcher is told the same holder
      Given Ann holds door
      When Bob sends "W door {Ann:door} 0.3"
      Then Bob receives "W door {Ann:door} LEASE 1"

    @S-4.7-not-held-back @value @must
    Scenario: A later W ends an earlier one of its connection
      Given Ann holds door
      And Bob sends "W door {Ann:door} 0"
      When Bob sends "W door"
      Then Bob receives "W door {Ann:door} LEASE 1"
      And Bob receives "W door {Ann:door} LEASE 1"

    @S-4.7-secret @secret @must @needs-value
    Scenario: Without the secret nobody learns a holder
      Given Ann holds door
      And Bob is a connection without a secret
      When Bob sends "W door"
      Then Bob receives "E W door unauthorized"

    @S-4.7-no-values @core @must @without-value
    Scenario: A server without values refuses one as an extra field
      When Ann sends "A door -1 5 =ann"
      Then Ann receives "E A door bad-request"
      And door is free

  Rule: 4.8 F leaves a record that late requests can't cut short

    @S-4.8-record @value @must
    Scenario: A record has its value and its lease, and can be released
      Given Ann holds door with a lease of 0.5 s
      When Ann sends "F door {Ann:door} 5 =done"
      Then Ann receives "F door {Ann:door} 5"
      When 0.7 s pass
      And Bob sends "W door"
      Then Bob receives "W door {Ann:door} LEASE 1 =done"
      When Bob sends "R door {Ann:door}"
      Then Bob receives "R door {Ann:door}"
      And door is free

    @S-4.8-late-keep @value @must @needs-keep
    Scenario: A late keep does not shorten a record
      Given Ann holds door
      And Ann sends "F door {Ann:door} 5 =done"
      And Ann receives "F door {Ann:door} 5"
      When Bob sends "K door {Ann:door} 0.001"
      Then Bob receives "E K door not-held"
      And door is held

    @S-4.8-late-cancel @value @must @needs-resume
    Scenario: A late cancel does not end a record
      Given Ann holds door under the nonce n1
      And Ann sends "F door {Ann:door} 5 =done"
      And Ann receives "F door {Ann:door} 5"
      When Bob sends "C door n1"
      Then Bob receives "C door n1"
      And door is held

    @S-4.8-again @value @must
    Scenario: F can be sent again
      Given Ann holds door
      And Ann sends "F door {Ann:door} 5 =done"
      And Ann receives "F door {Ann:door} 5"
      When Bob sends "F door {Ann:door} 5 =done"
      Then Bob receives "F door {Ann:door} 5"

    @S-4.8-lost @value @must
    Scenario: A holder that has lost the key leaves no record
      Given Ann holds door
      And Ann releases door
      And Bob holds door
      When Ann sends "F door {Ann:door} 5 =done"
      Then Ann receives "E F door not-held"
