package front

import (
	"iter"

	"trine/internal/core"
)

// Streams is what exists.
type Streams interface {
	// Define makes a stream. Exist where the name is taken; the stream is then
	// given too, so that the caller can compare.
	Define(d core.Definition, done func(*core.Stream, error))
	// Lookup asks this node's copy of the catalog, at once. That a stream is not
	// there may be answered to a client only after Cluster.Sync or Cluster.SyncFor.
	Lookup(name string) *core.Stream
	// Remove ends a stream. ifID is 0 or the id that it must have.
	Remove(name string, ifID core.StreamID, done func(error))
	// List gives the streams whose names begin with prefix, in order of their names.
	List(prefix string) []*core.Stream
	// Watch tells every stream below prefix that is there, then each change: of its
	// definition, members, epoch or leader. gone: the stream was removed. With very many streams, Watch waits
	// until it has told them, so a callback may call it only for a narrow prefix.
	Watch(prefix string, changed func(s *core.Stream, gone bool))
	// Track updates and reads the IDs of a stream's named producers and its stored offsets.
	Track(r core.TrackRequest, done func(core.Tracking, error))
	// ReportUndecodable says that a reader could not decode the stored batch that contains an offset. The node logs
	// it, and shows its replica of the stream as damaged.
	ReportUndecodable(s core.StreamID, at core.Offset, cause error)
}

// Log is a stream by offset.
type Log interface {
	// Append hands over what one turn of a connection has to append, in order. The slice stays the
	// caller's; its records, and what they point to, are his again once he was told their outcome.
	Append(as []core.Append)
	Read(r core.Read, done func([]core.ReadAnswer))
	Find(f core.Find, done func(core.Found, error))
	// Ask asks the front end of the node that leads a stream now: see Core.OnAsk. It is asked once, and
	// questions from one node to one leader arrive in order. Only with core.Unknown may it have done what it
	// was asked for. The body stays as it is from now on.
	Ask(q core.Question, done func(answer []byte, err error))
	// Trim gives the stream's new first offset.
	Trim(t core.Trim, done func(core.Offset, error))
	// Survey says how this node's copy is; of core.CatalogStream, how its leader's is.
	Survey(a core.SurveyAsk, done func(core.Survey, error))
	// Figures tells of all streams that this node leads, in order of their ids. It costs about as much
	// as one append for each thousand of them.
	Figures(done func([]core.Figures))
	// Progress reports the committed state of the streams that this node leads, as far as it has changed.
	Progress(a core.ProgressAsk, done func(core.ProgressReport, error))
}

// Queue is a stream that lends its messages.
type Queue interface {
	Attach(a core.Attach, h core.Holder, done func(error))
	// Credit changes a consumer's credit. A request for messages takes effect after all earlier calls of Settle.
	// A drain also follows earlier calls of Log.Append, unless those are delayed, for example by a failover.
	Credit(c core.Credit)
	// Settle hands over what one turn of a connection has to settle, in order.
	Settle(ss []core.Settle)
	// Detach ends an attachment: what it held goes back, in its old place.
	Detach(s core.StreamID, c core.ConsumerID, done func(error))
	// DetachGracefully is Detach for a consumer that has not failed: its messages go back as with core.Requeue.
	DetachGracefully(s core.StreamID, c core.ConsumerID, done func(error))
	Inspect(s core.StreamID, done func(core.QueueInfo, error))
	// Purge drops the ready messages, or requeues those that were set aside, and counts them.
	Purge(a core.PurgeAsk, done func(int64, error))
	// Adopt applies the state of another cluster's queue to a following queue, and calls done when that is committed.
	Adopt(a core.Adoption, done func(error))
}

// Cluster is what the nodes agree on.
type Cluster interface {
	// Put takes several changes, all or nothing, and gives the revision they made. Like Define and Remove of
	// Streams, it calls done only once the result holds on every node. A silent node delays that by the failure timeout.
	// Use [Update] instead, which derives the conditions and retries after a conflict.
	Put(cs []core.Change, done func(core.Revision, error))
	// Watch tells every document below prefix that is there, then each change, a
	// turn's changes together. A deleted document has a nil Value.
	Watch(prefix string, changed func([]core.Document))
	Nodes() []core.NodeInfo
	// Now returns the cluster time. It may be called from any goroutine, and is cheap enough for each message.
	Now() core.Now
	// Version gives the cluster's version. What another release has to understand is written only
	// from the version on that brought it; before, core.NeedsVersion says why not.
	Version() int
	// Move puts a stream's copies on other nodes, the preferred leader first; with
	// the same nodes in another order it only moves the leadership.
	Move(name string, to []core.NodeID, done func(error))
	Freshness
	MetadataReader
}

// MetadataReader reads this node's copy of the metadata. A [Tx] is built on it.
type MetadataReader interface {
	// Get asks this node's copy, at once, as Streams.Lookup does.
	Get(key string) (core.Document, bool)
	// List is like Get for all documents with a prefix, in the order of their keys.
	List(prefix string) []core.Document
	// Lookup is Streams.Lookup.
	Lookup(name string) *core.Stream
	// Changes returns the names of the documents and streams that change from now on. They include a change that some
	// watcher has not received yet. Each iteration starts at the time of the call.
	Changes() iter.Seq[string]
}

// Freshness orders requests with the changes of the metadata on all nodes.
type Freshness interface {
	// Sync calls done once this node's copy of the catalog has all that was agreed
	// before the call: only then may "there is no such thing" be answered.
	Sync(done func(error))
	// SyncFor is like Sync, but is cheap enough for each message: it normally pauses no event loop, and
	// concurrent calls share their requests to the metadata leader. For the order of callbacks, it is a request for
	// the stream s. Callers without a stream pass 0, and their callbacks run one at a time, in the order of the calls.
	SyncFor(s core.StreamID, done func(error))
	// Current reports whether the requests that have passed Work.AwaitMetadata see every confirmed change. It is false
	// on a node that has given up waiting for a majority, until it has caught up. It is cheap enough for each message.
	Current() bool
	// Confirmed returns the revision up to which all changes hold on every node.
	Confirmed() core.Revision
	// Confirm calls done once all changes that this node has applied hold on every node. Use it before confirming a
	// request that changes nothing because of a change after Confirmed.
	Confirm(done func(error))
}

// Members is who belongs to the cluster: for operators alone.
type Members interface {
	All() []core.NodeInfo // as Cluster.Nodes, and those that were removed
	// Leaving says what is left on a node that is drained.
	Leaving(id core.NodeID, done func(core.Leaving, error))
	// Remains says what this node's copy has of a stream under Raft.
	Remains(stream string, done func(core.Remains, error))
	// Operate carries out what an operator asked of the cluster.
	Operate(o core.Operation, done func(error))
	// Try reports whether the cluster metadata would accept a change now, as far as this node knows it.
	Try(t core.Trial, done func(error))
}

// LocalStore is this node's disk. Its methods do not block.
type LocalStore interface {
	// Damage describes what this node's replica of a stream has lost, or returns "" if it is intact.
	Damage(core.StreamID) string
	// SetLocalRules replaces the rules for this node's replica of a stream; the zero value removes
	// them. The node need not have a replica yet.
	SetLocalRules(core.StreamID, core.LocalRules)
	// ExpireProducers removes idle producers from all replicas of a stream, if this node leads it and it accepts writes.
	// A producer's idle time starts at the first call after its last write, so call it regularly.
	ExpireProducers(x core.ProducerExpiry, done func())
}

// Broker is the whole broker API. Most callers need only its Core.
type Broker interface {
	Core
	LocalStore
	Members() Members
}

// Core is the main part of the broker API. The package comment describes the order and concurrency of its callbacks.
type Core interface {
	Streams() Streams
	Log() Log
	Queue() Queue
	Cluster() Cluster
	// Self is this run of this node, once it is a member of a cluster.
	Self() core.Peer
	Handlers
}

// Handlers registers the functions through which the node calls a front end.
type Handlers interface {
	// OnForward names who routes what queues give up, for streams below prefix.
	// done is called once, from any goroutine.
	OnForward(prefix string, route func(f core.Forward, done func(error)))
	// OnAsk names who answers Log.Ask, for streams below prefix that this node leads. It runs on the
	// stream's loop, and must not block. done is called once, from any goroutine. The longest prefix is asked first;
	// errors.ErrUnsupported passes the question to the next one, because several front ends can share a stream.
	OnAsk(prefix string, answer func(s *core.Stream, body []byte, done func([]byte, error)))
	// OnVersion calls changed on the loop with the cluster's version, and again whenever that is raised. The call
	// comes before watchers learn of any stream or document that requires the new version.
	OnVersion(changed func(version int))
	// OnRejoin calls rejoined on the loop each time this process has registered again after it was declared failed. The
	// call comes after those of the watchers, and before clients are served again. A front end restores what it can, and
	// closes each connection that has lost something in the way that makes its library recover.
	OnRejoin(rejoined func(core.Lost))
}

// Work is what the node has to do. The goroutine that brings it may take part, so that what
// one client asks for wakes no other.
type Work interface {
	// AwaitMetadata waits until this node has applied every change of the metadata that was confirmed before the call.
	// It returns earlier if cancel is closed, or if the node cannot reach a majority: see Freshness.Current. Call it
	// without a lock, after a request has arrived and before it is served.
	//
	// It reports whether the request may be old, because this node was recently frozen or cut off from the others.
	AwaitMetadata(cancel <-chan struct{}) (delayed bool)
	// Interruptions returns a number that grows whenever this node finds that it was frozen or cut off from the others.
	Interruptions() uint32
	// Begin says that End will follow soon: until then no verb of the seam wakes the node.
	Begin()
	// End works off what was asked. Outcomes arrive within: the caller holds no lock.
	//
	// With takeOver, the caller may also write and read the disk. If the disk keeps it waiting, takeOver is
	// called on a new goroutine to continue the caller's job. End then returns true, possibly much later,
	// and the caller must return without touching that job's state.
	End(takeOver func()) (replaced bool)
	// Later has who takes part call do once he holds nothing of the node any more; false:
	// nobody takes part, or he has enough to do.
	Later(do func()) bool
}
