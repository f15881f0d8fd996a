package standby

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

var (
	errTransient = errors.New("transient failure")
	errPermanent = core.Fail("write", core.Refused, "permanent failure")
)

// scriptedCluster runs a worker for a test that plays the other cluster. Operations have names such as "trim a", by
// which the test can expect them, delay them or make them fail. They take no time unless they are delayed.
//
// Names that start with "local" are not copied, streams that start with "state" are state streams, and documents that
// start with "late" are in the second stage. A document with the value "ref" refers to the source stream "a".
type scriptedCluster struct {
	*fakeCluster
	t       *testing.T
	partial bool // the link copies only a selection

	failures   map[string]error
	delays     map[string]core.Time
	operations []string // since the last call of expect
	puts       [][]core.Change

	progress      map[string]*core.Progress // of the local streams
	reported      map[core.StreamID]core.Progress
	positions     []byte // for the next export
	exportCurrent bool   // the argument of the last export
	read          func(core.Read, core.ReadPart) core.ReadAnswer

	requests []controlRequest
	reply    func([]byte, error) // to the last request
	fetches  []fetchRequest
	source   map[core.StreamID]core.Progress // what the other cluster has reported
}

func newScriptedCluster(t *testing.T, s State) *scriptedCluster {
	c := &scriptedCluster{t: t, failures: map[string]error{}, delays: map[string]core.Time{},
		progress: map[string]*core.Progress{}, source: map[core.StreamID]core.Progress{},
		fakeCluster: &fakeCluster{now: 100 * core.Second, revision: 100, streams: map[string]*core.Stream{},
			documents: map[string]core.Document{}}}
	s.Term, s.Sequence = cmp.Or(s.Term, 1), cmp.Or(s.Sequence, 1)
	c.documents[StateKey] = core.Document{Key: StateKey, Value: marshal(s), Revision: 1}
	c.restart()
	return c
}

// newStandby returns a standby that has completed the initial copy of some empty streams.
func newStandby(t *testing.T, names ...string) *scriptedCluster {
	c := newScriptedCluster(t, State{Phase: Standby})
	c.poll(listing(names...))
	c.idle(2)
	c.operations, c.puts = nil, nil
	return c
}

func (c *scriptedCluster) restart() {
	if c.worker != nil {
		c.worker.Stop()
	}
	c.reported = map[core.StreamID]core.Progress{}
	c.worker = Start(Config{Env: c, Peer: c, Rules: c, Cluster: 7, Claim: core.Change{Key: "claim", Check: true}})
	c.run(0)
}

// run advances the clock by exactly d.
func (c *scriptedCluster) run(d core.Time) {
	end := c.now + d
	for steps := 0; len(c.timers) > 0 && c.timers[0].at <= end; steps++ {
		if steps == 5000 {
			c.t.Fatal("the worker is in a busy loop")
		}
		timer := c.timers[0]
		c.now, c.timers = timer.at, c.timers[1:]
		timer.f()
	}
	c.now = end
}

// expect checks the operations on streams, copied documents and positions since the previous call.
func (c *scriptedCluster) expect(when string, want ...string) {
	c.t.Helper()
	if !slices.Equal(c.operations, want) {
		c.t.Fatalf("%s: got the operations %q, want %q", when, c.operations, want)
	}
	c.operations = nil
}

func (c *scriptedCluster) do(operation string, done func(error)) {
	err := c.failures[operation]
	c.After(c.delays[operation], func() { done(err) })
}

func (c *scriptedCluster) onStream(verb string, id core.StreamID, done func(error)) {
	for name, s := range c.streams {
		if s.ID == id {
			c.operations = append(c.operations, verb+" "+name)
			c.do(verb+" "+name, done)
			return
		}
	}
	c.t.Fatalf("%s: stream %d does not exist", verb, id)
}

func operationOf(change core.Change) string {
	switch {
	case change.Define != nil:
		return "create " + change.Define.Name
	case change.Alter != nil:
		return "alter " + change.Stream
	case change.Value != nil:
		return "write " + change.Key
	}
	return "delete " + change.Key + change.Stream
}

func (c *scriptedCluster) Put(changes []core.Change, done func(error)) {
	c.puts = append(c.puts, changes)
	changes = slices.DeleteFunc(slices.Clone(changes), func(change core.Change) bool { return change.Check })
	var err error
	var delay core.Time
	for _, change := range changes {
		operation := operationOf(change)
		err, delay = cmp.Or(err, c.failures[operation]), max(delay, c.delays[operation])
		if !strings.HasPrefix(change.Key, "cluster/") && change.Key != core.ReadOnlyKey {
			c.operations = append(c.operations, operation)
		}
	}
	c.After(delay, func() {
		for _, change := range changes {
			if err == nil {
				c.apply(change)
			}
		}
		done(err)
	})
}

// apply changes the metadata and tells the worker.
func (c *scriptedCluster) apply(change core.Change) {
	c.revision++
	switch {
	case change.Define != nil:
		s := &core.Stream{Definition: *change.Define, ID: core.StreamID(c.revision), Created: c.revision, Leader: 1}
		c.streams[s.Name], c.progress[s.Name] = s, &core.Progress{Stream: s.ID, Leads: true, Role: s.Role}
		c.worker.StreamChanged(s, false)
	case change.Alter != nil:
		c.update(change.Stream, func(s *core.Stream) {
			if role := change.Alter.Role; role != nil {
				s.Role, c.progress[s.Name].Role = role.Role, role.Role
			}
		})
	case change.Stream != "":
		s := c.streams[change.Stream]
		delete(c.streams, s.Name)
		c.worker.StreamChanged(s, true)
	case change.Value != nil:
		c.documents[change.Key] = core.Document{Key: change.Key, Value: change.Value, Revision: c.revision, Owner: change.Owner}
		c.worker.DocumentChanged(change.Key)
	default:
		delete(c.documents, change.Key)
		c.worker.DocumentChanged(change.Key)
	}
}

func (c *scriptedCluster) create(name string, role core.Role) *core.Progress {
	c.apply(core.Change{Define: &core.Definition{Name: name, Role: role, Origin: uint64(sourceID(name))}})
	return c.progress[name]
}

func (c *scriptedCluster) update(name string, edit func(*core.Stream)) {
	s := *c.streams[name]
	edit(&s)
	c.streams[name] = &s
	c.worker.StreamChanged(&s, false)
}

func (c *scriptedCluster) write(key, value string) {
	c.apply(core.Change{Key: key, Value: []byte(value)})
}

func (c *scriptedCluster) setState(edit func(*State)) {
	s := c.worker.State()
	edit(&s)
	c.apply(core.Change{Key: StateKey, Value: marshal(s)})
}

func (c *scriptedCluster) Progress(_ core.ProgressAsk, done func(core.ProgressReport, error)) {
	var report core.ProgressReport
	for _, s := range c.List("") {
		if p := *c.progress[s.Name]; p != c.reported[s.ID] {
			report.Streams, c.reported[s.ID] = append(report.Streams, p), p
		}
	}
	c.do("progress", func(err error) { done(report, err) })
}

func (c *scriptedCluster) Append(appends []core.Append, done func(error)) {
	last := appends[len(appends)-1]
	h, _ := record.Parse(last.Batch)
	c.onStream("append", last.Stream, func(err error) {
		for _, p := range c.progress {
			if p.Stream == last.Stream && err == nil {
				p.Committed, p.SourceEpoch = h.Next(), last.Copied.SourceEpoch
			}
		}
		done(err)
	})
}

func (c *scriptedCluster) Read(r core.Read, done func([]core.ReadAnswer)) {
	var answers []core.ReadAnswer
	for _, p := range r.Parts {
		answers = append(answers, c.read(r, p))
	}
	operation := "read"
	if r.Here {
		operation = "read here"
	}
	c.do(operation, func(error) { done(answers) })
}

func (c *scriptedCluster) Now() core.Now {
	return core.Now{Mono: c.now, Wall: core.Stamp(c.now / core.Millisecond)}
}

func (c *scriptedCluster) Sync(done func(error))              { c.do("sync", done) }
func (c *scriptedCluster) TakeOver(_ State, done func(error)) { c.do("take over", done) }
func (c *scriptedCluster) Trim(r core.Trim, done func(error)) { c.onStream("trim", r.Stream, done) }
func (c *scriptedCluster) Adopt(r core.Adoption, done func(error)) {
	c.onStream("adopt", r.Stream, done)
}
func (c *scriptedCluster) Whole() (bool, []string) { return !c.partial, nil }

func (c *scriptedCluster) Track(r core.TrackRequest, done func(error)) {
	c.onStream("track", r.Stream, done)
}

func (c *scriptedCluster) ImportPositions(positions []byte, done func(error)) {
	c.operations = append(c.operations, "import "+string(positions))
	c.do("import "+string(positions), done)
}

func (c *scriptedCluster) ExportPositions(current bool, done func([]byte, error)) {
	positions := c.positions
	c.positions, c.exportCurrent = nil, current
	c.do("export", func(err error) { done(positions, err) })
}

func (c *scriptedCluster) NeedsGap(*core.Stream) bool { return true }

func (c *scriptedCluster) Class(name string) Class {
	switch {
	case strings.HasPrefix(name, "local"):
		return NotCopied
	case strings.HasPrefix(name, "state"):
		return StateStream
	}
	return DataStream
}

func (c *scriptedCluster) Stage(key string) int {
	switch {
	case strings.HasPrefix(key, "local"):
		return -1
	case strings.HasPrefix(key, "late"):
		return 1
	}
	return 0
}

func (c *scriptedCluster) Document(key string, source *core.Document, r Resolver) ([]byte, bool) {
	if source == nil || string(source.Value) != "ref" {
		return c.fakeCluster.Document(key, source, r)
	}
	if s := r.LocalStream(sourceID("a")); s != nil {
		return marshal(s.ID), true
	}
	return nil, false
}

func (c *scriptedCluster) Control(request []byte, done func([]byte, error)) {
	var r controlRequest
	c.decode(request, &r)
	c.requests, c.reply = append(c.requests, r), done
}

// Fetch returns the records that the polls have reported, in batches of one, and a few at a time.
func (c *scriptedCluster) Fetch(request []byte, done func([]byte, func(), error)) {
	var r fetchRequest
	c.decode(request, &r)
	c.fetches = append(c.fetches, r)
	var response fetchResponse
	for _, part := range r.Parts {
		p := c.source[part.Stream]
		result := fetchResult{Status: fetchOK, Epoch: p.Epoch, Start: p.Start, End: p.Committed}
		for offset := max(part.From, p.Start); offset < p.Committed && len(result.Batches) < 10; offset++ {
			result.Batches = append(result.Batches, batchAt(offset, 1, p.Epoch))
		}
		if err := c.failures["fetch "+part.Name]; err != nil {
			result = fetchResult{Status: fetchFailed, Error: err.Error()}
		}
		response.Parts = append(response.Parts, result)
	}
	b := encode(&response)
	if c.fetch != nil {
		b = c.fetch
	}
	c.do("fetch", func(err error) { done(b, func() {}, err) })
}

func (c *scriptedCluster) decode(b []byte, m message) {
	if err := wire.Decode(b, m.fields); err != nil {
		c.t.Fatal(err)
	}
}

func (c *scriptedCluster) lastRequest() controlRequest { return c.requests[len(c.requests)-1] }

// respond answers the worker's last request.
func (c *scriptedCluster) respond(r controlResponse) {
	reply := c.reply
	c.reply, r.Version = nil, cmp.Or(r.Version, core.ClusterVersion)
	reply(encode(&r), nil)
	c.run(0)
}

// poll answers the standby's poll, and runs until it has sent the next one.
func (c *scriptedCluster) poll(r pollResponse) {
	r.Session = cmp.Or(r.Session, 1)
	for _, p := range r.Progress {
		c.source[p.Stream] = p
	}
	c.respond(controlResponse{State: State{Phase: Primary, Term: 1, Sequence: 1}, Poll: &r})
	c.run(pollInterval)
}

func (c *scriptedCluster) report(progress ...core.Progress) { c.poll(pollResponse{Progress: progress}) }

// idle answers some polls without changes.
func (c *scriptedCluster) idle(polls int) {
	for range polls {
		c.report()
	}
}

// serve passes a request to the worker, and runs until it responds.
func (c *scriptedCluster) serve(request controlRequest) (r controlResponse, err error) {
	c.t.Helper()
	responded := false
	c.worker.Serve(encode(&request), func(b []byte, serveErr error) {
		if responded, err = true, serveErr; err == nil {
			c.decode(b, &r)
		}
	})
	deadline := c.now + core.Second
	for c.run(0); !responded; c.run(10 * core.Millisecond) {
		if c.now > deadline {
			c.t.Fatal("the worker did not respond")
		}
	}
	return r, err
}

func (c *scriptedCluster) status() (status Status) {
	c.worker.Status(func(s Status) { status = s })
	c.run(0)
	return status
}

// track makes the follower aware of a located stream without a poll. edit can change the stream.
func (c *scriptedCluster) track(name string, end, sourceEnd core.Offset, edit func(*stream)) *stream {
	c.create(name, core.RoleFollowing).Committed = end
	s := &stream{sourceStream: sourceNamed(name), class: c.Class(name), local: c.streams[name], located: true, known: true,
		end: end, progress: endAt(name, sourceEnd)}
	if edit != nil {
		edit(s)
	}
	f := c.worker.follower
	f.streams[s.ID], f.byName[name], f.behind[s.ID], c.source[s.ID] = s, s, s, s.progress
	return s
}

// sourceID returns the ID of a stream on the scripted primary. Names of the same length keep their order.
func sourceID(name string) (id core.StreamID) {
	for _, b := range []byte(name) {
		id = id*128 + core.StreamID(b)
	}
	return id
}

func sourceNamed(name string) sourceStream {
	return sourceStream{sourceID(name), core.Definition{Name: name, Origin: uint64(sourceID(name))}}
}

func endAt(name string, end core.Offset) core.Progress {
	return core.Progress{Stream: sourceID(name), Leads: true, Committed: end, TakenOverAt: -1}
}

// listing returns a response that defines some empty streams.
func listing(names ...string) (r pollResponse) {
	for _, name := range names {
		r.Streams, r.Progress = append(r.Streams, sourceNamed(name)), append(r.Progress, endAt(name, 0))
	}
	return r
}

func documentAt(key, value string, revision core.Revision) core.Document {
	return core.Document{Key: key, Value: []byte(value), Revision: revision}
}

func batchAt(base core.Offset, records int, epoch core.Epoch) []byte {
	var b record.Builder
	b.Reset(0, 0, 1)
	for range records {
		b.Add(&core.Record{Value: []byte("value")})
	}
	batch := b.Finish()
	record.SetBase(batch, base, epoch)
	return batch
}

func expectEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func expectList[T comparable](t *testing.T, what string, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}
