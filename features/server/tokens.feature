Feature: Tokens only rise

  The protected resource refuses a token lower than the greatest it has seen. So a lock
  protects nothing if its tokens repeat or fall.

  Rule: 8.1 Tokens rise, and none is given twice

    @S-8.1-next-grant @core @must
    Scenario: The next grant of a key has a greater token
      Given Ann holds door
      And Ann releases door
      And Bob holds door
      Then the token of Bob for door is greater than that of Ann for door

    @S-8.1-hand-over @core @must
    Scenario: The next waiter gets a greater token after a release
      Given Ann holds door
      And Bob waits for door
      When Ann releases door
      Then Bob is granted door
      And the token of Bob for door is greater than that of Ann for door

    @S-8.1-after-a-lease @core @must
    Scenario: The next waiter gets a greater token after an expired lease
      Given Ann holds door with a lease of 0.5 s
      And Bob waits for door
      Then Bob is granted door
      And the token of Bob for door is greater than that of Ann for door

    @S-8.1-other-key @core @must
    Scenario: The next grant of another key has a greater token, too
      Given Ann holds door
      And Bob holds window
      And Cid holds roof
      Then the token of Bob for window is greater than that of Ann for door
      And the token of Cid for roof is greater than that of Bob for window

    @S-8.1-drawn-at-the-grant @core @must
    Scenario: A waiter's token is greater than the tokens that were granted while it waited
      Given Ann holds door
      And Bob waits for door
      And Cid holds window
      When Ann releases door
      Then Bob is granted door
      And the token of Bob for door is greater than that of Cid for window

    @S-8.1-many @core @must
    Scenario: Tokens rise over many grants
      Then 300 grants, on 5 connections and 7 keys, have rising tokens

    @S-8.1-new-grant-after-asking-again @resume @must
    Scenario: A new acquire has a greater token, even after a repeated one
      Given Ann holds door under the nonce n1
      When Bob sends "A door 0 5 n1"
      Then Bob is told of the grant of door to Ann again, with what is left of its lease
      When Ann releases door
      And Bob sends "A door 0 5 n2"
      Then Bob is granted door
      And the token of Bob for door is greater than that of Ann for door

  Rule: 8.4 Tokens should fit a signed 64-bit column

    @S-8.4-below-2-63 @core @should
    Scenario: A token is below 2^63
      Given Ann holds door
      Then the token of Ann for door is below 2^63
