Feature: A request can be sent again over another connection

  A nonce names one logical acquire. A client that lost its connection repeats the nonce,
  and continues the same request.

  Rule: 9.1 A nonce names one acquire of one key

    @S-9.1-another-key @resume @must
    Scenario: The same nonce with another key is another acquire
      Given Ann holds door under the nonce n1
      When Ann sends "A window -1 5 n1"
      Then Ann is granted window
      And the token of Ann for window is greater than that of Ann for door

    @S-9.1-whole @resume @must
    Scenario Outline: Nonces are compared whole, byte by byte
      Given Ann holds door under the nonce <first>
      When Bob sends "A door -1 5 <second>"
      Then Bob receives "T door"

      Examples:
        | name      | first                            | second                           |
        | last-byte | abcdefghijklmnopqrstuvwxyz012345 | abcdefghijklmnopqrstuvwxyz012346 |
        | case      | nonceA                           | noncea                           |

  Rule: 9.2 A nonce is spent when its acquire has ended

    @S-9.2-released @resume @must
    Scenario: A release spends the nonce
      Given Ann holds door under the nonce n1
      And Ann releases door
      When Ann sends "A door 0 5 n1"
      Then Ann receives "E A door spent"
      And door is free

    @S-9.2-lease-ended @resume @must
    Scenario: The end of the lease spends the nonce
      Given Ann holds door with a lease of 0.5 s under the nonce n1
      When 0.8 s pass
      And Ann sends "A door 0 5 n1"
      Then Ann receives "E A door spent"

    @S-9.2-timed-out @resume @must
    Scenario: A timeout spends the nonce
      Given Ann holds door
      And Bob waits for door for at most 0.3 s under the nonce n1
      Then Bob receives "T door"
      When Bob sends "A door 0 5 n1"
      Then Bob receives "E A door spent"

    @S-9.2-not-queued @resume @must
    Scenario: A wait of -1 spends the nonce if the key is held
      Given Ann holds door
      When Bob sends "A door -1 5 n1"
      Then Bob receives "T door"
      When Bob sends "A door -1 5 n1"
      Then Bob receives "E A door spent"

    @S-9.2-bad-request @resume @must
    Scenario: A refused request doesn't spend the nonce
      When Ann sends "A door soon 5 n1"
      Then Ann receives "E A door bad-request"
      When Ann sends "A door -1 5 n1"
      Then Ann is granted door

    @S-9.2-kept @resume @must @needs-keep
    Scenario: A keep leaves the nonce granted
      Given Ann holds door under the nonce n1
      When Ann sends "K door {Ann:door} 4"
      Then Ann has renewed door with a lease of 4 s
      When Bob sends "A door 0 5 n1"
      Then Bob is told of the grant of door to Ann again, with what is left of its lease

    @S-9.2-cancelled @resume @must
    Scenario Outline: A cancel spends the nonce
      Given Ann holds door
      And Bob <gets> under the nonce n2
      When Cid sends "C <key> n2"
      Then Cid receives "C <key> n2"
      When Cid sends "A <key> -1 5 n2"
      Then Cid receives "E A <key> spent"

      Examples:
        | name    | gets           | key    |
        | in-line | waits for door | door   |
        | granted | holds window   | window |

    @S-9.2-handed-on @resume @must
    Scenario: A waiter's nonce is granted when the waiter gets the key
      Given Ann holds door
      And Bob waits for door under the nonce n2
      When Ann releases door
      Then Bob is granted door
      When Cid sends "A door 0 5 n2"
      Then Cid is told of the grant of door to Bob again, with what is left of its lease

    @S-9.2-unauthorized @secret @must @needs-secret @needs-resume
    Scenario: An acquire without the secret doesn't spend the nonce
      Given Ann is a connection without a secret
      When Ann sends "A door -1 5 n1"
      Then Ann receives "E A door unauthorized"
      When Bob sends "A door -1 5 n1"
      Then Bob is granted door

    @S-9.2-queue-full @limits @must @needs-waiters-per-key @needs-resume
    Scenario: An acquire that finds the queue full doesn't spend the nonce
      Given Ann holds door
      And as many wait for door as the server allows
      When Bob sends "A door 0 5 n1"
      Then Bob receives "E A door queue-full"
      When Bob sends "A door 0 5 n1"
      Then Bob receives "E A door queue-full"

  Rule: 9.4 An acquire with a queued nonce takes over that place

    @S-9.4-superseded @resume @must @timed
    Scenario: The newer request has the place, the older one is superseded
      Given Ann holds door
      And Bob waits for door under the nonce n1
      And Cid waits for door
      When Dan waits for door with a lease of 4 s under the nonce n1
      Then Bob receives "E A door superseded"
      When Ann releases door
      Then Dan is granted door with a lease of 4 s
      And Cid has received nothing
      When Dan releases door
      Then Cid is granted door within 100 ms

    @S-9.4-new-limit @resume @must @timed
    Scenario: The newer request's wait counts, from its own arrival
      Given Ann holds door
      And Bob waits for door under the nonce n1
      When Cid sends "A door 0.5 5 n1"
      Then Bob receives "E A door superseded"
      And Cid receives "T door" when its wait of 0.5 s is over

    @S-9.4-same-connection @resume @must
    Scenario: The place may be taken over on the same connection
      Given Ann holds door
      And Bob waits for door under the nonce n1
      When Bob sends "A door 0 4 n1"
      Then Bob receives "E A door superseded"
      When Ann releases door
      Then Bob is granted door with a lease of 4 s

    @S-9.4-gives-up @resume @must @timed
    Scenario: With a wait of -1 the place is given up
      Given Ann holds door
      And Bob waits for door under the nonce n1
      And Cid waits for door
      When Dan sends "A door -1 5 n1"
      Then Bob receives "E A door superseded"
      And Dan receives "T door"
      When Dan sends "A door 0 5 n1"
      Then Dan receives "E A door spent"
      When Ann releases door
      Then Cid is granted door within 100 ms

    @S-9.4-longer-limit @resume @must @timed
    Scenario: The newer request's limit counts, even if it is later
      Given Ann holds door
      And Bob waits for door for at most 0.5 s under the nonce n1
      And Cid waits for door under the nonce n1
      Then Cid receives nothing for 1 s
      When Ann releases door
      Then Cid is granted door

    @S-9.4-old-connection @resume @must @timed
    Scenario: The place survives the end of the superseded request's connection
      Given Ann holds door
      And Bob waits for door under the nonce n1
      And Cid waits for door under the nonce n1
      When Bob drops
      And Ann releases door
      Then Cid is granted door within 100 ms

  Rule: 9.5 Repeating a granted acquire returns the same grant

    @S-9.5-same-token @resume @must
    Scenario: The answer has the same token and the remaining lease
      Given Ann holds door under the nonce n1
      When 0.5 s pass
      And Bob sends "A door 0 5 n1"
      Then Bob is told of the grant of door to Ann again, with what is left of its lease

    @S-9.5-not-renewed @resume @must @timed
    Scenario: Asking again does not renew the lease
      Given Ann holds door with a lease of 1.5 s under the nonce n1
      And Bob waits for door
      When 0.7 s pass
      And Cid sends "A door 0 5 n1"
      Then Cid is told of the grant of door to Ann again, with what is left of its lease
      And Bob is granted door when the lease of Ann ends

    @S-9.5-after-a-drop @resume @must
    Scenario: A client that lost its connection gets its grant again
      Given Ann holds door under the nonce n1
      When Ann drops
      And Bob sends "A door 4 5 n1"
      Then Bob is told of the grant of door to Ann again, with what is left of its lease
      When Bob releases door
      Then door is free

    @S-9.5-without-a-wait @resume @must
    Scenario: A repeat with a wait of -1 also returns the grant
      Given Ann holds door under the nonce n1
      When Bob sends "A door -1 5 n1"
      Then Bob is told of the grant of door to Ann again, with what is left of its lease

  Rule: 9.6 A disconnected waiter keeps its place for 1 s, and delays no other waiter

    @S-9.6-comes-back @resume @must @timed
    Scenario: A waiter that returns in time keeps its place
      Given Ann holds door
      And Bob waits for door under the nonce n1
      And Cid waits for door
      When Bob drops
      And 0.3 s pass
      And Dan waits for door with a lease of 4 s under the nonce n1
      And Ann releases door
      Then Dan is granted door with a lease of 4 s
      And Cid has received nothing
      When Dan releases door
      Then Cid is granted door within 100 ms

    @S-9.6-is-skipped @resume @must @timed
    Scenario: A detached waiter is skipped when the key becomes free, and keeps its place
      Given Ann holds door
      And Bob waits for door under the nonce n1
      And Cid waits for door
      When Bob drops
      And Ann releases door
      Then Cid is granted door within 100 ms
      When Ann waits for door
      And Dan waits for door under the nonce n1
      And Cid releases door
      Then Dan is granted door within 100 ms
      When Dan releases door
      Then Ann is granted door within 100 ms

    @S-9.6-newcomer @resume @must @timed
    Scenario: A newcomer gets a free key that has only a detached waiter
      Given Ann holds door
      And Bob waits for door under the nonce n1
      When Bob drops
      And Ann releases door
      And Cid sends "A door -1 5"
      Then Cid is granted door

    @S-9.6-back-to-a-free-key @resume @must @timed
    Scenario: A waiter that returns to a free key gets it at once
      Given Ann holds door
      And Bob waits for door under the nonce n1
      When Bob drops
      And Ann releases door
      And Cid sends "A door 4 5 n1"
      Then Cid is granted door at once

    @S-9.6-too-late @resume @must @timed
    Scenario: A waiter that returns after the grace period joins the end of the queue
      Given Ann holds door
      And Bob waits for door under the nonce n1
      And Cid waits for door
      When Bob drops
      And 1.3 s pass
      And Dan waits for door under the nonce n1
      And Ann releases door
      Then Cid is granted door within 100 ms
      When Cid releases door
      Then Dan is granted door within 100 ms

    @S-9.6-two-come-back @resume @must @timed
    Scenario: Two waiters that return keep their original order
      Given Ann holds door
      And Bob waits for door under the nonce n2
      And Cid waits for door under the nonce n3
      When Bob drops
      And Cid drops
      And Dan waits for door under the nonce n3
      And Eve waits for door under the nonce n2
      And Ann releases door
      Then Eve is granted door
      And Dan has received nothing
      When Eve releases door
      Then Dan is granted door

    @S-9.6-own-limit @resume @must @timed
    Scenario: The timeout of a detached waiter spends its nonce
      Given Ann holds door
      And Bob waits for door for at most 0.5 s under the nonce n1
      When Bob drops
      And 0.5 s pass
      And Cid sends "A door 0 5 n1"
      Then Cid receives "E A door spent"

    @S-9.6-grace-ends @resume @must @timed
    Scenario: A waiter that returned in time stays after the grace period
      Given Ann holds door
      And Bob waits for door under the nonce n1
      When Bob drops
      And 0.3 s pass
      And Cid waits for door under the nonce n1
      And 1.2 s pass
      And Ann releases door
      Then Cid is granted door within 100 ms

    @S-9.6-do-not-queue @resume @must
    Scenario: A waiter that returns to a free key with a wait of -1 gets it
      Given Ann holds door
      And Bob waits for door under the nonce n1
      When Bob drops
      And Ann releases door
      And Cid sends "A door -1 5 n1"
      Then Cid is granted door

  Rule: 9.7 A spent nonce is remembered for at least 10 s

    @S-9.7-ten-seconds @resume @must
    Scenario: A nonce is still spent after nearly 10 s
      Given Ann holds door under the nonce n1
      And Ann releases door
      When 9.5 s pass
      And Ann sends "A door 0 5 n1"
      Then Ann receives "E A door spent"

    @S-9.7-cancelled @resume @must
    Scenario: A cancelled nonce is remembered too
      When Ann sends "C door n1"
      Then Ann receives "C door n1"
      When 8 s pass
      And Ann sends "A door -1 5 n1"
      Then Ann receives "E A door spent"

    @S-9.7-many @resume @must
    Scenario: Many other nonces don't evict a spent one
      When Ann sends "C door n1"
      Then Ann receives "C door n1"
      When Ann cancels 5000 other nonces
      And Ann sends "A door -1 5 n1"
      Then Ann receives "E A door spent"

