package record

import (
	"errors"
	"fmt"
)

// Sentinels of the log that callers branch on. transport/api maps them to Kafka's codes in one table.
var (
	ErrShortBatch       = errors.New("batch is truncated")                             // fewer bytes than its header or length says
	ErrCorruptBatch     = errors.New("batch is corrupt")                               // CORRUPT_MESSAGE 2: checksum, magic above 2, length
	ErrInvalidRecord    = errors.New("invalid record batch")                           // INVALID_RECORD 87
	ErrInvalidTimestamp = errors.New("timestamp out of bounds")                        // INVALID_TIMESTAMP 32
	ErrBatchTooLarge    = errors.New("batch is larger than max.message.bytes")         // MESSAGE_TOO_LARGE 10
	ErrSegmentTooSmall  = errors.New("batch is larger than segment.bytes")             // RECORD_LIST_TOO_LARGE 18
	ErrUnsupportedCodec = errors.New("codec not allowed in this request version")      // UNSUPPORTED_COMPRESSION_TYPE 76
	ErrOutOfOrder       = errors.New("sequence out of order")                          // OUT_OF_ORDER_SEQUENCE_NUMBER 45
	ErrProducerEpoch    = errors.New("stale producer epoch")                           // INVALID_PRODUCER_EPOCH 47
	ErrCoordinatorEpoch = errors.New("stale transaction coordinator epoch")            // TRANSACTION_COORDINATOR_FENCED 52
	ErrInvalidTxnState  = errors.New("transaction is in the wrong state")              // INVALID_TXN_STATE 48
	ErrOffsetOutOfRange = errors.New("offset out of range")                            // OFFSET_OUT_OF_RANGE 1
	ErrDirFull          = errors.New("log directory is full")                          // KAFKA_STORAGE_ERROR 56
	ErrDirOffline       = errors.New("log directory is offline")                       // KAFKA_STORAGE_ERROR 56
	ErrDamaged          = errors.New("log is damaged: being repaired from its leader") // KAFKA_STORAGE_ERROR 56
	ErrClosed           = errors.New("log is closed")                                  // NOT_LEADER_OR_FOLLOWER 6
	ErrNotContiguous    = errors.New("batch does not continue the log")                // follower append only
)

// ErrProducerLimit delays the first batch of a producer that is new to a partition. The producer retries.
var ErrProducerLimit = errors.New("new producers are delayed")

// ErrNoDescriptor fails only the call that needed a file descriptor. It matches ErrDirFull, so the caller may retry.
var ErrNoDescriptor error = retriableError("no file descriptor is free: raise the limit of open files (ulimit -n)")

type retriableError string

func (e retriableError) Error() string        { return string(e) }
func (e retriableError) Is(target error) bool { return target == ErrDirFull }

// IndexedError describes what is wrong with one record of a produced batch (KIP-467).
type IndexedError struct {
	Index   int32 // index of the record in its batch
	Message string
}

// BatchError is a rejected batch: nothing of it was appended.
type BatchError struct {
	Err     error          // one of the sentinels
	Message string         // error message for the client
	Records []IndexedError // per-record errors, if any; at most maxRecordErrors
	// These match Kafka's response to the same error.
	LogStart bool // the response includes the log start offset: the request was well-formed, but the log rejected it
	Silent   bool // the response has no error message
}

func (e *BatchError) Error() string { return fmt.Sprintf("%v: %s", e.Err, e.Message) }

// Unwrap returns the sentinel.
func (e *BatchError) Unwrap() error { return e.Err }

// ErrDamagedRange fails only the call that needs some damaged batches, until they are repaired. It matches ErrDamaged.
var ErrDamagedRange error = rangeError("records are damaged on disk and await their repair")

type rangeError string

func (e rangeError) Error() string        { return string(e) }
func (e rangeError) Is(target error) bool { return target == ErrDamaged }
