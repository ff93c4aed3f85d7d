package mirror

import (
	"fmt"
	"time"

	"cordwood/cmd/cordwood/internal/logcopy"
)

// sourceActivity remembers what has changed in the source between inspections. The copier keeps up with a slow producer, so no single
// inspection shows it.
type sourceActivity struct {
	previous *inspection
	last     map[string]time.Time // by what has happened
}

func (a *sourceActivity) observe(now *inspection) {
	before := a.previous
	a.previous = now
	if before == nil {
		return
	}
	if a.last == nil {
		a.last = map[string]time.Time{}
	}
	for p, end := range now.sourceEnds {
		if earlier, known := before.sourceEnds[p]; known && end > earlier {
			a.last["a producer wrote to "+p.Topic] = time.Now()
		}
	}
	if len(before.blockers)+len(now.blockers) > 0 { // offsets may be missing, or lowered to the end of a lagging copy
		return
	}
	unchanged := map[logcopy.GroupOffset]bool{}
	for _, o := range before.offsets {
		unchanged[o] = true
	}
	for _, o := range now.offsets {
		if !unchanged[o] {
			a.last["a client committed offsets of group "+o.Group] = time.Now()
		}
	}
}

func (a *sourceActivity) blockers() (blockers []error) {
	for what, at := range a.last {
		blockers = append(blockers, fmt.Errorf("%s in the source %s ago", what, time.Since(at).Round(time.Second)))
	}
	return blockers
}
