package nemesis

import (
	"context"
	"errors"
	"math/rand/v2"
)

// ErrCannot means that a fault is impossible on this cluster, or at this moment.
var ErrCannot = errors.New("impossible here")

// Nemesis is one kind of fault. Its methods are not safe for concurrent use.
type Nemesis interface {
	// Name is the fault's name in flags and reports, such as kill.
	Name() string
	// Class is the fault's class: process, network, disk, clock, membership or store.
	Class() string
	// Check reports whether the fault is possible on this cluster. The error wraps ErrCannot.
	Check() error
	// Start injects the fault once. It returns the nodes that were hit, and a human-readable description. Both are valid with an
	// error too: Heal must then repair what was done so far.
	Start(ctx context.Context, rng *rand.Rand) (nodes []int, what string, err error)
	// Heal undoes everything that Start did, and does nothing without a Start. It can be called again after an error, and after
	// any error of Start.
	Heal(ctx context.Context) error
}
