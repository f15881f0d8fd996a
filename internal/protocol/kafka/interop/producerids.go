package interop

import (
	"cmp"
	"math/rand/v2"
	"strconv"

	"trine/internal/core"
)

// A partition acknowledges and drops a batch whose producer ID and sequence it has seen before, so two producers must
// never have the same ID. A counter cannot ensure that for partitions that links copy between clusters, or for a
// cluster that is restored from a backup or snapshot. Each block of IDs therefore begins at a random distance from the
// previous one, and the first one at a random base.

// The keys of the documents about producer IDs. Each value is a decimal number.
const (
	ProducersKey = "kafka/producers" // the lowest ID above all that nodes have reserved

	// sequentialKey counts the IDs that releases before 0.4.0 have issued from 0 up, as Kafka does.
	sequentialKey = "cluster/kafka-sequential-producers"
	// ambiguousKey has the same number, from the first link on that copies topics from a cluster with its own IDs.
	ambiguousKey = "cluster/kafka-local-producers"
)

const (
	// SequentialProducerIDs is above all IDs that were issued from 0 up, and is the lowest random base.
	SequentialProducerIDs = 1 << 40

	producerBaseMax = 1 << 52 // keeps IDs exact in JavaScript, which the console needs
	producerGapMax  = 1 << 26 // between blocks
	producerMoveMin = 1 << 33 // beyond the distance at which nodes discard their blocks
	producerSpan    = 1 << 40 // covers about 30,000 blocks
)

// Documents returns a document of the local cluster.
type Documents = func(key string) (core.Document, bool)

func number(get Documents, key string) (int64, core.Revision) {
	d, _ := get(key)
	n, _ := strconv.ParseInt(string(d.Value), 10, 64) // 0 if there is no such document
	return max(n, 0), d.Revision
}

func setNumber(key string, n int64) core.Change {
	return core.Change{Key: key, Value: strconv.AppendInt(nil, n, 10)}
}

func randomBase() int64 {
	return SequentialProducerIDs + rand.Int64N(producerBaseMax-SequentialProducerIDs)
}

// ReserveProducerIDs returns the first of count new IDs, and the changes that reserve them. The changes fail if
// another node has reserved IDs in the meantime.
func ReserveProducerIDs(get Documents, count int64) (first int64, changes []core.Change) {
	next, revision := number(get, ProducersKey)
	if first = next + rand.Int64N(producerGapMax); next < SequentialProducerIDs {
		first = randomBase()
	}
	if next > 0 && next < SequentialProducerIDs {
		changes = append(changes, setNumber(sequentialKey, next))
	}
	reserve := setNumber(ProducersKey, first+count)
	reserve.Expect = cmp.Or(revision, core.NoRevision)
	return first, append(changes, reserve)
}

// MoveProducerIDs returns the change that makes new producer IDs skip a long random distance. Nodes then discard the
// IDs that they have reserved. A promotion needs this for nodes of earlier releases, whose blocks have no gaps.
func MoveProducerIDs(get Documents) core.Change {
	next, _ := number(get, ProducersKey)
	if next < SequentialProducerIDs {
		return setNumber(ProducersKey, randomBase())
	}
	return setNumber(ProducersKey, next+producerMoveMin+rand.Int64N(producerMoveMin))
}

// SeparateProducerIDs returns the changes that prepare a cluster with its own producers for copying another cluster's
// topics. They record the number of IDs that both clusters may have issued.
func SeparateProducerIDs(get Documents) (changes []core.Change) {
	ambiguous, _ := number(get, sequentialKey)
	if next, _ := number(get, ProducersKey); next < SequentialProducerIDs {
		ambiguous = next
		_, changes = ReserveProducerIDs(get, 0)
	}
	if recorded, _ := AmbiguousProducerIDs(get); ambiguous > recorded {
		changes = append(changes, setNumber(ambiguousKey, ambiguous))
	}
	return changes
}

// AmbiguousProducerIDs returns the number of IDs, from 0 up, that may identify other producers in the partitions that
// links have created after the given revision.
func AmbiguousProducerIDs(get Documents) (count int64, since core.Revision) {
	return number(get, ambiguousKey)
}

// IssuedRecently reports whether a cluster whose ProducersKey is next has issued id in one of its last blocks.
// It can be wrong for another Trine cluster's ID, with a probability of 1 in 4,000.
func IssuedRecently(id, next int64) bool {
	return id >= max(SequentialProducerIDs, next-producerSpan) && id < next+producerSpan/256 // next may be out of date
}
