package fetch

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/failover"
	"trine/internal/protocol/kafka/fetchsession"
	"trine/internal/protocol/kafka/recordbatch"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/wire"
	"trine/internal/service/auth"
)

// The first versions of Fetch with a feature.
const (
	batchesFrom  = 4 // earlier versions return the old message format
	topicIDsFrom = 13
	// interruptibleFrom is the first version that a failover interrupts. Some older clients pause after an error.
	interruptibleFrom = 13
)

const (
	// failoverWaitMax limits a fetch after a change of leaders, because a consumer adds a moved partition only to its next one.
	failoverWaitMax = 200 * core.Millisecond
	// aheadWaitMax is how long a fetch beyond the end of a copied partition waits. It also delays the other partitions.
	aheadWaitMax = 250 * core.Millisecond
)

// Config has the dependencies and settings of a Service.
type Config struct {
	Node      *env.Node
	Topics    *topics.Registry
	Failovers *failover.Tracker
	RackAware bool // consumers that name a rack are sent to a replica there
}

// Service handles the requests of this package. It is safe for concurrent use.
type Service struct {
	Config
	blocked blockedFetches

	mu       sync.Mutex
	sessions fetchsession.Cache
}

// request is a Fetch request in progress, and also its response.
type request struct {
	*conn.Request
	service    *Service
	params     wire.Fetch
	partitions []partition // of one topic are adjacent
	code       int16
	throttleMs int32
	claimed    atomic.Bool
}

// partition is one partition of a request, and its result.
type partition struct {
	fetchsession.Part
	topic  *topics.Topic
	known  *topics.Partition
	stream *core.Stream
	denied bool // the client may not read the topic

	code      int16
	preferred core.NodeID // the replica from which the client should read instead, or 0
	result    core.ReadAnswer
}

func (p *partition) sameTopic(other *partition) bool {
	return p.ID == other.ID && p.Topic == other.Topic
}

// Fetch handles Fetch, which returns the records of several partitions, and waits for them if there are too few. The client
// needs Read on each topic.
//
// Before version 4, the records are converted to the old message format. Version 4 adds read_committed, version 7 fetch
// sessions, version 11 reads from a follower in the client's rack, and version 12 the detection of truncation. Version 13
// names topics by ID, and version 16 adds the address of a partition's new leader.
func (s *Service) Fetch(r *conn.Request) error {
	f := &request{Request: r, service: s}
	if err := f.params.Read(r.TakeBody(), r.Version, r.Flexible); err != nil {
		return err
	}
	switch {
	case !f.openSession():
		r.Reply(f)
	case f.resolve():
		f.start(nil)
	default:
		r.SyncMetadata(false, func(syncErr error) {
			f.resolve()
			f.start(syncErr)
		})
	}
	return nil
}

// resolve looks up the partitions and the permissions. It reports false if this node does not know a partition.
func (f *request) resolve() bool {
	registry, known := f.service.Topics, true
	for i := range f.partitions {
		p := &f.partitions[i]
		if i > 0 && p.sameTopic(&f.partitions[i-1]) {
			p.topic, p.denied = f.partitions[i-1].topic, f.partitions[i-1].denied
		} else {
			if f.Version >= topicIDsFrom {
				p.topic = registry.GetByID(p.ID)
			} else {
				p.topic = registry.Get(p.Topic)
			}
			p.denied = f.Client().DeniedTopic(auth.Read, p.topic.NameOr(p.Topic))
		}
		p.known = p.topic.Partition(p.Index)
		known = known && (p.denied || p.known != nil)
	}
	return known
}

// start starts the read. syncErr is the error that has kept this node from updating its metadata.
func (f *request) start(syncErr error) {
	params, client := &f.params, f.Client()
	read := core.Read{Parts: make([]core.ReadPart, 0, len(f.partitions)), Stable: params.Stable,
		Here: true, Borrow: true, Polling: true, Copy: params.Rack != "", // the client may have been sent to this follower
		BytesMin: int(max(params.BytesMin, 0)), BytesMax: Limit(client, params.BytesMin, max(params.BytesMax, 0)),
		Wait: f.wait(), Map: f.Version >= batchesFrom && client.AcceptsMapped()}
	var nodes []core.NodeInfo
	if params.Rack != "" && (f.service.RackAware || f.readsFollower()) {
		nodes = f.service.Node.Cluster().Nodes()
	}
	for i := range f.partitions {
		p := &f.partitions[i]
		if p.code = f.check(p, nodes, syncErr); p.code != errcode.None {
			read.BytesMin = 0 // an error is returned at once
			continue
		}
		part := core.ReadPart{Stream: p.stream.ID, From: p.From, BytesMax: int(max(p.BytesMax, 0)),
			IfEpoch: core.Epoch(max(p.Epoch, 0)), LastEpoch: p.lastEpoch()}
		if f.service.RackAware {
			p.preferred = fetchsession.Nearest(nodes, p.stream, params.Rack)
		}
		if p.preferred != 0 {
			read.BytesMin, part.BytesMax = 0, 0
		}
		read.Parts, read.Map = append(read.Parts, part), read.Map && p.topic.Shared == nil
	}
	if read.BytesMin == 0 {
		read.Wait = 0
	}
	switch {
	case len(read.Parts) == 0 && read.Wait > 0: // a consumer without partitions waits as long as it has asked to
		f.ResumeAfter(read.Wait, f.reply)
	case len(read.Parts) == 0:
		f.reply()
	default:
		if f.service.Failovers.Recent(f.Received) {
			read.Wait = min(read.Wait, failoverWaitMax)
		}
		if client.Local() || f.Version < interruptibleFrom || !f.TrackFetch(f) {
			f.read(read)
		}
	}
}

func (f *request) wait() core.Time { return core.Time(max(f.params.WaitMs, 0)) * core.Millisecond }

// check sets p.stream, or returns why the partition cannot be read.
func (f *request) check(p *partition, nodes []core.NodeInfo, syncErr error) int16 {
	switch {
	case p.denied:
		return errcode.TopicAuthorizationFailed
	case p.known == nil && syncErr != nil:
		return errcode.NotLeaderForPartition
	case p.topic == nil && f.Version >= topicIDsFrom:
		return errcode.UnknownTopicID
	case p.known == nil:
		return errcode.UnknownTopicOrPartition
	}
	if p.stream = p.known.Stream.Load(); p.stream == nil {
		return errcode.NotLeaderForPartition
	}
	f.Client().Uses(p.stream)
	if fetchsession.StaleFollower(nodes, p.stream) {
		p.result.Leader, p.result.Epoch = p.stream.Leader, p.stream.Epoch
		return errcode.NotLeaderForPartition
	}
	return errcode.None
}

// lastEpoch returns the epoch against which the log is checked for truncation, or 0. A consumer of a copied partition
// may have its epoch from the other cluster.
func (p *partition) lastEpoch() core.Epoch {
	if p.stream.Role == core.RoleFollowing {
		return 0
	}
	return core.Epoch(max(p.LastEpoch, 0))
}

// readsFollower reports whether another node leads one of the partitions.
func (f *request) readsFollower() bool {
	self := f.service.Node.ID()
	for i := range f.partitions {
		if p := f.partitions[i].known; p != nil {
			if s := p.Stream.Load(); s != nil && s.Leader != self {
				return true
			}
		}
	}
	return false
}

// read reads the partitions, converts their batches if necessary, and finishes the request.
func (f *request) read(read core.Read) {
	f.service.Node.Core.Log().Read(read, func(results []core.ReadAnswer) {
		converts := f.Version < batchesFrom || recordbatch.Foreign(results)
		switch {
		case converts && slices.ContainsFunc(results, func(r core.ReadAnswer) bool { return r.Lent != nil && r.Lent.Mapped != nil }):
			release(results)
			read.Map = false // conversion needs the batches in ordinary memory
			f.read(read)
		case !f.Claim():
			release(results)
		case !converts:
			f.Resume(func() { f.finish(results) })
		default:
			convert := prepareConversion(f.Request, &read, results, f.convert)
			f.service.Node.Go(func() {
				f.Protect(func() {
					convert()
					f.Resume(func() { f.finish(results) })
				})
			})
		}
	})
}

func release(results []core.ReadAnswer) {
	for i := range results {
		results[i].Lent.Free()
	}
}

// Claim implements conn.Fetch.
func (f *request) Claim() bool { return f.claimed.CompareAndSwap(false, true) }

// Interrupt implements conn.Fetch.
func (f *request) Interrupt() {
	for i := range f.partitions {
		p := &f.partitions[i]
		p.code = cmp.Or(p.code, errcode.NotLeaderForPartition)
	}
	f.reply()
}

// finish stores the results of the read, which has one for each partition without an error, and replies.
func (f *request) finish(results []core.ReadAnswer) {
	ahead, hasRecords := false, false
	for i := range f.partitions {
		p := &f.partitions[i]
		if p.code != errcode.None || len(results) == 0 {
			continue
		}
		p.result, results = results[0], results[1:]
		result := &p.result
		if core.KindOf(result.Err) == core.OutOfRange && p.From > result.Committed && p.stream.Role != core.RoleOwn {
			result.Err, ahead = nil, true // the link has yet to copy these records; an error would reset the consumer
		}
		hasRecords = hasRecords || len(result.Batches) > 0
		if result.Err != nil {
			f.setError(p)
			continue
		}
		if p.preferred != 0 {
			result.Batches, result.Aborted = nil, nil
		}
		CountDelivered(f.service.Node, p.stream.ID, p.From, result.Lent, result.Batches)
		if f.params.Stable && result.Stable < result.Committed && p.From >= result.Stable {
			f.service.blocked.record(f.Request, p.stream.ID, result.Stable)
		}
	}
	if ahead && !hasRecords {
		f.ResumeAfter(min(f.wait(), aheadWaitMax), f.reply)
		return
	}
	f.reply()
}

// setError converts the error in a partition's result.
func (f *request) setError(p *partition) {
	result, self := &p.result, f.service.Node.ID()
	p.code = errcode.ForFetch(result.Err, core.Epoch(max(p.Epoch, 0)))
	lagging := p.code == errcode.OffsetOutOfRange && result.Leader != self && p.From > result.Committed
	if lagging {
		p.code = errcode.NotLeaderForPartition // a follower does not know whether the leader has that offset
	}
	result.Batches, result.Diverging = nil, nil
	if lagging || errcode.LeaderMayHaveMoved(result.Err) {
		result.Leader, result.Epoch = topics.LeaderHint(self, result.Err, p.known.Stream.Load())
	} else if p.code == errcode.NotLeaderForPartition {
		result.Leader = 0
	}
}

func (f *request) reply() {
	f.UntrackFetch()
	f.Failed = f.code != errcode.None
	for i := range f.partitions {
		f.Failed = f.Failed || f.partitions[i].code != errcode.None
	}
	if f.params.Epoch != wire.EpochWithout {
		f.updateSession()
	}
	f.Reply(f)
}

// Refusal returns the first denied topic, for the event log.
func (f *request) Refusal() report.Refusal {
	for i := range f.partitions {
		if p := &f.partitions[i]; p.denied {
			return report.TopicDenied(auth.Read, p.topic.NameOr(p.Topic))
		}
	}
	return report.Refusal{}
}

// CountDelivered adds the records in batches to a partition's traffic. It omits markers, and the records before from.
func CountDelivered(node *env.Node, stream core.StreamID, from core.Offset, lent *core.Lent, batches [][]byte) {
	messages, size := 0, 0
	for _, b := range batches {
		h, err := record.ParseLent(lent, b)
		if err != nil || h.Control() {
			continue
		}
		n := int(h.Count)
		if from > h.Base {
			n = min(n, int(max(h.Next()-from, 0)))
		}
		messages += n
		size += len(b)
	}
	node.Traffic.Out(stream, messages, size)
}
