/* One key with several holders (6.7). Each client asks once, for a lock, for one of two permits, or as a reader.
 * Nonces and leases of different lengths concern one grant each, so lock.pml covers them. */
#include "common.pml"

#define R_own_number     1 /* 6.7 the holders and the waiter do not exceed the waiter's number */
#define R_holders_number 2 /* 6.7 nor the number of any holder */
#define R_own_grant      3 /* 6.7 a release ends only its own grant */

#define ANY 3 /* the number of a reader */

mtype = { Idle, Asking, Answered, Holding, Releasing, Gone };

typedef Share {
  mtype state = Idle;
  byte number;
  byte left;  /* of the lease at the cluster */
  byte count; /* of the client (13.11) */
  byte age;   /* of its acquire or keep */
  bit isHandedOut;
};

Share share[3];

#define ME          share[_pid]
#define HOLDERS     ((share[0].left > 0) + (share[1].left > 0) + (share[2].left > 0))
#define ADMITS(c)   (share[c].left == 0 || HOLDERS < share[c].number || !RULE(R_holders_number))
#define FITS        ((HOLDERS < ME.number || !RULE(R_own_number)) && ADMITS(0) && ADMITS(1) && ADMITS(2))
#define BELIEVERS   ((share[0].count > 0) + (share[1].count > 0) + (share[2].count > 0))
#define IS_RIGHT(c) (share[c].count == 0 || BELIEVERS <= share[c].number)

inline ask(wanted) {
  ME.state = Asking;
  ME.number = wanted;
  printf("client %d asks with the number %d\n", _pid, wanted)
}

active [3] proctype Client() {
  do
  :: d_step { started && ME.state == Idle; ask(1) }
  :: d_step { started && ME.state == Idle; ask(2) }
  :: d_step { started && ME.state == Idle; ask(ANY) }
  :: d_step { ME.state == Asking && (ME.isHandedOut -> ME.left > 0 : FITS);
       ME.state = Answered;
       ME.left = lease;
       printf("  the cluster gives client %d a lease\n", _pid) }
  :: d_step { ME.state == Answered;
       ME.state = Holding;
       ME.count = lease - ME.age;
       ME.age = 0;
       ME.isHandedOut = true;
       printf("client %d BELIEVES for %d ticks\n", _pid, ME.count);
       REQUIRE(I_two_believers, IS_RIGHT(0) && IS_RIGHT(1) && IS_RIGHT(2)) }
  :: d_step { ME.state == Holding;
       ME.state = Asking;
       printf("client %d sends a keep\n", _pid) }
  :: d_step { ME.state == Holding;
       ME.state = Releasing;
       ME.count = 0;
       printf("client %d sends a release\n", _pid) }
  :: d_step { ME.state == Releasing;
       ME.state = Gone;
       ME.left = 0;
       WHEN(!RULE(R_own_grant))
         share[0].left = 0;
         share[1].left = 0;
         share[2].left = 0
       END;
       printf("  the cluster serves the release of client %d\n", _pid) }
  od
}

active proctype World() {
  byte c;
  d_step { readSettings() };
  do
  :: d_step {
       printf("-- a tick --\n");
       for (c : 0 .. 2) {
         WHEN(share[c].left > 0) share[c].left-- END;
         WHEN(share[c].count > 0) share[c].count-- END;
         WHEN((share[c].state == Asking || share[c].state == Answered) && share[c].age < lease) share[c].age++ END
       };
       c = 0 }
  od
}
