Feature: The six requests

  Rule: 4.1 A is granted, or times out

    @S-4.1-free @core @must
    Scenario: A free key is granted with the lease asked for
      When Ann sends "A door 0 5"
      Then Ann is granted door with a lease of 5 s

    @S-4.1-default-lease @core @must
    Scenario: A lease of 0 asks for the server's default
      The suite releases the key at once.
      When Ann sends "A door -1 0"
      Then Ann is granted door with a lease of at least 0.001 s
      When Ann releases door
      Then door is free

    @S-4.1-wait-0-is-no-limit @core @must @timed
    Scenario: A wait of 0 has no limit
      Given Ann holds door
      When Bob waits for door
      Then Bob receives nothing for 4.5 s
      When Ann releases door
      Then Bob is granted door

    @S-4.1-timeout @core @must @timed
    Scenario: A wait times out with T, never early and only slightly late
      Given Ann holds door
      When Bob sends "A door 0.5 5"
      Then Bob receives "T door" when its wait of 0.5 s is over

    @S-4.1-each-its-own-wait @core @must @timed
    Scenario: A later request may time out before an earlier one
      Given Ann holds door
      And Bob waits for door for at most 1.5 s
      When Cid sends "A door 0.4 5"
      Then Cid receives "T door" when its wait of 0.4 s is over
      And Bob receives "T door" when its wait of 1.5 s is over

    @S-4.1-timeout-leaves-nothing @core @must @timed
    Scenario: A timeout leaves neither a place in the queue nor a grant
      Given Ann holds door
      And Bob waits for door for at most 0.3 s
      And Cid waits for door
      Then Bob receives "T door"
      When Ann releases door
      Then Cid is granted door within 100 ms
      And Bob receives nothing for 1 s

    @S-4.1-do-not-queue @core @must @timed
    Scenario: A wait of -1 is answered T at once when the key is held
      Given Ann holds door
      When Bob sends "A door -1 5"
      Then Bob receives "T door" at once

    @S-4.1-do-not-queue-free @core @must @timed
    Scenario: A wait of -1 is granted at once when the key is free
      When Ann sends "A door -1 5"
      Then Ann is granted door at once

    @S-4.1-do-not-queue-leaves-nothing @core @must @timed
    Scenario: A wait of -1 leaves nothing in the queue
      Given Ann holds door
      When Bob sends "A door -1 5"
      Then Bob receives "T door"
      When Cid waits for door
      And Ann releases door
      Then Cid is granted door within 100 ms
      And Bob receives nothing for 1 s

    @S-4.1-no-nonces @core @must @without-resume
    Scenario: A server without resume refuses a nonce as an extra field
      When Ann sends "A door -1 5 n1"
      Then Ann receives "E A door bad-request"
      And door is free

  Rule: 4.2 R ends the grant with this key and token

    @S-4.2-release @core @must
    Scenario: A released key is free
      Given Ann holds door
      When Ann sends "R door {Ann:door}"
      Then Ann receives "R door {Ann:door}"
      And door is free

    @S-4.2-any-connection @core @must
    Scenario: Any connection may release, the token is the proof
      Given Ann holds door
      When Bob sends "R door {Ann:door}"
      Then Bob receives "R door {Ann:door}"
      And door is free

    @S-4.2-twice @core @must
    Scenario: A grant can't be released twice
      Given Ann holds door
      And Ann releases door
      When Ann sends "R door {Ann:door}"
      Then Ann receives "E R door not-held"

    @S-4.2-wrong-token @core @must
    Scenario: A wrong token releases nothing
      Given Ann holds door
      When Bob sends "R door 1"
      Then Bob receives "E R door not-held"
      And door is held

    @S-4.2-old-token @core @must
    Scenario: The token of an earlier grant does not release the present one
      Given Ann holds door
      And Ann releases door
      And Bob holds door
      When Ann sends "R door {Ann:door}"
      Then Ann receives "E R door not-held"
      And door is held

    @S-4.2-token-of-another-key @core @must
    Scenario: The token of another key releases nothing
      Given Ann holds door
      And Ann holds window
      When Ann sends "R door {Ann:window}"
      Then Ann receives "E R door not-held"
      And door is held
      And window is held

    @S-4.2-other-high-bits @core @must
    Scenario: Tokens are compared whole
      Given Ann holds door
      When Bob sends "R door {Ann^40:door}"
      Then Bob receives "E R door not-held"
      When Bob sends "R door {Ann^63:door}"
      Then Bob receives "E R door not-held"
      And door is held

  Rule: 4.3 K renews the lease of a grant that is still held

    @S-4.3-extends @keep @must @timed
    Scenario: A kept lease counts from the keep
      Given Ann holds door with a lease of 1.5 s
      And Bob waits for door
      When 0.7 s pass
      And Ann sends "K door {Ann:door} 1.5"
      Then Ann has renewed door with a lease of 1.5 s
      And Bob is granted door when the lease of Ann ends

    @S-4.3-shortens @keep @must @timed
    Scenario: A keep may shorten the lease
      Given Ann holds door
      And Bob waits for door
      When Ann sends "K door {Ann:door} 0.5"
      Then Ann has renewed door with a lease of 0.5 s
      And Bob is granted door when the lease of Ann ends

    @S-4.3-token-stays @keep @must
    Scenario: A keep does not change the token
      Given Ann holds door
      When Ann sends "K door {Ann:door} 4"
      Then Ann receives "K door {Ann:door} 4"
      When Ann sends "R door {Ann:door}"
      Then Ann receives "R door {Ann:door}"

    @S-4.3-any-connection @keep @must
    Scenario: Any connection may keep
      Given Ann holds door
      When Bob sends "K door {Ann:door} 5"
      Then Bob receives "K door {Ann:door} 5"

    @S-4.3-default @keep @must
    Scenario: A keep with 0 asks for the server's default
      The suite releases the key at once.
      Given Ann holds door
      When Ann sends "K door {Ann:door} 0"
      Then Ann receives "K door {Ann:door} LEASE"
      When Ann releases door
      Then door is free

    @S-4.3-wrong-token @keep @must
    Scenario: A keep with a wrong token is refused
      Given Ann holds door
      When Bob sends "K door 1 5"
      Then Bob receives "E K door not-held"

    @S-4.3-no-revival @keep @must
    Scenario: An expired lease can't be renewed, even if the key is still free
      Given Ann holds door with a lease of 0.5 s
      When 0.8 s pass
      And Ann sends "K door {Ann:door} 5"
      Then Ann receives "E K door not-held"
      And door is free

    @S-4.3-released @keep @must
    Scenario: A released grant can't be renewed
      Given Ann holds door
      And Ann releases door
      When Ann sends "K door {Ann:door} 5"
      Then Ann receives "E K door not-held"
      And door is free

    @S-4.3-maximum @limits @must @needs-max-lease @needs-keep
    Scenario: The maximum holds for a keep, too
      Given Ann holds door
      When Ann sends "K door {Ann:door} 999999999.999"
      Then Ann has renewed door with the longest lease of the server
      When Ann releases door
      Then door is free

    @S-4.3-lease-granted @keep @must
    Scenario: The answer to a keep has the lease that was granted, and not the lease that was asked for
      The answer to the acquire shows the server's maximum, so this scenario needs no --limits.
      The keep may get less, because an account may limit how long it holds a lock (SPEC.md 10.5).

      When Ann sends "A very-long/door -1 999999999.999"
      Then Ann is granted very-long/door
      When Ann sends "K very-long/door {Ann:very-long/door} 999999999.999"
      Then Ann has renewed very-long/door with at most the lease that it had before
      And Ann releases very-long/door

    @S-4.3-again @keep @must @timed
    Scenario: A lease can be renewed repeatedly
      Given Ann holds door with a lease of 1 s
      When 0.6 s pass
      And Ann sends "K door {Ann:door} 1"
      And 0.6 s pass
      And Ann sends "K door {Ann:door} 1"
      And 0.6 s pass
      Then door is held

    @S-4.3-handed-on @keep @must @timed
    Scenario: A grant that came after a wait is kept like any other
      Given Ann holds door
      And Bob waits for door with a lease of 1 s
      When Ann releases door
      Then Bob is granted door
      When Bob sends "K door {Bob:door} 4"
      Then Bob has renewed door with a lease of 4 s
      When 1.5 s pass
      Then door is held

    @S-4.3-shorter-then-longer @keep @must @timed
    Scenario: A lease that was shortened can be lengthened
      Given Ann holds door
      When Ann sends "K door {Ann:door} 0.4"
      Then Ann has renewed door with a lease of 0.4 s
      When Ann sends "K door {Ann:door} 4"
      Then Ann has renewed door with a lease of 4 s
      When 1 s pass
      Then door is held

    @S-4.3-zero @keep @must
    Scenario: A keep with 0 asks for the default, and not for the lease before
      Given Ann holds door with a lease of 4 s
      When Bob sends "A window -1 0"
      Then Bob is granted window
      When Ann sends "K door {Ann:door} 0"
      Then Ann has renewed door with the lease of Bob for window
      When Ann releases door
      And Bob releases window
      Then door is free

  Rule: 4.4 C ends the logical acquire of its nonce

    @S-4.4-waiting @resume @must @timed
    Scenario: A cancelled acquire leaves the queue, and is answered T
      Given Ann holds door
      And Bob waits for door under the nonce n2
      And Cid waits for door
      When Dan sends "C door n2"
      Then Dan receives "C door n2"
      And Bob receives "T door"
      When Ann releases door
      Then Cid is granted door within 100 ms

    @S-4.4-granted @resume @must @timed
    Scenario: Cancelling a granted acquire releases the key
      Given Ann holds door under the nonce n1
      And Bob waits for door
      When Cid sends "C door n1"
      Then Cid receives "C door n1"
      And Bob is granted door within 100 ms
      When Ann sends "R door {Ann:door}"
      Then Ann receives "E R door not-held"

    @S-4.4-unknown @resume @must
    Scenario: A cancel that overtook its acquire still works
      When Ann sends "C door n1"
      Then Ann receives "C door n1"
      When Bob sends "A door -1 5 n1"
      Then Bob receives "E A door spent"
      And door is free

    @S-4.4-again @resume @must
    Scenario: A cancel may be sent again
      Given Ann holds door under the nonce n1
      When Bob sends "C door n1"
      Then Bob receives "C door n1"
      When Bob sends "C door n1"
      Then Bob receives "C door n1"
      And door is free

    @S-4.4-only-its-own @resume @must
    Scenario: A cancel touches neither another nonce nor another key
      Given Ann holds door under the nonce n1
      And Ann holds window under the nonce n2
      When Bob sends "C door n2"
      Then Bob receives "C door n2"
      And door is held
      And window is held

    @S-4.4-at-its-turn @resume @must @timed
    Scenario: The T of a cancelled acquire comes at its turn
      Given Ann holds door
      And Bob waits for door
      And Bob waits for door under the nonce n2
      When Cid sends "C door n2"
      Then Cid receives "C door n2"
      And Bob receives nothing for 1 s
      When Ann releases door
      Then Bob receives these lines, one after the other:
        """
        A door TOKEN 5
        T door
        """

    @S-4.4-detached @resume @must @timed
    Scenario: An acquire whose connection dropped can be cancelled
      Given Ann holds door
      And Bob waits for door under the nonce n2
      When Bob drops
      And Cid sends "C door n2"
      Then Cid receives "C door n2"
      When Cid sends "A door -1 5 n2"
      Then Cid receives "E A door spent"

    @S-4.4-handed-on @resume @must
    Scenario: A cancel ends a grant that came after a wait
      Given Ann holds door
      And Bob waits for door under the nonce n2
      When Ann releases door
      Then Bob is granted door
      When Cid sends "C door n2"
      Then Cid receives "C door n2"
      And door is free

  Rule: 4.5 P is answered at once with its word

    @S-4.5-pong @ping @must @timed
    Scenario Outline: A ping is answered with the same bytes
      When Ann sends "P <word>"
      Then Ann receives "P <word>" at once

      Examples:
        | name      | word            |
        | number    | 1               |
        | any-word  | any.word/at_all |
        | not-utf-8 | \\xff\\x80      |
        | long      | {x:255}         |

    @S-4.5-no-word @ping @must
    Scenario: A ping without a word is refused
      When Ann sends "P"
      Then Ann receives "E P ? bad-key"
      And Ann still works

    @S-4.5-bad-word @ping @must
    Scenario Outline: The word of a ping follows the rules for keys
      When Ann sends "P <word>"
      Then Ann receives "E P ? bad-key"
      And Ann still works

      Examples:
        | name     | word    |
        | question | ?       |
        | control  | a\\x01b |
        | too-long | {x:256} |

    @S-4.5-while-waiting @ping @must @timed
    Scenario: A ping is answered while an acquire waits
      Given Ann holds door
      And Bob waits for door
      When Bob sends "P still-there"
      Then Bob receives "P still-there" at once

    @S-4.5-without-secret @secret @must @needs-secret @needs-ping
    Scenario: A ping needs no secret
      Given Ann is a connection without a secret
      When Ann sends "P before"
      Then Ann receives "P before"

  Rule: 4.6 H is answered with the node's address and profiles

    @S-4.6-hello @hello @must @without-secret
    Scenario: A hello is answered with the profiles
      When Ann sends "H 1 worker-7"
      Then Ann receives the hello of this server, with the profiles it had before

    @S-4.6-again @hello @must @without-secret
    Scenario: A hello may come at any time and again
      Given Ann holds door
      And Bob waits for door
      When Bob sends "H 1 worker-7"
      Then Bob receives the hello of this server, with the profiles it had before
      When Bob sends "H 1 worker-8"
      Then Bob receives the hello of this server, with the profiles it had before

    @S-4.6-version-first @hello @must
    Scenario Outline: The server checks the version before all other fields
      When Ann sends "H <version>"
      Then Ann receives "<answer> version 1"
      And Ann still works

      Examples:
        | name         | version              | answer |
        | alone        | 9                    | E H 9  |
        | with-a-name  | 2 worker-7           | E H 2  |
        | with-more    | 9 a b c d e f g      | E H 9  |
        | leading-zero | 01 worker-7          | E H 01 |
        | a-word       | one worker-7         | E H one |

    @S-4.6-bad-version @hello @must
    Scenario Outline: A missing or malformed version is refused as a bad key
      When Ann sends "<line>"
      Then Ann receives "E H ? bad-key"
      And Ann still works

      Examples:
        | name     | line         |
        | missing  | H            |
        | question | H ? worker-7 |

    @S-4.6-no-name @hello @must
    Scenario: A hello without a name is refused
      When Ann sends "H 1"
      Then Ann receives "E H 1 bad-request"
      And Ann still works

    @S-4.6-long-name @hello @must @without-secret
    Scenario: A name of 64 bytes is the longest
      When Ann sends "H 1 {x:64}"
      Then Ann receives the hello of this server, with the profiles it had before
      When Ann sends "H 1 {x:65}"
      Then Ann receives "E H 1 bad-request"

    @S-4.6-secret-not-asked-for @hello @must @without-secret
    Scenario: A server that needs no secret ignores one
      When Ann sends "H 1 worker-7 open-sesame"
      Then Ann receives the hello of this server, with the profiles it had before

    @S-4.6-no-hello @core @must @without-hello
    Scenario: A server without hello does not know the op
      When Ann sends "H 1 worker-7"
      Then Ann receives "E H 1 unknown-op"
      And Ann still works
