package clustertime

import (
	"testing"

	"trine/internal/core"
)

func TestRestartResumesTheSavedTimeOnlyInTheSameBoot(t *testing.T) {
	for name, tt := range map[string]struct {
		savedBoot, boot  string
		savedAhead, skew core.Stamp
		wantAhead        core.Stamp
		wantEstablished  bool
	}{
		"same boot":                 {"a", "a", 0, year, 0, true},
		"other boot":                {"a", "b", 0, year, year, false},
		"no boot ID":                {"", "", 0, year, year, false},
		"saved time slightly ahead": {"a", "a", delayMax, year, 0, true},
		"uptime has decreased":      {"a", "a", delayMax + 1, year, year, false},
		"close system clock":        {"a", "a", 0, delayMax, delayMax, true},
		"distant system clock":      {"a", "a", 0, delayMax + 1, 0, true},
		"slow clock after a reboot": {"a", "b", -minute, -year, -minute, false},
	} {
		saved := Saved{Time: epoch + tt.savedAhead, Boot: tt.savedBoot, BootTime: trueBase - hour}
		n := startNode(Config{Saved: saved, Boot: tt.boot, Origin: core.Hour}, tt.skew)
		equal(t, name+": time", n.ahead(), tt.wantAhead)
		equal(t, name+": established", n.Report().Established, tt.wantEstablished)
		equal(t, name+": reports a floor", n.Report().Floor == saved.Time, !tt.wantEstablished)
	}
}

func TestRestartedNodeWithoutAQuorumNeedsAPeerThatAgrees(t *testing.T) {
	n := startNode(Config{Saved: *establishedNode().Save(), Boot: "a"}, 0)
	n.after(0, Cluster{Peers: []*Peer{runningPeer(hour, 0)}})
	before := n.Clock()
	equal(t, "doubt if the peer disagrees", before.Doubt, core.ClockUnknown)
	n.after(0, Cluster{Peers: []*Peer{runningPeer(0, 0)}})
	equal(t, "doubt if the peer agrees", n.Clock().Doubt, core.ClockTrusted)
	equal(t, "change counted", n.Clock().Changes > before.Changes, true)
}

func TestStartingNodePrefersThePeerThatAgreesWithTheMajority(t *testing.T) {
	right, wrong := runningPeer(0, 0), runningPeer(year, 0)
	for _, c := range []Cluster{quorum(right, wrong), quorum(wrong, right)} {
		n := startNode(Config{}, hour)
		n.after(0, c)
		equal(t, "time", n.ahead(), 0)
		equal(t, "doubt", n.Clock().Doubt, core.ClockTrusted)
	}
}

func TestStartingNodeAdoptsThePeersDowntime(t *testing.T) {
	n, p := startNode(Config{}, 0), runningPeer(0, 0)
	p.report.Downtime = span(epoch-year, epoch-minute)
	n.after(0, Cluster{Peers: []*Peer{p}})
	equal(t, "doubt", n.Clock().Doubt, core.ClockDowntime)
	equal(t, "end of the doubt", n.Clock().AcceptAt, started+Hold-core.Minute)
	equal(t, "reported downtime", n.Report().Downtime, p.report.Downtime)
}

func TestProvisionalTimeStepsOnlyToAPeerThatDisagrees(t *testing.T) {
	for ahead, want := range map[core.Stamp]core.Stamp{tolerance: 0, minute: minute} {
		n := startNode(Config{}, year)
		n.after(0, quorum(startingPeer(0)))
		n.after(0, quorum(runningPeer(ahead, ahead)))
		equal(t, "time", n.ahead(), want)
		equal(t, "established", n.Report().Established, true)
	}
}

func TestDisputedTimeIsEstablishedAfterAWait(t *testing.T) {
	for name, tt := range map[string]struct {
		skew    core.Stamp
		cluster Cluster
		wait    core.Time
		want    core.ClockDoubt
	}{
		"outvoted":           {year, quorum(startingPeer(0), startingPeer(0)), peerWait, core.ClockTrusted},
		"two close clocks":   {spreadMax, quorum(startingPeer(0)), Hold, core.ClockTrusted},
		"two distant clocks": {spreadMax + 1, quorum(startingPeer(0)), Hold, core.ClockDisputed},
	} {
		n := startNode(Config{}, tt.skew)
		n.after(2*Hold, tt.cluster) // the wait begins with the first quorum
		n.after(tt.wait-1, tt.cluster)
		equal(t, name+": doubt during the wait", n.Clock().Doubt, core.ClockDisputed)
		n.after(1, tt.cluster)
		equal(t, name+": doubt afterward", n.Clock().Doubt, tt.want)
		equal(t, name+": time", n.ahead(), 0)
	}
}

func TestClocksBeforeAPeersSavedTimeAreNotTrusted(t *testing.T) {
	for name, tt := range map[string]struct {
		floorAhead, peerSkew, wantAhead core.Stamp
		wantDoubt                       core.ClockDoubt
	}{
		"within the tolerance": {tolerance, 0, 0, core.ClockTrusted},
		"earliest plausible":   {tolerance, minute, 0, core.ClockDisputed},
		"clocks agree":         {tolerance + 1, 0, tolerance + 1, core.ClockJumped},
		"clocks disagree":      {hour, minute, hour, core.ClockDisputed},
	} {
		n, p := startNode(Config{}, 0), startingPeer(tt.peerSkew)
		p.report.Floor = epoch + tt.floorAhead
		n.after(0, quorum(p))
		equal(t, name+": time", n.ahead(), tt.wantAhead)
		equal(t, name+": doubt", n.Clock().Doubt, tt.wantDoubt)
	}
}

func TestOnlyALongDowntimePostponesRetention(t *testing.T) {
	for name, tt := range map[string]struct {
		saved Saved
		want  core.Interval
	}{
		"short downtime": {Saved{Time: epoch - holdMs}, core.Interval{}},
		"long downtime":  {Saved{Time: epoch - holdMs - 1}, span(epoch-holdMs-1, epoch)},
		"second reboot":  {Saved{Time: epoch - minute, Downtime: span(epoch-year, epoch-minute)}, span(epoch-year, epoch)},
	} {
		n := startNode(Config{Saved: tt.saved}, 0)
		n.after(0, alone)
		n.after(Hold-1, alone)
		equal(t, name+": downtime", n.Report().Downtime, tt.want)
		equal(t, name+": history is kept during the wait", n.Clock().KeepHistory, tt.want != core.Interval{})
		n.after(1, alone)
		equal(t, name+": history is kept afterward", n.Clock().KeepHistory, false)
	}
}
