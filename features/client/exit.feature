Feature: A client's lifeline closes in order only when its process ends
  A lifeline is a connection on which the client has sent X. A server takes its orderly close
  as proof that the process has ended, and frees the client's keys.

  Background:
    Given 1 server
    And each server lists the profiles "keep,ping,hello,resume,share,value,exit"

  Rule: 13.29 A client with free_after_exit keeps a lifeline

    @C-13.29-killed @exit @must @timed
    Scenario: The lifeline of a killed holder closes in order
      Given the client frees its keys 2 s after its exit
      And the client is connected to server 1
      And Ann holds door
      And the client has a lifeline
      When the program is killed
      Then the lifeline closes in order
      And each nonce begins with the tie of the lifeline

    @C-13.29-only-if-asked @exit @must
    Scenario: Without the option there is no lifeline
      Given the client is connected to server 1
      When Ann holds door
      Then no server has received "X * * *"

  Rule: 13.29 One match of the ports is no proof of a direct connection

    Background:
      Given the client frees its keys 0 s after its exit
      And server 1 answers each X with "X KEY indirect"

    @C-13.29-probe @exit @must
    Scenario: A probe comes before the lifeline, so one match by chance ties no key
      Given server 1 answers the next 1 X with "X KEY direct" after 0.3 s
      And the client is connected to server 1
      And Ann holds door
      Then server 1 receives "X * * *"
      And no nonce begins with its tie
      And that connection is given up with a reset
      And another connection receives "X * * *"
      And the first X was answered before that
      And each nonce begins with the tie of the lifeline
      And no server receives "X * * *" for 1 s

    @C-13.29-indirect @exit @must
    Scenario Outline: After indirect the client does not try the address again, not even after a reconnect
      Given server 1 answers the next 1 X with "X KEY <first answer>"
      And the client is connected to server 1
      And the client has been told that a connection is indirect
      When server 1 resets its connections
      And Ann holds door
      Then no server receives "X * * *" for 3.5 s
      And server 1 has received exactly <requests> X

      Examples:
        | name     | first answer | requests |
        | probe    | indirect     | 1        |
        | lifeline | direct       | 2        |

  Rule: 13.29 A living client ends a lifeline only by a reset

    Background:
      Given the client frees its keys 0 s after its exit
      And the client is connected to server 1
      And the client has a lifeline

    @C-13.29-closed @exit @must @timed
    Scenario: A client that is closed resets its lifeline
      When the client is closed
      Then the lifeline is reset

    @C-13.29-end-of-input @exit @must @timed
    Scenario: A lifeline that the server ends is reset, and replaced
      When the server ends its half of the lifeline
      Then the lifeline is reset
      And the client has a lifeline

  Rule: 13.29 A detached lock outlives the process

    Background:
      Given the client frees its keys 0 s after its exit
      And the client is connected to server 1
      And Ann holds door
      And the client has a lifeline

    @C-13.29-detach-and-exit @exit @must @timed
    Scenario: An exit proves nothing while an untie is owed
      Given server 1 goes silent
      When Ann detaches the lock, and the program exits at once
      Then the lifeline is reset

    @C-13.29-untie @exit @must @timed
    Scenario: A refused untie is sent again, and then the lifeline is restored
      Given server 1 answers the next 1 U with "E U KEY no-active"
      When Ann detaches the lock
      Then server 1 receives "U door 101"
      And server 1 receives "U door 101"
      And the client has a lifeline
      When the program is killed
      Then the lifeline closes in order

  Rule: 13.31 A closed client's key passes on when its work or its process has ended

    Background:
      Given the client frees its keys 0 s after its exit
      And the client is connected to server 1
      And Ann holds door
      And the client has a lifeline

    @C-13.31-exit @exit @must @timed
    Scenario: Closing releases nothing, and leaves the lifeline for the end of the process
      When the client is closed
      And 0.5 s pass
      And the program is killed
      Then the lifeline closes in order
      And server 1 has received exactly 0 R

    @C-13.31-release @exit @must @timed
    Scenario: A release after the closing is sent, and then the lifeline is reset
      When the client is closed
      And Ann releases the lock
      Then the lifeline is reset
      And server 1 has received exactly 1 R
