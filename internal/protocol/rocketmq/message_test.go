package rocketmq

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	common "trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

func TestMessageSurvivesBeingARecord(t *testing.T) {
	in := content{flag: -3, sysFlag: wire.SysCompressed, bornMs: 1700000000000, reconsumed: 2,
		prepared: 9,
		born:     wire.Host{IP: [16]byte{127, 0, 0, 9}, Port: 5}, body: []byte("body"),
		props: []byte("TAGS\x01t\x02KEYS\x01k1 k2\x02")}
	var b record.Builder
	b.Reset(0, 0, 1700000000005)
	r := in.record(&slab{})
	b.Add(&r[0])
	got, err := record.One(b.Finish(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if string(got.Key) != "k1 k2" || string(got.Value) != "body" || got.Stamp != 1700000000005 {
		t.Fatalf("the record is %+v", got)
	}
	var out content
	out.read(nil, &got, nil)
	if out.flag != -3 || out.sysFlag != in.sysFlag || out.bornMs != in.bornMs || out.reconsumed != 2 ||
		out.prepared != 9 || out.born != in.born || string(out.body) != "body" ||
		string(out.props) != string(in.props) {
		t.Fatalf("read back %+v", out)
	}
}

func TestForeignRecordIsAMessageToo(t *testing.T) {
	r := core.Record{Stamp: 77, Key: []byte("order-1"), Value: []byte("v"), Headers: []core.Header{
		{Key: "traceparent", Value: []byte("00-ab")}, {Key: "twice", Value: []byte("a")},
		{Key: "twice", Value: []byte("b")}, {Key: "raw", Value: []byte{0xff, 1}},
		{Key: "bad\x01name", Value: []byte("x")}, {Key: interop.SentHeader, Value: []byte{9, 9}}}}
	var m content
	m.read(nil, &r, nil)
	want := "KEYS\x01order-1\x02traceparent\x0100-ab\x02twice\x01b\x02raw\x01ff01\x02" +
		"x-trine-hex-626164016e616d65\x01x\x02"
	if string(m.props) != want || string(m.body) != "v" || m.bornMs != 77 {
		t.Fatalf("read %+v with %q", m, m.props)
	}
	m.read(nil, &core.Record{}, nil) // it deletes the key that it would have
	if m.body != nil || string(m.props) != common.TombstoneHeader+"\x01true\x02" {
		t.Fatalf("an empty record is %+v", m)
	}
}

func FuzzContent(f *testing.F) {
	in := content{body: []byte("b"), props: []byte("A\x01b\x02")}
	f.Add(in.record(&slab{})[0].Headers[0].Value, []byte("key"), []byte("v"))
	f.Fuzz(func(t *testing.T, header, key, value []byte) {
		var m content
		m.read(nil, &core.Record{Key: key, Value: value, Headers: []core.Header{{Key: interop.SentHeader,
			Value: header},
			{Key: string(key), Value: value}}}, nil)
		s := (&Front{}).stored(&m, &topology.Queue{TopicBytes: []byte("t")}, 1, 2, wire.Host{})
		if _, _, err := wire.ParseMessage(wire.AppendMessage(nil, &s)); err != nil {
			t.Fatal(err)
		}
	})
}

func TestModesArePoliciesOfTheTable(t *testing.T) {
	for _, one := range []struct {
		mode topology.GroupConf
		want core.Policy
	}{
		{topology.GroupConf{Mode: topology.ModeSingle}, core.Single(core.FlushLazy)},
		{topology.GroupConf{Mode: topology.ModeSingle, Flush: true}, core.Single(core.FlushEach)},
		{topology.GroupConf{Mode: topology.ModeAsync}, core.Primary(2, core.FlushLazy)},
		{topology.GroupConf{Mode: topology.ModeSync}, core.Pair(2, 1, core.FlushLazy)},
		{topology.GroupConf{Mode: topology.ModeStrict}, core.Pair(2, 2, core.FlushLazy)},
		{topology.GroupConf{Mode: topology.ModeDLedger}, core.Majority(3)},
	} {
		if got := one.mode.Policy(); got != one.want || one.mode.Check() != nil {
			t.Errorf("%+v: %+v, %v", one.mode, got, one.mode.Check())
		}
	}
	for _, bad := range []topology.GroupConf{{}, {Mode: "raft"}, {Mode: topology.ModeSingle, Copies: 2},
		{Mode: topology.ModeAsync, Promote: true}} {
		if bad.Check() == nil {
			t.Errorf("%+v was taken", bad)
		}
	}
}

// TestDoubtIsToldByRocketMQsSoftAnswers where the master has the message, and strict mode
// has its clients try again.
func TestDoubtIsToldByRocketMQsSoftAnswers(t *testing.T) {
	late := &core.Error{Kind: core.Unknown}
	for _, one := range []struct {
		conf topology.GroupConf
		err  error
		has  bool // this node is the master
		want int
	}{
		{topology.GroupConf{Mode: topology.ModeSync}, late, true, wire.FlushSlaveTimeout},
		{topology.GroupConf{Mode: topology.ModeSync}, late, false, wire.ServiceNotAvailable},
		{topology.GroupConf{Mode: topology.ModeSync}, &core.Error{Kind: core.NoLeader}, true, wire.ServiceNotAvailable},
		{topology.GroupConf{Mode: topology.ModeStrict}, late, true, wire.ServiceNotAvailable},
		{topology.GroupConf{Mode: topology.ModeAsync, Flush: true}, late, true, wire.FlushDiskTimeout},
		{topology.GroupConf{Mode: topology.ModeSingle, Flush: true}, late, true, wire.FlushDiskTimeout},
		{topology.GroupConf{Mode: topology.ModeSingle}, late, true, wire.ServiceNotAvailable},
		{topology.GroupConf{Mode: topology.ModeDLedger}, late, true, wire.ServiceNotAvailable},
	} {
		if got := one.conf.Refused(one.err, one.has); got != one.want {
			t.Errorf("%+v: %v, the master %v: %d, not %d", one.conf, one.err, one.has, got, one.want)
		}
	}
	for mode, alone := range map[topology.Mode]int{topology.ModeSync: wire.SlaveNotAvailable,
		topology.ModeStrict: wire.Success, topology.ModeAsync: wire.Success, topology.ModeDLedger: wire.Success} {
		conf := topology.GroupConf{Mode: mode}
		if got := conf.Stored(&core.Appended{InSync: 1}, nil); got != alone {
			t.Errorf("%s without its slave: %d, not %d", mode, got, alone)
		}
		if got := conf.Stored(&core.Appended{InSync: 2}, nil); got != wire.Success {
			t.Errorf("%s: %d", mode, got)
		}
	}
}

func TestChangeToDLedgerKeepsReportingAMissingSlave(t *testing.T) {
	for name, tt := range map[string]struct {
		policy                     core.Policy
		wasReplicated, secondVotes bool
		want                       int
	}{
		"before the queue has changed": {core.Pair(2, 1, core.FlushLazy), false, false, wire.SlaveNotAvailable},
		"only the master votes":        {core.Majority(3), true, false, wire.SlaveNotAvailable},
		"two replicas vote":            {core.Majority(3), true, true, wire.Success},
		"it had no slave":              {core.Majority(3), false, false, wire.Success},
	} {
		conf := topology.GroupConf{Mode: topology.ModeDLedger}
		st := &core.Stream{Definition: core.Definition{Policy: tt.policy}, WasReplicated: tt.wasReplicated,
			Members: []core.Member{{InSync: true}, {InSync: tt.secondVotes}}}
		if got := conf.Stored(&core.Appended{InSync: 1}, st); got != tt.want {
			t.Errorf("%s: code %d, want %d", name, got, tt.want)
		}
	}
}

// TestASendThatWouldWaitForAnAbsentSlaveIsRefusedAtOnce: its master hears of no
// majority, and so cannot leave the slave out; the client turns to another group.
func TestASendThatWouldWaitForAnAbsentSlaveIsRefusedAtOnce(t *testing.T) {
	s := serve(t, Options{})
	stream := func(p core.Policy, members ...core.Member) *core.Stream {
		return &core.Stream{Definition: core.Definition{Policy: p}, Leader: 1, Members: members}
	}
	in, out := core.Member{Node: 2, InSync: true}, core.Member{Node: 2}
	master := core.Member{Node: 1, InSync: true}
	pair := stream(core.Pair(2, 1, core.FlushLazy), master, in)
	left := stream(core.Pair(2, 1, core.FlushLazy), master, out)
	single := stream(core.Single(core.FlushLazy), master)
	see := func(want bool) {
		t.Helper()
		await(t, "the front end to see its node", func() bool { return s.waitsInVain(pair) == want })
		if s.waitsInVain(left) || s.waitsInVain(single) {
			t.Error("a master that waits for no slave waits in vain")
		}
	}
	see(false)
	nodes := s.broker.Cluster().Nodes()
	nodes[0].Doubted = true
	s.broker.SetNodes(nodes)
	see(true)
	nodes[0].Doubted = false
	s.broker.SetNodes(nodes)
	see(false)
}
