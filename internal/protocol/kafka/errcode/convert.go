package errcode

import (
	"errors"

	"trine/internal/core"
)

// The functions in this file convert errors of the core to error codes. A response may contain only the codes that Kafka
// returns for the same request: clients have a list of codes for each request, and treat any other as fatal, even if
// it is retriable elsewhere. ../allowedcodes_test.go has those lists.

// ForPartition returns a code that is valid in the response to every request for a partition's leader.
func ForPartition(err error) int16 {
	switch core.KindOf(err) {
	case core.OK:
		return None
	case core.NotExist:
		return UnknownTopicOrPartition
	case core.Denied:
		return TopicAuthorizationFailed
	case core.Invalid, core.Exist, core.OutOfOrder, core.Duplicate, core.Locked, core.TooLarge, core.NotBegun:
		return UnknownServerError
	}
	return NotLeaderForPartition // the client refreshes its metadata and retries
}

// ForLookup returns the code for ListOffsets and OffsetForLeaderEpoch. requested is the leader epoch in the request, or 0.
func ForLookup(err error, requested core.Epoch) int16 {
	switch core.KindOf(err) {
	case core.Fenced, core.Conflict:
		if e, ok := errors.AsType[*core.Error](err); ok && e.Epoch != 0 && requested > e.Epoch {
			return UnknownLeaderEpoch
		}
		return FencedLeaderEpoch
	case core.Full:
		return KafkaStorageError
	}
	return ForPartition(err)
}

// ForFetch returns the code for Fetch. requested is the leader epoch in the request, or 0.
func ForFetch(err error, requested core.Epoch) int16 {
	if core.KindOf(err) == core.OutOfRange {
		return OffsetOutOfRange
	}
	return ForLookup(err, requested)
}

// ForDeleteRecords returns the code for DeleteRecords.
func ForDeleteRecords(err error) int16 {
	switch core.KindOf(err) {
	case core.OutOfRange:
		return OffsetOutOfRange
	case core.Unknown, core.Refused: // Kafka waits for the replicas until the request times out
		return RequestTimedOut
	case core.Full:
		return KafkaStorageError
	case core.NotWritable:
		return PolicyViolation
	}
	return ForPartition(err)
}

// ForProduce returns the code for Produce. fewer is set if the partition now has fewer in-sync replicas than its minimum.
func ForProduce(err error, fewer bool) int16 {
	switch core.KindOf(err) {
	case core.Duplicate:
		return None // an earlier attempt has stored the batch
	case core.Invalid:
		return InvalidRecord
	case core.TooLarge:
		return MessageTooLarge
	case core.OutOfOrder:
		return OutOfOrderSequenceNumber
	case core.Fenced:
		return InvalidProducerEpoch
	case core.Refused:
		return NotEnoughReplicas
	case core.NotWritable:
		return NotEnoughReplicas // retriable, because a switch may be canceled
	case core.Full:
		if ProducersFull(err) {
			// Idle producers expire. Every client retries this code, and knows that the batch was not stored.
			return NotEnoughReplicas
		}
		return KafkaStorageError
	case core.Unknown:
		if fewer {
			return NotEnoughReplicasAfterAppend
		}
		return RequestTimedOut
	}
	return ForPartition(err)
}

// ProducersFull reports whether an append failed because a replica has no memory for another producer.
func ProducersFull(err error) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && e.Kind == core.Full && e.Detail == core.ProducersFull
}

// LeaderMayHaveMoved reports whether a response for err should name the current leader. A client that gets a leader
// retries at once, which does not help if the partition is unavailable.
func LeaderMayHaveMoved(err error) bool {
	kind := core.KindOf(err)
	return kind == core.NotLeader || kind == core.Shut
}

// ForAdmin returns the code for an administrative request that failed to read or change the cluster metadata.
func ForAdmin(err error) int16 {
	switch core.KindOf(err) {
	case core.OK:
		return None
	case core.NotExist:
		return UnknownTopicOrPartition
	case core.Invalid:
		return InvalidRequest
	case core.TooLarge, core.NotWritable:
		return PolicyViolation
	}
	return RequestTimedOut
}

// ForOldClient replaces KAFKA_STORAGE_ERROR with a retriable code if the client does not know it, and would give up.
func ForOldClient(code int16, knowsStorageError bool) int16 {
	if code == KafkaStorageError && !knowsStorageError {
		return NotLeaderForPartition
	}
	return code
}

// ForFenced replaces PRODUCER_FENCED with the code that older clients expect for an outdated producer epoch.
func ForFenced(code int16, knowsProducerFenced bool) int16 {
	if code == ProducerFenced && !knowsProducerFenced {
		return InvalidProducerEpoch
	}
	return code
}

// ForCreation is like Explain, for a topic that could not be created.
func ForCreation(err error) (int16, *string) {
	code, message := Explain(err)
	switch {
	case core.KindOf(err) == core.Exist:
		code = TopicAlreadyExists
	case code == UnknownTopicOrPartition: // what is missing is not the new topic, but a node for example
		code = InvalidRequest
	}
	return code, message
}

// ForAutoCreation returns the code in Metadata for a topic that could not be created.
func ForAutoCreation(err error) int16 {
	code, _ := ForCreation(err)
	if code == RequestTimedOut || code == TopicAlreadyExists {
		return LeaderNotAvailable
	}
	return code
}
