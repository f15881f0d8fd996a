package kafka

import (
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// The functions in this file convert errors of the core to error codes. A response may contain only the codes that Kafka
// returns for the same request: clients have a list of codes for each request, and treat any other as fatal, even if
// it is retriable elsewhere. allowedcodes_test.go has those lists.

// partitionCode returns a code that is valid in the response to every request for a partition's leader.
func partitionCode(err error) int16 {
	switch core.KindOf(err) {
	case core.OK:
		return errcode.None
	case core.NotExist:
		return errcode.UnknownTopicOrPartition
	case core.Denied:
		return errcode.TopicAuthorizationFailed
	case core.Invalid, core.Exist, core.OutOfOrder, core.Duplicate, core.Locked, core.TooLarge, core.NotBegun:
		return errcode.UnknownServerError
	}
	return errcode.NotLeaderForPartition // the client refreshes its metadata and retries
}

// lookupCode returns the code for ListOffsets and OffsetForLeaderEpoch. asked is the leader epoch in the request, or 0.
func lookupCode(err error, asked core.Epoch) int16 {
	switch core.KindOf(err) {
	case core.Fenced, core.Conflict:
		if e, ok := errors.AsType[*core.Error](err); ok && e.Epoch != 0 && asked > e.Epoch {
			return errcode.UnknownLeaderEpoch
		}
		return errcode.FencedLeaderEpoch
	case core.Full:
		return errcode.KafkaStorageError
	}
	return partitionCode(err)
}

// fetchCode returns the code for Fetch. asked is the leader epoch in the request, or 0.
func fetchCode(err error, asked core.Epoch) int16 {
	if core.KindOf(err) == core.OutOfRange {
		return errcode.OffsetOutOfRange
	}
	return lookupCode(err, asked)
}

// deleteRecordsCode returns the code for DeleteRecords.
func deleteRecordsCode(err error) int16 {
	switch core.KindOf(err) {
	case core.OutOfRange:
		return errcode.OffsetOutOfRange
	case core.Unknown, core.Refused: // Kafka waits for the replicas until the request times out
		return errcode.RequestTimedOut
	case core.Full:
		return errcode.KafkaStorageError
	case core.NotWritable:
		return errcode.PolicyViolation
	}
	return partitionCode(err)
}

// produceCode returns the code for Produce. fewer is set if the partition now has fewer in-sync replicas than its minimum.
func produceCode(err error, fewer bool) int16 {
	switch core.KindOf(err) {
	case core.Duplicate:
		return errcode.None // an earlier attempt has stored the batch
	case core.Invalid:
		return errcode.InvalidRecord
	case core.TooLarge:
		return errcode.MessageTooLarge
	case core.OutOfOrder:
		return errcode.OutOfOrderSequenceNumber
	case core.Fenced:
		return errcode.InvalidProducerEpoch
	case core.Refused:
		return errcode.NotEnoughReplicas
	case core.NotWritable:
		return errcode.NotEnoughReplicas // retriable, because a switch may be canceled
	case core.Full:
		if producersFull(err) {
			// Idle producers expire. Every client retries this code, and knows that the batch was not stored.
			return errcode.NotEnoughReplicas
		}
		return errcode.KafkaStorageError
	case core.Unknown:
		if fewer {
			return errcode.NotEnoughReplicasAfterAppend
		}
		return errcode.RequestTimedOut
	}
	return partitionCode(err)
}

// producersFull reports whether an append failed because a replica has no memory for another producer.
func producersFull(err error) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && e.Kind == core.Full && e.Detail == core.ProducersFull
}

// leaderMayHaveMoved reports whether a response for err should name the current leader. A client that gets a leader
// retries at once, which does not help if the partition is unavailable.
func leaderMayHaveMoved(err error) bool {
	kind := core.KindOf(err)
	return kind == core.NotLeader || kind == core.Shut
}

// storageCode replaces KAFKA_STORAGE_ERROR with a retriable code for clients that do not know it, and would give up.
func storageCode(code int16, known bool) int16 {
	if code == errcode.KafkaStorageError && !known {
		return errcode.NotLeaderForPartition
	}
	return code
}

// adminCode returns the code for an administrative request that failed to read or change the cluster metadata.
func adminCode(err error) int16 {
	switch core.KindOf(err) {
	case core.OK:
		return errcode.None
	case core.NotExist:
		return errcode.UnknownTopicOrPartition
	case core.Invalid:
		return errcode.InvalidRequest
	case core.TooLarge, core.NotWritable:
		return errcode.PolicyViolation
	}
	return errcode.RequestTimedOut
}

// creationFault is adminFault for CreateTopics.
func creationFault(err error) (int16, *string) {
	code, message := adminFault(err)
	switch {
	case core.KindOf(err) == core.Exist:
		code = errcode.TopicAlreadyExists
	case code == errcode.UnknownTopicOrPartition: // what is missing is not the new topic, but a node for example
		code = errcode.InvalidRequest
	}
	return code, message
}

// autoCreationCode returns the code in Metadata for a topic that could not be created.
func autoCreationCode(err error) int16 {
	code, _ := creationFault(err)
	if code == errcode.RequestTimedOut || code == errcode.TopicAlreadyExists {
		return errcode.LeaderNotAvailable
	}
	return code
}
