package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/core/wire"
	"trine/internal/front/reconcile"
	"trine/internal/util/memory"
)

// taken is a stream that is being taken.
type taken struct {
	*core.Stream
	archive.Held
	at            core.Offset // what is read next
	fromReplica   bool        // the last read found no leader
	omitted       omissions
	transactional bool        // a read has met a transaction
	missedCut     bool        // it could not be read when the transactions were selected
	endBeforeCut  core.Offset // the stream's end at its last read before that
	untracked     string      // why its core.Tracking is missing
	undecodable   string      // why a batch is missing; unlike Lacks, a later pass cannot make up for it
	moreBatches   int         // further undecodable batches
	localStart    core.Offset // where a backup with Choice.LocalOnly has begun to read
}

// describeGaps returns what the backup lacks of the stream, or "" if it is complete.
func (t *taken) describeGaps() string {
	gaps := []string{t.undecodable, "", cmp.Or(t.Lacks, t.untracked)}
	if t.moreBatches > 0 {
		gaps[1] = fmt.Sprintf("further batches that cannot be decoded: %d", t.moreBatches)
	}
	return strings.Join(slices.DeleteFunc(gaps, func(gap string) bool { return gap == "" }), "; ")
}

// localMessages describes the selection of a backup with Choice.LocalOnly.
const localMessages = "messages on local disks"

// writing is one backup under way.
type writing struct {
	s      *Server
	choice Choice

	mu  sync.Mutex // guards out
	out *archive.Writer

	contents archive.Contents
	streams  map[core.StreamID]*taken
	order    []*taken
	waited   atomic.Int64 // how long streams without a leader were waited for

	remoteBytes   int          // see remoteReadBytes; less if memory is low
	remoteReaders atomic.Int32 // that share remoteBytes

	cut transactionCut
}

// Write writes a backup. What cannot be read is named in its contents, and is no error.
func (s *Server) Write(ctx context.Context, choice Choice, w io.Writer) error {
	_, err := s.write(ctx, choice, w, false)
	return err
}

// write writes a backup and returns its index.
func (s *Server) write(ctx context.Context, choice Choice, w io.Writer, compress bool) (*archive.Contents, error) {
	out, err := archive.NewWriter(w, compress)
	if err != nil {
		return nil, err
	}
	b := &writing{s: s, choice: choice, out: out, streams: map[core.StreamID]*taken{}}
	reserved, _ := s.o.Budget.Account().ReserveUpTo(memory.Backup, 0, 2*remoteReadBytes) // reads in flight and being written
	defer reserved.Release()
	b.remoteBytes = reserved.Bytes() / 2
	id, _ := s.c.Cluster().Get(reconcile.ClusterIDKey)
	b.contents.Begin = archive.Begin{At: s.stamp(), Release: s.o.Release, Only: choice.words(), Cluster: string(id.Value)}
	if choice.LocalOnly {
		b.contents.Only = append(b.contents.Only, localMessages)
	}
	if err := b.put(archive.KindBegin, b.contents.Begin.Fields); err != nil {
		return nil, err
	}
	err = b.run(ctx)
	if err != nil { // who reads it hears why nothing follows
		b.mu.Lock()
		defer b.mu.Unlock()
		_ = out.Write(archive.KindFailure, []byte(err.Error()))
	}
	return &b.contents, err
}

func (s *Server) stamp() core.Stamp { return s.c.Cluster().Now().Wall }

func (b *writing) run(ctx context.Context) error {
	if _, err := b.look(ctx); err != nil {
		return err
	}
	if err := b.pass(ctx, hasMessages, reader{}); err != nil {
		return err
	}
	for try := 1; ; try++ {
		runs := b.s.runs()
		documents, err := b.last(ctx)
		if err != nil {
			return err
		}
		if try == lastTries || runs.lastAll(b.s.runs()) {
			return b.end(documents)
		}
	}
}

// lastTries is how often what came last is read on, where a node began anew meanwhile: its disk was
// not told to keep what was settled.
const lastTries = 3

func hasMessages(t *taken) bool { return !settles(t.Stream.Name) }

// last reads what came since the first pass, and gives the documents as they were at the end.
func (b *writing) last(ctx context.Context) ([]core.Document, error) {
	stop, err := b.s.keepSettled(ctx)
	if err != nil {
		return nil, err
	}
	defer stop()
	if _, err := b.look(ctx); err != nil {
		return nil, err
	}
	if err := b.pass(ctx, hasMessages, reader{}); err != nil {
		return nil, err
	}
	if err := b.pass(ctx, func(t *taken) bool { return !hasMessages(t) }, reader{}); err != nil {
		return nil, err
	}
	if err := b.writeTracking(ctx); err != nil {
		return nil, err
	}
	if err := b.fixCut(ctx); err != nil {
		return nil, err
	}
	if err := b.writeDeadLetters(ctx); err != nil {
		return nil, err
	}
	documents, err := b.look(ctx)
	if err != nil {
		return nil, err
	}
	return documents, b.pass(ctx, hasMessages, reader{all: true})
}

// runs are those of the nodes that live.
type runs map[core.NodeID]core.Incarnation

func (s *Server) runs() runs {
	all := runs{}
	for _, n := range s.c.Cluster().Nodes() {
		if n.Alive {
			all[n.Node] = n.Incarnation
		}
	}
	return all
}

// lastAll reports whether all that live now lived before.
func (r runs) lastAll(now runs) bool {
	for n, i := range now {
		if r[n] != i {
			return false
		}
	}
	return true
}

// look takes in what there is by now, and gives the documents as they were then.
func (b *writing) look(ctx context.Context) ([]core.Document, error) {
	if err := b.s.sync(ctx); err != nil {
		return nil, err
	}
	var ds []core.Document
	var all []*core.Stream
	for known := b.s.c.Streams().List(""); ; known = all { // both of the same moment
		ds = b.s.c.Documents("")
		all = b.s.c.Streams().List("")
		if slices.EqualFunc(known, all, func(x, y *core.Stream) bool { return x.ID == y.ID }) {
			break
		}
	}
	there := map[*taken]bool{}
	for _, s := range all {
		if s.Owner != (core.Owner{}) || !b.choice.takesStream(s.Name) {
			continue
		}
		t := b.streams[s.ID]
		if t != nil && t.Stream.Name != s.Name { // a stream keeps its first name in an archive, so a core.Remnant starts anew
			t = nil
		}
		changed := t == nil || t.Revision != s.Revision
		if t == nil {
			t = &taken{Held: archive.Held{Number: uint32(len(b.order) + 1), Name: s.Name, Queue: s.Queue != nil}}
			b.streams[s.ID] = t
			b.order = append(b.order, t)
		}
		there[t] = true
		if t.Stream = s; !changed {
			continue
		}
		d := archive.Stream{Number: t.Number, ID: s.ID, Definition: s.Definition}
		if len(d.Labels) > 0 { // a release before 0.10.0 would restore them as if its own cluster had configured the stream
			d.Labels = reconcile.Restored(&d.Definition)
		}
		if err := b.put(archive.KindStream, d.Fields); err != nil {
			return nil, err
		}
	}
	for _, t := range b.order {
		t.Gone = !there[t]
	}
	return ds, nil
}

func (b *writing) put(k archive.Kind, fields func(*wire.Coder)) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.out.Write(k, wire.Append(nil, fields))
}

// readers is how many streams are read at a time.
const readers = 4

// pass reads on in all streams that are wanted, with the options set in how.
func (b *writing) pass(ctx context.Context, wanted func(*taken) bool, how reader) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	next := make(chan *taken)
	var wait sync.WaitGroup
	for range readers {
		wait.Go(func() { // ends with next, and is waited for below
			r := reader{writing: b}
			defer r.coder.Close()
			for t := range next {
				r.all = how.all && t.Lacks == "" // else it was not read before
				if err := r.read(ctx, t); err != nil {
					cancel(err)
				}
			}
		})
	}
	for _, t := range b.order {
		if !t.Gone && wanted(t) && ctx.Err() == nil {
			next <- t
		}
	}
	close(next)
	wait.Wait()
	return context.Cause(ctx)
}

// documentsBytes is how much of the catalog one piece has.
const documentsBytes = 256 << 10

func (b *writing) end(ds []core.Document) error {
	var some archive.Documents
	size := 0
	flush := func() error {
		if len(some.All) == 0 {
			return nil
		}
		err := b.put(archive.KindDocuments, some.Fields)
		some.All, size = some.All[:0], 0
		return err
	}
	for i := range ds {
		d := &ds[i]
		if d.Owner != (core.Owner{}) || !b.choice.takesDocument(d.Key) {
			continue
		}
		some.All = append(some.All, archive.Document{Key: d.Key, Value: d.Value})
		b.contents.Documents++
		if size += len(d.Key) + len(d.Value); size > documentsBytes {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if err := flush(); err != nil {
		return err
	}
	for _, t := range b.order {
		t.Lacks = t.describeGaps()
		b.contents.Streams = append(b.contents.Streams, t.Held)
	}
	slices.SortFunc(b.contents.Streams, func(x, y archive.Held) int { return strings.Compare(x.Name, y.Name) })
	b.contents.Ended = b.s.stamp()
	return b.out.End(wire.Append(nil, b.contents.Fields))
}
