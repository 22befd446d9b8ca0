Feature: A client knows until when it holds a lock
  The client never says that a lock is held after its lease has ended on the server.

  Rule: 13.11 The client's end of a lease is never later than the server's

    @C-13.11-slow-grant @core @safe @must @timed
    Scenario: The lease of a delayed grant counts from when the acquire was sent
      The grant is made when the A is read, for 3 s. Its line takes 1.2 s to
      arrive. A client that counts from its arrival is 1.2 s late.
      Given 2 servers
      And each server speaks core only
      And each answer but that to a hello takes 1.2 s on its way
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 9 s and a lease of 3 s
      Then Ann has the lock
      And Ann's lock ends no later than 3 s after the A was read
      And Ann is told that the lock is lost, no later than 3 s after the A was read

    @C-13.11-margin @safe @must
    Scenario Outline: The client counts on only 99 % of a lease
      Its clock may be 1 % slower than the server's clock (7.4).
      Given 2 servers
      And the client is connected to servers 1 and 2
      When Ann <gets the lease>
      Then Ann counts on the lock for no more than 594 s

      @core
      Examples:
        | name  | gets the lease                   |
        | grant | holds door with a lease of 600 s |

      @keep
      Examples:
        | name | gets the lease                           |
        | keep | holds door, and has renewed it for 600 s |

    @C-13.11-lost @core @safe @must @timed
    Scenario: The user is told at once when a lease ends
      Given 2 servers
      And the client is connected to servers 1 and 2
      When Ann acquires door with a lease of 1 s
      Then Ann has the lock
      And Ann is told that the lock is lost, no later than 1 s after the A was read
      And Ann was not told so before 0.5 s after the A was read

    @C-13.11-after-a-wait @ping @must @timed
    Scenario: After a wait, a grant is counted from the last ping that was answered before it
      The client pings every second while it waits, so it knows the start of
      the lease to within about a second.
      Given 2 servers
      And each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door with a lease of 6 s
      And 2.6 s pass
      And the A of "door" is answered "A door 77 6"
      Then Ann has the lock
      And Ann's lock ends no later than 6 s after that answer
      And Ann's lock ends no sooner than 4.44 s after that answer

    @C-13.11-wait-without-pings @core @safe @must @timed
    Scenario: Without any answer in between, a grant is counted from its acquire
      The server is busy and answers no ping for 1.5 s; then it grants.
      Given 2 servers
      And each server speaks core only
      And each server leaves each A unanswered
      And each server leaves each P unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door with a lease of 4 s
      And 1.5 s pass
      And the A of "door" is answered "A door 77 4"
      Then Ann has the lock
      And Ann's lock ends no later than 4 s after the A was read

    @C-13.11-keep-first @keep @must @timed
    Scenario: With less than half of the lease left, the client renews it before it returns the lock
      Given 2 servers
      And each answer but that to a hello takes 1.2 s on its way
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 9 s and a lease of 2 s
      Then one of the servers receives "A door 9 2"
      And one of the servers receives "K door * *", no later than 2 s after the A was read
      And Ann has the lock
      And Ann's lock ends no later than 2 s after the K was read

    @C-13.11-asks-again @core @must @timed
    Scenario: Without keep, the client releases an expired grant and acquires again
      Given 2 servers
      And each server speaks core only
      And each answer but that to a hello takes 1.2 s on its way
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 9 s and a lease of 1 s
      Then one of the servers receives "A door 9 1"
      When 0.5 s pass
      And each answer but that to a hello takes 0 s on its way
      Then one of the servers receives "R door 101"
      And one of the servers receives "A door * 1"
      And Ann has the lock with another token than 101

    @C-13.11-nothing-left @core @must
    Scenario: The client doesn't return a grant with no lease left
      Such an answer was held back until its lease was over.
      Given 2 servers
      And each server speaks core only
      And the first server to receive an A answers "A KEY NEW 0"
      And the client is connected to servers 1 and 2
      When Ann acquires door
      Then one of the servers receives "A door 0 30"
      And one of the servers receives "A door 0 30"
      And Ann has the lock with another token than 101

    @C-13.11-keep-first-not-held @keep @needs-resume @must @timed
    Scenario: The client replaces an expired grant with a new acquire and a new nonce
      Given 2 servers
      And each server answers each K with "E K KEY not-held"
      And each answer but that to a hello takes 1.1 s on its way
      And the client is connected to servers 1 and 2
      When Ann acquires door with a wait of 9 s and a lease of 2 s
      Then one of the servers receives "A door 9 2 *"
      And one of the servers receives "K door * *", no later than 2 s after the A was read
      When each answer but that to a hello takes 0 s on its way
      Then one of the servers receives "A door * 2 *"
      And its nonce is not that of the A before
      And Ann has the lock with another token than 101

    @C-13.11-keep-counts-from-its-sending @keep @safe @must @timed
    Scenario: A renewed lease counts from when the keep was sent
      Given 2 servers
      And each server answers each K with "K KEY TOKEN LEASE" after 0.7 s
      And the client is connected to servers 1 and 2
      And Ann holds door with a lease of 10 s
      When Ann keeps the lock with a lease of 5 s
      Then Ann's keep succeeds
      And Ann's lock ends no later than 5 s after the K was read

    @C-13.11-keep-again @keep @must
    Scenario: A keep is sent again over another connection
      Given 2 servers
      And the client is connected to servers 1 and 2
      And the first server to receive a K resets the connection
      And Ann holds door with a lease of 10 s
      When Ann keeps the lock with a lease of 20 s
      Then one of the servers receives "K door 101 20"
      And another server receives "K door 101 20"
      And Ann's keep succeeds

    @C-13.11-keep-not-held @keep @safe @must @timed
    Scenario: not-held to a keep means that the lock is lost
      Given 2 servers
      And each server answers each K with "E K KEY not-held"
      And the client is connected to servers 1 and 2
      And Ann holds door with a lease of 10 s
      When Ann keeps the lock with a lease of 20 s
      Then Ann's keep ends with not_held
      And Ann is told that the lock is lost, at once

    @C-13.11-keep-too-late @keep @safe @must @timed
    Scenario: A lock stays lost if its renewal is confirmed too late, and the client does not release it
      The user's work may still be running.
      Given 2 servers
      And each server leaves each K unanswered
      And the client is connected to servers 1 and 2
      And Ann holds door with a lease of 1 s
      When Ann keeps the lock with a lease of 20 s
      Then one of the servers receives "K door 101 20"
      And Ann is told that the lock is lost, no later than 1 s after the A was read
      When 0.3 s pass
      And that request is answered "K door 101 20"
      Then the client does not release Ann's lock for 1 s
      And Ann does not hold the lock

    @C-13.11-only-the-user @keep @safe @must
    Scenario: The client does not release a lock whose renewal was refused
      After a soft break (7.6) the grant stays, so that nobody gets the key before the user's work has stopped.
      Given 2 servers
      And each server answers each K with "E K KEY not-held"
      And the client is connected to servers 1 and 2
      And Ann holds door
      When Ann keeps the lock with a lease of 30 s
      Then Ann's keep ends with not_held
      And the client does not release Ann's lock for 1 s

    @C-13.11-granted-lease @core @safe @must @timed
    Scenario: The lease that was granted counts, not the one that was asked for
      Given 2 servers
      And each server answers each A with "A KEY NEW 1"
      And the client is connected to servers 1 and 2
      When Ann acquires door with a lease of 20 s
      Then Ann has the lock
      And Ann is told that the lock is lost, no later than 1 s after the A was read

    @C-13.11-kept-lease @keep @safe @must @timed
    Scenario: The lease in the answer to a keep counts, not the one that was asked for
      Given 2 servers
      And each server answers each K with "K KEY TOKEN 1"
      And the client is connected to servers 1 and 2
      And Ann holds door with a lease of 10 s
      When Ann keeps the lock with a lease of 20 s
      Then Ann's keep succeeds
      And Ann's lock ends no later than 1 s after the K was read

    @C-13.11-other-connections @core @must @timed
    Scenario: An answer on another connection says nothing about a wait
      Given 2 servers
      And each server speaks core only
      And each server leaves each A unanswered
      And each server leaves each P unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door with a lease of 4 s
      And 1.2 s pass
      And Bob acquires gate with a lease of 4 s
      Then one of the servers receives "A gate 0 4"
      When the A of "gate" is answered "A gate 76 4"
      Then Bob has the lock
      When the A of "door" is answered "A door 77 4"
      Then Ann has the lock
      And Ann's lock ends no later than 4 s after the A was read

    @C-13.11-blocked @block @safe @needs-block @must
    Scenario: After a pause of the program the client says at once that a lease has ended
      The timer that declares the lock lost comes late, and the holder asks first.
      Given 2 servers
      And the client is connected to servers 1 and 2
      And Ann holds door with a lease of 1 s
      When the program of the client is blocked for 1.5 s
      Then Ann does not hold the lock

    @C-13.11-forgotten @forget @must
    Scenario: A lock that nobody can release any more is not renewed for ever
      Given 2 servers
      And the client is connected to servers 1 and 2
      And Ann holds door with a lease of 6 s that the client renews
      Then one of the servers receives "K door * *"
      When Ann forgets the lock
      And 3 s pass
      Then no server receives "K door * *" for 4 s

  Rule: 13.11 A keep can shorten a lease, and a server may read it late

    Background:
      Given 2 servers

    @C-13.11-shorter-keep @keep @safe @must @timed
    Scenario: A shorter keep lowers the count when it is sent
      The server may have shortened the lease, although its answer does not arrive.
      Given each server leaves each K unanswered
      And the client is connected to servers 1 and 2
      And Ann holds door with a lease of 30 s
      When Ann keeps the lock with a lease of 1 s
      Then one of the servers receives "K door 101 1"
      And Ann is told that the lock is lost, no later than 1 s after the K was read

    @C-13.11-unanswered-keep @keep @needs-ping @must
    Scenario Outline: A keep that got no answer caps all later counts
      The first copy of the keep for 20 s may still reach the active node after the keep for 600 s.
      Given the client is connected to servers 1 and 2
      And the first server to receive a K <fails>
      And Ann holds door with a lease of 30 s
      When Ann keeps the lock with a lease of 20 s
      Then Ann's keep succeeds
      When Ann keeps the lock with a lease of 600 s
      Then Ann's keep succeeds
      And Ann counts on the lock for no more than 20 s

      Examples:
        | name   | fails                 |
        | lost   | resets the connection |
        | silent | goes silent           |

    @C-13.11-unanswered-first-keep @keep @needs-resume @must @timed
    Scenario: A keep that was lost before the lock was handed out caps all later counts, too
      The grant is slow, so the client renews it first, and that keep is lost. The client may send the keep again,
      or ask again with its nonce. It may also give the grant back and take a new one, which has no cap.
      Given each server answers each A that repeats the first nonce with "A KEY 77 LEASE"
      And the first server to receive an A leaves it unanswered
      And the first server to receive a K resets the connection
      And the client is connected to servers 1 and 2
      When Ann acquires door with a lease of 1.5 s
      Then one of the servers receives "A door 0 1.5 *"
      When 0.8 s pass
      And that request is answered "A door 77 1.5"
      Then one of the servers receives "K door 77 *"
      And Ann has the lock
      When Ann keeps the lock with a lease of 600 s
      Then Ann's keep succeeds
      And Ann counts on the lock for no more than 1.5 s, if its token is 77

    @C-13.11-earlier-keep @keep @needs-ping @must @timed
    Scenario: A late answer to an earlier keep does not set the count
      The keep for 600 s succeeds at the other server. The answer to its first copy arrives after a shorter keep.
      Given the client is connected to servers 1 and 2
      And the first server to receive a K goes silent
      And Ann holds door with a lease of 30 s
      When Ann keeps the lock with a lease of 600 s
      Then one of the servers receives "K door 101 600"
      And Ann's keep succeeds
      When Ann keeps the lock with a lease of 20 s
      Then Ann's keep succeeds
      When that request is answered "K door 101 600"
      Then Ann still holds the lock
      And Ann counts on the lock for no more than 20 s
