package clustertime

import (
	"reflect"
	"testing"

	"trine/internal/core"
)

func TestSavedStateIsDecodedCompletelyOrNotAtAll(t *testing.T) {
	want := Saved{Time: 1, Peak: 9, Doubted: true, Boot: "a", BootTime: 2, Downtime: span(3, 4), Skipped: periods{span(5, 6), span(7, 8)}}
	encoded := want.Encode()
	if got, err := Decode(encoded); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and the error %v, want %+v", got, err, want)
	}
	if got, err := Decode(encoded[:len(encoded)-1]); err == nil || !reflect.DeepEqual(got, Saved{}) {
		t.Errorf("truncated input: got %+v and the error %v, want only an error", got, err)
	}
}

func TestOnlyAnEstablishedTimeIsSavedWithTheBootID(t *testing.T) {
	n := startNode(Config{Boot: "a"}, 0)
	equal(t, "state of an unknown time", n.Save(), nil)
	n.after(0, quorum(startingPeer(year)))
	provisional := n.Save()
	equal(t, "boot ID of a provisional time", provisional.Boot, "")
	equal(t, "provisional time is in doubt", provisional.Doubted, true)
	n.after(0, quorum(startingPeer(0)))
	established := n.Save()
	equal(t, "boot ID of an established time", established.Boot, "a")
	equal(t, "established time is in doubt", established.Doubted, false)
}

func TestStateIsSavedPeriodicallyAndAfterChanges(t *testing.T) {
	slew := func(n *node, skew core.Stamp) {
		n.skew = skew
		for range 20 {
			n.after(core.Second, alone)
		}
	}
	for name, tt := range map[string]struct {
		change func(*node)
		want   bool
	}{
		"within the interval": {func(n *node) { n.after(saveInterval-1, alone) }, false},
		"after the interval":  {func(n *node) { n.after(saveInterval, alone) }, true},
		"small correction":    {func(n *node) { slew(n, delayMax/2-1) }, false},
		"larger correction":   {func(n *node) { slew(n, delayMax/2) }, true},
		"downtime":            {func(n *node) { n.setDowntime(span(year, epoch)) }, true},
		"skipped period":      {func(n *node) { n.skip(span(year, epoch)) }, true},
	} {
		n := establishedNode()
		n.Save()
		tt.change(n)
		equal(t, name, n.Save() != nil, tt.want)
	}
}
