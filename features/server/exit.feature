Feature: A dead holder's keys pass on, and a living holder keeps them
  A lifeline is a connection of its own, on which a client has sent X with its address and its tie.
  {tie:Ann} stands for Ann's tie. A nonce that begins with it ties an acquire to her lifeline.

  Rule: 4.10 The orderly close of a lifeline frees what is tied to it

    @S-4.10-delay @exit @must @timed
    Scenario: The key passes on after the delay
      Given Ann has a lifeline with a delay of 0.5 s
      And Ann holds door under the nonce {tie:Ann}1
      And Bob waits for door
      When the lifeline of Ann closes in order
      Then Bob is granted door 0.5 s after that

    @S-4.10-never-longer @exit @must @timed
    Scenario: The delay makes no lease longer
      Given Ann has a lifeline with a delay of 4 s
      And Ann holds door with a lease of 1 s under the nonce {tie:Ann}1
      And Bob waits for door
      When the lifeline of Ann closes in order
      Then Bob is granted door when the lease of Ann ends

    @S-4.10-waiter @exit @must
    Scenario: A tied acquire that waits is cancelled
      Given Ann has a lifeline with a delay of 0 s
      And Bob holds door
      And Ann waits for door under the nonce {tie:Ann}1
      When the lifeline of Ann closes in order
      Then Ann receives "T door"

    @S-4.10-other-tie @exit @must
    Scenario: The grant of another tie stays
      Given Ann has a lifeline with a delay of 0 s
      And Bob holds door under the nonce {tie:Bob}1
      When the lifeline of Ann closes in order
      Then door is held

    @S-4.10-record @exit @must @needs-records
    Scenario: A record outlives its client's process
      Given Ann has a lifeline with a delay of 0 s
      And Ann holds door under the nonce {tie:Ann}1
      And Ann sends "F door {Ann:door} 5 =done"
      And Ann receives "F door {Ann:door} 5"
      When the lifeline of Ann closes in order
      Then door is held

  Rule: 4.10 Nothing else is proof of death

    @S-4.10-reset @exit @must
    Scenario: The reset of a lifeline frees nothing
      Given Ann has a lifeline with a delay of 0 s
      And Ann holds door under the nonce {tie:Ann}1
      When the lifeline of Ann is reset
      And Ann drops
      Then door is held

    @S-4.10-indirect @exit @must
    Scenario: A connection through a proxy is no lifeline
      Given Ann states another port for a lifeline, and is told that it is indirect
      And Ann holds door under the nonce {tie:Ann}1
      When the lifeline of Ann closes in order
      Then door is held

    @S-4.10-refusal-stays @exit @should
    Scenario: A tie whose port has differed once is not accepted later
      Behind a proxy that keeps only the address, a client that tries often enough finds equal ports by chance.
      Given Ann states another port for a lifeline, and is told that it is indirect
      Then Ann states the right port on a new connection, and is told that it is indirect

  Rule: 4.11 An untied grant outlives its client's process

    Background:
      Given Ann has a lifeline with a delay of 0 s
      And Ann holds door under the nonce {tie:Ann}1

    @S-4.11-untie @exit @must
    Scenario: U unties a grant
      When Ann sends "U door {Ann:door}"
      Then Ann receives "U door {Ann:door}"
      When the lifeline of Ann closes in order
      Then door is held

    @S-4.11-wrong-token @exit @must
    Scenario: U needs the grant's token
      When Ann sends "U door {Ann^0:door}"
      Then Ann receives "E U door not-held"
