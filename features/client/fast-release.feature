Feature: The end of a block need not wait for the answer to its release
  A block is the library's form that releases a lock by itself, such as `with` in Python.

  Background:
    Given 2 servers
    And each server leaves each R unanswered

  Rule: 13.24 With fast release, a block ends when its release is written

    @C-13.24-no-wait @fast_release @must
    Scenario: The block ends without an answer
      Given the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door"
      When Ann leaves the block
      Then Ann's block succeeds
      And one of the servers receives "R door 101"

    @C-13.24-several-keys @fast_release @should
    Scenario: So does a block for several keys
      Given the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door gate"
      When Ann leaves the block
      Then Ann's block succeeds
      And one of the servers receives "R door 101"
      And one of the servers receives "R gate 102"

    @C-13.24-exit @fast_release @must
    Scenario: The release arrives although the program exits at once
      Given the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door"
      When Ann leaves the block, and the program exits at once
      Then one of the servers receives "R door 101"

    @C-13.24-sent-again @fast_release @must
    Scenario Outline: The release is sent again after the block has ended
      Given the first server to receive an R <does>
      And the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door"
      When Ann leaves the block
      Then one of the servers receives "R door 101"
      And another connection receives "R door 101"

      Examples:
        | name    | does                        |
        | lost    | resets the connection       |
        | refused | answers "E R KEY no-active" |

    @C-13.24-only-if-asked @fast_release @must
    Scenario: Without the option a block waits, and tells of a lock that had ended
      Given the client is connected to servers 1 and 2
      And Ann is in a block for "door"
      When Ann leaves the block
      Then Ann's block has not ended
      When the R of "door" is answered "E R door not-held"
      Then Ann's block ends with not_held

    @C-13.24-explicit @fast_release @must
    Scenario: An explicit release waits all the same
      Given the client has fast release
      And the client is connected to servers 1 and 2
      And Ann holds door
      When Ann releases the lock
      Then Ann's release has not ended
      When the R of "door" is answered "E R door not-held"
      Then Ann's release ends with not_held

  Rule: 13.24 The block waits after all if the lock is in doubt

    @C-13.24-short-lease @fast_release @must @timed
    Scenario: Less than a second of the lease is left
      Given the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door" with a lease of 0.95 s
      When Ann leaves the block
      Then Ann's block has not ended

    @C-13.24-connection-lost @fast_release @must @timed
    Scenario: A connection was lost since the grant
      Given the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door"
      When that connection is lost
      And 0.3 s pass
      And Ann leaves the block
      Then Ann's block has not ended
      When the R of "door" is answered "E R door not-held"
      Then Ann's block ends with not_held

    @C-13.24-redirected @fast_release @must
    Scenario: A call was redirected since the grant
      Given the client has fast release
      And the client is connected to server 1
      And Ann is in a block for "door"
      And server 1 answers each A with "M A KEY ADDR2"
      And Bob holds gate
      When Ann leaves the block
      Then Ann's block has not ended

    @C-13.24-long-block @fast_release @should @timed
    Scenario: No server has confirmed the lock for more than a second
      The active role may have moved since.
      Given the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door"
      When 1.3 s pass
      And Ann leaves the block
      Then Ann's block has not ended

  Rule: 13.24 Fast release keeps its promises when the active role has moved

    @C-13.24-close-follows @fast_release @should @timed
    Scenario: Closing the client waits for a release that is redirected
      Given server 1 answers each R with "M R KEY ADDR2" after 0.2 s
      And server 2 serves each R
      And the client has fast release
      And the client is connected to server 1
      And Ann is in a block for "door"
      When Ann leaves the block
      Then Ann's block succeeds
      When the client is closed
      Then server 2 receives "R door 101"

    @C-13.24-own-try @fast_release @should @timed
    Scenario: A try that met the client's own released lock is repeated
      The node refused the release, and began to serve before it read the try.
      Given each server serves each R
      And the first server to receive an R answers "E R KEY no-active"
      And the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door"
      And the first server to receive an A answers "T KEY"
      When Ann leaves the block, and tries the key again at once
      Then Ann has the lock with another token than 101

  Rule: 13.17 An acquire follows its client's unanswered release of the key

    @C-13.17-after-a-block @fast_release @must
    Scenario: A try straight after a block can't overtake the release
      Given the client has fast release
      And the client is connected to servers 1 and 2
      And Ann is in a block for "door"
      When Ann leaves the block, and tries the key again at once
      Then one of the servers receives "R door 101"
      And the same connection receives "A door -1 30"
      And it had received "R door 101" before that
      And Ann has the lock with the token 102

    @C-13.17-after-a-release @fast_release @must
    Scenario: Nor can another caller's acquire, also without the option
      Given the client is connected to servers 1 and 2
      And Ann holds door
      When Ann releases the lock
      Then one of the servers receives "R door 101"
      When Bob acquires door
      Then the same connection receives "A door 0 30"
