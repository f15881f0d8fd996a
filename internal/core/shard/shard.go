package shard

import (
	"trine/internal/core"
	"trine/internal/core/clustertime"
	"trine/internal/core/replica"
	"trine/internal/core/shard/placement"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/step"
)

// The input and the output of a step are defined in package step, because the components use them too.
type (
	Event       = step.Event
	Backlog     = step.Backlog
	Kind        = step.Kind
	ForwardDone = request.ForwardDone
	Answered    = request.Answered
	Turn        = step.Turn
	View        = step.View
	Freshness   = step.Freshness
	Send        = step.Send
	Answer      = step.Answer
	Lent        = step.Lent
	Question    = step.Question
	Undecodable = step.Undecodable
	Note        = step.Note
)

// The kinds of Event.
const (
	Tick, Message, LinkUp, LinkDown, Asked         = step.Tick, step.Message, step.LinkUp, step.LinkDown, step.Asked
	Flushed, Failed, Loaded, Began, Harmed         = step.Flushed, step.Failed, step.Loaded, step.Began, step.Harmed
	Room, Measured, Congested, Posted, ProbeFailed = step.Room, step.Measured, step.Congested, step.Posted, step.ProbeFailed
	Aged, Redialed                                 = step.Aged, step.Redialed
)

// SaysMoved is what the log says of a stream whose copies move without an operator's word.
const SaysMoved = placement.MoveLogMessage

// Config is what a shard starts with.
type Config struct {
	Self      core.Peer // Node, Disk and Incarnation of this run
	Witness   bool      // it votes, and keeps no messages
	Rack      string
	Addresses map[string]string // registered in the catalog: core.NodeInfo.Addresses
	Release   string            // of this program, likewise
	Knows     int               // the newest cluster version that it knows; 0: core.ClusterVersion
	Peers     []core.NodeID     // the nodes named beside it; empty: it forms a cluster alone
	Cluster   uint64            // of the cluster that was formed or found
	Voters    []core.Member     // the first voters of the catalog, as Join found them; what the disk knows wins
	Born      int               // the cluster's version when it was formed or found; 0: not known
	Disk      core.DiskReport
	Clock     clustertime.Config
	Seed      uint64 // of the shard's own pseudo-random numbers
	Shards    int    // number of data shards, up to DataShardsMax; with 0, the control shard owns all streams
	Options   Options

	// Usage returns the size of one stream on the disk, or of all for the ID 0, and DiskUsage.Reserved. It must not wait
	// for the disk. If it is nil, the node reports its free space as unknown.
	Usage func(core.StreamID) core.DiskUsage

	// ReadMemory limits the memory of reads and deliveries. If it is nil, they are unlimited.
	ReadMemory readmem.Account

	// WrapLog, if it is set, replaces the log of each stream's replica. The simulator measures the work of a step with it.
	WrapLog func(replica.Copy) replica.Copy
}

// Options are the shard's times and bounds; zero fields take the defaults.
type Options struct {
	Beat       core.Time    // 100 ms: between heartbeats
	LagMax     core.Time    // 10 s: a copy that lags longer leaves the in-sync set
	TailBytes  int          // 4 MiB: of a stream's tail in memory; then it makes a checkpoint
	TailsBytes int          // 64 MiB: of all tails together; above it each makes one at its share
	StepBudget int          // 512: units of divisible work in one step; see step.DefaultBudget
	Copying    core.Copying // until another is asked for
	EvenAfter  core.Time    // 10 s: without nodes that come or leave, until copies are balanced

	// StatesBytes returns the current memory limit for the backlogs and producers of all replicas. nil means no limit.
	StatesBytes func() int
	// LargeState is the size above which a queue's state is encoded outside the loop. The default is 128 KiB.
	LargeState int

	// Return says how long a stream's preferred copy must have been in sync until it leads again;
	// below 0: only where that is asked for, which holds for leader-follower streams. nil: 10 s.
	Return func(stream string) core.Time

	// Replaceable reports whether a front end chose a node in Stream.At by itself, so that automatic repair may replace
	// the replica there. It can read the metadata with document, and must not block. If it is nil, no front end does.
	Replaceable func(s *core.Stream, node core.NodeID, document func(key string) (core.Document, bool)) bool

	// ConsumerState reports whether a stream stores state that consumers need in order to free space, such as their
	// offsets. Such a stream may use the reserve of a full disk: see package storage. If it is nil, no stream does.
	ConsumerState func(stream string) bool

	// RaiseAfter is how long every node must know a newer version of the cluster until it is raised.
	RaiseAfter core.Time // 24 h
	// PostponeRaiseKey is the key of a document that keeps that time from beginning.
	PostponeRaiseKey string

	// PauseKey is the key of a document that keeps a starting node from changing its streams until request.Resume.
	PauseKey string
}
