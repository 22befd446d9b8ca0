Feature: A key is granted in the order of the requests

  Rule: 6.2 A key goes to the first waiter

    @S-6.2-fifo @core @must @timed
    Scenario: Three waiters are granted the key in the order of their requests
      Given Ann holds door
      And Bob waits for door
      And Cid waits for door
      And Dan waits for door
      When Ann releases door
      Then Bob is granted door
      And Cid has received nothing
      And Dan has received nothing
      When Bob releases door
      Then Cid is granted door
      And Dan has received nothing
      When Cid releases door
      Then Dan is granted door

    @S-6.2-at-once @core @must @timed
    Scenario: A released key is granted to the next waiter at once
      Given Ann holds door
      And Bob waits for door
      When Ann releases door
      Then Bob is granted door at once

    @S-6.2-end-of-the-line @core @must @timed
    Scenario: A client that acquires again joins the end of the queue
      Given Ann holds door
      And Bob waits for door
      When Ann sends in one piece:
        """
        R door {Ann:door}
        A door 0 5
        """
      Then Ann receives "R door {Ann:door}"
      And Bob is granted door
      When Cid waits for door
      And Bob releases door
      Then Ann is granted door
      And Cid has received nothing
      When Ann releases door
      Then Cid is granted door

    @S-6.2-no-barging @core @must
    Scenario: No client gets the key between a release and the next waiter
      The release and an acquire that does not queue arrive in one write, while another
      connection waits. The key is never free in between.
      Given Ann holds door
      And Bob waits for door
      When Ann sends in one piece:
        """
        R door {Ann:door}
        A door -1 5
        """
      Then Bob is granted door
      And Ann receives "T door"

    @S-6.2-fifo-after-a-lease @core @must @timed
    Scenario: Expired leases pass the key on in the same order
      Given Ann holds door with a lease of 1 s
      And Bob waits for door
      And Cid waits for door
      Then Bob is granted door when the lease of Ann ends
      And Cid has received nothing

    @S-6.2-one-holder @core @must @timed
    Scenario: A release grants the key to one waiter only
      Given Ann holds door
      And Bob waits for door
      And Cid waits for door
      When Ann releases door
      Then Bob is granted door
      And Cid receives nothing for 1 s

    @S-6.2-own-key @core @must
    Scenario: Each key has its own queue
      Given Ann holds door
      And Ann holds window
      And Bob waits for door
      And Cid waits for window
      When Ann releases window
      Then Cid is granted window
      And Bob has received nothing

    @S-6.2-mixed-limits @core @must @timed
    Scenario: A wait limit doesn't change the order
      Given Ann holds door
      And Bob waits for door
      And Cid waits for door for at most 5 s
      And Dan waits for door for at most 1 s
      When Ann releases door
      Then Bob is granted door within 100 ms
      And Cid has received nothing
      When Bob releases door
      Then Cid is granted door within 100 ms

    @S-6.2-fifo-after-a-cancel @resume @must @timed
    Scenario: A cancelled grant also passes the key to the first waiter
      Given Ann holds door under the nonce n1
      And Bob waits for door
      And Cid waits for door
      When Dan sends "C door n1"
      Then Bob is granted door within 100 ms
      And Cid receives nothing for 0.3 s

    @S-6.2-no-barging-at-the-end @core @must @timed
    Scenario: No client jumps the queue when a lease ends
      Given Ann holds door with a lease of 0.5 s
      And Bob waits for door
      Then Cid asks for door without a wait for 0.9 s, and is never granted it
      And Bob is granted door

    @S-6.2-two-of-one @core @must @timed
    Scenario: Two requests of one connection queue like any others
      Given Ann holds door
      And Bob waits for door with a lease of 4 s
      And Bob waits for door with a lease of 3 s
      And Cid waits for door
      When Ann releases door
      Then Bob is granted door with a lease of 4 s
      When Bob releases door
      Then Bob is granted door with a lease of 3 s
      And Cid receives nothing for 0.3 s

  Rule: 6.3 A request whose limit has passed is never granted

    @S-6.3-not-after-the-limit @core @must @timed
    Scenario: Two limits pass, then the lease ends: neither is granted
      Given Ann holds door with a lease of 1.5 s
      And Bob waits for door for at most 0.3 s
      And Cid waits for door for at most 0.6 s
      And Dan waits for door
      Then Bob receives "T door"
      And Cid receives "T door"
      And Dan is granted door when the lease of Ann ends
      And Bob receives nothing for 0.5 s
      And Cid has received nothing

    @S-6.3-others-stay @core @must @timed
    Scenario: Waiters keep their order when a request ahead of them times out
      Given Ann holds door
      And Bob waits for door for at most 0.3 s
      And Cid waits for door
      And Dan waits for door
      Then Bob receives "T door"
      When Ann releases door
      Then Cid is granted door within 100 ms
      When Cid releases door
      Then Dan is granted door within 100 ms

  Rule: 6.4 A queue may be limited, and should hold 1,000 requests

    @S-6.4-thousand @core @should @timed
    Scenario: A thousand requests may wait for one key
      The last request has its own connection, because on the others a refusal would be
      held back behind older requests. The releases show that the server has read those.
      When Bob sends 500 acquires, for 1 keys that Ann holds
      And Cid sends 499 acquires for door1
      And Bob sends "R door1 1"
      And Cid sends "R door1 1"
      Then Bob receives "E R door1 not-held"
      And Cid receives "E R door1 not-held"
      When Dan waits for door1
      Then Dan receives nothing for 0.5 s

    @S-6.4-queue-full @limits @must @needs-waiters-per-key
    Scenario: Beyond the limit an acquire is refused, and leaves nothing
      Given Ann holds door
      And as many wait for door as the server allows
      When Bob sends "A door 0 5"
      Then Bob receives "E A door queue-full"
      And Bob still works
      When Bob sends "A door -1 5"
      Then Bob receives "T door"

    @S-6.4-take-over @limits @must @needs-waiters-per-key @needs-resume
    Scenario: A repeated acquire takes over its place in a full queue
      Given Ann holds door
      And Bob waits for door under the nonce n1
      And as many wait for door as the server allows
      When Cid sends "A door 0 5 n1"
      Then Bob receives "E A door superseded"
      And Cid has received nothing

    @S-6.4-no-room @limits @must @needs-held @needs-keep @alone
    Scenario: Beyond the limit of locks a new one is refused, while holders and waiters are served
      Given Ann holds door
      And Bob waits for door
      When Cid asks for as many locks as the server allows, and is refused with no-room
      And Ann sends "K door {Ann:door} 5"
      Then Ann has renewed door with a lease of 5 s
      When Ann releases door
      Then Bob is granted door
      When Bob releases door
      Then door is free

  Rule: 6.5 A dropped connection leaves the queues and keeps its locks

    @S-6.5-waiter-leaves @core @must @timed
    Scenario Outline: A waiter whose connection ends leaves the queue at once
      Given Ann holds door
      And Bob waits for door
      And Cid waits for door
      When Bob <ends>
      And Ann releases door
      Then Cid is granted door within 100 ms

      Examples:
        | name       | ends           |
        | closed     | drops          |
        | reset      | resets         |
        | half-close | ends its input |

    @S-6.5-holder-keeps @core @must
    Scenario Outline: A lock stays held when its connection ends
      Given Ann holds door
      When Ann <ends>
      Then door is held
      When Bob sends "R door {Ann:door}"
      Then Bob receives "R door {Ann:door}"
      And door is free

      Examples:
        | name       | ends           |
        | closed     | drops          |
        | reset      | resets         |
        | half-close | ends its input |

    @S-6.5-lease-goes-on @core @must @timed
    Scenario: The lease of a disconnected holder runs to its end
      Given Ann holds door with a lease of 1.5 s
      And Bob waits for door
      When Ann drops
      Then Bob is granted door when the lease of Ann ends

    @S-6.5-closed-by-the-server @core @must @timed
    Scenario: A connection that the server closes for a bad line is dropped with that line
      Given Ann holds door
      And Bob waits for door
      And Cid waits for door
      When Bob sends "no op at all"
      Then Bob receives "E ? ? bad-request"
      When Ann releases door
      Then Cid is granted door within 100 ms
      And Bob is closed

    @S-6.5-several @core @must @timed
    Scenario: All waiters of a dropped connection leave their queues
      Given Ann holds door
      And Ann holds window
      And Bob waits for door
      And Bob waits for door
      And Bob waits for window
      And Cid waits for door
      And Cid waits for window
      When Bob drops
      And Ann releases door
      Then Cid is granted door within 100 ms
      When Ann releases window
      Then Cid is granted window within 100 ms

  Rule: 6.6 An unsent grant is undone when its connection drops

    @S-6.6-held-back @resume @must @timed
    Scenario: A grant whose answer is held back is undone
      Bob's second acquire takes over the first place. It is granted when Ann releases,
      but its answer waits for the first acquire, so no client knows of the grant.
      Given Ann holds door
      And Cid waits for door under the nonce n1
      And Bob waits for door
      And Bob waits for door under the nonce n1
      And Dan waits for door
      When Ann releases door
      And 0.2 s pass
      And Bob drops
      Then Dan is granted door within 100 ms

    @S-6.6-told-elsewhere @resume @must
    Scenario: A grant that another connection was told of is not undone
      The answer to Bob is held back as above, but Cid asks with the same nonce and is told of the grant.
      Given Ann holds door
      And Cid waits for door under the nonce n1
      And Bob waits for door
      And Bob waits for door under the nonce n1
      And Cid receives "E A door superseded"
      And Dan waits for door
      When Ann releases door
      And Cid holds door under the nonce n1
      And Bob drops
      Then Dan receives nothing for 0.5 s
      When Cid releases door
      Then Dan is granted door
