Feature: Several clients share a key

  An acquire may say how many clients can hold the key at the same time: 3 permits, or any
  number of readers. The server grants them in the order of the queue.

  Rule: 6.7 The first waiter is granted the key if it and all holders allow that many holders

    @S-6.7-permits @share @must
    Scenario: With two permits, a third client waits until one is released
      Given Ann sends "A crawl 0 5 /2"
      And Ann is granted crawl
      And Bob sends "A crawl 0 5 /2"
      And Bob is granted crawl
      When Cid sends "A crawl -1 5 /2"
      Then Cid receives "T crawl"
      When Cid sends "A crawl 0 5 /2"
      And Dan sends "A crawl -1 5 /2"
      Then Dan receives "T crawl"
      When Ann releases crawl
      Then Cid is granted crawl

    @S-6.7-one-for-one @share @must @timed
    Scenario: A released permit goes to one client only
      Given Ann sends "A crawl 0 5 /2"
      And Ann is granted crawl
      And Bob sends "A crawl 0 5 /2"
      And Bob is granted crawl
      And Cid sends "A crawl 0 5 /2"
      And 0.1 s pass
      And Dan sends "A crawl 0 5 /2"
      And 0.1 s pass
      When Ann releases crawl
      Then Cid is granted crawl
      And Dan receives nothing for 0.3 s
      When Bob releases crawl
      Then Dan is granted crawl

    @S-6.7-dead-holder @share @must
    Scenario: The permit of a client that died is free again when its lease ends
      Given Ann sends "A crawl 0 0.5 /2"
      And Ann is granted crawl
      And Bob sends "A crawl 0 5 /2"
      And Bob is granted crawl
      When Ann drops
      And Cid sends "A crawl 3 5 /2"
      Then Cid is granted crawl

    @S-6.7-writer-waits @share @must @timed
    Scenario: A writer waits for every reader
      Given Ann sends "A cache 0 5 /0"
      And Ann is granted cache
      And Bob sends "A cache 0 5 /0"
      And Bob is granted cache
      When Cid sends "A cache 0 5"
      And Ann releases cache
      Then Cid receives nothing for 0.3 s
      When Bob releases cache
      Then Cid is granted cache
      When Dan sends "A cache -1 5 /0"
      Then Dan receives "T cache"

    @S-6.7-nobody-overtakes @share @must @timed
    Scenario: A reader does not overtake a writer that waits
      Given Ann sends "A cache 0 5 /0"
      And Ann is granted cache
      And Bob sends "A cache 0 5"
      And 0.1 s pass
      When Cid sends "A cache -1 5 /0"
      Then Cid receives "T cache"
      When Cid sends "A cache 0 5 /0"
      Then Cid receives nothing for 0.3 s
      When Ann releases cache
      Then Bob is granted cache
      And Cid has received nothing
      When Bob releases cache
      Then Cid is granted cache

    @S-6.7-readers-together @share @must
    Scenario: Readers that wait for a writer are granted together
      Given Ann holds cache
      And Bob sends "A cache 0 5 /0"
      And Cid sends "A cache 0 5 /0"
      And Dan sends "A cache 0 5 /0"
      And 0.1 s pass
      When Ann releases cache
      Then Bob is granted cache
      And Cid is granted cache
      And Dan is granted cache

    @S-6.7-writer-gives-up @share @must
    Scenario: When a writer gives up, the readers behind it are granted
      Given Ann sends "A cache 0 5 /0"
      And Ann is granted cache
      And Bob sends "A cache 0.5 5"
      And 0.1 s pass
      And Cid sends "A cache 0 5 /0"
      Then Bob receives "T cache"
      And Cid is granted cache

    @S-6.7-smallest-number @share @must
    Scenario Outline: The smallest share counts, whether a holder or a waiter gave it
      Given Ann sends "A crawl 0 5 /<first>"
      And Ann is granted crawl
      And Bob sends "A crawl 0 5 /<second>"
      And Bob is granted crawl
      When Cid sends "A crawl -1 5 /<last>"
      Then Cid receives "T crawl"

      Examples:
        | name         | first | second | last |
        | holder       | 2     | 3      | 9    |
        | later-holder | 9     | 2      | 9    |
        | client       | 9     | 3      | 2    |

    @S-6.7-own-grant @share @must
    Scenario: Each holder releases its own grant
      Given Ann sends "A crawl 0 5 /2"
      And Ann is granted crawl
      And Bob sends "A crawl 0 5 /2"
      And Bob is granted crawl
      And the token of Bob for crawl is greater than that of Ann for crawl
      When Ann releases crawl
      And Ann sends "R crawl {Ann:crawl}"
      Then Ann receives "E R crawl not-held"
      When Bob sends "R crawl {Bob:crawl}"
      Then Bob receives "R crawl {Bob:crawl}"
      And crawl is free

    @S-6.7-no-shares @core @must @without-share
    Scenario: A server without shares refuses one as an extra field
      When Ann sends "A door -1 5 /2"
      Then Ann receives "E A door bad-request"
      And door is free
