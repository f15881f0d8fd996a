package backup

import (
	"bytes"
	"log/slog"
	"sync"
	"testing"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/node"
)

// hunted is a node with two queues and one message, which goes to the other queue whenever a backup is about
// to look into the one that it is in: confirmed there first, and acknowledged here then.
type hunted struct {
	*node.Node
	t      *testing.T
	queues [2]*core.Stream

	mu    sync.Mutex
	at    int
	moves int
}

func (h *hunted) Streams() front.Streams { return h.Node.Streams() }
func (h *hunted) Queue() front.Queue     { return h.Node.Queue() }
func (h *hunted) Cluster() front.Cluster { return h.Node.Cluster() }
func (h *hunted) Log() front.Log         { return huntedLog{h.Node.Log(), h} }

type huntedLog struct {
	front.Log
	h *hunted
}

// Survey is how a backup asks what is not settled. It is called by the backup's goroutines.
func (l huntedLog) Survey(a core.SurveyAsk, done func(core.Survey, error)) {
	l.h.mu.Lock()
	if a.Stream == l.h.queues[l.h.at].ID {
		l.h.move()
	}
	l.h.mu.Unlock()
	l.Log.Survey(a, done)
}

func (h *hunted) move() {
	from := h.queues[h.at]
	h.at = 1 - h.at
	h.moves++
	h.put()
	if _, err := await(h.t.Context(), func(done func(int64, error)) { h.Queue().Purge(core.PurgeAsk{Stream: from.ID}, done) }); err != nil {
		h.t.Error(err)
	}
}

func (h *hunted) put() {
	o := &outcomes{left: 1, errs: make([]error, 1), done: make(chan struct{})}
	h.Node.Log().Append([]core.Append{{Stream: h.queues[h.at].ID, To: o, Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}})
	if <-o.done; o.errs[0] != nil {
		h.t.Error(o.errs[0])
	}
}

func TestAMessageThatAlwaysMovesAwayIsBackedUp(t *testing.T) {
	n := startNode(t, t.TempDir())
	defer n.Close()
	h := &hunted{Node: n, t: t}
	var err error
	for i, name := range []string{"amqp/q/%2F/a", "amqp/q/%2F/b"} {
		if h.queues[i], err = await(t.Context(), func(done func(*core.Stream, error)) {
			n.Streams().Define(core.Definition{Name: name, Policy: core.Single(core.FlushEach),
				Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}, done)
		}); err != nil {
			t.Fatal(err)
		}
	}
	h.put()
	var out bytes.Buffer
	s := New(h, Options{Log: slog.Default()})
	defer s.Close()
	if err := s.Write(t.Context(), Choice{}, &out); err != nil {
		t.Fatal(err)
	}
	found := 0
	c, err := archive.Verify(&out, func(_ *archive.Reader, k archive.Kind, data []byte) error {
		var b archive.Batches
		if k != archive.KindBatches {
			return nil
		}
		if err := archive.Decode(data, b.Fields); err != nil {
			return err
		}
		h, err := record.Parse(b.Data)
		found += int(h.Count)
		return err
	})
	if err != nil || len(Lacks(c)) > 0 {
		t.Fatal(err, Lacks(c))
	}
	if h.moves < 2 || found == 0 {
		t.Errorf("it moved %d times, and the backup has it %d times", h.moves, found)
	}
}
