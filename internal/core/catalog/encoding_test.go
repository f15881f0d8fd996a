package catalog

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
	entered "trine/internal/core/stream"
	"trine/internal/core/wire"
	"trine/internal/core/wire/wiretest"
)

func TestSettingsSurviveCommandsAndCheckpoints(t *testing.T) {
	keep, queue := wiretest.Filled[core.Keep](), wiretest.Filled[core.QueueSettings]()
	keep.RestoredAt = 0 // a definition has it outside Keep
	plainKeep, plainQueue := keep, queue
	plainKeep.Tier, plainQueue.QueueOptions = core.Tiering{}, core.QueueOptions{}
	for _, want := range []core.Definition{
		{Keep: keep, Queue: &queue, Labels: []byte("labels")},
		{Keep: plainKeep, Queue: &plainQueue, Labels: []byte{}},
		{Keep: core.Keep{Tier: keep.Tier}, Queue: &core.QueueSettings{QueueOptions: queue.QueueOptions}},
	} {
		c := furnished().a
		want.Name, want.Policy = "defined", core.Majority(3)
		define := core.Change{Define: &want}
		alter := core.Change{Stream: "q0", Alter: &core.Alteration{Keep: &want.Keep, Queue: want.Queue, Labels: want.Labels}}
		mustPut(t, c, define, alter, core.Change{Stream: "q0", Alter: &core.Alteration{}})
		for _, name := range []string{"defined", "q0"} {
			got := again(t, c).ByName(name)
			if got.Keep != want.Keep || !reflect.DeepEqual(got.Queue, want.Queue) || !reflect.DeepEqual(got.Labels, want.Labels) {
				t.Errorf("%s: got %+v with %+v, want %+v with %+v", name, got.Definition, got.Queue, want, want.Queue)
			}
		}
	}
}

func roundTrip[T any](t *testing.T, fields func(*T, *wire.Coder), want T) {
	t.Helper()
	var got T
	err := wire.Decode(wire.Append(nil, func(w *wire.Coder) { fields(&want, w) }), func(w *wire.Coder) { fields(&got, w) })
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
}

func TestNumberedFieldsRoundTrip(t *testing.T) {
	roundTrip(t, arrangementFields, wiretest.Filled[core.Arrangement]())
	roundTrip(t, (*PartialChanges).fields, wiretest.Filled[PartialChanges]())
	roundTrip(t, (*logReport).fields, logReport{wiretest.Filled[core.Peer](), []LogEnd{wiretest.Filled[LogEnd]()}})
	roundTrip(t, (*inSyncUpdate).fields, inSyncUpdate{[]InSyncChange{wiretest.Filled[InSyncChange]()}})
	roundTrip(t, (*raising).fields, wiretest.Filled[raising]())
	roundTrip(t, (*draining).fields, wiretest.Filled[draining]())
	roundTrip(t, roleChangeFields, wiretest.Filled[core.RoleChange]())
	roundTrip(t, (*streamRole).fields, streamRole{1, 2, 3, 4, 5, new(wiretest.Filled[core.Takeover]()), 6})
	x := registering{Peer: wiretest.Filled[core.Peer](), Registration: wiretest.Filled[Registration](), addresses: []address{{"a", "b"}}}
	x.Addresses, x.Unflushed, x.unflushed = nil, nil, 1
	roundTrip(t, (*registering).fields, x)
}

func TestRegistrationsKeepTheirAddresses(t *testing.T) {
	for _, register := range []func(core.Peer, Registration) []byte{Register, RegisterRun} {
		for _, want := range []map[string]string{nil, {"a": "1", "b": "2", "c": "3", "d": "4", "e": "5", "f": "6", "g": "7", "h": "8", "i": "9"}} {
			c := furnished().a
			c.Apply(100, register(core.Peer{Node: 1, Disk: 16, Incarnation: 9}, Registration{Addresses: want}))
			if got := again(t, c).Nodes()[0].Addresses; !reflect.DeepEqual(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	}
}

func TestResultsRoundTrip(t *testing.T) {
	want := wiretest.Filled[Result]()
	b := want.Encode()
	if got, err := DecodeResult(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
	ok := Result{}.Encode()
	for _, malformed := range [][]byte{append([]byte{version + 1}, ok[1:]...), ok[:len(ok)-1], append(ok, 0)} {
		if err := Outcome("apply", malformed); core.KindOf(err) != core.Invalid {
			t.Errorf("%x: got %v", malformed, err)
		}
	}
}

func TestReaderRejectsValuesOutOfRange(t *testing.T) {
	for v, valid := range map[int64]bool{math.MinInt32 - 1: false, math.MinInt32: true, math.MaxInt32: true, math.MaxInt32 + 1: false} {
		w := &writer{}
		w.int(v)
		if r := newReader(w.b); (int64(r.int32()) == v) != valid || r.bad() == valid {
			t.Errorf("int32 %d: %s", v, r.Reason())
		}
	}
	for v, valid := range map[uint64]bool{math.MaxUint32: true, math.MaxUint32 + 1: false} {
		w := &writer{}
		w.uint(v)
		if r := newReader(w.b); (uint64(r.uint32()) == v) != valid || r.bad() == valid {
			t.Errorf("uint32 %d: %s", v, r.Reason())
		}
	}
	zeros := func(n int, rest ...byte) []byte { return append(make([]byte, n), rest...) }
	for i, c := range []struct {
		read func(*reader)
		data []byte
	}{
		{func(r *reader) { r.bool() }, []byte{2}},
		{func(r *reader) { r.keep() }, zeros(4, 2, 0, 0, 0)},
		{func(r *reader) { r.keep() }, zeros(4, hasTiering, 1, 0xff, 0, 0, 0)},
		{func(r *reader) { r.queue() }, zeros(11, 2)},
		{func(r *reader) { r.queue() }, zeros(11, hasQueueOptions, 1, 0xff)},
		{func(r *reader) { r.alteration() }, []byte{32}},
		{func(r *reader) { r.change() }, []byte{changeRemove + 1}},
	} {
		r := newReader(c.data)
		if c.read(r); !r.Failed() {
			t.Errorf("case %d: %x was accepted", i, c.data)
		}
	}
}

func TestMalformedCommandsAreRefused(t *testing.T) {
	document, removal := Put(core.Peer{}, []core.Change{{Key: "k"}}), Put(core.Peer{}, []core.Change{{Stream: "q0"}})
	enclose := func(put []byte, additions ...addition) []byte {
		return later(kindLinkedPut, (&linkedPut{put, additions}).fields)
	}
	commands := [][]byte{
		enclose(nil), enclose([]byte{version}), enclose(Grow()), enclose(append([]byte{version + 1}, document[1:]...)),
		enclose(append([]byte{version, byte(kindMove)}, document[2:]...)),
		enclose(document, addition{at: 1, copied: true}), enclose(document, addition{}), enclose(document, addition{to: "t"}),
		enclose(removal, addition{change: &core.RoleChange{}}), enclose(removal, addition{check: true}),
		enclose(Put(core.Peer{}, []core.Change{defineAs("s", 0)}), addition{check: true}),
	}
	for k := range introduced {
		commands = append(commands, []byte{version, byte(k), 1, 0xff})
	}
	for _, s := range seeds() {
		commands = append(commands, append(s, 0), append([]byte{version + 1}, s[1:]...))
	}
	c := furnished().a
	for _, command := range commands {
		res, _ := DecodeResult(c.Apply(c.Applied()+1, command))
		if res.Kind != core.Invalid || !strings.HasPrefix(res.Detail, "malformed command: ") || strings.HasSuffix(res.Detail, " ") {
			t.Errorf("%x: got %+v", command, res)
		}
	}
}

func TestInconsistentCheckpointsAreRejected(t *testing.T) {
	type corruption = func(c *Catalog, led, raft *stream)
	unknown := []core.NodeID{9}
	for want, corruptions := range map[string][]corruption{
		"duplicate or invalid node ID": {
			func(c *Catalog, _, _ *stream) { c.nodes[2].Node = 1 },
			func(c *Catalog, _, _ *stream) { c.nodes[2].Node = 0 }},
		"disk of an unknown node":     {func(c *Catalog, _, _ *stream) { c.disks[5] = 9 }},
		"a disk that it does not own": {func(c *Catalog, _, _ *stream) { c.nodes[2].Disk = 16 }},
		"missing metadata stream":     {func(c *Catalog, _, _ *stream) { c.ids.remove(core.CatalogStream) }},
		"duplicate or unnamed stream": {
			func(_ *Catalog, led, raft *stream) { raft.ID = led.ID },
			func(_ *Catalog, led, raft *stream) { raft.Name = led.Name },
			func(_ *Catalog, led, _ *stream) { led.Name = "" }},
		"unsupported replication policy": {
			func(_ *Catalog, led, _ *stream) { led.Policy.Commit = 9 },
			func(_ *Catalog, _, raft *stream) { raft.want.Commit = 9 }},
		"Raft elects its own leader": {
			func(_ *Catalog, _, raft *stream) { raft.lead = 16 },
			func(_ *Catalog, _, raft *stream) { raft.Leader = 1 }},
		"expected a replica on the leader's disk": {
			func(_ *Catalog, led, _ *stream) { led.lead = 5 },
			func(_ *Catalog, led, _ *stream) { led.Members = []core.Member{{Node: 1, Disk: 16}} }},
		"the leader is node 2": {func(_ *Catalog, led, _ *stream) { led.Leader = 2 }},
		"invalid replica count": {
			func(_ *Catalog, _, raft *stream) { raft.Members = nil },
			func(_ *Catalog, led, _ *stream) { led.to, led.From = []core.NodeID{1, 2, 3, 1}, []core.NodeID{1} }},
		"incomplete reassignment": {func(_ *Catalog, led, _ *stream) { led.From = []core.NodeID{1} }},
		"refers to unknown disk": {
			func(_ *Catalog, _, raft *stream) { raft.Members[0].Disk = 5 },
			func(_ *Catalog, _, raft *stream) { raft.Members[0] = core.Member{} }},
		"placement refers to unknown node": {func(_ *Catalog, led, _ *stream) { led.At = unknown }},
		"marked as possibly incomplete":    {func(_ *Catalog, led, _ *stream) { led.doubt = []core.DiskID{5} }},
		"reported a log position":          {func(_ *Catalog, led, _ *stream) { led.told = []told{{disk: 5}} }},
		"duplicate or empty metadata key": {
			func(c *Catalog, _, _ *stream) { c.documents.Put("x", &core.Document{Key: "d0"}) },
			func(c *Catalog, _, _ *stream) { c.documents.Put("x", &core.Document{}) }},
		"marked as partial": {func(_ *Catalog, led, _ *stream) { led.Partial = []core.DiskID{5} }},
		"unknown role": {
			func(_ *Catalog, led, _ *stream) { led.Role = core.RoleFenced + 1 },
			func(_ *Catalog, led, _ *stream) { led.Origin, led.InitialRole = 1, core.RoleFenced+1 }},
		"witness assignment": {
			func(_ *Catalog, _, raft *stream) { raft.Witness.Disk = 16 },
			func(c *Catalog, _, raft *stream) { raft.Witness.Disk, c.witnesses = 5, []core.DiskID{5} }},
	} {
		for i, corrupt := range corruptions {
			c := furnished().a
			corrupt(c, c.streams[c.ByName("q0").ID], c.streams[c.ByName("q1").ID])
			if _, err := Decode(c.Encode()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("case %d: got %v, want %q", i, err, want)
			}
			if _, _, err := c.Recover(&Recovery{}); err == nil {
				t.Errorf("case %d of %q: the recovery succeeded", i, want)
			}
		}
	}
}

func TestCheckpointFieldsMustReferToWhatExists(t *testing.T) {
	c := New(1, []core.Member{{Node: 1, Disk: 16}})
	plain := c.Encode()
	c.witnesses = []core.DiskID{16}
	foreign := []*stream{{Stream: &core.Stream{ID: 7, Manual: true, RoleRevision: 1, Witness: core.Member{Disk: 16},
		Partial: []core.DiskID{16}, Truncations: []core.Truncation{{Epoch: 1}}}}}
	for want, group := range map[string]int{"witness assignment": 0, "unknown stream 7": 1, "stream 7 is unknown": 2, "truncations": 5, "partial": 6} {
		fields := wire.Append(nil, func(w *wire.Coder) { c.checkpoint().fields()[group](w, foreign) })
		if err := wire.Decode(fields, again(t, c).checkpoint().readFields); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	withFields := func(fields func(*wire.Coder)) []byte {
		w := &writer{b: append([]byte{checkpointFields}, plain[1:]...)}
		w.bytes(wire.Append(nil, fields))
		return w.b
	}
	for i, c := range []struct {
		checkpoint []byte
		want       string
	}{
		{append([]byte{0}, plain[1:]...), "unsupported version"},
		{append([]byte{checkpointFields + 1}, plain[1:]...), "unsupported version"},
		{withFields(func(w *wire.Coder) { wire.Int(w, 1, new(1)) }), "missing cluster version"},
		{withFields(func(w *wire.Coder) { wire.List(w, 10, &[]decidedFor{{node: 9}}, (*decidedFor).fields) }), "unknown node 9"},
		{bytes.Replace(plain, []byte{1, 16, 2, 1}, []byte{2, 16, 2, 16, 2, 1}, 1), "duplicate disk"},
	} {
		if _, err := Decode(c.checkpoint); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("case %d: got %v, want %q", i, err, c.want)
		}
	}
}

func TestPlainStreamsAddNoNumberedFields(t *testing.T) {
	c := furnished().a
	for i, group := range c.checkpoint().fields() {
		encode := func(streams ...*stream) []byte { return wire.Append(nil, func(w *wire.Coder) { group(w, streams) }) }
		if got := encode(c.streams[c.ByName("q0").ID]); !bytes.Equal(got, encode()) {
			t.Errorf("group %d writes %x", i, got)
		}
	}
}

func TestFirstCheckpointFormatDerivesWhereAMoveBegan(t *testing.T) {
	c := New(1, []core.Member{{Node: 1, Disk: 16, InSync: true}})
	c.Apply(1, Register(core.Peer{Node: 2, Disk: 32, Incarnation: 1}, Registration{}))
	c.Apply(2, Vote([]core.NodeID{2}))
	to, from := []byte{1, 4}, []byte{1, 2}
	old := bytes.Replace(c.Encode(), slices.Concat(to, from, []byte{0}), append(to, 0), 1)
	old[0] = 1
	decoded, err := Decode(old)
	if err != nil {
		t.Fatal(err)
	}
	if got := decoded.Stream(core.CatalogStream).From; !slices.Equal(got, []core.NodeID{2, 1}) {
		t.Errorf("the move began at %v, want all members", got)
	}
}

func logOf(t *testing.T, entries ...core.Entry) *replica.Tail {
	for i := range entries {
		entries[i].Index, entries[i].Epoch, entries[i].Gen = core.Index(i+1), 1, 1
	}
	log, err := replica.NewRaft(replica.Config{Self: 16, Gen: 1, Members: []core.Member{{Node: 1, Disk: 16, InSync: true}}},
		&core.Recovered{Tail: entries})
	if err != nil {
		t.Fatal(err)
	}
	return log.Tail()
}

func entryOf(command []byte) core.Entry {
	return core.Entry{Kind: core.EntryCatalog, Data: entered.Enclose(core.SessionOf(1), 1, command)}
}

func TestOnlyWellFormedEntriesAreRecognized(t *testing.T) {
	p, c := core.Peer{Node: 2, Disk: 32, Incarnation: 5}, New(1, []core.Member{{Node: 1, Disk: 16}})
	recognize := func(e core.Entry) (kinds string) {
		if run, ok := registers(&e); ok && run == p {
			kinds += "register"
		}
		if run, ok := Fences(&e); ok && run == p {
			kinds += "fence"
		}
		if Raises(&e) != 0 {
			kinds += "raise"
		}
		if c.LongestTimeout(logOf(t, e)) == 9*core.Second {
			kinds += "timeout"
		}
		return kinds
	}
	for want, commands := range map[string][][]byte{
		"register": {Register(p, Registration{}), RegisterRun(p, Registration{})},
		"fence":    {Fence(p), Suspend(p), Remove(core.Removal{Node: 2, Run: p})},
		"raise":    {Raise(core.Raise{To: 3})},
		"timeout":  {SetTimeout(9000)},
		"":         {HandOver(p), SetRepairDelay(9000), MarkPartial(PartialChanges{By: p}), Remove(core.Removal{Node: 2})},
	} {
		for _, command := range commands {
			if got := recognize(entryOf(command)); got != want {
				t.Errorf("%x: got %q, want %q", command, got, want)
			}
			for i, e := range []core.Entry{{Kind: core.EntryEmpty, Data: entryOf(command).Data}, {Kind: core.EntryCatalog, Data: command},
				entryOf(nil), entryOf(command[:1]), entryOf(command[:4]), entryOf(append([]byte{version + 1}, command[1:]...))} {
				if got := recognize(e); got != "" {
					t.Errorf("malformed entry %d of %x: got %q", i, command, got)
				}
			}
		}
	}
}

func TestEntriesThatAreNotAppliedCountForRunsAndFences(t *testing.T) {
	c := furnished().a
	c.Apply(100, Fence(c.nodes[3].Peer))
	restarted, joined := core.Peer{Node: 2, Disk: 32, Incarnation: 9}, core.Peer{Node: 4, Disk: 64, Incarnation: 1}
	log := logOf(t, entryOf(Fence(joined)), entryOf(Register(joined, Registration{})), entryOf(RegisterRun(restarted, Registration{})))
	if got, want := c.LastRuns(log), []core.Peer{c.nodes[1].Peer, restarted, joined}; !slices.Equal(got, want) {
		t.Errorf("got the runs %v, want %v", got, want)
	}
	log = logOf(t, entryOf(Grow()), entryOf(Fence(joined)))
	if !Fencing(log, 0, joined) || !Fencing(log, 1, joined) || Fencing(log, 2, joined) || Fencing(log, 0, restarted) {
		t.Error("entry 2 must count as a fence of node 4, and only until it is done")
	}
}
