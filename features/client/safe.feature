@safe @must
Feature: A client with one connection never gives a lock two holders
  These scenarios leave the client every choice on which safety does not rest: whether it says hello or sends
  nonces, whether it has several requests under way, and whether and when it repeats an acquire or a keep.
  The profile safe also has the scenarios with the tag @safe in the other files.

  Background:
    Given 1 server

  Rule: 2.5 A duration is a decimal number of seconds

    @C-2.5-fraction @core
    Scenario: The client neither rounds a lease up nor shifts its decimals
      Given the client is given server 1
      When Ann holds door with a lease of 9.06 s
      Then Ann counts on the lock for no more than 8.97 s
      When Bob holds gate with a lease of 9.6 s
      Then Bob counts on the lock for no more than 9.51 s

  Rule: 3.2 An answer belongs to the oldest unanswered request with its op and key

    @C-3.2-by-key @core
    Scenario: Two grants come in one piece, and in another order than their requests
      With a further address that is down, every client has only one connection.
      Given server 1 collects acquires for 0.3 s, and grants them in one write, the youngest first
      And 1 more server
      And server 2 is down
      And the client is given servers 1 and 2
      When Ann acquires door
      Then server 1 receives "A door 0 30"
      When Bob acquires gate
      Then Ann has the lock with the token 101
      And Bob has the lock with the token 102

    @C-3.2-one-caller @core
    Scenario: A grant goes to one caller, although others of the same program want its key
      Given server 1 leaves each A unanswered
      And the client is given server 1
      When Ann acquires door
      Then server 1 receives "A door 0 30"
      When Bob acquires door
      And 0.2 s pass
      And the first A is answered "A door 201 30"
      Then Ann has the lock with the token 201
      When Cid acquires door
      Then Bob gets no lock
      And Cid gets no lock

  Rule: 4.1 Only the answer A for its key grants an acquire

    @C-4.1-only-a-grant @core
    Scenario Outline: The caller gets no lock from any other answer
      Given server 1 leaves each A unanswered
      And server 1 answers each K with "E K KEY not-held"
      And the client is given server 1
      When Ann acquires door
      Then server 1 receives "A door 0 30"
      When that request is answered "<answer>"
      Then Ann gets no lock

      Examples:
        | name         | answer                 |
        | timed-out    | T door                 |
        | refused      | E A door queue-full    |
        | no-active    | E A door no-active     |
        | unknown-code | E A door frobnicated   |
        | moved        | M A door SELF          |
        | another-key  | A gate 999 30          |
        | another-op   | K door 999 30          |
        | no-lease     | A door 999             |
        | nothing-left | A door 999 0           |

  Rule: 9.8 Two acquires never have the same nonce

    @C-9.8-two-processes @resume
    Scenario: Two processes that start together make different nonces
      With one nonce, the second process would be told that it has the first one's lock, with the same token.
      When two processes each acquire and release door twice
      Then no two A have the same nonce
      And the nonces of the two processes differ like random ones

  Rule: 13.6 A call that ends without its grant leaves no lock behind

    @C-13.6-given-back @core
    Scenario Outline: A late grant goes to its caller, or back to the server
      Given server 1 leaves each A unanswered
      And the client is given server 1
      When Ann acquires door with a wait of <wait> s
      Then server 1 receives "A door * 30"
      When <meanwhile>
      And Ann's acquire has ended, or waits on
      And the first A is answered "A door 77 30"
      Then Ann has the lock, or the client gives the grant 77 back

      Examples:
        | name      | wait | meanwhile                       |
        | limit     | 0.1  | 0.1 s pass                      |
        | cancelled | 9    | Ann gives up, if the client can |

    @C-13.6-lost-request @resume
    Scenario: A call that fails after a lost request cancels its nonce
      The lost request may have been granted.
      Given server 1 answers each A with "T KEY"
      And the first server to receive an A resets the connection
      And the client is given server 1
      When Ann acquires door with a wait of 4 s
      Then the client cancels the nonce of the first A, if it has one

  Rule: 13.11 The count never ends after the server's lease

    @C-13.11-stale-grant @core @timed
    Scenario Outline: A grant whose lease has ended on its way is not handed out, unless a keep has renewed it
      Given server 1 answers each K with "E K KEY <code>"
      And each answer but that to a hello takes 0.6 s on its way
      And the client is given server 1
      When Ann acquires door with a lease of 0.5 s
      Then server 1 receives "A door 0 0.5"
      When 1.3 s pass
      Then Ann does not get the token 101

      Examples:
        | name      | code      |
        | not-held  | not-held  |
        | no-active | no-active |

    @C-13.11-stale-keep @keep @timed
    Scenario Outline: A late grant is not handed out if the lease of its keep has ended on the way, too
      The keep has succeeded, but the key may have passed to the next holder before its answer arrives.
      Given server 1 answers each K with "K KEY TOKEN 0.5"
      And each answer but that to a hello takes 0.6 s on its way
      And the client is given server 1
      When Ann <asks for the key> with a lease of 0.5 s
      Then server 1 receives "A door 0 0.5"
      When 1.5 s pass
      Then Ann does not get the token 101

      Examples:
        | name | asks for the key |
        | lock | acquires door    |

      @needs-enter
      Examples:
        | name  | asks for the key                |
        | block | asks to enter a block for door, |

    @C-13.11-renewed-first @keep
    Scenario: A late grant that the client renews first is counted like any keep
      The count is 99 % of the 100 s in the answer, less the half second that the answer took.
      Given server 1 leaves each A unanswered
      And server 1 answers each K with "K KEY TOKEN 100" after 0.5 s
      And the client is given server 1
      When Ann acquires door with a lease of 600 s
      Then server 1 receives "A door 0 600"
      When 0.5 s pass
      And that request is answered "A door 77 0.4"
      Then Ann gets no lock, or counts on it for no more than 98.5 s

    @C-13.11-default-lease @core
    Scenario: The server's default lease is known only from the answer
      Given server 1 answers each A with "A KEY NEW 10"
      And the client is given server 1
      When Ann acquires door with the default lease
      Then Ann has the lock
      And Ann counts on the lock for no more than 9.9 s

    @C-13.11-renewed @keep @timed
    Scenario: A keep that is answered extends the count
      Given the client is given server 1
      And Ann holds door with a lease of 1 s
      When Ann keeps the lock with a lease of 20.5 s
      Then server 1 receives "K door 101 20.5"
      And Ann's keep succeeds
      When 1 s passes
      Then Ann still holds the lock
      And Ann was not told that the lock is lost

    @C-13.11-unconfirmed @keep
    Scenario Outline: A keep without the answer K neither extends the count nor releases the lock
      A client may wait for seconds before it gives up on an answer.
      Given server 1 <fails>
      And 1 more server
      And server 2 answers each K with "M K KEY ADDR1"
      And the client is given server 1
      And Ann holds door with a lease of 10 s
      When 1 s passes
      And Ann keeps the lock with a lease of 600 s
      Then server 1 receives "K door 101 600"
      And the client now says that Ann's lock has no more than 9 s left
      And the client does not release Ann's lock for <watched> s

      Examples:
        | name         | fails                                     | watched |
        | unanswered   | leaves each K unanswered                  | 5       |
        | lost         | resets the connection on each K           | 0.2     |
        | refused      | answers each K with "E K KEY no-active"   | 0.2     |
        | unknown-code | answers each K with "E K KEY frobnicated" | 0.2     |
        | moved        | answers each K with "M K KEY ADDR2"       | 0.2     |

    @C-13.11-capped @keep
    Scenario: Each keep that was lost with its connection caps the count, whether it is sent again or not
      Any of the lost keeps may still reach the server after the keep for 600 s. The shortest one is
      neither the first nor the last.
      Given the client is given server 1
      And Ann holds door with a lease of 90 s
      When Ann's keeps for 60, 20 and 45 s are each lost once with their connections
      And Ann keeps the lock with a lease of 600 s
      And Ann's keep has ended, or waits on
      Then the client now says that Ann's lock has no more left than any unanswered keep has asked for

    @C-13.11-two-keeps @keep
    Scenario: The answer to a longer keep does not undo a shorter one that was asked for meanwhile
      Given server 1 leaves each K unanswered
      And the client is given server 1
      And Ann holds door with a lease of 30 s
      When Ann keeps the lock with a lease of 600 s
      Then server 1 receives "K door 101 600"
      When Ann keeps the lock with a lease of 20 s
      And 0.2 s pass
      And that request is answered "K door 101 600"
      Then the client has refused that keep, or Ann's lock has no more than 20 s left

    @C-13.11-released @core
    Scenario: A lock is no longer held once its release is sent
      The next holder may be at work before the answer arrives.
      Given server 1 leaves each R unanswered
      And the client is given server 1
      And Ann holds door
      When Ann releases the lock
      Then server 1 receives "R door 101"
      And Ann does not hold the lock

    @C-13.11-release-failed @core
    Scenario Outline: A lock is not held again after its release has failed
      The user's work has stopped, and a copy of the release may still free the key.
      Given server 1 <fails>
      And 1 more server
      And server 2 answers each R with "M R KEY ADDR1"
      And the client is given server 1
      And Ann holds door
      When Ann releases the lock
      Then server 1 receives "R door 101"
      When Ann's release has ended, or waits on
      Then Ann does not hold the lock

      Examples:
        | name         | fails                                     |
        | unanswered   | leaves each R unanswered                  |
        | unknown-code | answers each R with "E R KEY frobnicated" |
        | moved        | answers each R with "M R KEY ADDR2"       |

    @C-13.11-each-lock @core @timed
    Scenario Outline: Each of several locks is lost when its own lease ends
      The two locks that end are neither the oldest nor the newest, and the younger of the two ends first.
      Given the client is given server 1
      And Ann holds door
      And Bob holds gate with a lease of 2 s
      And Cid holds hatch with a lease of 1.5 s
      And Dan holds window
      When <meanwhile>
      Then Cid does not hold the lock once its lease has ended
      And Cid is told that the lock is lost
      And Bob does not hold the lock once its lease has ended
      And Bob is told that the lock is lost

      Examples:
        | name         | meanwhile             |
        | all-held     | 0.1 s pass            |
        | one-released | Dan releases the lock |

    @C-13.11-one-lowered @keep @timed
    Scenario Outline: A keep that lowers the count of one of several locks brings the loss of that lock forward
      The lock is neither one of the two oldest nor the newest, and its count was neither the first nor the last to end.
      Given server 1 <treats the keep>
      And the client is given server 1
      And Ann holds door with a lease of 30 s
      And Bob holds gate with a lease of 40 s
      And Cid holds hatch with a lease of 50 s
      And Dan holds window with a lease of 60 s
      When Cid keeps the lock with a lease of <lease> s
      Then server 1 receives "K hatch 103 <lease>"
      And Cid is told that the lock is lost, no later than 1 s after that

      Examples:
        | name      | treats the keep                     | lease |
        | when-sent | leaves each K unanswered            | 1     |
        | by-answer | answers each K with "K KEY TOKEN 1" | 50    |

    @C-13.11-own-token @keep @timed
    Scenario: A caller who has lost a lock does not touch the next grant of its key
      Given the client is given server 1
      And Ann holds door with a lease of 0.5 s
      And Ann is told that the lock is lost
      And Bob holds door
      When Ann keeps the lock with a lease of 1 s
      And Ann's keep has ended
      And Ann releases the lock
      Then Bob still holds the lock
      And no server has received "K door 102 *"
      And no server has received "R door 102"

  Rule: 13.12 A release is sent again until it is delivered

    @C-13.12-delivered @core
    Scenario: A release outlasts a second without an active server
      Given server 1 answers each R with "E R KEY no-active no node is active"
      And the client is given server 1
      And Ann holds door
      When Ann releases the lock
      And 1 s passes
      And server 1 serves each R
      Then Ann's release succeeds
      And a server has confirmed "R door 101"

  Rule: 13.31 Closing releases no lock, and tells each holder of the loss

    @C-13.31-held @core @timed
    Scenario: A closed client leaves its locks to their leases, and tells each holder in time
      The holders' work may still be running, and need not ask whether its lock is held.
      Given the client is given server 1
      And Ann holds door with a lease of 1.5 s
      And Bob holds gate with a lease of 1.5 s
      When the client is closed
      Then the client does not release Ann's lock for 0.5 s
      And Ann is told that the lock is lost, no later than 1.5 s after the A was read
      And Bob is told that the lock is lost, no later than 1.5 s after the A was read
      And the client does not release Bob's lock for 0.2 s
      And no server has received "C * *"

    @C-13.31-renewed @keep @needs-renew @timed
    Scenario: Closing stops the renewal of a lock, and still tells the holder in time
      Given server 1 leaves each K unanswered
      And the client is given server 1
      And Ann holds door with a lease of 2 s that the client renews
      When the client is closed
      Then the client does not release Ann's lock for 0.5 s
      And Ann is told that the lock is lost, no later than 2 s after the A was read

    @C-13.31-block @core @needs-enter @timed
    Scenario: The work of a block is told in time, although its client was closed
      Given server 1 leaves each K unanswered
      And the client is given server 1
      And Ann is in a block for "door" with a lease of 2 s
      When the client is closed
      Then Ann is told that the lock is lost, no later than 2 s after the A was read

  Rule: 13.32 Renewal in the background keeps a lock, or tells of its loss

    @C-13.32-renews @keep @needs-renew @timed
    Scenario Outline: The client renews again and again, in time for the lease that was granted
      Given server 1 answers each A with "A KEY NEW 1.2"
      And server 1 answers each K with "K KEY TOKEN 1.2"
      And the client is given server 1
      And Ann <has the key> with a lease of 30 s that the client renews
      When 2.5 s pass
      Then each K of "door" came within 1.2 s of the request before, and so did this moment
      And Ann was not told that the lock is lost

      Examples:
        | name | has the key |
        | lock | holds door  |

      @needs-enter
      Examples:
        | name  | has the key              |
        | block | is in a block for "door" |

    @C-13.32-renews-each @keep @needs-renew @timed
    Scenario: Each of several locks is renewed or lost on its own
      The renewals of two locks do nothing for a third lock, and go on after its loss.
      Given the client is given server 1
      And Ann holds door with a lease of 2 s that the client renews
      And Bob holds gate with a lease of 1.2 s
      And Cid holds hatch with a lease of 2 s that the client renews
      Then Bob does not hold the lock once its lease has ended
      And Bob is told that the lock is lost
      When 2 s pass
      Then each K of "door" came within 2 s of the request before, and so did this moment
      And each K of "hatch" came within 2 s of the request before, and so did this moment

    @C-13.32-renewal-counts @keep @needs-renew
    Scenario: A renewal is counted like any keep
      The count is 99 % of the 100 s in the answer, less the half second that the answer took.
      Given server 1 answers each A with "A KEY NEW 3"
      And server 1 answers each K with "K KEY TOKEN 100" after 0.5 s
      And the client is given server 1
      And Ann holds door with a lease of 600 s that the client renews
      Then server 1 receives "K door 101 *"
      When 0.35 s pass
      Then the client now says that Ann's lock has no more than 98.5 s left

    @C-13.32-renewal-refused @keep @needs-renew @timed
    Scenario: not-held to a renewal is the loss of the lock
      Given server 1 answers each K with "E K KEY not-held the lease has ended"
      And the client is given server 1
      And Ann holds door with a lease of 3 s that the client renews
      Then server 1 receives "K door 101 *"
      And Ann is told that the lock is lost, at once
      And the client does not release Ann's lock for 0.5 s

    @C-13.32-renewal-fails @keep @needs-renew @timed
    Scenario Outline: A lock whose renewals all fail is lost with its first lease, and is not released
      The holder's work may still be running.
      Given server 1 <fails>
      And 1 more server
      And server 2 answers each K with "M K KEY ADDR1"
      And the client is given server 1
      And Ann holds door with a lease of 1.5 s that the client renews
      Then Ann does not hold the lock once its lease has ended
      And Ann is told that the lock is lost
      And the client does not release Ann's lock for <watched> s

      Examples:
        | name         | fails                                     | watched |
        | unanswered   | leaves each K unanswered                  | 4.5     |
        | refused      | answers each K with "E K KEY no-active"   | 0.2     |
        | unknown-code | answers each K with "E K KEY frobnicated" | 0.2     |
        | moved        | answers each K with "M K KEY ADDR2"       | 0.2     |

    @C-13.32-renewal-unanswered @keep @needs-renew @timed
    Scenario Outline: When renewals get no more answers, the lock is lost with the lease of the last one that did
      Given server 1 answers each A with "A KEY NEW 2"
      And server 1 leaves each K unanswered
      And server 1 answers the next 1 K with "K KEY TOKEN 1" after 0.5 s
      And the client is given server 1
      And Ann <has the key> with a lease of 30 s that the client renews
      Then server 1 receives "K door 101 *"
      And Ann is told that the lock is lost, no later than 1 s after that

      Examples:
        | name | has the key |
        | lock | holds door  |

      @needs-enter
      Examples:
        | name  | has the key              |
        | block | is in a block for "door" |

  Rule: 13.32 The work of a block runs only under its lock

    @C-13.32-not-granted @core @needs-enter
    Scenario: The work does not begin without a grant
      Given server 1 answers each A with "T KEY"
      And the client is given server 1
      When Ann asks to enter a block for door, with a wait of 0.5 s
      Then Ann's block ends with timeout

    @C-13.32-work-is-told @core @needs-enter @timed
    Scenario: The work is told of the loss, and the block ends with an error
      Given server 1 answers each K with "E K KEY no-active"
      And the client is given server 1
      And Ann is in a block for "door" with a lease of 1 s
      Then Ann is told that the lock is lost, no later than 1 s after the A was read
      When Ann leaves the block
      Then Ann's block ends with not_held or cancelled or other

    @C-13.32-block-releases @core @needs-enter
    Scenario Outline: The block releases its lock after the work, however that ends
      Given the client is given server 1
      And Ann is in a block for "door"
      When 0.2 s pass
      Then no server has received "R door *"
      When <the work ends>
      Then server 1 receives "R door 101"
      And Ann's block <result>

      Examples:
        | name     | the work ends        | result          |
        | succeeds | Ann leaves the block | succeeds        |
        | fails    | Ann's work fails     | ends with other |
