Feature: A client sends values, follows a key's holder, takes several keys, and runs a job once
  By default a server says that the key is free, and accepts each F.

  Background:
    Given 2 servers
    And each server lists the profiles "keep,ping,hello,resume,share,value"

  Rule: 2.9 A value is any 1 to 255 bytes

    @C-2.9-field @value @must
    Scenario Outline: The value is the last field of the acquire, escaped
      Given the client is connected to servers 1 and 2
      When Ann acquires door with the value <value>
      Then one of the servers receives "A door 0 30 <field>"
      And Ann has the lock

      Examples:
        | name    | value          | field          |
        | plain   | "10.0.0.7:80é" | =10.0.0.7:80é  |
        | escaped | "a b\x0a~\x7f" | =a~`b~J~>~?    |

    @C-2.9-sent-again @value @must
    Scenario: An acquire that moves to another server still has its value
      Given the client is connected to servers 1 and 2
      And the first server to receive an A answers "E A KEY no-active"
      When Ann acquires door with the value "here"
      Then one of the servers receives "A door 0 30 =here"
      And another server receives "A door 0 30 =here"

  Rule: 13.15 The client refuses a value that the wire can't carry

    @C-13.15-value @value @must
    Scenario: A value of 256 bytes is refused before anything is sent
      Given the client is connected to servers 1 and 2
      When Ann acquires door with the value 256 times "v"
      Then Ann's acquire ends with bad_argument "no"
      And no server has received a line besides H and P

  Rule: 13.20 A client asks for the holder, and watches it

    @C-13.20-unsupported @value @must
    Scenario: Without a server that lists the profile, a call fails and takes nothing
      Given each server lists the profiles "keep,ping,hello,resume,share"
      And the client is connected to servers 1 and 2
      When Ann acquires door with the value "here"
      And Bob asks who holds door
      Then Ann's acquire ends with unsupported "no"
      And Bob's question ends with unsupported
      And no server has received a line besides H and P

    @C-13.20-holder @value @must
    Scenario Outline: The caller is told the holder with its value
      Given each server answers each W with "<answer>"
      And the client is connected to servers 1 and 2
      When Ann asks who holds door
      Then Ann is told of <told>

      Examples:
        | name     | answer                       | told                      |
        | free     | E W KEY not-held             | nobody                    |
        | no-value | W KEY 77 12.5 3 later        | 77 of 3                   |
        | value    | W KEY 77 12.5 1 =a~`b~> more | 77 of 1 with "a b~"       |

    @C-13.20-redirected @value @must
    Scenario: The question is redirected like an acquire
      Given server 1 answers each W with "M W KEY ADDR2"
      And server 2 answers each W with "W KEY 77 30 1"
      And the client is connected to server 1
      When Ann asks who holds door
      Then Ann is told of 77 of 1

    @C-13.20-watch @value @must
    Scenario: A watch tells the present holder, and then each change once
      Given each server leaves each W unanswered
      And the client is connected to servers 1 and 2
      When Ann watches door for 3 holders
      And the W of "door" is answered "E W door not-held"
      Then one of the servers receives "W door 0 30"
      When the W of "door" is answered "W door 77 30 1 =one"
      Then one of the servers receives "W door 77 30"
      When the W of "door" is answered "W door 77 10 1 =one"
      And the W of "door" is answered "W door 78 30 1 =two"
      Then Ann is told of nobody, 77 of 1 with "one", 78 of 1 with "two"

    @C-13.20-watch-outage @value @must
    Scenario: A watch goes on after all servers were down
      Given each server leaves each W unanswered
      And the client is connected to servers 1 and 2
      When Ann watches door for 2 holders
      And the W of "door" is answered "W door 77 30 1"
      Then one of the servers receives "W door 77 30"
      When servers 1 and 2 go down
      And 1 s passes
      And server 2 is up again
      And the W of "door" is answered "W door 78 30 1"
      Then Ann is told of 77 of 1, 78 of 1

  Rule: 13.21 Several keys are acquired in one order, all or none
    A client may first try all keys at once. Where the servers refuse each try, the steps pass over these.

    @C-13.21-one-write @value @should
    Scenario: Free keys take one round trip
      Given each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires the keys "gate door"
      Then one of the servers receives "A door -1 30"
      And the same connection receives "A gate -1 30"

    @C-13.21-nothing-later @value @must
    Scenario: While the call waits for a key, it holds none that comes after it
      Given another client holds door
      And the client is connected to servers 1 and 2
      When Ann acquires the keys "door gate"
      Then one of the servers receives "A door 0 30"
      And the client holds no key
      When the A of "door" is answered "A door 77 30"
      Then Ann's acquire succeeds

    @C-13.21-order @value @must
    Scenario: Keys that are taken go out one after the other, ascending by their bytes, each once
      In UTF-16 the last two have the opposite order.
      Given each server answers each A with "A KEY NEW LEASE" after 0.1 s
      And each server refuses each try
      And the client is connected to servers 1 and 2
      When Ann acquires the keys "😀 b ﬀ a B b"
      Then Ann's acquire succeeds
      And the keys were acquired one after the other: "B a b ﬀ 😀"
      When Ann releases the lock
      Then Ann's release succeeds
      And one of the servers receives "R B 101"
      And one of the servers receives "R 😀 105"

    @C-13.21-one-wait @value @must @timed
    Scenario: The wait is for all keys, and if it ends the others are released
      Given each server leaves each A unanswered
      And each server refuses each try
      And the client is connected to servers 1 and 2
      When Ann acquires the keys "door gate" with a wait of 9 s
      Then one of the servers receives "A door * 30"
      When 0.8 s pass
      And the A of "door" is answered "A door 77 30"
      Then one of the servers receives "A gate * 30"
      And its wait is what is left of 9 s
      When the A of "gate" is answered "T gate"
      Then one of the servers receives "R door 77"
      And Ann's acquire ends with timeout

    @C-13.21-renewed @value @must
    Scenario: A key is renewed while the call waits for the next, and its loss ends the call
      Given each server leaves each A unanswered
      And each server answers each K with "E K KEY not-held"
      And each server refuses each try
      And the client is connected to servers 1 and 2
      When Ann acquires the keys "door gate" with a lease of 6 s
      And the A of "door" is answered "A door 77 6"
      Then one of the servers receives "K door 77 *"
      And Ann's acquire ends with not_held

  Rule: 13.23 Once decides by the record

    @C-13.23-ran @value @must
    Scenario: A job that succeeds leaves a record until the end of its period
      Given the client is connected to servers 1 and 2
      When Ann runs door once per 60 s
      Then one of the servers receives "F door 101 * *"
      And it is the record of a period of 60 s
      And Ann is told of ran
      When the client is closed
      Then no server has received a line besides H, P, W, A and F

    @C-13.23-failed @value @must
    Scenario: A job that fails leaves no record
      Given the client is connected to servers 1 and 2
      When Ann runs door once per 60 s, and the job fails
      Then one of the servers receives "R door 101"
      And Ann's job ends with other
      And no server has received "F door * * *"

    @C-13.23-skipped @value @must
    Scenario: The record of this period skips the job, and says who ran it
      Given each server answers each W with "W KEY 77 30 1 =once~`until=2099-01-01T00:00:00.000Z~`at=2098-12-31T23:59:30.000Z~`by=backup@host:17~`more=1"
      And the client is connected to servers 1 and 2
      When Ann runs door once per 60 s
      Then Ann is told of skipped by backup@host:17
      And no server has received "A door * *"

    @C-13.23-earlier-record @value @must
    Scenario: The record of an earlier period is released, however long its lease still is
      An outage has extended it.
      Given the first server to receive a W answers "W KEY 77 3000 1 =once~`until=1999-01-02T00:00:00.000Z~`at=1999-01-01T00:00:00.000Z~`by=backup@host:17"
      And the client is connected to servers 1 and 2
      When Ann runs door once per 60 s
      Then one of the servers receives "R door 77"
      And Ann is told of ran

    @C-13.23-sleeps @value @must
    Scenario: The record of an earlier period is not released before that period has ended
      A machine whose clock is behind would find no record, and run the job of that period again.
      Given the client is connected to servers 1 and 2
      And door has a record with the token 77, whose period ends in 1.5 s
      When Ann runs door once per 60 s, with a wait of 5 s
      Then one of the servers receives "R door 77"
      And the period of that record had ended by then
      And Ann is told of ran

    @C-13.23-anew @value @must @wall-clock
    Scenario: An aligned period is computed anew when the key is granted
      The key may have come free because the record of a machine whose clock is ahead has ended early.
      So a job that starts in the last 5 s of a minute is the job of the next minute.
      Given the client is connected to servers 1 and 2
      And 7 s are left of a minute
      And no server grants a key until 4.5 s are left of that minute
      When Ann runs door once per minute
      Then the client asks for door while more than 5 s are left of that minute
      And one of the servers receives "F door * * *"
      And it is the record of the next minute
      And Ann is told of ran

    @C-13.23-busy @value @must
    Scenario: A holder without a record is not reported as a job that has run
      Given each server answers each W with "W KEY 77 30 1"
      And each server answers each A with "T KEY" after 0.1 s
      And the client is connected to servers 1 and 2
      When Ann runs door once per 60 s
      Then Ann is told of busy

    @C-13.23-no-server @value @must
    Scenario: Without a server, the job is neither skipped nor busy
      Given the client is connected to servers 1 and 2
      When servers 1 and 2 go down
      And Ann runs door once per 60 s
      Then Ann's job ends with no_connection

    @C-13.23-sent-again @value @must
    Scenario: The record is sent again, and no release follows even if it is refused
      The first copy may have made the record, which a release would remove.
      Given each server answers each F with "E F KEY frobnicated"
      And the first server to receive an F resets the connection
      And the client is connected to servers 1 and 2
      When Ann runs door once per 60 s
      Then one of the servers receives "F door 101 * *"
      And another connection receives "F door 101 * *"
      And no server receives "R door *" for 1 s

    @C-13.23-until-the-lease-ends @value @should @timed
    Scenario: The record is sent for as long as the lock is held, whatever the time for retries
      Given each server answers each F with "E F KEY no-active"
      And the client may retry for 1 s
      And the client is connected to servers 1 and 2
      When Ann runs door once per 60 s
      And 6 s pass
      And each server serves each F
      Then Ann is told of ran

    @C-13.23-short-record @value @should
    Scenario: A record that ends long before its period is reported, and not released
      Given each server answers each F with "F KEY 101 20"
      And the client is connected to servers 1 and 2
      When Ann runs door once per 60 s
      Then Ann's job ends with unsupported
      And no server receives "R door *" for 0.3 s

    @C-13.23-maximum @value @must
    Scenario: The longest lease is checked as a reader, on a key with the job's prefix
      Given the client is connected to servers 1 and 2
      When Ann runs door once per 3600 s
      Then one of the servers receives "A door#max * * /0"
      And one of the servers receives "R door#max 102"
      And Ann is told of ran

    @C-13.23-old-servers @value @must
    Scenario: Without the profile, the key is kept for the rest of the period
      Given each server lists the profiles "keep,ping,hello,resume,share"
      And the client is connected to servers 1 and 2
      When Ann runs door once per 60 s
      Then Ann is told of ran
      And one of the servers receives "K door 101 *"
      And no server has received "R door *"
