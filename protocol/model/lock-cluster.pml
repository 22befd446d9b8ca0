/* What the cluster does with a request of client c. In quorum mode it behaves as one table (12.7). */

#define MAY_GRANT (!token && lastToken < tokens)
#define IS_SPENT(nonce) ((spent >> (nonce)) & 1)

inline spend(ofNonce) {
  WHEN(ofNonce != 0 && ofNonce != RIVAL) spent = spent | (1 << ofNonce) END
}

inline dropGrant() {
  token = 0;
  holder = 0;
  left = 0;
  isRecord = false;
  isRevoked = false;
  isTold = false;
  isUntied = false;
  ticksWithoutOwner = 0
}

inline endGrant() {
  spend(holder);
  dropGrant()
}

inline endGrantEarly() {
  REQUIRE(I_record_cut, !isRecord);
  endGrant()
}

inline newGrant(ofNonce, length) {
  lastToken++;
  token = lastToken;
  holder = ofNonce;
  left = MIN(length, maxLease)
}

inline grant(r) {
  newGrant(r.nonce, r.asked);
  r.stage = Granted;
  r.token = token;
  r.granted = left;
  r.isNew = HAS(F_undo)
}

/* 4.1 and section 9. other is the client's other request. */
inline serveAcquire(r, other) {
  if
  :: holder == r.nonce -> /* 9.5 */
     WHEN(!RULE(R_not_renewed)) left = r.asked END;
     isTold = HAS(F_undo);
     r.stage = Granted;
     r.token = token;
     r.granted = (RULE(R_lease_left) -> left : r.asked)
  :: holder != r.nonce && IS_SPENT(r.nonce) && RULE(R_spent) -> /* 9.2 */
     r.stage = Spent
  :: else ->
     WHEN(other.stage == Queued && other.nonce == r.nonce) other.stage = Moved END; /* 9.4 */
     if
     :: MAY_GRANT -> grant(r)
     :: else -> r.stage = Queued
     fi
  fi
}

#define LIMIT (holdIsLimited -> MIN(maxLease, holdLeft) : maxLease)

/* 4.3 */
inline serveKeep(r) {
  WHEN(!token && !RULE(R_no_revival)) token = r.token END;
  if
  :: token == r.token && !isRevoked && (!isRecord || !RULE(R_record_keep)) ->
     r.stage = Kept;
     r.granted = MIN(r.asked, MAX(LIMIT, (RULE(R_limit_keeps) -> left : SHORT)));
     REQUIRE(I_record_cut, !isRecord || r.granted >= left);
     left = r.granted;
     isTold = HAS(F_undo);
     keptUnderRecord = claimIsRecord;
     WHEN(HAS(F_exit) && !HAS(F_same_name) && CLIENT_OF(holder) != c && RULE(R_keep_unties)) isUntied = true END;
     WHEN(!HAS(F_since_death)) ticksWithoutOwner = 0 END
  :: else -> r.stage = NotHeld
  fi
}

/* 4.2 */
inline serveRelease(r) {
  WHEN(token && (token == r.token || !RULE(R_by_token))) endGrantEarly() END;
  r.stage = Done;
  r.token = 0
}

/* 4.4 */
inline serveCancel(r, other) {
  WHEN(holder == r.nonce && (!isRecord || !RULE(R_record_cancel))) endGrantEarly() END;
  WHEN(other.stage == Queued && other.nonce == r.nonce) other.stage = Timeout END;
  spend(r.nonce);
  r.stage = Done
}

/* 4.8. A period is longer than a lease. */
inline serveFinish(r) {
  WHEN(token == r.token)
    isRecord = true;
    left = lease + 1
  END;
  r.stage = Done
}

inline serve(r, other) {
  if
  :: r.op == A -> serveAcquire(r, other)
  :: r.op == K -> serveKeep(r)
  :: r.op == R -> serveRelease(r)
  :: r.op == C -> serveCancel(r, other)
  :: r.op == F -> serveFinish(r)
  fi
}

/* 4.10: the lifeline of client c has closed in order. */
inline serveExit() {
  WHEN(holder && CLIENT_OF(holder) == c && !isUntied && (!isRecord || !RULE(R_record_exit))) endGrantEarly() END;
  /* A resumed lock ends with its claim. The server also asks who has renewed it last, which only frees less. */
  WHEN(HAS_CLAIM && !claimIsRecord && token && token == passedOn) endGrantEarly() END;
  WHEN(STRAY.stage == Queued) clear(STRAY) END
}

/* 7.6 */
inline breakSoftly() {
  if
  :: RULE(R_soft_stays) -> isRevoked = true
  :: else -> endGrant()
  fi
}

/* 8.1, 12.4, 12.7 */
inline takeOver() {
  down = false;
  failedOver = true;
  WHEN(!RULE(R_durable)) dropGrant() END;
  WHEN(!RULE(R_never_early) && left > 1) left-- END;
  WHEN(!RULE(R_epoch)) lastToken = token END
}
