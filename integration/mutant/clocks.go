package mutant

const clock = "fsm/clock"

// Clocks is Cordwood with one rule of the checked clock dropped. The simulation's scenarios of wrong clocks (scenario_clock_test.go) find
// each.
var Clocks = []Mutant{
	{"clockUnbounded", "a node deletes by its own clock although the majority's is earlier", []Edit{
		{clock, `v.reached = origins[quorum-1]`, `v.reached = origins[0]`},
	}},
	{"clockNoWait", "a node deletes by time before it knows the majority's", []Edit{
		{clock, `waited && now.Uptime-c.began >= LearnTimeout`, `waited`},
		{clock, `gap > MaxGap && left > 0`, `gap > MaxGap && left > 0 && trusted == Alone`},
	}},
	{"clockOwnStamps", "a node whose clock is behind stamps with it", []Edit{
		{clock, `case v.Wrong(now): return v.agreed.Add(now.Uptime)`, ``},
	}},
	{"clockFollowsJump", "the checked time follows a jump of all clocks", []Edit{
		{clock, `origin := earlier(now.origin(), v.ceiling)`, `origin := now.origin()`},
	}},
}
