package node

import (
	"iter"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// Streams is what exists: the view of it that front ends are given.
type Streams struct{ n *Node }

// Log is a stream by offset, for front ends.
type Log struct{ n *Node }

// Queue is a stream that lends its messages, for front ends.
type Queue struct{ n *Node }

// Cluster is what the nodes agree on, for front ends.
type Cluster struct{ n *Node }

// Streams gives the seam's view of what exists.
func (n *Node) Streams() Streams { return Streams{n} }

// Log gives the seam's view of streams by offset.
func (n *Node) Log() Log { return Log{n} }

// Queue gives the seam's view of queues.
func (n *Node) Queue() Queue { return Queue{n} }

// Cluster gives the seam's view of what the nodes agree on.
func (n *Node) Cluster() Cluster { return Cluster{n} }

// Now returns the cluster time.
func (c Cluster) Now() core.Now { return c.n.now() }

// Self is this run of this node.
func (n *Node) Self() core.Peer { return n.self }

// ask hands an ask to its loop. After Close it is dropped: no outcome comes.
func (n *Node) ask(a request.Request) {
	n.loops.queue(shard.Event{Kind: shard.Asked, Ask: a})
	if n.coming.Load() == 0 {
		n.loops.wake(nil)
	}
}

// onLoop has the control loop call fn, while no other loop runs.
func (n *Node) onLoop(fn func()) { n.loops.call(fn) }

// Define makes a stream.
func (s Streams) Define(d core.Definition, done func(*core.Stream, error)) {
	s.n.ask(&request.Define{Args: &d, Done: done})
}

// Track updates and reads the IDs of a stream's named producers and its stored offsets.
func (s Streams) Track(r core.TrackRequest, done func(core.Tracking, error)) {
	s.n.ask(&request.Track{Args: &r, Done: done})
}

// Lookup gives a stream of this node's copy of the catalog, or nil.
func (s Streams) Lookup(name string) *core.Stream { return s.n.view.lookup(name) }

// Remove ends a stream.
func (s Streams) Remove(name string, ifID core.StreamID, done func(error)) {
	s.n.ask(&request.Remove{Name: name, IfID: ifID, Done: done})
}

// List gives the streams below prefix in the order of their names.
func (s Streams) List(prefix string) []*core.Stream { return s.n.view.list(prefix) }

// Watch tells every stream below prefix and each change, on the control loop.
func (s Streams) Watch(prefix string, changed func(s *core.Stream, gone bool)) {
	s.n.watchStreams(streamWatcher{prefix, changed})
}

// ReportUndecodable logs a batch that a reader could not decode, and marks this node's replica as damaged.
func (s Streams) ReportUndecodable(id core.StreamID, at core.Offset, cause error) {
	if !s.n.disk.MarkUndecodable(id, at, cause) {
		s.n.log.Error("stored record batch cannot be decoded", "stream", id, "offset", at, "err", cause)
	}
}

// Append hands over appends in order. The slice stays the caller's.
func (l Log) Append(as []core.Append) {
	as = slices.Clone(as)
	for i := range as {
		if as[i].Origin == 0 {
			as[i].Origin = core.OriginMoved
		}
	}
	l.n.fanouts.Append(as)
}

// Read asks for batches.
func (l Log) Read(r core.Read, done func([]core.ReadAnswer)) {
	l.n.ask(&request.Read{Args: &r, Done: done})
}

// Find asks where something is.
func (l Log) Find(f core.Find, done func(core.Found, error)) {
	l.n.ask(&request.Find{Args: &f, Done: done})
}

// Trim gives up records.
func (l Log) Trim(t core.Trim, done func(core.Offset, error)) {
	l.n.ask(&request.Trim{Args: &t, Done: done})
}

// ExpireProducers removes idle producers from a stream that this node leads.
func (n *Node) ExpireProducers(x core.ProducerExpiry, done func()) {
	n.ask(&request.ExpireProducers{Args: &x, Done: func(error) { done() }})
}

// Survey says how this node's copy of a stream is; of the catalog, how its leader's is.
func (l Log) Survey(a core.SurveyAsk, done func(core.Survey, error)) {
	l.n.ask(&request.Survey{Args: &a, Done: func(v core.Survey, err error) {
		v.Bytes = l.n.disk.Bytes(a.Stream)
		done(v, err)
	}})
}

// Figures tells of all streams that this node leads.
func (l Log) Figures(done func([]core.Figures)) {
	l.n.ask(&request.Figures{Done: done, Add: func(part []core.Figures) {
		for i := range part {
			part[i].Bytes = l.n.disk.Bytes(part[i].Stream)
			l.n.addPending(part[i].Tier)
		}
	}})
}

// SurveyLed calls each for every stream that this node leads, and then done. Both run on the control loop. The survey has
// only the fields on the progress of replicas, and is valid only during the call.
func (n *Node) SurveyLed(each func(*core.Stream, *core.Survey), done func(error)) {
	n.ask(&request.SurveyLed{Each: each, Done: done})
}

// Progress reports the committed state of the streams that this node leads.
func (l Log) Progress(a core.ProgressAsk, done func(core.ProgressReport, error)) {
	l.n.ask(&request.Progress{Args: &a, Done: func(r core.ProgressReport) { done(r, nil) }})
}

// Ask asks the front end of the node that leads a stream.
func (l Log) Ask(q core.Question, done func(answer []byte, err error)) {
	l.n.ask(&request.Question{Args: &q, Done: done})
}

// Attach asks a queue to lend to a consumer.
func (q Queue) Attach(a core.Attach, h core.Holder, done func(error)) {
	q.n.ask(&request.Attach{Args: &a, Holder: h, Done: done})
}

// Credit gives a consumer more to be lent.
func (q Queue) Credit(c core.Credit) { q.n.ask(&request.Credit{Args: &c}) }

// Settle hands over settlements in order. The slice stays the caller's.
func (q Queue) Settle(ss []core.Settle) {
	q.n.ask(&request.Settle{Settles: slices.Clone(ss)})
}

// Detach ends an attachment.
func (q Queue) Detach(s core.StreamID, c core.ConsumerID, done func(error)) {
	who := core.Consumer{Incarnation: q.n.self.Incarnation, ID: c}
	q.n.ask(&request.Detach{Args: &core.DetachAsk{Stream: s, Consumer: who}, Done: done})
}

// DetachGracefully ends an attachment without counting its deliveries as failed.
func (q Queue) DetachGracefully(s core.StreamID, c core.ConsumerID, done func(error)) {
	who := core.Consumer{Incarnation: q.n.self.Incarnation, ID: c}
	q.n.ask(&request.Detach{Args: &core.DetachAsk{Stream: s, Consumer: who, Graceful: true}, Done: done})
}

// Inspect asks a queue of itself.
func (q Queue) Inspect(s core.StreamID, done func(core.QueueInfo, error)) {
	q.n.ask(&request.Inspect{Args: &core.InspectAsk{Stream: s}, Done: done})
}

// Purge drops a queue's ready messages.
func (q Queue) Purge(a core.PurgeAsk, done func(int64, error)) {
	q.n.ask(&request.Purge{Args: &a, Done: done})
}

// Adopt applies the state of another cluster's queue to a following queue.
func (q Queue) Adopt(a core.Adoption, done func(error)) {
	q.n.ask(&request.Adopt{Args: &a, Done: done})
}

// Put takes several changes, all or nothing.
func (c Cluster) Put(cs []core.Change, done func(core.Revision, error)) {
	c.n.ask(&request.Put{Changes: cs, Done: done})
}

// Get gives a document of this node's copy of the catalog.
func (c Cluster) Get(key string) (core.Document, bool) { return c.n.view.document(key) }

// List returns the documents with a prefix, in the order of their keys.
func (c Cluster) List(prefix string) []core.Document { return c.n.view.documentsBelow(prefix) }

// Lookup is Streams.Lookup.
func (c Cluster) Lookup(name string) *core.Stream { return c.n.view.lookup(name) }

// Changes returns the names of the documents and streams whose changes some watcher has not received yet, or that change later.
func (c Cluster) Changes() iter.Seq[string] { return c.n.view.changes.Follow() }

// Watch tells every document below prefix and each change, on the control loop.
func (c Cluster) Watch(prefix string, changed func([]core.Document)) {
	c.n.onLoop(func() { c.n.view.watchDocuments(documentWatcher{prefix, changed}) })
}

// Nodes gives the nodes of this node's copy of the catalog.
func (c Cluster) Nodes() []core.NodeInfo { return c.n.view.allNodes(false) }

// Version gives the cluster's version, as agreed.
func (c Cluster) Version() int { return int(c.n.view.version.Load()) }

// Move puts a stream's copies on other nodes.
func (c Cluster) Move(name string, to []core.NodeID, done func(error)) {
	c.n.ask(&request.Move{Name: name, To: to, Done: done})
}

// Sync calls done once this node's copy of the catalog has all that was agreed
// before the call.
func (c Cluster) Sync(done func(error)) { c.n.ask(&request.Sync{Done: done}) }

// SyncFor is like Sync, but is a request for one stream, so it does not pause the other loops.
func (c Cluster) SyncFor(id core.StreamID, done func(error)) {
	c.n.ask(&request.Sync{For: max(id, core.CatalogStream+1), Done: done}) // lower IDs have no data shard
}

// Members is who belongs to the cluster, for front ends.
type Members struct{ n *Node }

// Members gives the seam's view of who belongs to the cluster.
func (n *Node) Members() Members { return Members{n} }

// All gives the nodes, also those that were removed.
func (m Members) All() []core.NodeInfo { return m.n.view.allNodes(true) }

// Operate carries out what an operator asked of the cluster.
func (m Members) Operate(o core.Operation, done func(error)) {
	m.n.ask(&request.Operate{Args: &o, Done: done})
}

// Try reports whether the cluster metadata would accept a change now.
func (m Members) Try(t core.Trial, done func(error)) { m.n.ask(&request.Try{Args: &t, Done: done}) }

// Leaving says what is left on a node.
func (m Members) Leaving(id core.NodeID, done func(core.Leaving, error)) {
	m.n.ask(&request.Leaving{Node: id, Done: func(l core.Leaving, err error) {
		if id == m.n.self.Node {
			l.Bytes = m.n.stored()
		}
		done(l, err)
	}})
}

// Remains says what this node's copy has of a stream under Raft.
func (m Members) Remains(stream string, done func(core.Remains, error)) {
	m.n.ask(&request.Remains{Name: stream, Done: done})
}

// stored counts the bytes of the streams of which this disk has a copy.
func (n *Node) stored() (bytes int64) {
	for _, s := range n.view.list("") {
		if slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Disk == n.self.Disk }) {
			bytes += n.disk.Bytes(s.ID)
		}
	}
	return bytes
}

// Copying limits how fast streams' bodies are copied from and to this node.
func (n *Node) Copying(c core.Copying) { n.ask(&request.LimitCopying{Args: &c}) }

// KeepSettled has this node's disk keep, for so long from now on, what is settled meanwhile: it can
// still be read by its offset. done is called once that is so.
func (n *Node) KeepSettled(d core.Time, done func(error)) {
	n.ask(&request.KeepSettled{For: d, Done: done})
}

// Resume ends the pause that shard.Options.PauseKey causes.
func (n *Node) Resume() { n.ask(&request.Resume{}) }

// Documents gives the documents of this node's copy of the catalog whose keys begin with prefix,
// in the order of their keys.
func (n *Node) Documents(prefix string) []core.Document { return n.view.documentsBelow(prefix) }
