package rocketmq_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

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
