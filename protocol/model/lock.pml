/* One exclusive key: the cluster, its clients, and the network and the time between them.
 * This file has the state, the network, the time and the operator. The rules are in the two files that it includes. */
#include "common.pml"

/* The features of a run. */
#define F_cancel        0 /* waits end, and callers give up (13.6) */
#define F_undo          1 /* the server undoes a grant that it could not send (6.6) */
#define F_forget        2 /* spent nonces are forgotten, at any time (9.7) */
#define F_failover      3 /* the active node fails once (12.3, 12.4, 12.7) */
#define F_vary          4 /* the user renews with different leases */
#define F_check         5 /* locks are checked after a reconnect (13.18) */
#define F_max_lease     6 /* the operator lowers the longest lease (7.1) */
#define F_max_hold      7 /* the operator limits how long a lock is held (10.5) */
#define F_soft_break    8 /* a holder is told to stop, by the operator or by its own max_hold (7.6, 13.28) */
#define F_record        9 /* a holder makes its grant a record (4.8) */
#define F_resume       10 /* client 0 acquires and detaches, and the others resume (13.22) */
#define F_exit         11 /* clients with lifelines exit (4.10, 4.11, 13.29) */
#define F_same_name    12 /* all clients have one name, so that no keep unties (4.11) */
#define F_http         13 /* the client is a caller of the HTTP gateway (18.5) */
#define F_drift        14 /* the clients' clocks miss one tick (7.4) */
#define F_crash        15 /* clients die */
#define F_fast_release 16 /* a block ends before its release is answered (13.24) */
#define F_longer       17 /* a lock is resumed with a longer lease than its first holder had */
#define F_late_keeps   18 /* more than one old keep arrives while a resumed lock is being released */
#define F_since_death  19 /* the time without an owner does not begin anew with a late keep */

/* The rules of the cluster. */
#define R_stream_order     1 /* 3.3   no pong overtakes a grant */
#define R_by_token         2 /* 4.2   a release ends only the grant with its token */
#define R_no_revival       3 /* 4.3   a lease that has ended never revives */
#define R_record_keep      4 /* 4.8   a keep of a record is refused */
#define R_record_cancel    5 /* 4.8   a cancel does not end a record */
#define R_record_exit      6 /* 4.10  an exit does not end a record */
#define R_keep_unties      7 /* 4.11  a keep under another name unties the grant */
#define R_told_stays       8 /* 6.6   a grant that another connection was told of is not undone */
#define R_limit_keeps      9 /* 7.1   no limit shortens a lease that was granted */
#define R_soft_stays      10 /* 7.6   the grant stays after a soft break */
#define R_epoch           11 /* 8.1   a new active node starts above all tokens */
#define R_spent           12 /* 9.2   a spent nonce is refused */
#define R_lease_left      13 /* 9.5   a repeated grant tells what is left of its lease */
#define R_not_renewed     14 /* 9.5   a repeated grant is not renewed */
#define R_never_early     15 /* 12.4  a failover shortens no lease */
#define R_durable         16 /* 12.7  a grant that was answered survives a failover */
#define R_ask_again       17 /* 18.5  the gateway confirms an old grant by asking again, and not by a keep */

/* The rules of a client. */
#define R_cancel          18 /* 13.6  a call that is given up cancels its nonce */
#define R_cancel_after_t  19 /* 13.6  so does a call that gets T after a lost request */
#define R_late_grant      20 /* 13.10 a late grant is released */
#define R_own_token       21 /* 13.10 but not if it has the token of the call's lock */
#define R_released_grant  22 /* 13.10 a grant that was released is never handed out */
#define R_from_sending    23 /* 13.11 the count begins with the sending of the request */
#define R_margin          24 /* 13.11 the count is shorter than the lease */
#define R_shorter_keep    25 /* 13.11 a shorter keep lowers the count when it is sent */
#define R_cap             26 /* 13.11 an unanswered keep caps all later counts */
#define R_cap_first       27 /* 13.11 also one that was sent before the lock was handed out */
#define R_latest_keep     28 /* 13.11 only an answer to the latest keep sets the count */
#define R_only_the_user   29 /* 13.11 only the user releases a lock that was handed out */
#define R_check_by_w      30 /* 13.18 a check changes nothing */
#define R_detached        31 /* 13.22 nothing is sent for a detached lock */
#define R_claim           32 /* 13.22 a resume needs the claim */
#define R_claim_lost      33 /* 13.22 the lock is lost with its claim */
#define R_claim_ended     34 /* 13.22 nothing is sent once the claim has ended */
#define R_claim_record    35 /* 13.22 the claim becomes a record before the lock is released */
#define R_claim_last      36 /* 13.22 the claim is released after the answer to that release */
#define R_after_finish    37 /* 13.23 no release follows an F */
#define R_linger          38 /* 13.29 an exit proves nothing while a U is owed */
#define R_own_nonces      39 /* 9.8   two clients never have the same nonce */
#define R_only_a_grant    40 /* 4.1   no other answer grants an acquire */
#define R_granted_lease   41 /* 13.11 the lease in the answer counts, and not the one that was asked for */
#define R_only_answers    42 /* 13.11 a keep raises the count only when it is answered */
#define R_tell_the_work   43 /* 13.32 the work is told when the count ends */
#define R_resume_own      44 /* 13.15 a resume sends no keep for a lock that the client still counts on */
#define R_tell_first      45 /* 13.12 a release by key and token tells the client's own holder first */
#define R_old_handle      46 /* 13.22 nothing is sent for a lost lock that the client has resumed since */

mtype = {
  A, K, R, C, F,
  Sent, Queued, Granted, Kept, Done, Timeout, NotHeld, Spent, Moved,
  Idle, Acquiring, Cancelling, Confirming, Held, Stopping, Lost, Releasing, Detached, Finished, Dead
};

/* A request, which later carries its own answer. */
typedef Request {
  mtype op;
  mtype stage;
  byte nonce;
  byte token;
  byte asked;   /* the lease in the request */
  byte granted; /* the lease in the answer */
  byte age;     /* ticks since the instant that the client counts from */
  bit isNew;    /* the answer tells of a new grant, which the server may undo */
};

typedef Client {
  mtype state = Idle;
  byte callsMade;
  byte nonce;
  byte token;
  byte count;         /* 13.11 */
  byte cap;           /* the shortest lease of an unanswered keep */
  byte wants;         /* the lease that the user asks for */
  byte releasedGrant; /* the token of a late grant */
  bit unsettled;      /* a request with the nonce is lost or unanswered */
  bit resumed;
  bit owesUntie;
  bit exitIsProven;
};

#define SHORT 1 /* a lease */
#define RIVAL 7 /* the nonce of one more client, whose network is perfect. Client c has the nonces 2c + 1 and 2c + 2 */
#define CLIENT_OF(nonce) (((nonce) - 1) / 2)

/* A client has two requests under way at most: one that it waits for, and one on a connection that it has given up. */
Request requests[6];
Client client[3];
#define ME      client[c]
#define AWAITED requests[2 * c]
#define STRAY   requests[2 * c + 1]

/* The cluster's table. */
byte token, holder, left; /* the grant: holder is its nonce, and left what is left of its lease */
bit isRecord, isRevoked, isTold, isUntied;
byte lastToken;
byte spent; /* a bit for each nonce */
byte maxLease, holdLeft;
bit holdIsLimited, down, failedOver;

/* The claim (13.22) is taken as a lock that works, since the other runs check that. */
byte claimant; /* the client + 1 */
byte claimLeft;
bit claimIsRecord, keptUnderRecord;
byte passedOn; /* the token that was detached */
#define HAS_CLAIM (claimant == c + 1)

/* Only the invariants read these. */
byte highestToken, ticksWithoutOwner;
byte didNotHappen; /* a bit for each nonce */
bit rivalBelieves, drifted;

/* A client that was told to stop may work until its count ends. */
#define BELIEVES(c)  (client[c].state == Held || client[c].state == Stopping)
#define ASKS_FOR(c)  (client[c].state == Acquiring && client[c].nonce == holder)
#define OWNS(c)      (ASKS_FOR(c) || ((BELIEVES(c) || client[c].state == Confirming) && client[c].token == token))

inline clear(r) {
  r.op = 0;
  r.stage = 0;
  r.nonce = 0;
  r.token = 0;
  r.asked = 0;
  r.granted = 0;
  r.age = 0;
  r.isNew = false
}

#include "lock-cluster.pml"
#include "lock-client.pml"

/* ---- The network: each request and each answer may take any time, or be lost. ---- */

#define THIS  requests[_pid]
#define OTHER requests[_pid ^ 1]
#define IS_STRAY    (_pid % 2 == 1)
#define IS_ANSWERED (THIS.op && THIS.stage != Sent && THIS.stage != Queued)
#define MAY_ARRIVE  (THIS.op != K || !keptUnderRecord || HAS(F_late_keeps))

active [6] proctype Network() {
  byte c = _pid / 2;
  do
  :: d_step { THIS.stage == Sent && !down && MAY_ARRIVE;
       serve(THIS, OTHER);
       printf("  the cluster serves the @%d of client %d: @%d\n", THIS.op, c, THIS.stage) }
  :: d_step { THIS.stage == Queued && !down && MAY_GRANT;
       grant(THIS);
       printf("  the cluster grants token %d to the waiting client %d\n", token, c) }
  :: d_step { THIS.stage == Queued && !down && HAS(F_cancel);
       THIS.stage = Timeout;
       spend(THIS.nonce);
       printf("  the wait of client %d is over\n", c) }
  /* 12.3: a node that is not active knows no nonces. */
  :: d_step { THIS.stage == Sent && THIS.op == A && down && HAS(F_cancel);
       THIS.stage = Timeout;
       printf("  a node that holds the acquire of client %d answers T\n", c) }
  :: d_step { (THIS.stage == Sent || THIS.stage == Queued) && down;
       THIS.stage = Moved;
       printf("  a node sends client %d elsewhere\n", c) }
  :: d_step { THIS.isNew && IS_STRAY && THIS.token == token && !down && (!isTold || !RULE(R_told_stays));
       REQUIRE(I_record_cut, !isRecord);
       dropGrant();
       clear(THIS);
       printf("  the cluster undoes the grant that it could not send\n") }
  /* 13.11: a client that waits counts from its last ping that was answered. */
  :: d_step { THIS.age > 0 && (THIS.stage == Queued || (THIS.stage == Granted && !RULE(R_stream_order)));
       THIS.age = 0;
       printf("client %d gets a pong\n", c) }
  :: d_step { IS_ANSWERED && ME.state != Dead;
       printf("client %d reads @%d for its @%d, which it sent %d ticks ago\n", c, THIS.stage, THIS.op, THIS.age);
       read(THIS, !IS_STRAY) }
  :: d_step { THIS.op && IS_STRAY;
       printf("the stray @%d of client %d is lost\n", THIS.op, c);
       clear(THIS) }
  od
}

#include "lock-user.pml"

/* ---- Time. Everything counts down, so that a run has no last instant. ---- */

inline growOlder(r) {
  WHEN((r.op == A || r.op == K) && r.age < lease) r.age++ END
}

inline tickAtClients() {
  for (c : 0 .. 2) {
    WHEN(ME.count > 0) ME.count-- END;
    WHEN(ME.count == 0 && BELIEVES(c) && RULE(R_tell_the_work)) lose() END;
    growOlder(AWAITED);
    growOlder(STRAY)
  };
  c = 0
}

/* 12.4: leases stand still while no node is active. */
inline tickAtCluster() {
  rivalBelieves = false;
  WHEN(!down)
    WHEN(HAS(F_crash) && token && !isRecord && holder != RIVAL)
      ticksWithoutOwner = (OWNS(0) || OWNS(1) || OWNS(2) -> 0 : ticksWithoutOwner + 1)
    END;
    REQUIRE(I_no_owner, ticksWithoutOwner <= lease);
    WHEN(holdLeft > 0) holdLeft-- END;
    WHEN(left > 0) left-- END;
    WHEN(token && left == 0)
      printf("  the lease of token %d ends\n", token);
      endGrant()
    END;
    WHEN(claimLeft > 0) claimLeft-- END;
    WHEN(claimant && claimLeft == 0)
      c = claimant - 1;
      endClaim();
      c = 0
    END
  END
}

/* ---- The rival, the operator, the failover, and the invariants that concern a whole state. ---- */

active proctype World() {
  byte c;
  d_step {
    readSettings();
    maxLease = lease
  };
  do
  :: d_step {
       printf("-- a tick --\n");
       tickAtClients();
       tickAtCluster() }
  :: d_step { HAS(F_drift) && !drifted;
       printf("-- a tick that the clients' clocks miss --\n");
       drifted = true;
       tickAtCluster() }
  :: d_step { MAY_GRANT && !down;
       newGrant(RIVAL, SHORT);
       rivalBelieves = true;
       printf("the rival BELIEVES in token %d\n", token);
       REQUIRE(I_token_fell, token > highestToken);
       highestToken = token }
  :: d_step { HAS(F_forget) && spent;
       spent = 0;
       printf("  the cluster forgets the spent nonces\n") }
  :: d_step { HAS(F_max_lease) && maxLease > SHORT;
       maxLease = SHORT;
       printf("the operator lowers max-lease\n") }
  :: d_step { HAS(F_max_hold) && !holdIsLimited;
       holdIsLimited = true;
       holdLeft = SHORT;
       printf("the operator sets max-hold\n") }
  :: d_step { HAS(F_soft_break) && token && holder != RIVAL && !isRevoked && !isRecord && !down;
       printf("the operator breaks the lock softly\n");
       breakSoftly() }
  :: d_step { HAS(F_failover) && !down && !failedOver;
       down = true;
       printf("the active node fails\n") }
  :: d_step { down;
       printf("another node becomes active\n");
       takeOver() }
  :: d_step { BELIEVES(0) + BELIEVES(1) + BELIEVES(2) + rivalBelieves > 1;
       REQUIRE(I_two_believers, false) }
  :: d_step { holder && ((didNotHappen >> holder) & 1);
       REQUIRE(I_grant_left, false) }
  od
}
