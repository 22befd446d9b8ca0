Feature: A client acquires permits and read locks

  Background:
    Given 2 servers

  Rule: 6.7 An acquire says how many clients may hold the key

    @C-6.7-field @share @must
    Scenario Outline: The number of holders is the last field of the acquire
      Given the client is connected to servers 1 and 2
      When Ann acquires door as <holder>
      Then one of the servers receives "A door 0 30 <field>"
      And Ann has the lock

      Examples:
        | name     | holder      | field |
        | permit   | one of 3    | /3    |
        | greatest | one of 9999 | /9999 |
        | reader   | a reader    | /0    |

    @C-6.7-one @share @must
    Scenario: One permit of one is a plain lock, which every server grants
      Given each server lists the profiles "keep,ping,hello,resume"
      And the client is connected to servers 1 and 2
      When Ann acquires door as one of 1
      Then one of the servers receives "A door 0 30"
      And Ann has the lock

    @C-6.7-sent-again @share @must
    Scenario: An acquire that moves to another server still asks for its share
      Given the client is connected to servers 1 and 2
      And the first server to receive an A answers "E A KEY no-active"
      When Ann acquires door as one of 3
      Then one of the servers receives "A door 0 30 /3"
      And one of the servers receives "A door 0 30 /3"
      And Ann has the lock

    @C-6.7-own-token @share @must
    Scenario: Two holders of one key each release their own grant
      Given each server leaves each A unanswered
      And the client is connected to servers 1 and 2
      When Ann acquires door as a reader
      And the A of "door" is answered "A door 71 30"
      Then Ann has the lock with the token 71
      When Bob acquires door as a reader
      And the A of "door" is answered "A door 72 30"
      Then Bob has the lock with the token 72
      When Ann releases the lock
      Then one of the servers receives "R door 71"
      And Ann's release succeeds
      And no server has received "R door 72"

  Rule: 10.2 A client sends a share only to a server that lists the profile

    @C-10.2-no-share @share @must
    Scenario: Without such a server the call fails, and takes no lock instead
      Given each server lists the profiles "keep,ping,hello,resume"
      And the client is connected to servers 1 and 2
      When Ann acquires door as one of 3
      Then Ann's acquire ends with unsupported "no"
      And no server has received a line besides H and P

  Rule: 13.15 The client refuses a number that the wire can't carry

    @C-13.15-share @share @must
    Scenario: More than 9,999 permits are refused before anything is sent
      Given the client is connected to servers 1 and 2
      When Ann acquires door as one of 10000
      Then Ann's acquire ends with bad_argument "no"
      And no server has received a line besides H and P
