Feature: A server says what it offers, and may ask for a secret

  Rule: 10.1 A server that lacks a profile does not know its ops

    @S-10.1-no-keep @core @must @without-keep
    Scenario: Without keep, K is unknown
      Given Ann holds door
      When Ann sends "K door {Ann:door} 5"
      Then Ann receives "E K door unknown-op"
      And Ann still works

    @S-10.1-no-ping @core @must @without-ping
    Scenario: Without ping, P is unknown
      When Ann sends "P word"
      Then Ann receives "E P word unknown-op"
      And Ann still works

    @S-10.1-no-cancel @core @must @without-resume
    Scenario: Without resume, C is unknown
      When Ann sends "C door n1"
      Then Ann receives "E C door unknown-op"
      And Ann still works

  Rule: 10.3 Another version is answered, and the connection stays

    @S-10.3-try-another @hello @must @without-secret
    Scenario: After an unsupported version, the client may try a supported one
      When Ann sends "H 9 worker-7"
      Then Ann receives "E H 9 version 1"
      When Ann sends "H 1 worker-7"
      Then Ann receives the hello of this server, with the profiles it had before

  Rule: 10.4 A server may ask for a secret

    @S-10.4-unauthorized @secret @must @needs-secret
    Scenario Outline: Without the secret nothing is done
      Given Ann holds door
      And Bob is a connection without a secret
      When Bob sends "<line>"
      Then Bob receives "<answer>"
      And door is held

      Examples:
        | name    | line              | answer                |
        | acquire | A door 0 5        | E A door unauthorized |
        | release | R door {Ann:door}   | E R door unauthorized |

    @S-10.4-unauthorized-keep @secret @must @needs-secret @needs-keep
    Scenario: Without the secret nothing is kept
      Given Ann holds door
      And Bob is a connection without a secret
      When Bob sends "K door {Ann:door} 5"
      Then Bob receives "E K door unauthorized"

    @S-10.4-unauthorized-cancel @secret @must @needs-secret @needs-resume
    Scenario: Without the secret nothing is cancelled
      Given Ann holds door under the nonce n1
      And Bob is a connection without a secret
      When Bob sends "C door n1"
      Then Bob receives "E C door unauthorized"
      And door is held

    @S-10.4-form-comes-first @secret @must @needs-secret
    Scenario: A malformed line is refused as such, also without the secret
      Given Ann is a connection without a secret
      When Ann sends "A door"
      Then Ann receives "E A door bad-request"
      When Ann sends "B door"
      Then Ann receives "E B door unknown-op"

    @S-10.4-accepted @secret @must @needs-secret
    Scenario: With the secret the connection is served
      Given Ann is a connection without a secret
      When Ann gives the secret
      Then Ann receives the hello of this server, with the profiles it had before
      And Ann still works

    @S-10.4-none-is-not-wrong @secret @must @needs-secret
    Scenario: A missing secret is refused, and does not count as a wrong one
      Given Ann is a connection without a secret
      When Ann gives no secret
      Then Ann receives "E H 1 unauthorized"
      When Ann gives no secret
      Then Ann receives "E H 1 unauthorized"
      When Ann gives no secret
      Then Ann receives "E H 1 unauthorized"
      When Ann gives no secret
      Then Ann receives "E H 1 unauthorized"
      When Ann gives the secret
      Then Ann receives the hello of this server, with the profiles it had before

    @S-10.4-third-wrong @secret @must @needs-secret
    Scenario: The third wrong secret is answered, then the connection is closed
      Given Ann is a connection without a secret
      When Ann gives a wrong secret
      Then Ann receives "E H 1 unauthorized"
      When Ann gives a wrong secret
      Then Ann receives "E H 1 unauthorized"
      When Ann gives a wrong secret
      Then Ann receives "E H 1 unauthorized"
      And Ann is closed

    @S-10.4-two-wrong @secret @must @needs-secret
    Scenario: After two wrong secrets the right one is accepted
      Given Ann is a connection without a secret
      When Ann gives a wrong secret
      Then Ann receives "E H 1 unauthorized"
      When Ann gives a wrong secret
      Then Ann receives "E H 1 unauthorized"
      When Ann gives the secret
      Then Ann receives the hello of this server, with the profiles it had before

    @S-10.4-stays-in-force @secret @must @needs-secret
    Scenario: A hello that fails leaves an earlier good one in force
      Given Ann holds door
      When Ann gives a wrong secret
      Then Ann receives "E H 1 unauthorized"
      And Ann still works
      When Ann sends "H 9"
      Then Ann receives "E H 9 version 1"
      And Ann still works

    @S-10.4-each-connection @secret @must @needs-secret
    Scenario: The secret counts for its own connection only
      Given Ann holds door
      And Bob is a connection without a secret
      When Bob sends "A window -1 5"
      Then Bob receives "E A window unauthorized"
