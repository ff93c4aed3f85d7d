package share

import "errors"

// Errors returned to clients. transport/api maps them to Kafka's codes.
var (
	ErrInvalidRequest  = errors.New("invalid share request")
	ErrRecordState     = errors.New("invalid record state")
	ErrSessionNotFound = errors.New("no such share session")
	ErrSessionEpoch    = errors.New("invalid share session epoch")
	ErrSessionLimit    = errors.New("limit of share sessions reached")
	ErrUnknownGroup    = errors.New("no such share group")
	// ErrStaleState means that the leader's copy of a share-partition is void, for example after a reset.
	ErrStaleState = errors.New("the share-partition has changed at the group coordinator")
	// ErrCoordinatorUnavailable leaves the outcome of a write unknown.
	ErrCoordinatorUnavailable = errors.New("the group coordinator is unavailable")
)
