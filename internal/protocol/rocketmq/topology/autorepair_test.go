package topology

import (
	"testing"

	"trine/internal/core"
)

func TestOnlyElectedAndUnlistedReplicasAreReplaceable(t *testing.T) {
	for _, c := range []struct {
		conf     GroupConf
		document string
		want     bool
	}{
		{GroupConf{Mode: ModeDLedger}, "", true},
		{GroupConf{Mode: ModeDLedger}, `{"mode":"dledger","nodes":[1]}`, true},
		{GroupConf{Mode: ModeDLedger}, `{"mode":"dledger","nodes":[1,2,3]}`, false},
		{GroupConf{Mode: ModeSync, Promote: true, Copies: 3}, "", true},
		{GroupConf{Mode: ModeSync, Promote: true}, "", false},
		{GroupConf{Mode: ModeSync, Copies: 3}, "", false},
		{GroupConf{Mode: ModeAsync}, "", false},
	} {
		s := &core.Stream{Definition: core.Definition{Name: streamName("orders", "broker-1", 0), Policy: c.conf.Policy()}}
		got := Replaceable(s, 2, func(key string) (core.Document, bool) {
			return core.Document{Value: []byte(c.document)}, key == groupPrefix+"broker-1" && c.document != ""
		})
		if got != c.want {
			t.Errorf("%+v with the document %q: %v, want %v", c.conf, c.document, got, c.want)
		}
	}
}
