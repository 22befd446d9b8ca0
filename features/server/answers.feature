Feature: Each request has one answer, in order

  A client matches an answer to its request by op, key and order, so the server must get
  all three right.

  Rule: 3.1 Every request gets exactly one answer

    @S-3.1-one-each @core @must
    Scenario: The server sends one answer per request, and nothing else
      When Ann sends in one piece:
        """
        A door -1 5
        A door -1 5
        R door 1
        B door
        A door soon 5
        A
        R door
        A window -1 5
        """
      Then Ann receives 8 answers and nothing more for 1 s

    @S-3.1-nothing-unsolicited @core @must
    Scenario: The server sends nothing when a lease ends
      When Ann holds door with a lease of 0.3 s
      Then Ann receives nothing for 1 s

  Rule: 3.2 An answer names the op and the key of its request

    @S-3.2-echo @core @must
    Scenario: Answers of each kind name their request
      When Ann sends "A door -1 5"
      Then Ann receives "A door TOKEN 5"
      When Ann sends "A door -1 4"
      Then Ann receives "T door"
      When Ann sends "R door 1"
      Then Ann receives "E R door not-held"
      When Ann sends "R door {Ann:door}"
      Then Ann receives "R door {Ann:door}"

    @S-3.2-release-echo @core @must
    Scenario: Two releases on one connection are told apart by their keys
      Given Ann holds door
      And Ann holds window
      When Ann sends in one piece:
        """
        R window {Ann:window}
        R door {Ann:door}
        """
      Then Ann receives "R door {Ann:door}"
      And Ann receives "R window {Ann:window}"

  Rule: 3.3 For one op and key on one connection, answers come in the order of the requests

    @S-3.3-held-back @core @must @timed
    Scenario: An answer waits for an older one, but its request ends on time
      Bob's second acquire times out after 0.3 s and leaves the queue. Its answer is held
      back until the first acquire is answered.
      Given Ann holds door
      And Bob waits for door
      And Bob waits for door for at most 0.3 s
      And Cid waits for door
      Then Bob receives nothing for 1 s
      When Ann releases door
      Then Bob receives these lines, one after the other:
        """
        A door TOKEN 5
        T door
        """
      When Bob releases door
      Then Cid is granted door within 100 ms

    @S-3.3-refusals-in-turn @core @must @timed
    Scenario: A refusal takes its turn, too
      Given Ann holds door
      And Bob waits for door
      When Bob sends "A door soon 5"
      Then Bob receives nothing for 1 s
      When Ann releases door
      Then Bob receives these lines, one after the other:
        """
        A door TOKEN 5
        E A door bad-request
        """

    @S-3.3-do-not-queue-in-turn @core @must @timed
    Scenario: The T of an acquire that does not queue takes its turn, too
      Given Ann holds door
      And Bob waits for door
      When Bob sends "A door -1 5"
      Then Bob receives nothing for 1 s
      When Ann releases door
      Then Bob receives these lines, one after the other:
        """
        A door TOKEN 5
        T door
        """

    @S-3.3-other-keys-pass @core @must @timed
    Scenario: Answers for other keys and ops do not wait
      Given Ann holds door
      And Bob waits for door
      When Bob sends "A window -1 5"
      Then Bob is granted window at once
      When Bob sends "R door 1"
      Then Bob receives "E R door not-held" at once

    @S-3.3-told-late @resume @must @timed
    Scenario: A delayed answer carries the lease that is left when it is sent
      Bob repeats Ann's granted acquire, behind his own request for the same key. His own
      request is granted when Ann's lease ends. Only then may the other answer follow, and
      its grant has expired.
      Given Ann holds door with a lease of 2 s under the nonce n1
      And Bob waits for door
      And Bob waits for door under the nonce n1
      Then Bob receives these lines, one after the other:
        """
        A door TOKEN 5
        A door {Ann:door} 0
        """
      When Cid sends "R door {Ann:door}"
      Then Cid receives "E R door not-held"

    @S-3.3-released-meanwhile @resume @must @timed
    Scenario: A grant that ends before its answer is sent has a lease of 0
      Bob's second acquire repeats Ann's. Cid releases that grant while the answer to Bob
      waits for its turn.
      Given Ann holds door under the nonce n1
      And Bob waits for door
      And Bob waits for door under the nonce n1
      When Cid sends "R door {Ann:door}"
      Then Cid receives "R door {Ann:door}"
      And Bob receives these lines, one after the other:
        """
        A door TOKEN 5
        A door {Ann:door} 0
        """
      When Cid sends "R door {Ann:door}"
      Then Cid receives "E R door not-held"

    @S-3.3-superseded-in-turn @resume @must @timed
    Scenario: The error superseded waits for older answers
      Given Ann holds door
      And Bob waits for door
      And Bob waits for door under the nonce n1
      When Cid waits for door under the nonce n1
      Then Bob receives nothing for 0.5 s
      When Ann releases door
      Then Bob receives these lines, one after the other:
        """
        A door TOKEN 5
        E A door superseded
        """

    @S-3.3-spent-in-turn @resume @must @timed
    Scenario: The error spent waits for older answers
      Given Ann holds door
      And Bob waits for door
      When Cid sends "C door n1"
      Then Cid receives "C door n1"
      When Bob sends "A door 0 5 n1"
      Then Bob receives nothing for 0.5 s
      When Ann releases door
      Then Bob receives these lines, one after the other:
        """
        A door TOKEN 5
        E A door spent
        """

    @S-3.3-granted-meanwhile @resume @must @timed
    Scenario: The delayed answer to a new grant carries the remaining lease
      Bob's second acquire takes the first place over. It is granted when Ann
      releases, and its answer waits for the first one, which times out.
      Given Ann holds door
      And Cid waits for door under the nonce n1
      And Bob waits for door for at most 1.5 s
      And Bob waits for door under the nonce n1
      When Ann releases door
      Then Bob receives "T door"
      And Bob is granted door with a lease of at most 4 s

    @S-3.3-pong-in-turn @ping @must
    Scenario: The lease in a grant is not older than a pong that came before the grant
      A client that has waited counts its lease from the last ping that was answered before the grant (13.11).
      Given Ann holds door with a lease of 0.3 s
      And Bob waits for door with a lease of 0.3 s
      When Bob sends one ping after the other until he is granted door
      Then Cid tries door again and again, and gets it only when the lease of Bob has passed since that ping

    @S-3.3-keeps-in-turn @keep @must
    Scenario: A refused keep does not overtake the one before it
      Given Ann holds door
      When Ann sends in one piece:
        """
        K door {Ann:door} 5
        K door {Ann:door} 05
        """
      Then Ann receives these lines, one after the other:
        """
        K door {Ann:door} 5
        E K door bad-request
        """

  Rule: 3.4 Requests on one key from one connection take effect in the order they were sent

    @S-3.4-release-then-acquire @core @must
    Scenario: A release takes effect before the acquire behind it
      Given Ann holds door
      When Ann sends in one piece:
        """
        R door {Ann:door}
        A door -1 5
        """
      Then Ann receives "R door {Ann:door}"
      And Ann is granted door

    @S-3.4-acquire-then-acquire @core @must
    Scenario: Of two acquires in one piece, the first one is granted
      When Ann sends in one piece:
        """
        A door -1 4
        A door -1 5
        """
      Then Ann receives these lines, one after the other:
        """
        A door TOKEN 4
        T door
        """

    @S-3.4-hello-then-acquire @secret @must @needs-secret
    Scenario: A hello takes effect before the line behind it
      Given Ann is a connection without a secret
      When Ann gives the secret and sends "A door -1 5", in one piece
      Then Ann is granted door

    @S-3.4-keep-then-release @keep @must
    Scenario: A keep takes effect before the release behind it
      Given Ann holds door
      When Ann sends in one piece:
        """
        K door {Ann:door} 4
        R door {Ann:door}
        """
      Then Ann receives "K door {Ann:door} 4"
      And Ann receives "R door {Ann:door}"

    @S-3.4-acquire-then-cancel @resume @must
    Scenario: An acquire takes effect before the cancel behind it
      When Ann sends in one piece:
        """
        A door 0 5 n1
        C door n1
        """
      Then Ann receives "A door TOKEN 5"
      And Ann receives "C door n1"
      And door is free

  Rule: 3.5 The server keeps reading a connection while an acquire on it waits

    @S-3.5-behind-own-lock @core @must
    Scenario: The release that an acquire waits for may come over its own connection
      Given Ann holds door
      And Ann waits for door with a lease of 4 s
      Then Ann has received nothing
      When Ann sends "R door {Ann:door}"
      Then Ann is granted door with a lease of 4 s

    @S-3.5-not-reentrant @core @must
    Scenario: A holder that acquires its key again joins the queue
      Given Ann holds door
      When Ann sends "A door -1 5"
      Then Ann receives "T door"

    @S-3.5-pipelined @core @must
    Scenario: 3,000 requests that are answered at once may come without a pause
      Only requests that must wait count as unanswered.
      When Ann sends 3000 releases of a token it does not hold
      Then Ann receives 3000 answers and nothing more for 1 s

  Rule: 3.6 At least 1,024 requests may be unanswered

    @S-3.6-allowed @core @must @timed
    Scenario: 1,023 acquires wait on one connection, which is still served
      When Bob sends 1023 acquires, for 16 keys that Ann holds
      Then Bob receives nothing for 1 s
      And Bob still works

    @S-3.6-beyond @limits @must @needs-unanswered
    Scenario: A request beyond the limit is refused, and the connection closed
      When Bob sends 1 more acquires than one connection may have unanswered, for 8 keys that Ann holds
      Then Bob receives "E ? ? limit"
      And Bob is closed
      When Ann releases door1
      Then door1 is free

    @S-3.6-answered @core @must @timed
    Scenario: Answered requests don't count towards the limit
      Given Ann holds door
      When Bob is told 4500 times that door is held
      Then Bob still works

