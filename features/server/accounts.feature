Feature: An account is kept to its keys and its quotas

  Several teams share a server. The account of these scenarios may lock the keys that begin
  with conformance/account/, may ask who holds those that begin with conformance/watched/,
  and may hold 3 locks. All other connections may do everything.

  Rule: 10.5 An account may use only the keys with its prefixes

    @S-10.5-own-keys @accounts @must
    Scenario: An account takes its own key, which is the same key for everybody
      Given the keys begin with conformance/account/
      And Bob is a connection of the account
      When Bob holds door
      Then door is held
      When Bob releases door
      Then door is free

    @S-10.5-forbidden @accounts @must
    Scenario Outline: Another key is neither queued for nor released, even with its token
      Given Ann holds door
      And Bob is a connection of the account
      When Bob sends "<line>"
      Then Bob receives "<answer>"
      When Ann releases door
      Then door is free

      Examples:
        | name    | line              | answer             |
        | acquire | A door 0 5        | E A door forbidden |
        | release | R door {Ann:door} | E R door forbidden |

    @S-10.5-forbidden-keep @accounts @must @needs-keep
    Scenario: A token gives no right to change a lease
      Given Ann holds door
      And Bob is a connection of the account
      When Bob sends "K door {Ann:door} 0.001"
      Then Bob receives "E K door forbidden"
      When 0.1 s pass
      Then door is held

    @S-10.5-forbidden-nonce @accounts @must @needs-resume
    Scenario Outline: A nonce gives no right to a grant
      Given Ann holds door under the nonce n1
      And Bob is a connection of the account
      When Bob sends "<line>"
      Then Bob receives "<answer>"
      And door is held

      Examples:
        | name    | line          | answer             |
        | acquire | A door 0 5 n1 | E A door forbidden |
        | cancel  | C door n1     | E C door forbidden |

    @S-10.5-forbidden-value @accounts @must @needs-value
    Scenario Outline: The value of another key is neither told nor changed
      Given Ann sends "A door -1 5 =ann"
      And Ann is granted door
      And Bob is a connection of the account
      When Bob sends "<line>"
      Then Bob receives "<answer>"
      When Ann sends "W door"
      Then Ann receives "W door {Ann:door} LEASE 1 =ann"

      Examples:
        | name   | line                     | answer             |
        | who    | W door                   | E W door forbidden |
        | finish | F door {Ann:door} 5 =bob | E F door forbidden |

    @S-10.5-similar-prefix @accounts @must
    Scenario: The last byte of a prefix counts
      Given the keys begin with conformance/accounting/
      And Bob is a connection of the account
      When Bob sends "A door -1 5"
      Then Bob receives "E A door forbidden"
      And door is free

    @S-10.5-tells-nothing @accounts @must
    Scenario Outline: A refusal is the same for a held and a free key
      Given Ann holds door
      And Bob is a connection of the account
      Then Bob is refused in the same words for "<held>" and "<free>"

      Examples:
        | name    | held              | free              |
        | acquire | A door -1 5       | A gate -1 5       |
        | release | R door {Ann:door} | R gate {Ann:door} |

  Rule: 10.5 For further prefixes an account may only ask who holds a key

    @S-10.5-watch @accounts @must @needs-value
    Scenario: It learns the holder
      Given the keys begin with conformance/watched/
      And Ann sends "A door -1 5 =ann"
      And Ann is granted door
      And Bob is a connection of the account
      When Bob sends "W door"
      Then Bob receives "W door {Ann:door} LEASE 1 =ann"

    @S-10.5-watch-only @accounts @must
    Scenario Outline: It can't take or release such a key
      Given the keys begin with conformance/watched/
      And Ann holds door
      And Bob is a connection of the account
      When Bob sends "<line>"
      Then Bob receives "<answer>"
      And door is held

      Examples:
        | name    | line              | answer             |
        | acquire | A gate -1 5       | E A gate forbidden |
        | release | R door {Ann:door} | E R door forbidden |

  Rule: 10.5 A quota refuses new acquires only

    @S-10.5-over-quota @accounts @must @needs-keep @alone
    Scenario: At its quota an account gets no further lock, while renewals and releases go on
      Given the keys begin with conformance/account/
      And Bob is a connection of the account
      And Cid is a connection of the account
      And Bob holds door1
      And Bob holds door2
      And Cid holds door3
      When Cid sends "A gate -1 5"
      Then Cid receives "E A gate over-quota"
      And gate is free
      When Bob sends "K door1 {Bob:door1} 5"
      Then Bob has renewed door1 with a lease of 5 s
      When Bob releases door2
      Then Cid holds gate
