/* A job that runs once in an aligned period (13.23), on a lock that is taken to work, since lock.pml checks that.
 * A tick is a second, and a run covers the end of one period. The wall clock of machine 0 is ahead by skew.
 * No machine dies after its job and no record is lost, so the contract allows no second run. */
#include "common.pml"

#define F_delays   0 /* a call may be delayed between any two of its steps, as by an outage */
#define F_failures 1 /* a job may fail */
#define F_deaths   2 /* a machine may die in its job, and calls have the default wait */

#define R_horizon   1 /* 13.23 a call in the last 5 s of a period counts for the next one */
#define R_anew      2 /* 13.23 with the key, the period is computed anew */
#define R_sleep     3 /* 13.23 an earlier record is released only at its until */
#define R_half_wait 4 /* 13.23 the wait is at most half of what is left of the period */
#define R_life      5 /* 13.23 with the default wait, only a holder that has shown a sign of life makes the key busy */

#define AGREEMENT  5
#define WAIT       5
#define PERIOD_END 12
#define PERIOD     60

mtype = { Idle, Looking, Sleeping, Asking, Waiting, Working, Gone };

typedef Call {
  mtype state = Idle;
  byte until;    /* the end of the period that it runs for */
  byte waitEnds; /* by its wall clock */
  byte seen;     /* the until of an earlier record */
  byte giveUp;   /* when its extra waits end */
  bit hasLooked; /* at a holder */
  bit sawLife;   /* a renewal or a grant since then */
  bit onlyDead;  /* for the invariant: no holder has been alive since the call */
};

Call call[3];
byte time;
bit isHeld;
bit isDead; /* the holder */
byte recordUntil; /* in its value */
byte recordEnds;  /* by the server's clock */
byte runs[2];     /* of the job, in this period and in the next */

#define ME       call[_pid]
#define WALL(c)  (time + ((c) == 0 -> skew : 0))
#define NOW      WALL(_pid)
#define HORIZON  (NOW + (RULE(R_horizon) -> AGREEMENT : 0))
#define UNTIL    (HORIZON < PERIOD_END -> PERIOD_END : PERIOD_END + PERIOD)
#define IS_FREE  (!isHeld && !recordUntil)

inline endRecord() {
  recordUntil = 0;
  recordEnds = 0
}

inline leave() {
  ME.state = Gone;
  ME.until = 0;
  ME.waitEnds = 0;
  ME.giveUp = 0;
  ME.hasLooked = false;
  ME.sawLife = false;
  ME.onlyDead = false
}

#define SHOW_LIFE(c) call[c].sawLife = call[c].hasLooked; call[c].onlyDead = false
#define MAY_BE_DEAD  (RULE(R_life) && !ME.sawLife && NOW < ME.giveUp)

inline showLife() {
  SHOW_LIFE(0);
  SHOW_LIFE(1);
  SHOW_LIFE(2)
}

inline take() {
  isHeld = true;
  showLife();
  ME.state = Working;
  ME.waitEnds = 0;
  WHEN(RULE(R_anew) || NOW >= ME.until) ME.until = UNTIL END;
  printf("machine %d starts the job at %d, for the period until %d\n", _pid, NOW, ME.until)
}

/* The steps 1 to 4 of 13.23. */
inline look() {
  WHEN(HAS(F_deaths) && isHeld) ME.hasLooked = true END;
  if
  :: recordUntil >= ME.until ->
     printf("machine %d skips the job\n", _pid);
     leave()
  :: recordUntil && recordUntil < ME.until ->
     ME.state = Sleeping;
     ME.seen = recordUntil
  :: isHeld && NOW >= ME.waitEnds && MAY_BE_DEAD ->
     ME.waitEnds = NOW + 1;
     ME.state = Asking
  :: isHeld && NOW >= ME.waitEnds && !MAY_BE_DEAD ->
     printf("machine %d finds the key busy\n", _pid);
     REQUIRE(I_dead_is_busy, !ME.onlyDead || NOW >= ME.giveUp);
     leave()
  :: else -> ME.state = Asking
  fi
}

active [3] proctype Machine() {
  do
  :: d_step { started && _pid < clients && ME.state == Idle;
       ME.state = Looking;
       ME.until = UNTIL;
       ME.waitEnds = NOW + (RULE(R_half_wait) -> MIN(WAIT, (ME.until - NOW) / 2) : WAIT);
       WHEN(HAS(F_deaths))
         ME.giveUp = NOW + (ME.until - NOW) / 2;
         ME.onlyDead = isDead
       END;
       printf("machine %d calls at %d, for the period until %d\n", _pid, NOW, ME.until) }
  :: d_step { ME.state == Looking;
       look() }
  :: d_step { ME.state == Sleeping && (NOW >= ME.seen || !RULE(R_sleep));
       printf("machine %d releases the earlier record\n", _pid);
       WHEN(recordUntil == ME.seen) endRecord() END;
       ME.seen = 0;
       ME.state = Looking }
  :: d_step { ME.state == Asking && IS_FREE;
       take() }
  :: d_step { ME.state == Asking && !IS_FREE;
       ME.state = (NOW < ME.waitEnds -> Waiting : Looking) }
  :: d_step { ME.state == Waiting && NOW < ME.waitEnds && IS_FREE;
       take() }
  :: d_step { ME.state == Waiting && NOW >= ME.waitEnds;
       ME.state = Looking }
  :: d_step { ME.state == Working && HAS(F_deaths);
       showLife() }
  :: d_step { ME.state == Working && HAS(F_deaths);
       printf("machine %d dies in its job\n", _pid);
       isDead = true;
       leave() }
  :: d_step { ME.state == Working && HAS(F_failures);
       printf("the job of machine %d fails\n", _pid);
       isHeld = false;
       leave() }
  :: d_step { ME.state == Working;
       printf("the job of machine %d succeeds\n", _pid);
       isHeld = false;
       runs[ME.until > PERIOD_END]++;
       REQUIRE(I_ran_twice, runs[ME.until > PERIOD_END] <= 1);
       WHEN(NOW < ME.until)
         recordUntil = ME.until;
         recordEnds = time + ME.until - NOW
       END;
       leave() }
  od
}

#define WAKES(c)    (call[c].state == Sleeping && WALL(c) >= call[c].seen)
#define HAS_TURN(c) (call[c].state == Waiting && (IS_FREE || WALL(c) >= call[c].waitEnds))
#define IS_DUE(c)   (call[c].state == Looking || call[c].state == Asking || WAKES(c) || HAS_TURN(c))

active proctype World() {
  d_step { readSettings() };
  do
  :: d_step { isDead;
       printf("  the lease of the dead machine ends\n");
       isDead = false;
       isHeld = false }
  :: d_step { time < PERIOD_END + 2 && (HAS(F_delays) || !(IS_DUE(0) || IS_DUE(1) || IS_DUE(2)));
       time++;
       WHEN(recordUntil && time >= recordEnds)
         printf("  the record ends, at %d by the slow clocks\n", time);
         endRecord()
       END }
  od
}
