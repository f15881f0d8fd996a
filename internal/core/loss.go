package core

import "trine/internal/core/wire"

// LossHistoryKey is the key of the document that contains the LossHistory. Only the catalog writes it.
const LossHistoryKey = "cluster/losses"

// LossCause is the reason why a stream has lost, or may have lost, acknowledged messages.
type LossCause uint8

// The values of LossCause are stored, so add new ones at the end.
const (
	LossOnlyReplica LossCause = iota + 1
	LossAllReplicas
	LossUncleanElection
	LossForcedElection
	LossAsyncFailover
	LossDiskReplaced
	LossNodeRemoved
	LossRecovery
	LossPromotion
	LossNoReplica
	LossCorruption
	LossTruncation
	LossConflict
)

var lossCauses = map[LossCause]struct{ name, text string }{
	LossOnlyReplica:     {"unclean_shutdown", "the only replica was not shut down cleanly"},
	LossAllReplicas:     {"all_replicas_failed", "all in-sync replicas failed; elected the one with the longest log"},
	LossUncleanElection: {"unclean_election", "no in-sync replica was available; elected an out-of-sync replica"},
	LossForcedElection:  {"forced_election", "the leader election was forced"},
	LossAsyncFailover:   {"async_failover", "the previous leader acknowledged messages before replicating them"},
	LossDiskReplaced:    {"disk_replaced", "the disk of the last in-sync replica was replaced"},
	LossNodeRemoved:     {"node_removed", "the last in-sync replica was on a node that was forcibly removed"},
	LossRecovery:        {"quorum_recovery", "the cluster was recovered without a majority of its nodes"},
	LossPromotion:       {"standby_promotion", "this cluster was promoted without waiting for the primary"},
	LossNoReplica:       {"all_replicas_lost", "an empty replica replaced the lost ones"},
	LossCorruption:      {"corruption", "the only replica is corrupt"},
	LossConflict:        {"conflicting_replica", "a replica has acknowledged messages that the leader lacks, and stays out of sync until you choose one with `trine stream elect`"},
	LossTruncation:      {"truncation", "a replica discarded acknowledged messages that the new leader does not have"},
}

// Name returns the identifier of the cause in logs and JSON, or "" if the cause is unknown.
func (c LossCause) Name() string { return lossCauses[c].name }

// String describes the cause.
func (c LossCause) String() string { return lossCauses[c].text }

// Certain reports whether the cause proves that stored data is gone. Other causes only make that possible.
func (c LossCause) Certain() bool {
	return c == LossNoReplica || c == LossCorruption || c == LossTruncation
}

// LossCounts counts losses. An incident counts once for each stream that it affects.
type LossCounts struct{ Certain, Possible int64 }

// Add counts one loss.
func (n *LossCounts) Add(cause LossCause) {
	if cause.Certain() {
		n.Certain++
	} else {
		n.Possible++
	}
}

// LossHistory describes a cluster's losses. Its size does not depend on the number of streams.
type LossHistory struct {
	Total     LossCounts
	Incidents []LossIncident // the most recent ones, oldest first
}

// LossIncident combines the losses that have the same cause and node, and happened at about the same time.
type LossIncident struct {
	At       Stamp // 0 until the metadata leader has announced the incident
	Cause    LossCause
	Node     NodeID // of the replica that failed, was elected or was truncated; 0 for the whole cluster
	Streams  int
	Examples []LossExample // the first queues and topics
}

// LossExample is one queue or topic in a LossIncident.
type LossExample struct {
	Stream  string // the name of its first affected stream
	Streams int    // how many of its streams are affected
}

// DecodeLossHistory decodes the value of the document LossHistoryKey. An invalid value is an empty history.
func DecodeLossHistory(value []byte) (h LossHistory) {
	if wire.Decode(value, h.fields) != nil {
		return LossHistory{}
	}
	return h
}

// Encode returns the value of the document LossHistoryKey.
func (h *LossHistory) Encode() []byte { return wire.Append(nil, h.fields) }

func (h *LossHistory) fields(w *wire.Coder) {
	wire.Int(w, 1, &h.Total.Certain)
	wire.Int(w, 2, &h.Total.Possible)
	wire.List(w, 3, &h.Incidents, func(i *LossIncident, w *wire.Coder) {
		wire.Int(w, 1, &i.At)
		wire.Uint(w, 2, &i.Cause)
		wire.Int(w, 3, &i.Node)
		wire.Int(w, 4, &i.Streams)
		wire.List(w, 5, &i.Examples, func(e *LossExample, w *wire.Coder) {
			w.Text(1, &e.Stream)
			wire.Int(w, 2, &e.Streams)
		})
	})
}
