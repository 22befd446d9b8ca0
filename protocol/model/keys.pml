/* One call for two keys (13.21), against a rival that takes single keys. Each key is a lock that works, since
 * lock.pml checks that: once a release or a cancel is answered, no earlier request for the key has any effect. */
#include "common.pml"

#define R_lost_key  1 /* 13.21 the call fails if one of its keys is lost */
#define R_give_back 2 /* 13.21 a call that fails gives back all keys, also those whose try has no answer */

mtype = { Wanted, Sent, Granted, Refused, Held, Lost, GivingBack, Nobody, Caller, Rival, Trying, InOrder, Working, Failing, Failed };

typedef Key {
  mtype state = Wanted; /* in the call */
  mtype holder = Nobody;
  byte left;  /* of the lease at the cluster */
  byte count; /* of the client (13.11) */
  byte age;   /* of the request */
};

Key key[2];
mtype call = Trying;

#define THIS          key[_pid]
#define IS_PENDING(k) (key[k].state == Sent || key[k].state == Granted || key[k].state == Refused)
#define HAS_KEY(k)    (key[k].count > 0 || (key[k].state == Lost && !RULE(R_lost_key)))
#define HAS_TURN      (_pid == 0 -> key[1].state == Wanted : HAS_KEY(0))
#define IS_GOING      (call == InOrder || call == Working)

inline giveBack(k) {
  key[k].state = GivingBack;
  key[k].count = 0;
  key[k].age = 0
}

inline fail() {
  printf("the call fails\n");
  call = Failing;
  giveBack(0);
  giveBack(1)
}

active [2] proctype OneKey() {
  do
  :: d_step { call == InOrder && THIS.state == Wanted && HAS_TURN;
       THIS.state = Sent;
       printf("the client asks for key %d\n", _pid) }
  :: d_step { IS_GOING && THIS.state == Held;
       THIS.state = Sent;
       printf("the client renews key %d\n", _pid) }
  :: d_step { THIS.state == Sent && THIS.holder == (THIS.count > 0 -> Caller : Nobody);
       THIS.state = Granted;
       THIS.holder = Caller;
       THIS.left = lease;
       printf("  the cluster gives a lease for key %d\n", _pid) }
  :: d_step { THIS.state == Sent && THIS.holder == Rival;
       THIS.state = Refused }
  :: d_step { THIS.state == Granted;
       THIS.count = lease - THIS.age;
       THIS.age = 0;
       THIS.state = (THIS.count > 0 -> Held : GivingBack);
       printf("the client counts on key %d for %d ticks\n", _pid, THIS.count) }
  :: d_step { THIS.state == Refused;
       THIS.state = Wanted;
       THIS.age = 0;
       WHEN(_pid == 0) giveBack(1) END;
       printf("the try for key %d is refused\n", _pid) }
  :: d_step { THIS.state == GivingBack;
       THIS.state = Wanted;
       WHEN(THIS.holder == Caller && (call != Failing || RULE(R_give_back)))
         THIS.holder = Nobody;
         THIS.left = 0;
         printf("  the cluster takes key %d back\n", _pid)
       END }
  :: d_step { started && THIS.holder == Nobody;
       THIS.holder = Rival;
       THIS.left = 1;
       printf("the rival BELIEVES in key %d\n", _pid) }
  :: d_step { call == Working && THIS.holder == Rival;
       REQUIRE(I_two_believers, false) }
  :: d_step { call == Failed && THIS.holder == Caller;
       REQUIRE(I_grant_left, false) }
  od
}

inline tick(k) {
  WHEN(key[k].left > 0) key[k].left-- END;
  WHEN(key[k].left == 0) key[k].holder = Nobody END;
  WHEN(IS_PENDING(k) && key[k].age < lease) key[k].age++ END;
  WHEN(key[k].count == 1)
    printf("the client loses key %d\n", k);
    key[k].state = Lost;
    key[k].age = 0
  END;
  WHEN(key[k].count > 0) key[k].count-- END
}

active proctype Call() {
  d_step {
    readSettings();
    printf("the client tries both keys in one write\n");
    key[0].state = Sent;
    key[1].state = Sent;
    call = InOrder
  };
  do
  :: d_step { call == InOrder && HAS_KEY(0) && HAS_KEY(1);
       call = Working;
       printf("the client BELIEVES in both keys\n") }
  :: d_step { call == InOrder; /* the wait is over, or the user gives up */
       fail() }
  :: d_step { call == Failing && key[0].state == Wanted && key[1].state == Wanted;
       call = Failed;
       printf("the client reports that the call did not happen\n") }
  :: d_step {
       printf("-- a tick --\n");
       tick(0);
       tick(1);
       WHEN((key[0].state == Lost || key[1].state == Lost) && RULE(R_lost_key)) fail() END }
  od
}
