package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop"
	"trine/internal/front/interop/convert"
	"trine/internal/util/memory"
)

// Wish is what to restore, and how.
type Wish struct {
	Choice
	As    string // the one topic or queue that is chosen gets this name; "": its own
	Force bool   // what is there already is replaced

	Confirm string // the confirmation of a plan, which the restore must not exceed; optional
}

// Restored says what was restored.
type Restored struct {
	Contents []Summary `json:"contents"`
	Messages int64     `json:"messages"`
	Lacks    []string  `json:"lacks" doc:"what was missing from the backup"`
	Notes    []string  `json:"notes" doc:"consequences that an operator should know"`
}

// staged is a stream that is being restored.
type staged struct {
	archive.Stream
	to     string          // its name at the end
	id     core.StreamID   // 0: not made yet
	next   core.Offset     // its end
	seqs   map[int64]int32 // the next sequence of each producer
	begun  map[int64]bool  // the producers that it has a batch of; used only by the appendQueue
	merged bool            // its records are added to those that are there

	tracking    core.Tracking
	deadLetters []core.Forwards
}

// restoring is one restore under way.
type restoring struct {
	s        *Server
	wish     Wish
	here     interop.Placement // who may have copies
	bare     bool              // no client has made anything yet
	run      string            // what the names of staged streams begin with
	producer int64             // who writes them, within each range of ids: see plain.Gathered
	streams  map[uint32]*staged
	order    []*staged
	fresh    []*staged // to be defined
	selected map[thing]bool
	things   []thing // the keys of selected, in order
	docs     []archive.Document
	at       gathered               // where consumer groups were
	back     map[string]core.NodeID // RocketMQ's broker groups whose node is there again
	coder    record.Coder
	queue    *appendQueue
}

// Restore reads an archive and creates what it contains. If it returns an error, nothing that clients can see has
// changed, unless the error's kind is core.Unknown: then the cluster either has all of it or none.
func (s *Server) Restore(ctx context.Context, wish Wish, in io.Reader) (*Restored, error) {
	if err := s.sync(ctx); err != nil {
		return nil, err
	}
	if err := s.checkRestore(&wish); err != nil {
		return nil, err
	}
	r := &restoring{s: s, wish: wish, run: fmt.Sprintf("%s%016x/", staging, rand.Uint64()),
		producer: rand.Int64N(convert.RestoredPlain), streams: map[uint32]*staged{}, selected: map[thing]bool{},
		at:   gathered{rocket: map[string]rocketCommit{}, kafka: map[groupPartition]groupOffset{}},
		back: map[string]core.NodeID{}, bare: len(s.things()) == 0}
	for _, n := range s.c.Cluster().Nodes() {
		if n.Alive && !n.Witness && !n.Draining {
			r.here = append(r.here, n.Node)
		}
	}
	defer r.coder.Close()
	if len(r.here) == 0 {
		return nil, core.Fail("restore", core.Unavailable, "no node can host new replicas: every node is drained, down or a witness")
	}
	reserved, _ := s.o.Budget.Account().ReserveUpTo(memory.Backup, 0, queuedBytesMax*3/2) // an append copies the batches in flight
	defer reserved.Release()
	r.queue = newAppendQueue(reserved.Bytes()*2/3, r.append)
	defer r.clean()
	c, err := r.load(ctx, in)
	if err != nil {
		return nil, err
	}
	return r.finish(ctx, c)
}

// load reads the archive, and stores its messages in staged streams.
func (r *restoring) load(ctx context.Context, in io.Reader) (*archive.Contents, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c, err := archive.Verify(in, func(_ *archive.Reader, k archive.Kind, data []byte) error {
		return r.take(ctx, k, data)
	})
	if err == nil {
		err = r.define(ctx)
	}
	if err == nil {
		err = r.padStreams(ctx, c)
	}
	if err != nil {
		cancel()
	}
	return c, cmp.Or(err, r.queue.flush())
}

// things gives what clients have made.
func (s *Server) things() (all []string) {
	seen := map[thing]bool{}
	for _, st := range s.c.Streams().List("") {
		if t := owner(st.Name); !strings.HasPrefix(st.Name, staging) && !t.internal() && !seen[t] {
			seen[t] = true
			all = append(all, t.String())
		} else if listed(st.Name, func(b *interop.Backup) []string { return b.Content }) {
			all = append(all, st.Name)
		}
	}
	return all
}

// exists is the error that something is in the way.
func exists(names []string, why, advice string) error {
	slices.Sort(names)
	shown, more := names, ""
	if len(names) > 10 {
		shown, more = names[:10], fmt.Sprintf(" and %d more", len(names)-10)
	}
	return core.Fail("restore", core.Exist, "%s (found %s%s); %s", why, strings.Join(shown, ", "), more, advice)
}

func (r *restoring) take(ctx context.Context, k archive.Kind, data []byte) error {
	switch k {
	case archive.KindStream:
		var st staged
		if err := archive.Decode(slices.Clone(data), st.Fields); err != nil {
			return err
		}
		r.stream(&st)
	case archive.KindBatches:
		var b archive.Batches
		if err := archive.Decode(data, b.Fields); err != nil {
			return err
		}
		st := r.streams[b.Stream]
		if st == nil {
			return nil // not wanted
		}
		if err := r.define(ctx); err != nil {
			return err
		}
		return r.batches(ctx, st, b.Data)
	case archive.KindTracking:
		var t archive.Tracking
		if err := archive.Decode(data, t.Fields); err != nil {
			return err
		}
		if st := r.streams[t.Stream]; st != nil {
			st.tracking = t.Tracking
		}
	case archive.KindDeadLetters:
		var d archive.DeadLetters
		if err := archive.Decode(slices.Clone(data), d.Fields); err != nil {
			return err
		}
		if st := r.streams[d.Stream]; st != nil {
			st.deadLetters = append(st.deadLetters, d.Forwards)
		}
	case archive.KindDocuments:
		var d archive.Documents
		if err := archive.Decode(slices.Clone(data), d.Fields); err != nil {
			return err
		}
		for _, one := range d.All {
			if !r.wish.takesDocument(one.Key) {
				continue
			}
			r.docs = append(r.docs, one)
		}
	}
	return nil
}

// stream takes in what a stream is, or how it was changed.
func (r *restoring) stream(st *staged) {
	if !r.wish.takesStream(st.Name) {
		return
	}
	if old := r.streams[st.Number]; old != nil {
		st.Keep.Tier.Discard = false // it would delete what the restore has uploaded under the earlier settings
		old.Definition = st.Definition
		return
	}
	r.streams[st.Number], st.begun = st, map[int64]bool{}
	r.order = append(r.order, st)
	r.fresh = append(r.fresh, st)
	st.merged = positions(st.Name) && (!strings.HasPrefix(st.Name, consumerOffsets) || r.gathers())
	t := owner(st.Name)
	st.to = st.Name
	if r.wish.As != "" && !positions(st.Name) {
		st.to = t.renamed(st.Name, r.wish.As)
	}
	if !t.internal() && !r.selected[t] {
		r.selected[t] = true
		r.things = append(r.things, t)
	}
}

// gathers reports whether the positions of Kafka's consumer groups are given back one by one.
func (r *restoring) gathers() bool { return !r.bare || !r.wish.All() }

// streamsOf gives the streams that a thing has.
func (s *Server) streamsOf(t thing) []*core.Stream {
	all := slices.DeleteFunc(s.c.Streams().List(t.prefix()), func(st *core.Stream) bool { return owner(st.Name) != t })
	if st := s.c.Streams().Lookup(t.companion()); st != nil {
		all = append(all, st)
	}
	return all
}

// definesMost is how many streams one change of the catalog makes.
const definesMost = 200

// define makes the streams that are new, under names that no client sees. They are this run's, and end with it.
func (r *restoring) define(ctx context.Context) error {
	if len(r.fresh) == 0 {
		return nil
	}
	if err := r.s.checkDestinations(&r.wish, r.things); err != nil { // long before the index arrives
		return err
	}
	fresh := slices.DeleteFunc(r.fresh, func(st *staged) bool { return st.merged })
	r.fresh = nil
	for some := range slices.Chunk(fresh, definesMost) {
		var cs []core.Change
		for _, st := range some {
			d := st.Definition
			d.Name = r.temporaryName(st)
			d.Owner = r.s.self()
			d.At = r.here.Nodes(d.At)
			// Nothing expires yet. A tiered stream uploads already, because its history may not fit on the disks.
			d.Keep = core.Keep{SegmentBytes: d.Keep.SegmentBytes, Tier: d.Keep.Tier}
			if d.Policy.MinZones = 0; !d.Policy.Raft() {
				d.Policy.MinInSync = min(d.Policy.MinInSync, 1)
			}
			if d.Queue != nil { // nothing is dropped, and nothing goes on from there yet
				d.Queue = &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, ForwardTo: d.Queue.ForwardTo,
					ForwardRetry: true, Priorities: d.Queue.Priorities, QueueOptions: d.Queue.QueueOptions}
			}
			cs = append(cs, core.Change{Define: &d})
		}
		if _, err := r.s.put(r.s.open, cs...); err != nil { // not canceled with ctx, so that clean finds the streams
			return err
		}
		if err := r.s.sync(ctx); err != nil {
			return err
		}
		for _, st := range some {
			made := r.s.c.Streams().Lookup(r.temporaryName(st))
			if made == nil {
				return core.Fail("restore", core.Conflict, "%s was deleted during the restore", st.to)
			}
			st.id = made.ID
		}
	}
	return nil
}

// temporaryName returns the name of a staged stream. It includes the stream's number, because an archive has two
// streams with one name if that name was deleted and created again during the backup.
func (r *restoring) temporaryName(st *staged) string {
	return fmt.Sprintf("%s%d/%s", r.run, st.Number, st.to)
}

func (s *Server) put(ctx context.Context, cs ...core.Change) (core.Revision, error) {
	return awaitFor(ctx, changeMax, func(done func(core.Revision, error)) { s.c.Cluster().Put(cs, done) })
}

// changeMax is how long a change of the catalog may take, of which one may have very many parts.
const changeMax = time.Minute

// clean removes what is left of what was staged. What it cannot reach goes when this node's run ends.
func (r *restoring) clean() {
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
	defer cancel()
	for some := range slices.Chunk(r.s.c.Streams().List(r.run), definesMost) {
		var cs []core.Change
		for _, st := range some {
			cs = append(cs, core.Change{Stream: st.Name, IfID: st.ID})
		}
		if _, err := r.s.put(ctx, cs...); err != nil {
			r.s.o.Log.Warn("failed to clean up after an incomplete restore; its data will be removed when this node stops", "err", err)
			return
		}
	}
}

const (
	spanMost   = 1 << 28 // offsets that one batch takes: streams remember five batches, whose sequences must differ
	appendFor  = 60 * time.Second
	appendWait = 10 * core.Second
)
