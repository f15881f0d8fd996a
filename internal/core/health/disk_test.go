package health

import (
	"testing"

	"trine/internal/core"
)

const (
	mib   = 1 << 20
	hangs = core.Hour
)

// diskLoad describes a disk: how long its flushes take, and what it completes per second.
type diskLoad struct {
	flush core.Time
	work  core.DiskWork
}

func writing(flush core.Time, mibPerSecond int64) diskLoad {
	return diskLoad{flush, core.DiskWork{Written: mibPerSecond * mib, Operations: 20}}
}

func flushing(flush core.Time, perSecond int64) diskLoad {
	return diskLoad{flush, core.DiskWork{Written: perSecond * 4096, Operations: perSecond}}
}

// timeToFault puts one load on node 1 and another on its peers, and returns after how long the disk of node 1 is first
// reported, and its state. It gives up after limit.
func (c *testCluster) timeToFault(own, peers diskLoad, limit core.Time) (core.Time, core.DiskState) {
	for _, n := range c.nodes {
		n.flush, n.work = peers.flush, peers.work
	}
	n := c.nodes[0]
	n.flush, n.work = own.flush, own.work
	start := c.now
	for c.now-start < limit && n.report.Disk == core.DiskHealthy {
		c.run(beat)
	}
	return c.now - start, n.report.Disk
}

func TestBusyDiskKeepsItsRoles(t *testing.T) {
	idle := diskLoad{flush: ms}
	for name, tt := range map[string]struct{ own, peers diskLoad }{
		"bulk writes, idle peers":            {writing(600*ms, 25), idle},
		"flushes exceed the timeout":         {writing(2500*ms, 25), idle},
		"lowest throughput":                  {writing(600*ms, 17), idle},
		"peers with the same load":           {writing(600*ms, 25), writing(10*ms, 25)},
		"peers with a third more load":       {writing(600*ms, 25), writing(10*ms, 33)},
		"all saturated":                      {writing(1500*ms, 25), writing(1500*ms, 25)},
		"peers with many small flushes":      {writing(600*ms, 25), flushing(ms, 2000)},
		"cold reads":                         {diskLoad{1500 * ms, core.DiskWork{Written: 4096, Read: 25 * mib, Operations: 100}}, idle},
		"IOPS limit":                         {flushing(200*ms, 250), idle},
		"IOPS limit, long flushes":           {flushing(1500*ms, 300), idle},
		"IOPS limit, peers with bulk writes": {flushing(200*ms, 250), writing(10*ms, 100)},
		"IOPS limit, peers with overwrites":  {flushing(200*ms, 250), flushing(ms, 750)},
	} {
		c := newTestCluster(3)
		if after, state := c.timeToFault(tt.own, tt.peers, 20*core.Second); state != core.DiskHealthy {
			t.Errorf("%s: the disk is %v after %d ms", name, state, after/ms)
		}
		if _, state := c.timeToFault(idle, idle, 5*core.Second); state != core.DiskHealthy || c.nodes[0].report.Penalty != 0 {
			t.Errorf("%s: after the load, the disk is %v with penalty %d", name, state, c.nodes[0].report.Penalty)
		}
	}
}

func TestLoadDoesNotDelayTheDetectionOfAHungDisk(t *testing.T) {
	heavy := writing(5*ms, 1000)
	for name, tt := range map[string]struct{ own, peers diskLoad }{
		"hang":                         {diskLoad{flush: hangs}, heavy},
		"writes hang while reads work": {diskLoad{hangs, core.DiskWork{Read: 1000 * mib, Operations: 4000}}, diskLoad{flush: ms}},
	} {
		c := newTestCluster(3)
		c.timeToFault(heavy, tt.peers, 4*core.Second)
		after, state := c.timeToFault(tt.own, tt.peers, core.Minute)
		if want := core.Second + beat; after != want || state != core.DiskStalled || !c.nodes[0].report.Demoted {
			t.Errorf("%s: %v after %d ms, demoted = %v; want stalled after %d ms", name, state, after/ms, c.nodes[0].report.Demoted, want/ms)
		}
	}
}

func TestDiskThatCompletesTooLittleIsSlow(t *testing.T) {
	for name, tt := range map[string]struct{ before, own, peers diskLoad }{
		"fewer bytes than its peers":    {diskLoad{flush: ms}, writing(600*ms, 20), writing(5*ms, 45)},
		"fewer bytes than before":       {writing(5*ms, 45), writing(600*ms, 20), writing(5*ms, 20)},
		"flushes exceed the timeout":    {writing(5*ms, 100), writing(3*core.Second, 25), writing(5*ms, 100)},
		"fewer flushes than its peers":  {flushing(ms, 1100), flushing(300*ms, 250), flushing(ms, 1100)},
		"less than the smallest volume": {diskLoad{flush: ms}, writing(300*ms, 5), diskLoad{flush: ms}},
	} {
		c := newTestCluster(3)
		c.timeToFault(tt.before, tt.before, 4*core.Second)
		c.nodes[0].queued = tt.own.flush
		after, state := c.timeToFault(tt.own, tt.peers, core.Minute)
		if after > 6*core.Second || state != core.DiskSlow || !c.nodes[0].report.Demoted {
			t.Errorf("%s: %v after %d ms, demoted = %v; want slow within 6 s", name, state, after/ms, c.nodes[0].report.Demoted)
		}
	}
}

func TestFlushThatNeverEndsStallsEvenABusyDisk(t *testing.T) {
	after, state := newTestCluster(3).timeToFault(writing(hangs, 100), diskLoad{flush: ms}, core.Minute)
	if want := progressTimeoutsMax*core.Second + beat; state != core.DiskStalled || after != want {
		t.Errorf("%v after %d ms, want stalled after %d ms", state, after/ms, want/ms)
	}
}

func TestWorkBeforeAHangDoesNotEndTheStall(t *testing.T) {
	for name, load := range map[string]diskLoad{"many flushes": flushing(ms, 1000), "bulk writes": writing(5*ms, 200)} {
		c, idle := newTestCluster(3), diskLoad{flush: ms}
		c.timeToFault(load, idle, 4*core.Second)
		c.timeToFault(diskLoad{flush: hangs}, idle, core.Minute)
		n, recoveries := c.nodes[0], 0
		for range 100 {
			if c.run(beat); n.report.Disk != core.DiskStalled {
				recoveries++
			}
		}
		if recoveries > 0 || n.probation.length != probationFirst {
			t.Errorf("%s: the disk recovered %d times during one hang, and its probation is %d s",
				name, recoveries, n.probation.length/core.Second)
		}
	}
}

func TestOneLargeFlushDoesNotEndAStall(t *testing.T) {
	c := newTestCluster(3)
	c.timeToFault(diskLoad{flush: 4 * core.Second}, diskLoad{flush: ms}, core.Minute)
	n := c.nodes[0]
	for range 100 {
		if c.now+beat-n.began >= n.flush {
			n.completed.Written += 20 * mib
		}
		if c.run(beat); n.report.Disk != core.DiskStalled {
			t.Fatalf("the disk is %v with %+v", n.report.Disk, n.report.Stats)
		}
	}
}

func TestStallEndsWhenTheDiskIsOnlyBusy(t *testing.T) {
	c := newTestCluster(3)
	c.timeToFault(diskLoad{flush: 1500 * ms}, diskLoad{flush: ms}, core.Minute)
	n := c.nodes[0]
	n.work = writing(ms, 100).work
	if c.run(core.Minute); n.report.Disk != core.DiskHealthy || n.report.Demoted {
		t.Errorf("the disk is %v, demoted = %v", n.report.Disk, n.report.Demoted)
	}
}
