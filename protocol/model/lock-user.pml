/* What client c may do next, by itself or for its user. */

#define IS_FREE     (!AWAITED.op)
#define MAY_CALL    (started && c < clients && ME.state == Idle && ME.callsMade < calls && IS_FREE)
#define WANTS_LOCK  (ME.state == Held || ME.state == Confirming)
#define IS_NEXT     (c > 0 && client[(c > 0 -> c - 1 : 0)].callsMade > 0) /* those that resume are alike, so one order is enough */
#define HAS_HANDLE  (BELIEVES(c) || ME.state == Lost)
#define MAY_RELEASE (HAS_HANDLE || (ME.state == Detached && !RULE(R_detached)))

inline beginCall(next, length) {
  ME.callsMade++;
  ME.state = next;
  ME.cap = lease;
  ME.wants = length
}

inline beginAcquire(length) {
  beginCall(Acquiring, length);
  ME.nonce = (RULE(R_own_nonces) -> 2 * c : 0) + ME.callsMade
}

active [3] proctype User() {
  byte c = _pid - 6;
  do
  /* Acquiring (13.6, 13.7, 13.10) */
  :: d_step { MAY_CALL && (c == 0 || !HAS(F_resume));
       beginAcquire((HAS(F_longer) -> SHORT : lease)) }
  :: d_step { MAY_CALL && HAS(F_vary) && !HAS(F_resume);
       beginAcquire(SHORT) }
  :: d_step { ME.state == Acquiring && IS_FREE;
       send(AWAITED, A, ME.nonce, 0, (HAS(F_http) -> SHORT : ME.wants)) }
  :: d_step { ME.state == Acquiring && IS_FREE && HAS(F_cancel);
       printf("the user of client %d gives up\n", c);
       endWithoutGrant((ME.unsettled && RULE(R_cancel))) }
  :: d_step { ME.state == Cancelling && IS_FREE;
       send(AWAITED, C, ME.nonce, 0, 0) }
  :: d_step { AWAITED.op && !STRAY.op;
       printf("client %d stops waiting for its @%d, which stays under way\n", c, AWAITED.op);
       stopWaiting();
       setAside() }
  :: d_step { AWAITED.op;
       printf("client %d loses its @%d with the connection\n", c, AWAITED.op);
       stopWaiting();
       clear(AWAITED) }

  /* Holding (13.11, 13.18, 13.28). A check by W changes nothing at the server, so it needs no step. */
  :: d_step { WANTS_LOCK && IS_FREE;
       keep(ME.wants) }
  :: d_step { ME.state == Held && IS_FREE && HAS(F_vary);
       ME.wants = (ME.wants == SHORT -> lease : SHORT);
       keep(ME.wants) }
  :: d_step { ME.state == Held && IS_FREE && HAS(F_check) && !RULE(R_check_by_w);
       printf("client %d checks its lock with a keep\n", c);
       keep(ME.count) }
  :: d_step { ME.state == Held && HAS(F_soft_break);
       ME.state = Stopping;
       printf("client %d reaches max_hold, and its work goes on\n", c) }

  /* Releasing (13.12, 13.24). The second try of a call after a fast release has a fresh nonce, as a second call has. */
  :: d_step { MAY_RELEASE && IS_FREE && MAY_SEND && !(HAS_CLAIM && down);
       release() }
  :: d_step { ME.state == Held && !STRAY.op && !RULE(R_tell_first); /* with the rule, this is the step above */
       printf("client %d releases its own lock by key and token, and its work goes on\n", c);
       send(STRAY, R, 0, ME.token, 0) }
  :: d_step { ME.state == Releasing && IS_FREE && MAY_SEND;
       send(AWAITED, R, 0, ME.token, 0) }
  :: d_step { ME.state == Held && IS_FREE && !STRAY.op && !ME.resumed && HAS(F_fast_release);
       send(STRAY, R, 0, ME.token, 0);
       becomeIdle() }
  :: d_step { (ME.state == Releasing || ME.state == Lost) && IS_FREE;
       becomeIdle() }

  /* Records (13.23). The F is sent again while the count lasts. */
  :: d_step { (ME.state == Held || ME.state == Finished) && ME.count > 0 && IS_FREE && HAS(F_record);
       ME.state = Finished;
       send(AWAITED, F, 0, ME.token, 0) }

  /* Passing a lock on (13.22) */
  :: d_step { HAS_HANDLE && IS_FREE && HAS(F_resume);
       printf("client %d detaches its lock\n", c);
       passedOn = ME.token;
       enter(Detached);
       ME.owesUntie = (HAS(F_exit) && !ME.resumed);
       WHEN(HAS_CLAIM) endClaim() END }
  :: d_step { MAY_CALL && IS_NEXT && passedOn && !down && (!claimant || !RULE(R_claim));
       printf("client %d takes the claim\n", c);
       beginCall(Confirming, lease);
       ME.resumed = true;
       ME.token = passedOn;
       WHEN(RULE(R_claim))
         claimant = c + 1;
         claimLeft = lease
       END }
  :: d_step { ME.state == Held && !STRAY.op && !RULE(R_resume_own);
       printf("client %d begins to resume its own lock, and then refuses that call\n", c);
       send(STRAY, K, 0, ME.token, SHORT) }
  :: d_step { ME.state == Held && ME.resumed && !STRAY.op && !RULE(R_old_handle);
       printf("client %d releases a lost handle of the lock that it has resumed\n", c);
       send(STRAY, R, 0, ME.token, 0) }
  :: d_step { WANTS_LOCK && HAS_CLAIM && claimLeft < lease && !down;
       claimLeft = lease;
       printf("client %d renews its claim\n", c) }

  /* Exits (4.11, 13.29) */
  :: d_step { ME.owesUntie && !down;
       ME.owesUntie = false;
       WHEN(token == ME.token) isUntied = true END;
       printf("  the cluster serves the U of client %d\n", c) }
  :: d_step { (HAS(F_exit) || HAS(F_crash)) && ME.callsMade > 0 && ME.state != Dead && IS_FREE;
       printf("client %d dies\n", c);
       ME.exitIsProven = (HAS(F_exit) && (!ME.owesUntie || !RULE(R_linger)));
       ME.owesUntie = false;
       becomeIdle();
       ME.state = Dead }
  :: d_step { ME.exitIsProven && !down;
       printf("  the cluster sees the lifeline of client %d close\n", c);
       ME.exitIsProven = false;
       serveExit();
       WHEN(HAS_CLAIM && !claimIsRecord) endClaim() END }
  od
}
