package standby

import (
	"cmp"
	"maps"
	"slices"

	"trine/internal/core"
)

// Env is the local node. Every callback runs exactly once, on the goroutine that calls this package, and never inside
// the call that requested it.
type Env interface {
	Now() core.Now
	After(d core.Time, f func())
	Self() core.Peer
	Nodes() []core.NodeInfo
	Version() int // the cluster version

	Lookup(name string) *core.Stream
	List(prefix string) []*core.Stream
	Get(key string) (core.Document, bool)
	Documents(prefix string) []core.Document
	Put(cs []core.Change, done func(error))
	// Sync is front.Cluster.Sync. The worker must have been told about all earlier changes when done runs.
	Sync(done func(error))

	// Append appends batches in order, and reports the first error when all have a result.
	Append(as []core.Append, done func(error))
	Read(r core.Read, done func([]core.ReadAnswer))
	Find(f core.Find, done func(core.Found, error))
	Trim(t core.Trim, done func(error))
	Adopt(a core.Adoption, done func(error))
	Track(r core.TrackRequest, done func(error))
	Progress(a core.ProgressAsk, done func(core.ProgressReport, error))

	// CallNode passes a request to [ServeProgress] on another node of this cluster.
	CallNode(node core.NodeID, request []byte, done func([]byte, error))
}

// Peer is the other cluster. Its callbacks run like those of Env. A call that gets no response fails after a timeout.
type Peer interface {
	// Control passes a request to [Worker.Serve] in the other cluster.
	Control(request []byte, done func([]byte, error))
	// Fetch passes a request to [ServeFetch] on any node of the other cluster. The response counts against the memory
	// budget until release is called, which also happens after an error.
	Fetch(request []byte, done func(response []byte, release func(), err error))
}

// Class determines how a link treats a stream.
type Class uint8

// The classes.
const (
	NotCopied   Class = iota
	DataStream        // messages, which are copied continuously
	StateStream       // consumer positions or transaction state, which are copied in rounds
)

// Rules describes what a link copies, and converts what differs between clusters. Both clusters use the same
// selection. The rules are never asked about streams and documents that have an owner, or about this package's own.
type Rules interface {
	// Whole reports whether the link copies the whole cluster. If so, local lists the prefixes of the names that
	// stay writable while the cluster is not the primary.
	Whole() (whole bool, local []string)
	Class(stream string) Class
	// NeedsGap reports whether clients can know the offsets of a data stream, so that a promotion must skip some.
	NeedsGap(s *core.Stream) bool
	// Stage returns -1 for a document that is not copied. Other documents are written after the streams, in the order
	// of their stages, so a document can refer to one of a lower stage.
	Stage(key string) int

	// Definition adapts the placement and labels of a source stream to this cluster.
	Definition(source core.Definition) core.Definition
	// Document returns the value that a document must have here, or nil to delete it. source is nil if the primary
	// has no such document. If the document refers to something that does not exist, resolved is false; the document
	// is then deleted, and converted again after the next change.
	Document(key string, source *core.Document, r Resolver) (value []byte, resolved bool)

	// ExportPositions returns the consumer positions that are not in a copied stream, or nil if they are unchanged
	// since the previous call. They may be out of date, and nil is allowed, only if current is false.
	ExportPositions(current bool, done func([]byte, error))
	// ImportPositions applies what ExportPositions returned in the other cluster.
	ImportPositions(positions []byte, done func(error))

	// Inspect describes the records of a stream that was set aside. ordered is Loss.Ordered.
	Inspect(stream string, ordered bool) Inspection

	// TakeOver completes a switch or promotion after the streams have become writable, and before the phase becomes
	// Primary. It is repeated until it succeeds, also by another node.
	TakeOver(s State, done func(error))
}

// Resolver looks up what a source document refers to.
type Resolver interface {
	SourceDocument(key string) (core.Document, bool)
	// LocalStream returns the local copy of a source stream, or nil.
	LocalStream(source core.StreamID) *core.Stream
}

// sortedKeys returns the keys of m in order, so that map iteration does not affect behavior.
func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// join returns a function that calls done when it has been called n times. n must be positive.
func join(n int, done func()) func() {
	return func() {
		if n--; n == 0 {
			done()
		}
	}
}
