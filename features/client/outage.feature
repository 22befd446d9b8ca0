Feature: A client's locks and releases outlast an outage

  Rule: 13.4 Releases, keeps and cancels give every node its turn

    @C-13.4-turn-of-a-spare @core @must @timed
    Scenario: A release reaches a spare while the other nodes refuse
      Servers 1 and 2 are cut off from the majority, in which server 3 has taken over.
      Given 3 servers
      And server 3 answers each A with "M A KEY ADDR1"
      And servers 1 and 2 answer each R with "E R KEY no-active"
      And the client is connected to servers 1, 2 and 3
      And the client acquires 4 different keys, one after the other
      And Ann holds door
      When Ann releases the lock
      Then server 3 receives "R door *" within 1 s
      And Ann's release succeeds

    @C-13.4-turn-for-a-keep @keep @must @timed
    Scenario: A keep reaches a spare while the other nodes refuse
      Given 3 servers
      And server 3 answers each A with "M A KEY ADDR1"
      And servers 1 and 2 answer each K with "E K KEY no-active"
      And the client is connected to servers 1, 2 and 3
      And the client acquires 4 different keys, one after the other
      And Ann holds door
      When Ann keeps the lock with a lease of 20 s
      Then server 3 receives "K door * 20" within 1 s
      And Ann's keep succeeds

    @C-13.4-turn-for-a-cancel @resume @must @timed
    Scenario: A cancel reaches a spare while the other nodes refuse
      Given 3 servers
      And server 3 answers each A with "M A KEY ADDR1"
      And servers 1 and 2 answer each C with "E C KEY no-active"
      And the client is connected to servers 1, 2 and 3
      And the client acquires 4 different keys, one after the other
      And servers 1 and 2 leave each A unanswered
      When Ann acquires door
      Then one of the servers receives "A door 0 30 *"
      When Ann gives up
      Then server 3 receives "C door *" within 1 s

    @C-13.4-turn-of-a-dial @core @must @timed
    Scenario: A release dials an address that is down while the other nodes refuse
      The next reconnect is due only 3 s after the start.
      Given 3 servers
      And server 3 is down
      And servers 1 and 2 answer each R with "E R KEY no-active"
      And the client is given servers 1, 2 and 3
      And Ann holds door
      When 0.3 s pass
      And server 3 is up again
      And Ann releases the lock
      Then server 3 receives "R door *" within 1 s

  Rule: 13.12 A release is still owed after its 5 s

    @C-13.12-still-owed @core @must @timed
    Scenario Outline: The release is sent again when a server is back within the lease
      Given 1 server
      And the client is connected to server 1
      And Ann holds door
      When server 1 <fails>
      And Ann releases the lock
      Then Ann's release ends with undelivered
      When 0.5 s pass
      And server 1 <returns>
      Then server 1 receives "R door 101" anew, within 4 s

      Examples:
        | name      | fails                                   | returns       |
        | down      | goes down                               | is up again   |
        | no-active | answers each R with "E R KEY no-active" | serves each R |

  Rule: 13.18 A client checks its locks when a lost connection is back

    @C-13.18-checked @keep @must @timed
    Scenario: The holder learns that the server has restarted, and the check gains no time
      Given 1 server
      And server 1 answers each K with "E K KEY not-held"
      And the client is connected to server 1
      And Ann holds door with a lease of 20 s
      When server 1 resets its connections
      Then server 1 receives "K door 101 *" within 3.5 s
      And its lease is what is left of 20 s
      And Ann is told that the lock is lost, at once

    @C-13.18-changes-nothing @value @needs-keep @must
    Scenario Outline: With the profile value, the client checks a lock by asking who holds the key
      A keep that arrives late could shorten the lease of a process that the lock was passed on to. Ann has the token 101.
      Given 1 server
      And server 1 lists the profiles "keep,ping,hello,resume,share,value"
      And server 1 answers each W with "<answer>"
      And the client is connected to server 1
      When Ann <acquires>
      Then Ann has the lock with the token 101
      When server 1 resets its connections
      Then server 1 receives "W door"
      And Ann <result>
      And Ann counts on the lock for no more than 30 s
      And no server has received "K door * *"

      Examples:
        | name          | acquires      | answer           | result                        |
        | own-token     | acquires door | W KEY 101 600 1  | still holds the lock          |
        | free          | acquires door | E W KEY not-held | is told that the lock is lost |
        | greater-token | acquires door | W KEY 102 30 1   | is told that the lock is lost |
        | lower-token   | acquires door | W KEY 77 30 1    | is told that the lock is lost |

      @needs-share
      Examples:
        | name                     | acquires                  | answer         | result                        |
        | lower-token-of-several   | acquires door as one of 3 | W KEY 77 600 2 | still holds the lock          |
        | greater-token-of-several | acquires door as one of 3 | W KEY 102 30 2 | is told that the lock is lost |

  Rule: 13.1 The hello tells operators where to find the client

    @C-13.1-name @hello @should
    Scenario: The default name is program@host:pid
      Given 1 server
      And the client is connected to server 1
      Then server 1 receives "H 1 *"
      And its name is like program@host:pid
