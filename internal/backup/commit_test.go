package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
)

// fault is what happens to one call of a restore.
type fault string

const (
	refused    fault = "refused"      // the call has no effect
	unanswered fault = "answer lost"  // it has its effect, but returns an error
	killed     fault = "killed"       // it has its effect, and no later call of this run has any
	overtaken  fault = "catalog busy" // other changes of the catalog come first
)

// faulty is a node whose n-th call from the backup Server fails. Kafka's coordinators are replaced by a map.
type faulty struct {
	plainNode
	t   *testing.T
	dir string

	fault fault
	at    atomic.Int64 // calls until the fault
	dead  atomic.Bool
	kill  func()

	mu    sync.Mutex
	kafka map[string]core.Offset
}

func startFaulty(t *testing.T) *faulty {
	f := &faulty{t: t, dir: t.TempDir(), kafka: map[string]core.Offset{}}
	f.start()
	t.Cleanup(func() { f.Close() })
	return f
}

func (f *faulty) start() { f.Node = startNode(f.t, f.dir) }

func (f *faulty) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *faulty) server() *Server {
	return New(f, Options{Log: slog.New(slog.DiscardHandler), Offsets: f.setOffsets})
}

// step returns whether a call is carried out, and the error that replaces its result.
func (f *faulty) step() (run bool, err error) {
	if f.dead.Load() {
		return false, core.Fail("test", core.Shut, "killed")
	}
	if f.at.Add(-1) != 0 {
		return true, nil
	}
	switch f.fault {
	case refused:
		return false, core.Fail("test", core.Unavailable, "refused")
	case overtaken:
		f.Node.Cluster().Put([]core.Change{{Key: "cluster/other", Value: []byte("x")}}, func(core.Revision, error) {})
		return true, nil
	case killed:
		f.dead.Store(true)
		f.kill()
	}
	return true, core.Fail("test", core.Unknown, "no answer")
}

func inject[T any](f *faulty, call func(done func(T, error)), done func(T, error)) {
	var none T
	switch run, err := f.step(); {
	case !run:
		go done(none, err)
	case err != nil:
		call(func(T, error) { done(none, err) })
	default:
		call(done)
	}
}

type faultyCluster struct {
	front.Cluster
	f *faulty
}

type faultyLog struct {
	front.Log
	f *faulty
}

func (f *faulty) Cluster() front.Cluster { return faultyCluster{f.Node.Cluster(), f} }
func (f *faulty) Log() front.Log         { return faultyLog{f.Node.Log(), f} }

func (c faultyCluster) Put(cs []core.Change, done func(core.Revision, error)) {
	inject(c.f, func(done func(core.Revision, error)) { c.Cluster.Put(cs, done) }, done)
}

func (c faultyCluster) Sync(done func(error)) {
	inject(c.f, func(done func(int, error)) { c.Cluster.Sync(func(err error) { done(0, err) }) },
		func(_ int, err error) { done(err) })
}

func (l faultyLog) Trim(t core.Trim, done func(core.Offset, error)) {
	inject(l.f, func(done func(core.Offset, error)) { l.Log.Trim(t, done) }, done)
}

func (l faultyLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	if _, err := l.f.step(); err != nil {
		go done([]core.ReadAnswer{{Err: err}})
		return
	}
	l.Log.Read(r, done)
}

func (l faultyLog) Append(as []core.Append) {
	run, err := l.f.step()
	as = slices.Clone(as)
	for i := range as {
		if err != nil {
			go as[i].To.Appended(as[i].Token, core.Appended{}, err)
			as[i].To = nil
		}
	}
	if run {
		l.Log.Append(as)
	}
}

func (f *faulty) setOffsets(_ context.Context, _ sharing.Protocol, group string, at []monitor.Progress) error {
	run, err := f.step()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range at {
		if run {
			f.kafka[group+" "+p.Topic] = *p.Offset
		}
	}
	return err
}

func (f *faulty) put(cs ...core.Change) core.Revision {
	revision, err := await(f.t.Context(), func(done func(core.Revision, error)) { f.Node.Cluster().Put(cs, done) })
	f.must(err)
	return revision
}

func (f *faulty) fill(d core.Definition, rs ...core.Record) core.StreamID {
	d.Policy = core.Single(core.FlushEach)
	f.put(core.Change{Define: &d})
	id := f.Streams().Lookup(d.Name).ID
	o := &outcomes{left: 1, errs: make([]error, 1), done: make(chan struct{})}
	f.Node.Log().Append([]core.Append{{Stream: id, Ack: core.AckCommit, Records: rs, To: o}})
	<-o.done
	f.must(o.errs[0])
	return id
}

// populate creates a user, topics, a queue with a binding, and a group of each kind, all of them marked with name.
func (f *faulty) populate(name string, offset int64) {
	doc := func(key, format string, args ...any) core.Change {
		return core.Change{Key: key, Value: fmt.Appendf(nil, format, args...)}
	}
	message := core.Record{Stamp: -1, Value: []byte(name)}
	trimmed := f.fill(core.Definition{Name: "kafka/jobs/0"}, message, message)
	_, err := await(f.t.Context(), func(done func(core.Offset, error)) {
		f.Node.Log().Trim(core.Trim{Stream: trimmed, Before: 1}, done)
	})
	f.must(err)
	f.fill(core.Definition{Name: "rocket/trades/broker-1/0"}, message)
	queue := f.fill(core.Definition{Name: "amqp/q/%2F/mail", Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}, message)
	topicID := bytes.Repeat([]byte{1}, 16)
	exchange := f.put(doc("amqp/x/%2F/"+name, `{}`), doc("gate/user/ops", "%s", name), doc("kafka/topic/jobs", `{"id":"%x"}`, topicID))
	f.put(doc("amqp/b/%2F/"+name+"/q/mail/k", `{"source":%q,"source_revision":%d,"stream":%d}`, name, exchange, queue))

	key := kmsg.OffsetCommitKey{Version: 1, Group: name + "-consumers", Topic: "jobs"}
	value := kmsg.OffsetCommitValue{Version: 3, Offset: offset}
	f.fill(core.Definition{Name: consumerOffsets + "0"}, core.Record{Stamp: -1, Key: key.AppendTo(nil), Value: value.AppendTo(nil)})
	f.fill(core.Definition{Name: shareStates + "0"}, core.Record{Stamp: -1,
		Key:   slices.Concat([]byte("\x00\x00\x00\x07workers"), topicID, make([]byte, 4)),
		Value: binary.BigEndian.AppendUint64(make([]byte, 14), uint64(offset))})
	f.fill(core.Definition{Name: rocketOffsets}, core.Record{Stamp: -1, Key: []byte(name + "\x00trades\x00broker-1\x000"),
		Value: binary.BigEndian.AppendUint64(nil, uint64(offset))})
}

// visible returns what the front ends can show to clients, without ids and revisions, once no offsets are pending.
func (f *faulty) visible(s *Server) string {
	f.must(s.sync(f.t.Context()))
	for deadline := time.Now().Add(20 * time.Second); len(f.Documents(front.RestorePrefix)) > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("the restore is not completed: %s is left", f.Documents(front.RestorePrefix)[0].Key)
		}
	}
	seen := map[string]string{}
	for _, d := range f.Documents("") {
		var b struct {
			Source   string
			Revision core.Revision `json:"source_revision"`
			Stream   core.StreamID
		}
		switch {
		case strings.HasPrefix(d.Key, "cluster/"), strings.HasPrefix(d.Key, "nodes/"):
		case strings.HasPrefix(d.Key, "kafka/topic/"):
			seen[d.Key] = "exists"
		case strings.HasPrefix(d.Key, "amqp/b/") && json.Unmarshal(d.Value, &b) == nil:
			x, _ := f.Node.Cluster().Get("amqp/x/%2F/" + b.Source)
			seen[d.Key] = fmt.Sprint("binds ", x.Revision == b.Revision && f.Streams().Lookup("amqp/q/%2F/mail").ID == b.Stream)
		default:
			seen[d.Key] = string(d.Value)
		}
	}
	r := &restoring{s: s}
	defer r.coder.Close()
	for _, st := range f.Streams().List("") {
		if !strings.HasPrefix(st.Name, staging) {
			seen[st.Name] = "exists"
			f.must(r.eachRecord(f.t.Context(), st.ID, func(rec *core.Record) {
				if seen[fmt.Sprintf("%s %q", st.Name, rec.Key)] = fmt.Sprintf("%q", rec.Value); strings.HasPrefix(st.Name, consumerOffsets) {
					seen[fmt.Sprintf("%s %q", st.Name, rec.Key)] = fmt.Sprintf("%q", rec.Value[:10]) // without the commit time
				}
			}))
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(seen)) {
		lines = append(lines, key+": "+seen[key])
	}
	return fmt.Sprintf("%s\n%v", strings.Join(lines, "\n"), f.kafka)
}

// restoreWithFault restores a backup while call number step fails. reached reports whether there was such a call.
func restoreWithFault(t *testing.T, backup []byte, force bool, how fault, step int64) (before, after string, reached bool, err error) {
	f := startFaulty(t)
	defer func() { f.Close() }()
	if force {
		f.populate("old", 2)
	}
	s := f.server()
	defer func() { s.Close() }()
	before = f.visible(s)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stop := s.stop
	f.fault, f.kill = how, func() { cancel(); stop(context.Canceled) }
	f.at.Store(step)
	_, err = s.Restore(ctx, Wish{Force: force}, bytes.NewReader(backup))
	if reached = f.at.Swap(-1) <= 0; reached && how == killed {
		s.Close()
		f.Close()
		f.dead.Store(false)
		f.start()
		s = f.server()
	}
	return before, f.visible(s), reached, err
}

func TestRestoreCompletesOrChangesNothingWhicheverStepFails(t *testing.T) {
	source := startFaulty(t)
	source.populate("new", 1)
	s := source.server()
	defer s.Close()
	var backup bytes.Buffer
	source.must(s.Write(t.Context(), Choice{}, &backup))

	for _, force := range []bool{false, true} {
		_, complete, _, err := restoreWithFault(t, backup.Bytes(), force, refused, -1)
		want := []string{"amqp/b/%2F/new/q/mail/k: binds true", "gate/user/ops: new", `kafka/jobs/0 "": "new"`, "workers jobs:1",
			`"new\x00trades\x00broker-1\x000": "\x00\x00\x00\x00\x00\x00\x00\x01"`}
		if force {
			want = append(want, "new-consumers jobs:1", "old-consumers jobs:-1", `"old\x00trades\x00broker-1\x000": ""`)
		}
		for _, line := range want {
			if err != nil || !strings.Contains(complete, line) {
				t.Fatalf("force %v: error %v, or %s is missing from\n%s", force, err, line, complete)
			}
		}
		for _, how := range []fault{refused, unanswered, killed, overtaken} {
			t.Run(fmt.Sprintf("force=%v/%s", force, how), func(t *testing.T) {
				t.Parallel()
				for step := int64(1); ; step++ {
					before, after, reached, err := restoreWithFault(t, backup.Bytes(), force, how, step)
					if !reached {
						t.Logf("%d steps", step-1)
						return
					}
					uncertain := how == killed && core.KindOf(err) == core.Unknown
					if !(after == complete && (err == nil || uncertain) || after == before && err != nil && how != overtaken) {
						t.Fatalf("step %d returned %v and left\n%s\n\nbefore:\n%s\n\ncomplete:\n%s", step, err, after, before, complete)
					}
				}
			})
		}
	}
}
