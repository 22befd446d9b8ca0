/* What the library of client c does with the requests that it sends and the answers that it reads. */

inline send(r, what, withNonce, withToken, length) {
  r.token = withToken;
  r.asked = length;
  r.nonce = withNonce;
  r.op = what;
  r.stage = Sent;
  r.granted = 0;
  r.age = 0;
  r.isNew = false;
  printf("client %d sends @%d: nonce %d, token %d, lease %d\n", c, r.op, r.nonce, r.token, r.asked)
}

inline setAside() {
  STRAY.op = AWAITED.op;
  STRAY.stage = AWAITED.stage;
  STRAY.nonce = AWAITED.nonce;
  STRAY.token = AWAITED.token;
  STRAY.asked = AWAITED.asked;
  STRAY.granted = AWAITED.granted;
  STRAY.age = AWAITED.age;
  STRAY.isNew = AWAITED.isNew;
  clear(AWAITED)
}

inline enter(next) {
  ME.state = next;
  ME.count = 0;
  ME.cap = 0;
  ME.releasedGrant = 0;
  ME.unsettled = false
}

inline becomeIdle() {
  enter(Idle);
  ME.nonce = 0;
  ME.token = 0;
  ME.wants = 0;
  ME.resumed = false
}

inline lose() {
  enter(Lost);
  printf("client %d has lost the lock\n", c)
}

/* 13.6, 13.14 */
inline endWithoutGrant(mustCancel) {
  if
  :: mustCancel -> enter(Cancelling)
  :: else ->
     didNotHappen = didNotHappen | (1 << ME.nonce);
     becomeIdle();
     printf("client %d reports that the acquire did not happen\n", c)
  fi
}

/* ---- The count (13.11). A caller of the gateway keeps none of the rules for shorter keeps. ---- */

#define MARGIN   (HAS(F_drift) && RULE(R_margin) -> 1 : 0)
#define LEASE(r) (RULE(R_granted_lease) -> r.granted : r.asked)
#define COUNT(r) (MIN(LEASE(r), ME.cap) - MARGIN - (RULE(R_from_sending) -> r.age : 0))

inline keep(length) {
  send(AWAITED, K, 0, ME.token, length);
  WHEN(ME.state == Held && !RULE(R_only_answers)) ME.count = AWAITED.asked - MARGIN END;
  WHEN(ME.state == Held && !HAS(F_http) && RULE(R_shorter_keep))
    ME.count = MIN(ME.count, AWAITED.asked - MARGIN);
    WHEN(ME.count == 0) lose() END
  END
}

inline handOut(r) {
  REQUIRE(I_token_fell, ME.token > highestToken || (ME.resumed && ME.token == highestToken));
  highestToken = ME.token;
  ME.state = Held;
  ME.count = COUNT(r);
  ME.releasedGrant = 0;
  ME.unsettled = false;
  printf("client %d BELIEVES in token %d for %d ticks\n", c, ME.token, ME.count)
}

#define CAPS (!HAS(F_http) && RULE(R_cap) && (ME.state == Held || (ME.state == Confirming && RULE(R_cap_first))))

/* The connection of the awaited request is lost or silent (13.7, 13.10). */
inline stopWaiting() {
  WHEN(AWAITED.op == A && ME.state == Acquiring) ME.unsettled = true END;
  WHEN(AWAITED.op == K && CAPS) ME.cap = MIN(ME.cap, AWAITED.asked) END;
  WHEN(AWAITED.op == K && ME.state == Confirming && !ME.resumed) /* it asks again with its nonce */
    ME.state = Acquiring;
    ME.token = 0;
    ME.unsettled = true
  END
}

/* ---- The claim (13.22) ---- */

#define MAY_SEND (!ME.resumed || HAS_CLAIM || !RULE(R_claim_ended) || !RULE(R_claim))

inline endClaim() {
  claimant = 0;
  claimLeft = 0;
  claimIsRecord = false;
  keptUnderRecord = false;
  printf("  the claim of client %d ends\n", c);
  WHEN(BELIEVES(c) && RULE(R_claim_lost)) lose() END;
  WHEN(ME.state == Confirming) becomeIdle() END
}

inline release() {
  WHEN(HAS_CLAIM && RULE(R_claim_record))
    claimIsRecord = true;
    claimLeft = 2 * lease;
    printf("client %d makes its claim a record\n", c)
  END;
  enter(Releasing);
  send(AWAITED, R, 0, ME.token, 0);
  WHEN(HAS_CLAIM && !RULE(R_claim_last)) endClaim() END
}

/* ---- Answers. A request that is sent in reply takes the place of r. ---- */

#define IS_OF_THE_CALL(r) (ME.state == Acquiring && r.nonce == ME.nonce)

inline readGrant(r, isAwaited) {
  if
  :: HAS(F_http) && !isAwaited -> /* 18.5: at a gateway whose caller has gone elsewhere */
     WHEN(!RULE(R_ask_again)) send(r, K, 0, r.token, r.asked) END
  :: else ->
     if
     :: IS_OF_THE_CALL(r) && r.token == ME.releasedGrant -> becomeIdle()
     :: IS_OF_THE_CALL(r) && r.token != ME.releasedGrant ->
        ME.token = r.token;
        if
        :: COUNT(r) > 0 -> handOut(r)
        :: else -> ME.state = Confirming
        fi
     :: else -> /* 13.10 */
        WHEN((r.token == ME.token -> !RULE(R_own_token) : RULE(R_late_grant)))
          WHEN(ME.state == Confirming && RULE(R_released_grant)) ME.releasedGrant = r.token END;
          send(r, R, 0, r.token, 0)
        END
     fi
  fi
}

inline readKept(r, isAwaited) {
  if
  :: ME.state == Confirming && isAwaited && COUNT(r) > 0 -> handOut(r)
  :: ME.state == Held && (isAwaited || !RULE(R_latest_keep)) ->
     ME.count = MAX(COUNT(r), 0);
     printf("client %d counts on %d more ticks\n", c, ME.count);
     WHEN(ME.count == 0) lose() END
  :: ME.state == Stopping && !RULE(R_only_the_user) -> send(r, R, 0, r.token, 0)
  :: ME.state == Finished && !RULE(R_after_finish) -> send(r, R, 0, r.token, 0)
  :: else
  fi
}

inline read(r, isAwaited) {
  if
  :: r.stage == Granted -> readGrant(r, isAwaited)
  :: r.stage == Kept && r.token == ME.token -> readKept(r, isAwaited)
  :: r.stage == Timeout && IS_OF_THE_CALL(r) && !RULE(R_only_a_grant) -> ME.state = Held
  :: r.stage == Timeout && IS_OF_THE_CALL(r) -> endWithoutGrant((ME.unsettled && RULE(R_cancel_after_t)))
  :: r.stage == Spent && IS_OF_THE_CALL(r) && isAwaited -> becomeIdle()
  :: r.stage == Done && r.op == C && ME.state == Cancelling && r.nonce == ME.nonce -> endWithoutGrant(false)
  :: r.stage == Done && r.op == R && ME.state == Releasing && HAS_CLAIM -> endClaim()
  :: r.stage == NotHeld && isAwaited && ME.state == Held -> ME.state = Stopping
  :: r.stage == NotHeld && isAwaited && ME.state == Confirming -> becomeIdle()
  :: else
  fi;
  WHEN(r.stage != Sent) clear(r) END;
  WHEN(AWAITED.op == A && ME.state != Acquiring && !STRAY.op) setAside() END
}
