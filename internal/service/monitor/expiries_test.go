package monitor

import (
	"slices"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
)

func TestEventIsRecordedOnceWhenUnreadMessagesExpire(t *testing.T) {
	const missed = ` of topic "orders": retention or a purge deleted them before they were consumed`
	for name, test := range map[string]struct {
		keepMs  int64
		age     time.Duration
		samples []position
		want    []string
	}{
		"up to date":    {1000, time.Hour, []position{{5, 0}, {5, 5}}, nil},
		"stopped":       {1000, time.Hour, []position{{2, 0}, {2, 5}, {2, 7}, {9, 7}}, []string{`group "billing" missed 3 messages` + missed}},
		"after restart": {1000, time.Hour, []position{{2, 5}, {2, 5}}, []string{`group "billing" missed 3 messages` + missed}},
		"slow":          {1000, time.Hour, []position{{2, 0}, {6, 5}}, []string{`group "billing" may have missed 3 messages` + missed}},
		"purged":        {3_600_000, 0, []position{{2, 0}, {6, 5}}, nil},
		"no retention":  {0, time.Hour, []position{{2, 0}, {2, 5}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			b := fronttest.New()
			defer b.Close()
			err := front.AwaitUpdate(t.Context(), b.Cluster(), func(tx *front.Tx) error {
				tx.Apply(core.Change{Define: &core.Definition{Name: "orders", Policy: core.Single(core.FlushLazy), Keep: core.Keep{MsMax: test.keepMs}}})
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			id := b.Streams().Lookup("orders").ID
			b.Log().Append([]core.Append{{Stream: id, Records: slices.Repeat([]core.Record{{Stamp: b.Now().Wall}}, 10)}})
			b.Advance(test.age)
			s, recorded := &Survey{core: b}, events.NewEvents(func() core.Stamp { return b.Now().Wall })
			s.ReportExpiriesTo(recorded)
			for _, at := range test.samples {
				group := Group{Protocol: "kafka", Name: "billing", Partitions: []Progress{{Topic: "orders", Stream: id, Offset: &at.offset}}}
				s.reportExpiries(t.Context(), []Group{group}, &figures{of: map[core.StreamID]*figure{id: {Start: at.start}}})
			}
			var got []string
			for _, e := range recorded.Since(0, events.EventLoss) {
				got = append(got, e.Text)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
