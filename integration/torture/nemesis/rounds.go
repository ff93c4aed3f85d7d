package nemesis

import (
	"math/rand/v2"
	"slices"
)

// maxAttempts is how often a round tries a fault that does not take effect. Without a limit, one such fault would hold back all others.
const maxAttempts = 3

// attempt is a fault that waits in a round.
type attempt struct {
	Nemesis
	failures int // earlier attempts in this round that took no effect
}

func (a attempt) kind() *Kind { return kindOf(a.Name()) }

// alone reports whether the fault needs a period of its own. A last attempt does, because another fault may be what obstructs it.
func (a attempt) alone() bool { return a.kind().Alone || a.failures == maxAttempts-1 }

// rounds decides which faults each period gets. A round has every fault once, and ends before the next one begins.
//
// The first round is as short as possible: it has no period without a fault, and two faults in a period wherever they fit together.
// Later rounds vary more: a quarter of their periods has no fault, and half of the others have only one.
type rounds struct {
	rng     *rand.Rand
	faults  []Nemesis
	number  int       // of the current round, from 1
	waiting []attempt // the rest of the current round
}

func newRounds(rng *rand.Rand, faults []Nemesis) *rounds {
	r := &rounds{rng: rng, faults: faults}
	r.shuffle()
	return r
}

// shuffle begins a round. One fault of each class comes first, so that even a short run has all classes.
func (r *rounds) shuffle() {
	var front, rest []attempt
	seen := map[string]bool{}
	for _, i := range r.rng.Perm(len(r.faults)) {
		a := attempt{Nemesis: r.faults[i]}
		if seen[a.Class()] {
			rest = append(rest, a)
		} else {
			front = append(front, a)
		}
		seen[a.Class()] = true
	}
	r.number++
	r.waiting = slices.Concat(front, rest)
}

// next removes and returns the faults of the next period.
func (r *rounds) next() []attempt {
	if len(r.faults) == 0 {
		return nil
	}
	if len(r.waiting) == 0 {
		r.shuffle()
	}
	repeating := r.number > 1
	if repeating && r.rng.IntN(4) == 0 {
		return nil
	}
	first := r.waiting[0]
	r.waiting = r.waiting[1:]
	if repeating && r.rng.IntN(2) == 0 {
		return []attempt{first}
	}
	i := slices.IndexFunc(r.waiting, func(a attempt) bool { return r.fit(first, a) })
	if i < 0 {
		return []attempt{first}
	}
	second := r.waiting[i]
	r.waiting = slices.Delete(r.waiting, i, i+1)
	return []attempt{first, second}
}

// fit reports whether two faults may share a period. The first round keeps those apart that destroy replicas, since a small cluster
// tolerates only one of them.
func (r *rounds) fit(a, b attempt) bool {
	if a.alone() || b.alone() || a.Class() == b.Class() {
		return false
	}
	bothDestroy := a.kind().Destroys && b.kind().Destroys
	return !bothDestroy || r.number > 1
}

// retry gives a fault that took no effect the next period too, unless that was its last attempt.
func (r *rounds) retry(a attempt) {
	a.failures++
	if a.failures < maxAttempts {
		r.putBack(a)
	}
}

// putBack makes a fault the next one of the round.
func (r *rounds) putBack(a attempt) { r.waiting = slices.Insert(r.waiting, 0, a) }

// periodsToCover returns how many more periods the first round needs if every fault takes effect.
func (r *rounds) periodsToCover() (periods int) {
	if r.number > 1 {
		return 0
	}
	rest := &rounds{faults: r.faults, number: 1, waiting: slices.Clone(r.waiting)} // the first round draws no random numbers
	for len(rest.waiting) > 0 {
		rest.next()
		periods++
	}
	return periods
}
