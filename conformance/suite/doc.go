// Package suite runs feature files against a target with godog, decides the
// outcome of each scenario, and returns a report.Run.
//
// # A half
//
// A half is the part of the suite for one kind of target: server, client or
// cluster. Its step package builds it from options:
//
//	func Half(o Options) suite.Half {
//		t := &target{o}
//		return suite.Half{
//			Name: "server", Title: "a live server", FS: features.Server(),
//			Prepare:  t.prepare,  // once: connects, says hello, tells what is missing
//			Register: t.register, // once per scenario: adds its steps
//			Close:    t.close,    // once, at the end
//			Concurrency: 8,
//		}
//	}
//
//	func (t *target) register(sc *godog.ScenarioContext, w *suite.World) {
//		s := &scenario{w: w, t: t} // all state of one scenario
//		sc.Step(`^(\w+) sends "(.*)"$`, s.send)
//	}
//
// Run runs it. In cmd/stile-conformance a half is a kong command whose Run
// makes the Half and calls common.run; main.go says where to add one.
// [Godog] adds a half to a godog.TestSuite of your own instead.
//
// # A scenario
//
//	# features/server/answers.feature
//	Feature: Answers
//
//	  Rule: 3.3 For one (op, key) on one connection, answers come in the order of the requests
//
//	    @S-3.3-held-back @core @must @timed
//	    Scenario: An answer that is ready waits for an older one
//
// A file is named by what it describes; a Rule is a clause of SPEC.md that begins with its
// number. Each scenario has one id tag (S server, C client, N cluster, B
// basic; the clause; a name), exactly one profile tag (see Profiles), and @must or
// @should. The first column of an outline's Examples is "name", in kebab-case;
// the id of a row is S-5.2-refused/no-key. Lint checks all this, and that no
// two scenarios have the same name. Further tags:
//
//	@safe        belongs to the profile safe, too (SPEC.md 10.1)
//	@timed       judges moments: fails only where this machine kept the time
//	@alone       does not run beside other scenarios
//	@wall-clock  waits up to a minute for a time of day: starts first, and has
//	             that minute in addition to the half's TimeLimit
//	@long        takes half a minute: starts first, and has a minute more, too
//	@needs-X     X a profile: left out where X is not judged. Any other X: left
//	             out where the half's Target.Absent has X, and "not judged" where
//	             its Target.Missing has it, with that reason
//	@without-X   left out where Target.Has[X]: for targets without X only
//
// # A step
//
// A step returns nil, or one of four kinds of errors:
//
//   - w.Fail(expected, seen) or w.Expect(ok, expected, seen): the target is
//     wrong. Both texts are in words of the specification, about one thing.
//     A refused connection, silence, a bad line are the target's doing, too.
//   - w.NotJudged(reason): nothing can be said about the target.
//   - w.Missed(what): a time of day was missed or a node stalled, and the scenario runs again.
//   - any other error, a panic, a step that is not defined: trouble of the
//     suite itself, which is reported as not judged, and as what it is.
//
// A goroutine that judges beside the steps calls w.Fault(w.Fail(...)).
//
// World provides the clock (Now, Sleep), the transcript (Sent, Received, Note),
// unique keys (Key), the Seed, and Cleanup. Sleep and Context end on Ctrl+C and at the
// half's TimeLimit; the step then returns w.Stopped(). Cleanups run in reverse
// order, even after Ctrl+C. Use them, not After hooks, to kill children, close
// listeners and release locks.
//
// Use World only in steps and hooks, not in Register itself: w.Scenario and
// w.Prefix are set when the scenario begins.
//
// Package lines has connections that write the transcript. All timing tolerances
// are in tolerance.go, with their reasons; steps contain none.
//
// # Time
//
// Beside each scenario the suite sleeps in steps of 5 ms and notes how late it
// wakes up. If that is ever more than SleepOff beside a @timed scenario, a failure
// counts for nothing. A pass counts, unless the stall could have hidden that
// something came too early: see World.NotEarlyBy. The scenario runs again after all
// others: side by side for Half.Rounds rounds, then alone up to 3 times. After
// that it is "not judged".
//
// Nothing tells whether the target got its turn. So a @timed scenario that
// fails runs again, too, and the best of three counts.
//
// Neither rule applies to a failure from w.Unsafe, which is final.
//
// # Verdict
//
// The outcome of a scenario comes from the hooks, never from godog's exit code.
// A Ledger turns failures that are known into known failures, and complains
// about every difference. report.Run.Verdict has the exit code.
package suite
