/* What all models share. Numbers in comments are clauses of ../SPEC.md.
 *
 * Each d_step is one thing that can happen: its first line says when it can, and the rest what it does.
 * The checker tries all orders of them. */

/* The invariants. */
#define I_two_believers  0 /* more clients believe that they hold a key than may hold it */
#define I_grant_left     1 /* a call that did not happen has left a grant */
#define I_no_owner       2 /* a grant has had no owner for longer than a lease */
#define I_ran_twice      3 /* a job ran twice in one period */
#define I_record_cut     4 /* a record ends before its period */
#define I_token_fell     5 /* a token did not rise */
#define I_dead_is_busy   6 /* once has taken a dead holder for a running job, before its wait had to end */

/* The settings of a run. They are read when it starts, so that one build serves all runs. */
int features;
byte removedRule, invariants;
byte clients; /* besides the rival */
byte calls;   /* of each client */
byte lease;   /* in ticks */
byte tokens;  /* the most grants in a run */
byte skew;    /* of the wall clocks, in seconds */
bit started;

inline readSettings() {
  c_code {
    now.features = atoi(getenv("features"));
    now.removedRule = atoi(getenv("removed_rule"));
    now.invariants = atoi(getenv("invariants"));
    now.clients = atoi(getenv("clients"));
    now.calls = atoi(getenv("calls"));
    now.lease = atoi(getenv("lease"));
    now.tokens = atoi(getenv("tokens"));
    now.skew = atoi(getenv("skew"));
  };
  started = true
}

#define HAS(feature) ((features >> (feature)) & 1)
#define RULE(rule)   (removedRule != (rule))
#define MIN(a, b)    ((a) < (b) -> (a) : (b))
#define MAX(a, b)    ((a) > (b) -> (a) : (b))

/* WHEN(condition) statements END is an if without an else. */
#define WHEN(condition) if :: (condition) ->
#define END             ; :: else fi

#define REQUIRE(invariant, condition) WHEN(((invariants >> (invariant)) & 1) && !(condition)) assert(false) END

/* check.py replaces @ and a number in printed text by the name of that mtype. */
