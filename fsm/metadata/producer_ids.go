package metadata

import "math"

const (
	// producerIDLead is how far the next producer id may be ahead of the clock in normal operation: 5 s of it. Allocations come in
	// blocks, and clocks differ a little.
	producerIDLead = 5_000_000
	// A skip is long enough to pass every id that the lost history allocated next. Its range makes it unlikely to land on those that
	// the lost history allocated after skips of its own: for a million ids, once in 270,000 restores.
	minProducerIDSkip   = 1 << 32
	producerIDSkipRange = 1 << 38
)

// NextProducerIDFloor returns the floor for a registration, given the floor of the current time (ProducerIDFloorAt) and a random number.
//
// The clock keeps restored metadata from repeating ids only while the next id is behind it. That id is never lowered, so it stays ahead
// after a start with a wrong clock. Then a restore has to skip ids, by a distance that differs each time the same backup is restored. A
// rollback in place looks like any other restart, so every registration skips. The ids last for 60 million registrations.
func (i *Image) NextProducerIDFloor(clockFloor int64, random uint64) int64 {
	if i.nextPID-producerIDLead <= clockFloor {
		return clockFloor
	}
	skip := minProducerIDSkip + int64(random%producerIDSkipRange)
	if i.nextPID > math.MaxInt64-2*skip { // keep the last ids for allocations
		return clockFloor
	}
	return i.nextPID + skip
}
