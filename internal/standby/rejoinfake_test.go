package standby

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

var errRejoinInjected = errors.New("injected failure")

// rejoinCluster is a fakeCluster with logs and conditional writes, and a scripted primary. Its worker takes no steps by
// itself, so a test can call one step and examine the result.
//
// Streams whose names start with "state" are state streams. Documents whose keys start with "local" are not copied,
// and those that start with "unresolved" cannot be converted.
type rejoinCluster struct {
	*fakeCluster
	t *testing.T
	w *Worker

	logs       map[core.StreamID]*rejoinLog // of both clusters
	process    core.Incarnation
	version    int
	partial    bool // the link does not copy the whole cluster
	inspection Inspection

	peerState State
	listing   pollResponse // without the streams and their progress, which come from peerLogs
	peerLogs  []*rejoinLog
	editFetch func(*fetchResponse)

	// The operations are "put", "sync", "progress", "read", "find", "control", "fetch" and "take over".
	failing string            // the operation that fails
	during  map[string]func() // runs once, when the operation is next called
	calls   map[string]int

	putSizes   []int // the number of changes in each Put, without conditions
	trims      []core.Trim
	fetchMark  *mark
	unreleased int // fetch responses
	events     int
}

func newRejoinCluster(t *testing.T, s State) *rejoinCluster {
	c := &rejoinCluster{fakeCluster: newFakeCluster(Primary, nil, nil), t: t, logs: map[core.StreamID]*rejoinLog{},
		process: 1, version: core.ClusterVersion, during: map[string]func(){}, calls: map[string]int{}}
	c.timers, c.now, c.revision = nil, 100*core.Second, 1000
	c.After(1<<60, nil) // run needs a pending timer
	c.w = &Worker{env: c, peer: c, rules: c, claim: core.Change{Check: true}, stepping: true,
		tracker: newTracker(c, func(core.StreamID) {})}
	c.setState(s)
	return c
}

// expect compares two values by their text, so want can also be a string or an untyped constant.
func (c *rejoinCluster) expect(what string, got, want any) {
	c.t.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		c.t.Errorf("%s: got %q, want %q", what, g, w)
	}
}

// expectError requires an error that contains want, or no error if want is empty.
func (c *rejoinCluster) expectError(err error, want string) {
	c.t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		c.t.Errorf("got the error %v, want %q", err, want)
	}
}

func (c *rejoinCluster) settle() { c.run(60 * core.Second) }

// await returns the result of an operation, which must call its callback exactly once.
func (c *rejoinCluster) await(operation func(done func(error))) error {
	c.t.Helper()
	var results []error
	operation(func(err error) { results = append(results, err) })
	if c.settle(); len(results) != 1 {
		c.t.Fatalf("got the results %v, want exactly one", results)
	}
	return results[0]
}

func (c *rejoinCluster) store(changes ...core.Change) {
	c.fakeCluster.Put(changes, func(error) {})
}

func (c *rejoinCluster) setState(s State) {
	c.store(core.Change{Key: StateKey, Value: marshal(s)})
	c.w.reload()
}

// changeState is a change of the state that interferes with an operation.
func (c *rejoinCluster) changeState() {
	s := c.w.state
	s.Sequence++
	c.setState(s)
}

// rejoinLog is a stream with its progress and its batches.
type rejoinLog struct {
	core.Progress
	def      *core.Stream
	batches  [][]byte
	epochEnd *core.Found // the result of Find; by default, epoch 1 covers the whole log
}

// newLog returns a log with the batches of a script, which are separated by spaces:
//
//	abc   three records with the values a, b and c
//	7:ab  two records in a transaction of producer 7
//	7+    its commit marker
//	7-    its abort marker
//	_     an offset without a record
func (c *rejoinCluster) newLog(name string, role core.Role, script string) *rejoinLog {
	id := core.StreamID(len(c.logs) + 10)
	l := &rejoinLog{Progress: core.Progress{Stream: id, Leads: true, Role: role, TakenOverAt: -1},
		def: &core.Stream{ID: id, Leader: 1, Definition: core.Definition{Name: name, Role: role, Origin: uint64(id)}}}
	for _, word := range strings.Fields(script) {
		batch := rejoinBatch(word)
		record.SetBase(batch, l.Committed, core.Epoch(id)) // a copy has other epochs than its source
		h, _ := record.Parse(batch)
		l.batches, l.Committed, l.Stable = append(l.batches, batch), h.Next(), h.Next()
	}
	c.logs[id] = l
	return l
}

func rejoinBatch(word string) []byte {
	producer := int64(word[0]) - '0'
	switch {
	case word == "_":
		return record.Blank(1, 0)
	case word[1:] == "+":
		return record.NewMarker(record.Commit, producer, 0, 0, 0)
	case word[1:] == "-":
		return record.NewMarker(record.Abort, producer, 0, 0, 0)
	}
	var b record.Builder
	b.Reset(1, 0, 0)
	for _, value := range []byte(word[strings.Index(word, ":")+1:]) {
		b.Add(&core.Record{Value: []byte{value}})
	}
	batch := bytes.Clone(b.Finish())
	if strings.Contains(word, ":") {
		record.SetProducer(batch, producer, 0, 0, true)
	}
	return batch
}

// add creates a local stream.
func (c *rejoinCluster) add(name string, role core.Role, script string) *rejoinLog {
	l := c.newLog(name, role, script)
	c.streams[name] = l.def
	return l
}

// addMany creates n empty local streams.
func (c *rejoinCluster) addMany(n int, role core.Role) (logs []*rejoinLog) {
	for i := range n {
		logs = append(logs, c.add(fmt.Sprint("log", i), role, ""))
	}
	return logs
}

// addRemote creates the primary's stream with the identity of a local one. It was taken over at its end.
func (c *rejoinCluster) addRemote(local *rejoinLog, script string) *rejoinLog {
	l := c.newLog(local.def.Name, core.RoleOwn, script)
	l.def.Origin, l.TakenOverAt, l.TakenOverEpoch = local.def.Origin, l.Committed, 1
	c.peerLogs = append(c.peerLogs, l)
	return l
}

// addLoss creates a stream that was set aside, and stores its description. Its records from loss.From on are lost.
func (c *rejoinCluster) addLoss(loss Loss, script string) (*Loss, *rejoinLog) {
	l := c.add(fmt.Sprint(LostPrefix, len(c.logs)), core.RoleFenced, script)
	loss.Stream, loss.StoredAs, loss.End = l.Stream, l.def.Name, l.Committed
	c.store(core.Change{Key: loss.key(), Value: marshal(loss)})
	return &loss, l
}

func (c *rejoinCluster) losses() []Loss {
	losses, _ := Losses(c.Documents)
	return losses
}

func (l *rejoinLog) makeQueue(known core.Offset, unsettled ...core.OffsetRange) {
	l.def.Queue, l.Queue = &core.QueueSettings{}, &core.QueueState{Known: known, Unsettled: unsettled}
}

// read returns two batches at most, so that readers have to continue.
func (l *rejoinLog) read(from core.Offset) core.ReadAnswer {
	a := core.ReadAnswer{Start: l.Start, Committed: l.Committed}
	if from < l.Start || from > l.Committed {
		a.Err = core.Fail("read", core.OutOfRange, "no offset %d", from)
		return a
	}
	for _, batch := range l.batches {
		if h, err := record.Parse(batch); (err != nil || h.Next() > from) && len(a.Batches) < 2 {
			a.Batches = append(a.Batches, batch)
		}
	}
	return a
}

// addFollower installs an idle follower that has just copied some streams completely.
func (c *rejoinCluster) addFollower(logs ...*rejoinLog) *follower {
	poll := pollTime{number: 1, sent: c.Now()}
	f := &follower{w: c.w, session: 1, lastPoll: poll, streams: map[core.StreamID]*stream{}, behind: map[core.StreamID]*stream{}}
	f.definitions.init(f)
	f.copier.init(f)
	f.rounds.init(f)
	f.copier.locating, f.rounds.copied, c.w.follower = true, poll, f
	for _, l := range logs {
		s := &stream{sourceStream: sourceStream{l.Stream, l.def.Definition}, class: DataStream, progress: l.Progress,
			known: true, local: l.def, located: true, end: l.Committed}
		f.streams[s.ID], f.behind[s.ID] = s, s
	}
	return f
}

// operate counts an operation, and calls done with its result later.
func (c *rejoinCluster) operate(name string, done func(error)) {
	c.calls[name]++
	if f := c.during[name]; f != nil {
		delete(c.during, name)
		f()
	}
	var err error
	if c.failing == name {
		err = errRejoinInjected
	}
	c.After(core.Millisecond, func() { done(err) })
}

func (c *rejoinCluster) After(d core.Time, f func()) {
	if c.events++; c.events > 5000 {
		c.t.Fatal("the worker does not come to rest")
	}
	c.fakeCluster.After(d, f)
}

func (c *rejoinCluster) Put(changes []core.Change, done func(error)) {
	writes := slices.DeleteFunc(slices.Clone(changes), func(change core.Change) bool { return change.Check })
	c.putSizes = append(c.putSizes, len(writes))
	c.operate("put", func(err error) {
		for _, change := range changes {
			if change.Expect != 0 && c.documents[change.Key].Revision != max(change.Expect, 0) {
				err = core.Fail("put", core.Conflict, "%s has changed", change.Key)
			}
		}
		if err == nil {
			c.store(slices.DeleteFunc(writes, c.changeStream)...)
		}
		done(err)
	})
}

// changeStream applies a change, and reports true, if it concerns a stream.
func (c *rejoinCluster) changeStream(change core.Change) bool {
	s := c.streams[change.Stream]
	if s == nil {
		return change.Stream != ""
	}
	delete(c.streams, s.Name)
	if a := change.Alter; a != nil {
		if change.To != "" {
			s.Name = change.To
		}
		if a.Role != nil {
			s.Role, c.logs[s.ID].Role = a.Role.Role, a.Role.Role
		}
		if a.Keep != nil {
			s.Keep = *a.Keep
		}
		c.streams[s.Name] = s
	}
	return true
}

func (c *rejoinCluster) Progress(_ core.ProgressAsk, done func(core.ProgressReport, error)) {
	c.operate("progress", func(err error) {
		var report core.ProgressReport
		for _, s := range c.List("") {
			report.Streams = append(report.Streams, c.logs[s.ID].Progress)
		}
		done(report, err)
	})
}

func (c *rejoinCluster) Read(r core.Read, done func([]core.ReadAnswer)) {
	c.operate("read", func(err error) {
		if err != nil {
			done([]core.ReadAnswer{{Err: err}})
			return
		}
		done([]core.ReadAnswer{c.logs[r.Parts[0].Stream].read(r.Parts[0].From)})
	})
}

func (c *rejoinCluster) Find(f core.Find, done func(core.Found, error)) {
	l := c.logs[f.Stream]
	found := core.Found{Epoch: 1, Offset: l.Committed}
	if l.epochEnd != nil {
		found = *l.epochEnd
	}
	c.operate("find", func(err error) { done(found, err) })
}

func (c *rejoinCluster) Control(_ []byte, done func([]byte, error)) {
	r := c.listing
	for _, l := range c.peerLogs {
		r.Streams, r.Progress = append(r.Streams, sourceStream{l.Stream, l.def.Definition}), append(r.Progress, l.Progress)
	}
	c.operate("control", func(err error) { done(encode(&controlResponse{State: c.peerState, Poll: &r, Version: c.version}), err) })
}

func (c *rejoinCluster) Fetch(b []byte, done func([]byte, func(), error)) {
	var request fetchRequest
	c.expectError(wire.Decode(b, request.fields), "")
	c.fetchMark = request.Mark
	c.unreleased++
	c.operate("fetch", func(err error) {
		l := c.logs[request.Parts[0].Stream]
		a := l.read(max(request.Parts[0].From, l.Start))
		r := &fetchResponse{[]fetchResult{{Status: fetchOK, Start: a.Start, End: a.Committed, Batches: a.Batches}}}
		if c.editFetch != nil {
			c.editFetch(r)
		}
		done(r.encode(), func() { c.unreleased-- }, err)
	})
}

func (c *rejoinCluster) Trim(t core.Trim, done func(error)) {
	c.trims = append(c.trims, t)
	c.succeed(done)
}

func (c *rejoinCluster) NeedsGap(*core.Stream) bool { return true }

func (c *rejoinCluster) Class(name string) Class {
	if strings.HasPrefix(name, "state") {
		return StateStream
	}
	return DataStream
}

func (c *rejoinCluster) Stage(key string) int {
	if strings.HasPrefix(key, "local") {
		return -1
	}
	return 0
}

func (c *rejoinCluster) Document(key string, source *core.Document, _ Resolver) ([]byte, bool) {
	if source == nil {
		return nil, true
	}
	return source.Value, !strings.HasPrefix(key, "unresolved")
}

func (c *rejoinCluster) Self() core.Peer                    { return core.Peer{Node: 1, Incarnation: c.process} }
func (c *rejoinCluster) Version() int                       { return c.version }
func (c *rejoinCluster) Sync(done func(error))              { c.operate("sync", done) }
func (c *rejoinCluster) Whole() (bool, []string)            { return !c.partial, nil }
func (c *rejoinCluster) Inspect(string, bool) Inspection    { return c.inspection }
func (c *rejoinCluster) TakeOver(_ State, done func(error)) { c.operate("take over", done) }
