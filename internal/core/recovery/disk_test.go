package recovery

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/record"
	"trine/internal/core/replica"
	"trine/internal/core/stream"
)

var firstVoters = []core.Member{{Node: 1, Disk: 16, InSync: true}, {Node: 2, Disk: 32, InSync: true}, {Node: 3, Disk: 48, InSync: true}}

// The streams that entry 5 of metadataLog defines.
const raftStream, mirrorStream, emptyStream = 5 << 16, 5<<16 + 1, 5<<16 + 2

// metadataLog has 8 entries in epoch 2. Node 3 is a witness. The last three entries must not be applied: one is a
// duplicate, one is of another kind, and one has no envelope.
func metadataLog() core.Recovered {
	register := func(id core.NodeID, r catalog.Registration) []byte {
		return catalog.RegisterRun(core.Peer{Node: id, Disk: core.DiskID(id) * 16, Incarnation: 1}, r)
	}
	define := func(name string, p core.Policy) core.Change {
		return core.Change{Define: &core.Definition{Name: name, Policy: p, At: []core.NodeID{1, 2}}}
	}
	removal := catalog.Put(core.Peer{}, []core.Change{{Stream: "raft"}})
	log := core.Recovered{Stream: core.CatalogStream, State: core.HardState{Epoch: 4}}
	for i, command := range [][]byte{
		catalog.Raise(core.Raise{To: 2}), register(1, catalog.Registration{}),
		register(2, catalog.Registration{Addresses: map[string]string{"peer": "two"}}), register(3, catalog.Registration{Witness: true}),
		catalog.Put(core.Peer{}, []core.Change{define("raft", core.Majority(2)), define("mirror", core.Mirror(2, core.FlushEach)),
			define("empty", core.Mirror(2, core.FlushEach))}),
		removal, removal, removal,
	} {
		log.Tail = append(log.Tail, core.Entry{Index: core.Index(i + 1), Epoch: 2, Gen: 1, Kind: core.EntryCatalog, Base: core.Offset(i), Count: 1,
			Data: stream.Enclose(core.SessionOf(1), []uint64{1, 2, 3, 4, 5, 5, 6, 7}[i], command)})
	}
	log.Tail[6].Kind, log.Tail[7].Data = core.EntryEmpty, removal
	return log
}

// batch returns an entry with one record.
func batch(index core.Index, offset core.Offset, stamp core.Stamp) core.Entry {
	var b record.Builder
	b.Reset(0, 0, stamp)
	b.Add(&core.Record{Stamp: stamp})
	return core.Entry{Index: index, Epoch: 3, Gen: 1, Kind: core.EntryBatch, Base: offset, Count: 1, Data: b.Finish()}
}

// notBatches are entries whose time does not count.
func notBatches(index core.Index, offset core.Offset) []core.Entry {
	control, corrupt := batch(index, offset, 900), batch(index+1, offset+1, 900)
	control.Kind, corrupt.Data = core.EntryEmpty, corrupt.Data[:len(corrupt.Data)-1]
	return []core.Entry{control, corrupt}
}

func diskReport() *core.DiskReport {
	return &core.DiskReport{Node: 1, Disk: 16, Cluster: 7, Owes: true, Streams: []core.Recovered{
		{Stream: mirrorStream, Checkpoint: &core.Checkpoint{Epoch: 2, Index: 6, Next: 20}, State: core.HardState{Epoch: 5, Vote: 32}, Road: core.FlushLazy},
		metadataLog(),
		{Stream: raftStream, State: core.HardState{Commit: 2},
			Tail: append([]core.Entry{batch(1, 0, 300), batch(2, 1, 200)}, notBatches(3, 2)...)},
		{Stream: 9, Start: 4, Damage: "torn"},
	}}
}

func mustRead(t *testing.T, report *core.DiskReport) *Disk {
	t.Helper()
	d, err := Read(report, firstVoters)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestReadFindsTheEndOfEachLog(t *testing.T) {
	d := mustRead(t, diskReport())
	want := Survivor{Node: 1, Disk: 16, Cut: true, Epoch: 2, Index: 8, Highest: 4, Known: []Place{{1, 16, false}, {2, 32, false}, {3, 48, false}},
		Copies: []Copy{
			{Stream: 9, Next: 4, Held: 4, Damaged: true},
			{Stream: raftStream, Epoch: 3, Index: 4, Next: 4, Held: 2, Highest: 3, Stamp: 300, Voters: []core.DiskID{16, 32, 48}},
			{Stream: mirrorStream, Epoch: 2, Index: 6, Next: 20, Held: 20, Highest: 5},
		}}
	if !reflect.DeepEqual(d.Survivor, want) {
		t.Errorf("got %+v\nwant %+v", d.Survivor, want)
	}
	if d.Address(2, "peer") != "two" || d.Address(1, "peer") != "" || !d.IsWitness(3) || d.IsWitness(2) {
		t.Error("only node 2 must have an address, and only node 3 must be a witness")
	}
	for _, c := range []struct {
		voters []core.DiskID
		lost   []core.NodeID
		want   bool
	}{{d.Voters, []core.NodeID{3}, true}, {d.Voters, []core.NodeID{2, 3}, false}, {d.Voters[:2], []core.NodeID{2}, false}, {d.Voters[:1], []core.NodeID{2, 3}, true}} {
		if d.Voters = c.voters; d.Majority(c.lost) != c.want {
			t.Errorf("voters %v without the nodes %v: want the majority %v", c.voters, c.lost, c.want)
		}
	}
}

func TestDiskWithoutMetadataCannotRecover(t *testing.T) {
	report := diskReport()
	report.Streams[1].Headless = true
	d := mustRead(t, report)
	if _, err := d.Recover(nil, nil); core.KindOf(err) != core.Unavailable || d.Index != 0 || d.Copies != nil || d.Address(2, "peer") != "" || d.IsWitness(3) {
		t.Errorf("got %v for %+v", err, d.Survivor)
	}
}

func TestRecoveryWritesACheckpointThatCanBeReadAgain(t *testing.T) {
	report := diskReport()
	d := mustRead(t, report)
	out, err := d.Recover([]core.NodeID{2, 3, 9}, []Survivor{d.Survivor})
	if err != nil {
		t.Fatal(err)
	}
	cp, r := out.Checkpoint, out.Report
	r.Streams = nil
	if want := (Report{From: 7, Cluster: ClusterOf(7, []core.NodeID{2, 3, 9}), Catalog: 1, Survivors: []Place{{1, 16, false}},
		Lost: []Place{{2, 32, false}, {3, 48, false}, {Node: 9}}}); !reflect.DeepEqual(r, want) {
		t.Errorf("got the report %+v, want %+v", r, want)
	}
	if cp.Index != 8+indexesBeyond || cp.Epoch != 4+epochsBeyond || cp.Next != 8 {
		t.Errorf("the checkpoint is at index %d, epoch %d and offset %d", cp.Index, cp.Epoch, cp.Next)
	}
	want := []core.Write{
		{Stream: mirrorStream, Road: core.FlushLazy, State: &core.HardState{Epoch: 5, Vote: 32, Commit: 6}},
		{Stream: raftStream, State: &core.HardState{Commit: 4}},
		{Stream: core.CatalogStream, Road: core.FlushEach, Install: cp, State: &core.HardState{Epoch: cp.Epoch, Commit: cp.Index}},
	}
	if got := out.Writes(report); !reflect.DeepEqual(got, want) || len(out.Leads) != 2 {
		t.Errorf("got the writes %+v for %+v, want %+v", got, out.Leads, want)
	}
	if report.Disk = 17; len(out.Writes(report)) != 1 {
		t.Error("another disk must get only the metadata")
	}

	if out, err := d.Recover([]core.NodeID{1}, []Survivor{d.Survivor}); err != nil || out.Report.Lost[0].Disk != 16 {
		t.Errorf("the disk of the first known node is not reported: %+v, %v", out, err)
	}
	if _, err := d.Recover(nil, []Survivor{{Node: 2, Disk: 32}}); err == nil {
		t.Error("the recovery succeeded although its voter is not a survivor")
	}

	read := func(cp core.Checkpoint) (*Disk, error) {
		return Read(&core.DiskReport{Streams: []core.Recovered{{Stream: core.CatalogStream, Checkpoint: &cp}}}, firstVoters)
	}
	next, err := read(*cp)
	if err != nil {
		t.Fatal(err)
	}
	if next.Index != cp.Index || next.next != 8 || len(next.Known) != 1 || !slices.Equal(next.Voters, []core.DiskID{16}) ||
		next.seen.Find(core.SessionOf(1), 5) == nil || next.memory.EpochAt(5) != 2 || next.memory.EpochAt(cp.Index) != cp.Epoch {
		t.Errorf("the checkpoint is read as %+v", next)
	}
	for i, corrupt := range []core.Checkpoint{
		{Gen: 1, Members: replica.Alone(16), Memory: cp.Memory},
		{Gen: 1, Members: replica.Alone(16), Memory: cp.Memory, Machine: cp.Machine[:len(cp.Machine)-1]},
		{Gen: 1, Members: replica.Alone(16), Memory: []byte{0xff}, Machine: cp.Machine},
		{Gen: 1, Members: []byte{0xff}, Memory: cp.Memory, Machine: cp.Machine},
	} {
		if _, err := read(corrupt); err == nil {
			t.Errorf("corrupt checkpoint %d was accepted", i)
		}
	}
}

func TestRecoveryRecordsTheLossesOfIncompleteStreams(t *testing.T) {
	report := diskReport()
	report.Streams[1].Tail[0].Data = stream.Enclose(core.SessionOf(1), 1, catalog.Raise(core.Raise{To: 15}))
	d := mustRead(t, report)
	d.machine.Apply(9, catalog.Put(core.Peer{}, []core.Change{
		{Define: &core.Definition{Name: "kept", Policy: core.Single(core.FlushEach), At: []core.NodeID{1}}},
		{Define: &core.Definition{Name: "lost", Policy: core.Single(core.FlushEach), At: []core.NodeID{2}}}}))
	out, err := d.Recover([]core.NodeID{2, 3}, []Survivor{d.Survivor})
	if err != nil {
		t.Fatal(err)
	}
	next := mustRead(t, &core.DiskReport{Streams: []core.Recovered{{Stream: core.CatalogStream, Checkpoint: out.Checkpoint}}})
	for name, want := range map[string]core.LossCounts{"kept": {}, "lost": {Certain: 1}, "mirror": {Possible: 1}} {
		if got := next.machine.ByName(name).Losses; got != want {
			t.Errorf("%s: got the losses %+v, want %+v", name, got, want)
		}
	}
}

func TestDateReadsALimitedNumberOfLastRecords(t *testing.T) {
	d := &Disk{Survivor: Survivor{Copies: []Copy{{Next: 5, Stamp: 7}, {}, {Next: 5, Damaged: true}, {Stream: 9, Next: 5}}}}
	d.Copies = append(d.Copies, slices.Repeat([]Copy{{Next: 5}}, datedMost)...)
	entries := append(notBatches(1, 0), batch(3, 4, 300))
	load := func(l core.Load) ([]core.Entry, error) {
		if l.Stream == 9 || l.From != 4 {
			return nil, errors.New("read failed")
		}
		return entries, nil
	}
	d.Date(load)
	for i, c := range d.Copies {
		want := map[bool]core.Stamp{true: 300}[i > 3 && i < 3+datedMost]
		if i == 0 {
			want = 7
		}
		if c.Stamp != want {
			t.Fatalf("replica %d has the time %d, want %d", i, c.Stamp, want)
		}
	}
	d.Copies = d.Copies[len(d.Copies)-1:]
	if d.Date(load); d.Copies[0].Stamp != 300 {
		t.Error("the last replica was not read")
	}
}

func TestClusterIDDependsOnTheOldOneAndTheSetOfLostNodes(t *testing.T) {
	// All releases must derive the same ID: the FNV-1a hash of the name, the old ID and the nodes, with its lowest bit set.
	want := uint64(14695981039346656037)
	for _, b := range []byte("trine recovery 1" + "\x00\x00\x00\x00\x00\x00\x00\x07" + "\x00\x00\x00\x02\x00\x00\x00\x03") {
		want = (want ^ uint64(b)) * 1099511628211
	}
	if got := ClusterOf(7, []core.NodeID{3, 2, 3}); got != want|1 {
		t.Errorf("got %x, want %x", got, want|1)
	}
}
