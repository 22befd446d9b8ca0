Feature: A client follows redirects

  Rule: 13.8 M is followed to any valid address, listed or not

    @C-13.8-listed @core @must
    Scenario: A redirect to a listed address is followed at once
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2"
      And the client is connected to servers 1 and 2
      When the client acquires 2 different keys, one after the other
      Then server 2 has granted them all
      And that was not without a redirect

    @C-13.8-unlisted @core @must @timed
    Scenario: An address that was not listed gets one connection, and serves
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2"
      And the client is connected to server 1
      When the client acquires 6 different keys, one after the other
      Then server 2 has granted them all
      And server 2 has had at most 1 connection at all times
      And each connection to server 1 has received at most 1 A

    @C-13.8-unlisted-is-dropped @core @must
    Scenario: An unlisted address is dropped 30 s after it ceased to serve
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2"
      And the client is connected to server 1
      When the client acquires 2 different keys, one after the other
      Then server 2 has granted them all
      And server 2 has an open connection
      When server 1 serves each A
      And server 2 answers each A with "M A KEY ADDR1"
      And the client acquires 3 different keys, one after the other
      Then server 1 has granted them all
      And that was not without a redirect
      And the connection to server 2 is given up 30 s after its last M

    @C-13.8-try-and-no-limit @core @must @timed
    Scenario Outline: A redirect doesn't change "do not queue" and "no limit"
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2"
      And the client is connected to server 1
      When Ann <asks>
      Then server 1 receives "<line>"
      And server 2 receives "<line>" at once
      And Ann has the lock

      Examples:
        | name         | asks            | line         |
        | do-not-queue | tries door    | A door -1 30 |
        | no-limit     | acquires door | A door 0 30  |

    @C-13.8-same-nonce @resume @must
    Scenario: A redirected call has the same nonce
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2"
      And the client is connected to server 1
      When Ann acquires door
      Then server 1 receives "A door 0 30 *"
      And server 2 receives "A door 0 30 *"
      And its nonce is that of the A before

    @C-13.8-wait-left @core @must @timed
    Scenario: A redirected call sends what is left of its wait
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2" after 0.6 s
      And the client is connected to server 1
      When Ann acquires door with a wait of 3 s
      Then server 1 receives "A door 3 30"
      And server 2 receives "A door * 30"
      And its wait is what is left of 3 s

    @C-13.8-wait-over @core @must @timed
    Scenario: A redirect that comes when the wait is over is not followed
      No time is left, and a wait of 0 would mean no limit.
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2" after 0.6 s
      And the client is connected to server 1
      When Ann acquires door with a wait of 0.5 s
      Then Ann's acquire ends with timeout, within 0.7 s
      And no server has received "A door 0 30"

  Rule: 13.9 A redirect that the client doesn't follow counts as no-active

    @C-13.9-refused @core @must @timed
    Scenario Outline: A redirect that leads nowhere is not followed
      It is as good as "no active". Server 2 would be reached by the unspecified
      addresses.
      Given 2 servers
      And server 1 answers each A with "M A KEY <address>"
      And the client is connected to server 1
      When Ann acquires door with a wait of 0.5 s
      Then Ann's acquire ends with timeout or no_active, within 0.7 s
      And server 2 has had at most 0 connections at all times

      Examples:
        | name           | address       |
        | itself         | SELF          |
        | port-zero      | 127.0.0.1:0   |
        | unspecified-v4 | 0.0.0.0:PORT2 |
        | unspecified-v6 | [::]:PORT2    |

    @C-13.9-only-listed @core @should @timed
    Scenario: A client may follow only the addresses it was given
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2"
      And the client follows only listed addresses
      And the client is connected to server 1
      When Ann acquires door with a wait of 0.5 s
      Then Ann's acquire ends with timeout or no_active, within 0.7 s
      And server 2 has had at most 0 connections at all times

    @C-13.9-secret @secret @must
    Scenario: The secret is sent only to addresses the client was given
      Without TLS a redirect could lead anywhere.
      Given 2 servers
      And server 1 answers each A with "M A KEY ADDR2"
      And the client has the secret "open-sesame"
      And the client is connected to server 1
      When Ann acquires door
      Then server 2 receives "A door 0 30"
      And server 1 has received "open-sesame"
      And server 2 has not received "open-sesame"
