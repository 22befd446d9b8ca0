Feature: Connections are kept, limited and closed

  Rule: 11.2 A connection that says nothing is not closed soon

    @S-11.2-idle @core @must
    Scenario: After 5 s of silence a connection is still served
      Given Ann holds door
      And Ann releases door
      When 5 s pass
      Then Ann still works

    @S-11.2-releases-nothing @core @must
    Scenario: A holder need not say anything
      Given Ann holds door
      When 3 s pass
      Then door is held
      When Ann sends "R door {Ann:door}"
      Then Ann receives "R door {Ann:door}"

  Rule: 11.3 The end of input drops the connection, after the answers that are due

    @S-11.3-answers-due @core @must
    Scenario: Answers that are due are written, then the connection is closed
      Given Ann holds door
      When Ann sends in one piece:
        """
        R door {Ann:door}
        R door {Ann:door}
        A
        """
      And Ann ends its input
      Then Ann receives "R door {Ann:door}"
      And Ann receives "E R door not-held"
      And Ann receives "E A ? bad-key"
      And Ann is closed

    @S-11.3-closed @core @must
    Scenario: A connection with a waiter is closed at the end of its input
      Given Ann holds door
      And Bob waits for door
      When Bob ends its input
      Then Bob is closed

  Rule: 11.4 A server sends its last line before it closes a connection

    @S-11.4-line-arrives @core @must
    Scenario: The last line arrives, even with much unread data behind the bad line
      When Ann sends a stranger's line and 64 KiB behind it
      Then Ann receives "E ? ? bad-request"
      And Ann is closed, and not by a reset

    @S-11.4-not-executed @core @must
    Scenario: Requests after the bad line are neither executed nor answered
      Given Bob holds door
      When Ann sends in one piece:
        """
        no op at all
        R door {Bob:door}
        A window -1 5
        """
      Then Ann receives "E ? ? bad-request"
      And Ann is closed
      And door is held
      And window is free

    @S-11.4-before-it @core @must
    Scenario: Requests before the bad line are executed and answered
      When Ann sends in one piece:
        """
        A door -1 5
        no op at all
        """
      Then Ann is granted door
      And Ann receives "E ? ? bad-request"
      And Ann is closed
      And door is held

  Rule: 11.5 A connection over the limit gets an error

    @S-11.5-limit @limits @must @needs-connections @alone
    Scenario: A server over its limit says limit, and closes
      Given as many connections are open as the server allows
      When Ann says nothing
      Then Ann receives "E ? ? limit"
      And Ann is closed

  Rule: 11.6 A client that does not read slows nobody down

    @S-11.6-slow-reader @core @must @timed @alone
    Scenario: Others are served while one client does not read its answers
      When Ann sends 100000 releases of a token it does not hold and does not read the answers
      And 1 s pass
      Then a new connection is served at once

  Rule: 11.7 A new connection delays no other client

    @S-11.7-silent @core @must @timed
    Scenario: Connections that say nothing do not keep others from being served
      Given 20 connections are open and say nothing
      Then a new connection is served at once

    @S-11.7-half-a-line @core @must @timed
    Scenario: Half a line on one connection does not keep others from being served
      When Ann sends the bytes "A door" without an LF
      And 0.2 s pass
      Then a new connection is served at once
