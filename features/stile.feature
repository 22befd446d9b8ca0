@basic @must
Feature: Stile grants a lock to one program at a time
  Ann, Bob and Cid are programs that must not do the same work at the same time,
  so each of them acquires the lock first. Three servers look after it: server
  one is active, servers two and three are its standbys.

  Background:
    Given servers one, two and three run, and server one is active

  Rule: The lock is granted in the order of the requests

    @B-6.2-first-come
    Scenario: The program that waited longest is next
      Given Ann holds the lock
      And Bob waits for the lock
      And Cid waits for the lock
      When Ann releases the lock
      Then Bob holds the lock
      And Cid still waits
      When Bob releases the lock
      Then Cid holds the lock

    @B-6.3-timeout
    Scenario: A wait ends on time and leaves nothing behind
      Given Ann holds the lock
      When Bob waits for the lock for up to 1 second
      Then Bob's wait ends after 1 second, without the lock
      When Ann releases the lock
      Then the lock is free

    @B-7.2-lease
    Scenario: A program that crashes loses the lock when its lease ends
      Given Ann holds the lock with a lease of 1 second
      And Bob waits for the lock
      When Ann crashes
      Then Bob holds the lock as soon as Ann's lease ends

  Rule: A program that has lost the lock can do no harm

    @B-8.1-tokens-rise
    Scenario: Each grant has a number, the token, which only rises
      When Ann, Bob and Cid hold the lock one after the other
      Then Bob's token is greater than Ann's
      And Cid's token is greater than Bob's

    @B-8.3-stale-write
    Scenario: A write with an old token is refused
      Given Ann holds the lock with a lease of 1 second
      And Bob waits for the lock
      When Ann is paused until Bob holds the lock
      And Bob writes "new" to the file
      And Ann writes "old" to the file
      Then Ann's write is refused
      And the file says "new"

  Rule: A client finds the active server

    @B-12.2-redirect
    Scenario: A standby redirects a client to the active server
      Given Ann knows only server two
      Then Ann can acquire the lock

    @B-13.2-reconnect
    Scenario: A client reconnects 3 seconds after its connection was lost
      Given Ann knows only server one
      And Ann holds the lock
      When server one crashes and starts again
      Then Ann is connected to server one after 3 seconds

    @B-13.12-release-retry
    Scenario: A release that was not delivered is sent every 200 ms, for 5 seconds
      Given Ann knows only server one
      And Ann holds the lock
      When server one crashes
      And Ann releases the lock
      And server one starts again after 1 second
      Then the lock is free at once

  Rule: When the active server fails, the next one by priority takes over

    @B-12.1-failover
    Scenario: Server two takes over, the holder keeps the lock, and the waiter gets it next
      Given Ann holds the lock
      And Bob waits for the lock
      When server one crashes
      Then server two is active within 1 second
      And the lock is still held
      When Ann releases the lock
      Then Bob holds the lock

    @B-12.1-last-server
    Scenario: One server is enough
      Given server two has crashed
      When server one crashes
      Then server three is active within 1 second
      And Ann can acquire the lock

    @B-12.1-failback
    Scenario: Server one becomes active again when it is back
      Given server one has crashed, and server two is active
      And Ann holds the lock
      When server one starts again
      Then server one is active within 5 seconds
      And the lock is still held
      And Ann can release the lock

    @B-12.1-handoff
    Scenario: A server that is stopped hands off its role first, and no request fails
      Given Ann and Bob take turns with the lock, without a pause
      When server one is stopped
      Then server two is active within 1 second
      And no request of Ann's or Bob's has failed

    @B-8.1-failover
    Scenario: Tokens rise from one server to the next
      Given Ann holds the lock
      And Ann releases the lock
      When server one crashes
      Then Bob can acquire the lock
      And Bob's token is greater than Ann's
