package txn

import (
	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// What a Coordinator is asked, with the transactional id as the event's key. Answer answers.
type (
	// Init is InitProducerId. Without a producer id, -1, it is a new client's.
	Init struct {
		TimeoutMs int32
		Producer  int64
		Epoch     int16

		ReplaceBelow int64 // a new client gets a new producer ID if the present one is below this
	}
	// Add makes partitions part of the transaction.
	Add struct {
		Producer   int64
		Epoch      int16
		Version    int16 // of transactions
		Partitions []Partition
		Behind     bool // the asker accepts an Answer with Behind
	}
	// Verify asks whether they are: Codes answers.
	Verify Add
	// End is EndTxn.
	End struct {
		Producer int64
		Epoch    int16
		Version  int16 // of transactions
		Commit   bool
	}
)

// Answer is the answer to these.
type Answer struct {
	Code     int16
	Codes    []int16 // of each partition, where a Verify has no other Code
	Producer int64
	Epoch    int16
	// Behind, if set, is the offset of a marker for each partition. The producer may begin there only while that is its
	// last one.
	Behind []core.Offset
}

// coded returns an Answer that has nothing but a code.
func coded(code int16) Answer { return Answer{Code: code, Producer: -1, Epoch: -1} }

// Of returns the code for one of the partitions that were asked about.
func (a *Answer) Of(partition int) int16 {
	if a.Code == errcode.None && a.Codes != nil {
		return a.Codes[partition]
	}
	return a.Code
}

// What a Coordinator asks others.
type (
	// Draw asks for a new producer id: an int64, negative if there is none now.
	Draw struct{}
	// Markers asks for a transaction's end to be written to its partitions: a Marked for each.
	Markers struct {
		Producer   int64
		Epoch      int16
		Commit     bool
		Version    int16 // of transactions
		Partitions []Partition
		Decided    core.Stamp
	}
)

// Marked is what became of a marker in one partition.
type Marked struct {
	Code int16
	Last core.Offset // where the producer's last marker is: this one, or one that came before it; -1: not known
}
