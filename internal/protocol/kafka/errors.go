package kafka

import (
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// dataCodes are the answers of Fetch, ListOffsets and the like. After a retriable
// code, a client looks up the leader and asks again.
var dataCodes = [...]int16{
	core.OK:          errcode.None,
	core.Invalid:     errcode.InvalidRequest,
	core.NotExist:    errcode.UnknownTopicOrPartition,
	core.Exist:       errcode.TopicAlreadyExists,
	core.Conflict:    errcode.FencedLeaderEpoch,
	core.NotLeader:   errcode.NotLeaderForPartition,
	core.NoLeader:    errcode.LeaderNotAvailable,
	core.Fenced:      errcode.FencedLeaderEpoch,
	core.Refused:     errcode.NotEnoughReplicas,
	core.OutOfRange:  errcode.OffsetOutOfRange,
	core.OutOfOrder:  errcode.OutOfOrderSequenceNumber,
	core.Duplicate:   errcode.DuplicateSequenceNumber,
	core.Locked:      errcode.InvalidRequest,
	core.TooLarge:    errcode.MessageTooLarge,
	core.Full:        errcode.KafkaStorageError,
	core.Denied:      errcode.TopicAuthorizationFailed,
	core.Shut:        errcode.NotLeaderForPartition,
	core.Unknown:     errcode.RequestTimedOut,
	core.Unavailable: errcode.LeaderNotAvailable,
	core.NotBegun:    errcode.UnknownServerError,
	core.NotWritable: errcode.PolicyViolation,
}

// dataCode gives the code for an error about a partition. asked is the epoch that
// the client believes in, or 0.
func dataCode(err error, asked core.Epoch) int16 {
	k := core.KindOf(err)
	if int(k) >= len(dataCodes) {
		return errcode.UnknownServerError
	}
	if k == core.Fenced || k == core.Conflict {
		var e *core.Error
		if errors.As(err, &e) && e.Epoch != 0 && asked > e.Epoch {
			return errcode.UnknownLeaderEpoch
		}
	}
	return dataCodes[k]
}

// produceCode gives the code for the outcome of an append. fewer: the partition
// has fewer copies in sync now than it must have.
func produceCode(err error, fewer bool) int16 {
	switch core.KindOf(err) {
	case core.Duplicate:
		return errcode.None // it is there: what the producer wants to hear
	case core.Fenced:
		return errcode.InvalidProducerEpoch
	case core.Conflict:
		return errcode.NotLeaderForPartition
	case core.NotWritable:
		return errcode.NotEnoughReplicas // retriable, because a switch may be canceled
	case core.Full:
		if e, ok := errors.AsType[*core.Error](err); ok && e.Detail == core.ProducersFull {
			return errcode.ThrottlingQuotaExceeded // retriable, because idle producers expire
		}
	case core.Unknown:
		if fewer {
			return errcode.NotEnoughReplicasAfterAppend
		}
	}
	return dataCode(err, 0)
}

// storageCode replaces KAFKA_STORAGE_ERROR with a retriable code for clients that do not know it, and would give up.
func storageCode(code int16, known bool) int16 {
	if code == errcode.KafkaStorageError && !known {
		return errcode.NotLeaderForPartition
	}
	return code
}

// adminCode gives the code for an error about a topic as a whole.
func adminCode(err error) int16 {
	switch core.KindOf(err) {
	case core.OK:
		return errcode.None
	case core.NotExist:
		return errcode.UnknownTopicOrPartition
	case core.Exist:
		return errcode.TopicAlreadyExists
	case core.Invalid:
		return errcode.InvalidRequest
	case core.TooLarge, core.NotWritable:
		return errcode.PolicyViolation
	case core.Denied:
		return errcode.TopicAuthorizationFailed
	case core.Full:
		return errcode.KafkaStorageError
	}
	return errcode.RequestTimedOut
}
