Feature: A client passes a lock on, and resumes a lock of another client
  All holders of such a lock have one token. So a request of an earlier holder would act on the lock of the next holder.

  Background:
    Given 1 server
    And server 1 lists the profiles "keep,ping,hello,resume,share,value"
    And the client is connected to server 1

  Rule: 13.22 A client sends nothing for a lock that it has detached

    @C-13.22-detached @value @must
    Scenario Outline: A detached lock is neither released, nor checked, nor reported as lost
      Given Ann holds door with a lease of <lease> s
      When Ann detaches the lock
      And <event>
      Then nothing is sent for Ann's lock since the detach, and for <time> s more
      And Ann was not told that the lock is lost

      Examples:
        | name         | lease | event                           | time |
        | release      | 30    | Ann releases the lock           | 1    |
        | reconnect    | 30    | server 1 resets its connections | 4    |
        | end-of-lease | 2     | 2 s pass                        | 0.5  |

    @C-13.22-detached-lost @value @must
    Scenario Outline: A lost lock is either not detached, or nothing is sent for it afterwards
      The server may still have the grant, so another client can resume it.
      Given server 1 leaves each K unanswered
      And Ann holds door with a lease of <lease> s
      When Ann keeps the lock with a lease of 30 s
      Then server 1 receives "K door 101 30"
      When <loss>
      Then Ann is told that the lock is lost
      When Ann tries to detach the lock
      And <afterwards>
      And Ann releases the lock
      Then the detach has failed, or nothing is sent for Ann's lock since the detach, and for 1 s more

      Examples:
        | name         | lease | loss                                         | afterwards                               |
        | refused-keep | 30    | that request is answered "E K door not-held" | 0.1 s pass                               |
        | late-answer  | 2     | 2 s pass                                     | that request is answered "K door 101 30" |

  Rule: 13.22 Only the holder of the claim resumes a lock
    The claim for the token 77 of door is the key door#resumed-77. The server grants it with the token 101.

    @C-13.22-claim @value @must
    Scenario Outline: The client sends nothing for the lock unless it has the claim
      Given server 1 answers each A with "<answer>" after 0.3 s
      When Ann resumes door with the token 77
      Then server 1 receives "A door#resumed-77 * 30"
      And <result>
      And nothing was sent for Ann's lock without a grant of the claim

      Examples:
        | name    | answer          | result                             |
        | granted | A KEY NEW LEASE | Ann has the lock with the token 77 |
        | taken   | T KEY           | Ann's acquire ends with not_held   |

    @C-13.22-claim-lost @value @must @timed
    Scenario Outline: The lock is lost with its claim
      The lock has a lease of 30 s, and the claim gets only 2 s.
      Given server 1 answers each A with "A KEY NEW 2"
      And server 1 <renewal>
      And Ann has resumed door with the token 77
      Then server 1 receives "K door#resumed-77 101 *"
      And Ann is told that the lock is lost, <when>
      And Ann does not hold the lock

      Examples:
        | name    | renewal                                                     | when                                   |
        | refused | answers each K of "door#resumed-77" with "E K KEY not-held" | at once                                |
        | run-out | leaves each K of "door#resumed-77" unanswered               | no later than 2 s after the A was read |

    @C-13.22-claim-ended @value @must @timed
    Scenario Outline: Once the claim has ended, the client does not even send a release for the lock
      The lock has a lease of 30 s. The claim gets only 2 s, also as a record.
      Given server 1 answers each A with "A KEY NEW 2"
      And server 1 answers each F with "F KEY TOKEN 2"
      And server 1 answers each R with "E R KEY no-active"
      And server 1 <renewal>
      And Ann has resumed door with the token 77
      When <first>
      And <second>
      Then no server receives a request for "door" for 1 s

      Examples:
        | name    | renewal                                                     | first                             | second                |
        | refused | answers each K of "door#resumed-77" with "E K KEY not-held" | Ann is told that the lock is lost | Ann releases the lock |
        | run-out | leaves each K of "door#resumed-77" unanswered               | Ann is told that the lock is lost | Ann releases the lock |
        | owed    | leaves each K of "door#resumed-77" unanswered               | Ann releases the lock             | 2.5 s pass            |

  Rule: 13.22 A claim outlasts the release of its lock

    Background:
      Given Ann has resumed door with the token 77

    @C-13.22-claim-record @value @must
    Scenario Outline: The client releases the lock only after the claim has become a record
      The record lasts for twice the lease, so nobody can resume the lock while the release is on its way.
      Given server 1 leaves each F unanswered
      When Ann releases the lock
      Then server 1 receives "F door#resumed-77 101 60 =released"
      When 0.5 s pass
      Then no server has received "R door *"
      When that request is answered "<answer>"
      Then <release>
      And Ann's release <result>

      Examples:
        | name     | answer           | release                                 | result             |
        | recorded | F KEY TOKEN 60   | server 1 receives "R door 77"           | succeeds           |
        | not-held | E F KEY not-held | no server receives "R door *" for 0.5 s | ends with not_held |

    @C-13.22-claim-last @value @must
    Scenario Outline: The client releases the claim only after the answer to the release of the lock
      Given server 1 leaves each R of "door" unanswered
      When Ann releases the lock
      Then server 1 receives "R door 77"
      When 0.5 s pass
      Then no server has received "R door#resumed-77 *"
      When that request is answered "<answer>"
      Then server 1 receives "R door#resumed-77 101"

      Examples:
        | name     | answer           |
        | released | R KEY TOKEN      |
        | not-held | E R KEY not-held |
