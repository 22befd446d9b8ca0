Feature: Locks over HTTP

  Targets stand without /v1/locks/. Each request has a connection of its own. "Sends" and
  "holds" are the line protocol.

  Rule: 18.1 Four methods work on the locks of the line protocol

    @S-18.1-a-lock @http @must
    Scenario: A lock is acquired, renewed and released
      When Ann requests "POST door?lease=0.5"
      Then Ann gets 200 with lease 0.5
      When Ann requests "PUT door?token={Ann:door}&lease=5"
      Then Ann gets 200 with lease 5
      When 0.7 s pass
      Then door is held
      When Ann requests "DELETE door?token={Ann:door}"
      Then Ann gets 200
      And door is free

    @S-18.1-held @http @must @needs-value
    Scenario: Without a wait, a held key is refused with its holder
      Given Ann sends "A door 0 5 =ann"
      And Ann is granted door
      When Bob requests "POST door?lease=5"
      Then Bob gets 409 with holder.value "ann"

    @S-18.1-one-queue @http @must @timed
    Scenario: Waiters over HTTP and on the wire stand in one queue
      Given Ann holds door
      And Bob requests "POST door?wait=5&lease=5"
      And Bob gets no response for 0.3 s
      And Cid waits for door
      When Ann releases door
      Then Bob gets 200
      And Cid has received nothing
      When Bob requests "DELETE door?token={Bob:door}"
      Then Cid is granted door

    @S-18.1-gone @http @must
    Scenario Outline: A lock that has ended is gone
      Given Ann holds door
      And Ann releases door
      When Ann requests "<method> door?<parameters>"
      Then Ann gets 410 with code "not-held"

      Examples:
        | name    | method | parameters               |
        | renew   | PUT    | token={Ann:door}&lease=5 |
        | release | DELETE | token={Ann:door}         |

    @S-18.1-watch @http @must @needs-value @timed
    Scenario: GET waits for another holder
      Given Bob requests "GET door?after=0&wait=5"
      And Bob gets no response for 0.3 s
      When Ann requests "POST door?lease=5&value=two+words"
      Then Ann gets 200
      And Bob gets 200 with holder.value "two words"

    @S-18.1-path @http @must
    Scenario: The path is decoded, and not cleaned
      When Ann requests "POST a//b/../%63?lease=5"
      Then Ann gets 200
      And a//b/../c is held

    @S-18.1-unknown @http @must
    Scenario: An unknown parameter is an error
      When Ann requests "POST door?leese=5"
      Then Ann gets 400 with code "bad-request"
      And door is free

  Rule: 18.2 An Idempotency-Key names an acquire; without one, hanging up cancels it

    @S-18.2-again @http @must
    Scenario: A repeated request gets its grant
      Given Ann requests "POST door?lease=5" with "Idempotency-Key: 8e03978e-40d5-43e8-bc93-6894a57f9324"
      And Ann gets 200
      When Bob requests "POST door?lease=5" with "Idempotency-Key: 8e03978e-40d5-43e8-bc93-6894a57f9324"
      Then Bob gets 200 with token "{Ann:door}"

    @S-18.2-place @http @must @timed
    Scenario: A repeated request keeps its place
      Given Ann holds door
      And Bob requests "POST door?wait=5&lease=5" with "Idempotency-Key: bob"
      And Bob gets no response for 0.3 s
      And Cid waits for door
      When Bob hangs up
      And Bob requests "POST door?wait=5&lease=5" with "Idempotency-Key: bob"
      And Bob gets no response for 0.3 s
      And Ann releases door
      Then Bob gets 200

    @S-18.2-hang-up @http @must @timed
    Scenario: A request whose client has hung up leaves no lock
      Given Ann holds door
      And Bob requests "POST door?wait=5&lease=5"
      And Bob gets no response for 0.3 s
      When Bob hangs up
      And 0.3 s pass
      And Ann releases door
      Then door is free

  Rule: 18.3 Only clients with the secret, and no web pages

    @S-18.3-origin @http @must
    Scenario: A page of another origin takes no lock
      When Ann requests "POST door?lease=5" with "Origin: https://example.com"
      Then Ann gets 403
      And door is free

    @S-18.3-host @http @must @without-secret
    Scenario: Without a secret, a foreign host name takes no lock
      When Ann requests "POST door?lease=5" with "Host: example.com"
      Then Ann gets 403
      And door is free

    @S-18.3-secret @secret @must @needs-http
    Scenario: A wrong secret takes no lock
      When Ann requests "POST door?lease=5" with "Authorization: Bearer wrong"
      Then Ann gets 401 with code "unauthorized"
      And door is free
