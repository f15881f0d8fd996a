package standby

import (
	"slices"
	"strings"

	"trine/internal/core"
)

// fakeCluster is an Env that stores no messages, a Peer with fixed responses, and Rules that copy everything. Tests
// of the link's behavior belong in the simulator.
type fakeCluster struct {
	worker         *Worker
	control, fetch []byte

	now           core.Time
	timers        []fakeTimer
	revision      core.Revision
	streams       map[string]*core.Stream
	documents     map[string]core.Document
	largestAppend int
}

type fakeTimer struct {
	at core.Time
	f  func()
}

func newFakeCluster(phase Phase, control, fetch []byte) *fakeCluster {
	c := &fakeCluster{control: control, fetch: fetch, now: core.Second, streams: map[string]*core.Stream{},
		documents: map[string]core.Document{}}
	c.Put(Init(phase, c, 0), func(error) {})
	c.worker = Start(Config{Env: c, Peer: c, Rules: c, Claim: core.Change{Check: true}})
	return c
}

func (c *fakeCluster) run(d core.Time) {
	for end := c.now + d; c.timers[0].at <= end; {
		t := c.timers[0]
		c.now, c.timers = t.at, c.timers[1:]
		t.f()
	}
}

func (c *fakeCluster) After(d core.Time, f func()) {
	i := len(c.timers)
	for ; i > 0 && c.timers[i-1].at > c.now+d; i-- {
	}
	c.timers = slices.Insert(c.timers, i, fakeTimer{c.now + d, f})
}

func (c *fakeCluster) soon(f func())            { c.After(10*core.Millisecond, f) }
func (c *fakeCluster) succeed(done func(error)) { c.soon(func() { done(nil) }) }

func (c *fakeCluster) Inspect(string, bool) Inspection { return Inspection{} }

func (c *fakeCluster) Put(changes []core.Change, done func(error)) {
	for _, change := range changes {
		switch c.revision++; {
		case change.Check:
		case change.Define != nil:
			s := &core.Stream{Definition: *change.Define, ID: core.StreamID(c.revision), Leader: 1}
			c.streams[s.Name] = s
			c.After(0, func() { c.worker.StreamChanged(s, false) })
		case change.Value != nil:
			c.documents[change.Key] = core.Document{Key: change.Key, Value: change.Value, Revision: c.revision}
		default:
			delete(c.documents, change.Key)
		}
	}
	c.succeed(done)
}

func (c *fakeCluster) List(string) (streams []*core.Stream) {
	for _, name := range sortedKeys(c.streams) {
		streams = append(streams, c.streams[name])
	}
	return streams
}

func (c *fakeCluster) Get(key string) (core.Document, bool) {
	d, found := c.documents[key]
	return d, found
}

func (c *fakeCluster) Documents(prefix string) (documents []core.Document) {
	for _, key := range sortedKeys(c.documents) {
		if strings.HasPrefix(key, prefix) {
			documents = append(documents, c.documents[key])
		}
	}
	return documents
}

func (c *fakeCluster) Progress(_ core.ProgressAsk, done func(core.ProgressReport, error)) {
	var report core.ProgressReport
	for _, s := range c.List("") {
		report.Streams = append(report.Streams, core.Progress{Stream: s.ID, Leads: true, Role: s.Role, Epoch: s.Epoch})
	}
	c.soon(func() { done(report, nil) })
}

func (c *fakeCluster) Append(appends []core.Append, done func(error)) {
	c.largestAppend = max(c.largestAppend, len(appends))
	c.succeed(done)
}

func (c *fakeCluster) Read(r core.Read, done func([]core.ReadAnswer)) {
	c.soon(func() { done(make([]core.ReadAnswer, len(r.Parts))) })
}

func (c *fakeCluster) Find(_ core.Find, done func(core.Found, error)) {
	c.soon(func() { done(core.Found{}, nil) })
}

func (c *fakeCluster) Control(_ []byte, done func([]byte, error)) {
	c.soon(func() { done(c.control, nil) })
}

func (c *fakeCluster) Fetch(_ []byte, done func([]byte, func(), error)) {
	c.soon(func() { done(c.fetch, func() {}, nil) })
}

func (c *fakeCluster) Document(_ string, source *core.Document, _ Resolver) ([]byte, bool) {
	if source == nil {
		return nil, true
	}
	return source.Value, true
}

func (c *fakeCluster) ExportPositions(_ bool, done func([]byte, error)) {
	c.soon(func() { done(nil, nil) })
}

func (c *fakeCluster) Now() core.Now                               { return core.Now{Mono: c.now} }
func (c *fakeCluster) Self() core.Peer                             { return core.Peer{Node: 1} }
func (c *fakeCluster) Version() int                                { return core.ClusterVersion }
func (c *fakeCluster) Nodes() []core.NodeInfo                      { return []core.NodeInfo{{Peer: c.Self(), Self: true}} }
func (c *fakeCluster) Lookup(name string) *core.Stream             { return c.streams[name] }
func (c *fakeCluster) Sync(done func(error))                       { c.succeed(done) }
func (c *fakeCluster) Trim(_ core.Trim, done func(error))          { c.succeed(done) }
func (c *fakeCluster) Adopt(_ core.Adoption, done func(error))     { c.succeed(done) }
func (c *fakeCluster) Track(_ core.TrackRequest, done func(error)) { c.succeed(done) }
func (c *fakeCluster) CallNode(core.NodeID, []byte, func([]byte, error)) {
	panic("there is only one node")
}

func (c *fakeCluster) Whole() (bool, []string)                      { return true, nil }
func (c *fakeCluster) NeedsGap(*core.Stream) bool                   { return true }
func (c *fakeCluster) Class(string) Class                           { return DataStream }
func (c *fakeCluster) Stage(string) int                             { return 0 }
func (c *fakeCluster) Definition(d core.Definition) core.Definition { return d }
func (c *fakeCluster) ImportPositions(_ []byte, done func(error))   { c.succeed(done) }
func (c *fakeCluster) TakeOver(_ State, done func(error))           { c.succeed(done) }
