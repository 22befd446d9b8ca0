/* A client that holds a lock, lives, and wants a lifeline (4.10, 13.29). If the node takes the end of a
 * connection for the client's exit, the key passes on and there are two believers.
 *
 * Behind a proxy, the port that the node sees may be the client's own by chance. The model assumes only that this
 * does not happen to both of the first two connections. Any later one may match. */
#include "common.pml"

#define F_proxy       0 /* a proxy keeps the client's address, but not its port */
#define F_old_client  1 /* the client sends no probe, and tries again after indirect */
#define F_first_match 2 /* the first connection of an old client may match too */

#define R_indirect      1 /* 4.10  a connection whose port differs is no lifeline */
#define R_refusal_stays 2 /* 4.10  nor is a later one with the same tie */
#define R_only_in_order 3 /* 4.10  a reset is no proof of an exit */
#define R_probe         4 /* 13.29 a probe comes before each lifeline */
#define R_final         5 /* 13.29 after indirect the client never tries again */
#define R_reset         6 /* 13.29 a living client ends a lifeline only by a reset */

mtype = { Ready, Probed, Connected, GaveUp };

mtype state = Ready;
byte answers;      /* to X, counted up to 2 */
bit firstMatched;
bit tieIsRefused;  /* at the node */
bit isLifeline;    /* at the node */

#define PROBES     (!HAS(F_old_client) && RULE(R_probe))
#define GIVES_UP   (!HAS(F_old_client) && RULE(R_final))
#define FIRST_MAY  (!HAS(F_old_client) || HAS(F_first_match))
#define MAY_MATCH  (!HAS(F_proxy) || (answers == 0 -> FIRST_MAY : answers == 2 || !firstMatched))
#define MAY_DIFFER HAS(F_proxy)

inline sendX(matches) {
  WHEN(answers == 0) firstMatched = matches END;
  WHEN(answers < 2) answers++ END;
  if
  :: state == Ready && PROBES -> /* its tie is a new one */
     printf("the client sends a probe; the ports match: %d\n", matches);
     state = (matches -> Probed : (GIVES_UP -> GaveUp : Ready))
  :: else ->
     printf("the client asks for a lifeline; the ports match: %d\n", matches);
     WHEN(!matches && RULE(R_refusal_stays)) tieIsRefused = true END;
     isLifeline = ((matches && !tieIsRefused) || !RULE(R_indirect));
     state = (isLifeline -> Connected : (GIVES_UP -> GaveUp : Ready))
  fi
}

inline endConnection(inOrder) {
  REQUIRE(I_two_believers, !isLifeline || (!inOrder && RULE(R_only_in_order)));
  isLifeline = false;
  state = Ready
}

active proctype World() {
  d_step { readSettings() };
  do
  :: d_step { (state == Ready || state == Probed) && MAY_MATCH;
       sendX(true) }
  :: d_step { (state == Ready || state == Probed) && MAY_DIFFER;
       sendX(false) }
  :: d_step { state == Probed;
       printf("the attempt fails for another reason\n");
       state = Ready }
  :: d_step { state == Connected;
       printf("the client ends its lifeline\n");
       endConnection(!RULE(R_reset)) }
  :: d_step { state == Connected && HAS(F_proxy);
       printf("the proxy exits, and its connections close in order\n");
       endConnection(true) }
  od
}
