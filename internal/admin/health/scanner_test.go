package health

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// scannedBroker is a node with fixed surveys. It counts the requests about single streams.
type scannedBroker struct {
	*fronttest.Broker
	streams  []*core.Stream
	surveys  map[core.StreamID]core.Survey
	damaged  []core.StreamID
	requests int
}

type scannedLog struct {
	front.Log
	b *scannedBroker
}

func (b *scannedBroker) Log() front.Log                  { return scannedLog{b.Broker.Log(), b} }
func (b *scannedBroker) DamagedStreams() []core.StreamID { return b.damaged }

func (b *scannedBroker) Damage(id core.StreamID) string {
	if b.requests++; slices.Contains(b.damaged, id) {
		return "corrupt"
	}
	return ""
}

func (b *scannedBroker) SurveyLed(each func(*core.Stream, *core.Survey), done func(error)) {
	var about core.Survey
	for _, st := range b.streams {
		if about = b.surveys[st.ID]; about.Leads {
			each(st, &about)
		}
	}
	done(nil)
}

func (l scannedLog) Survey(a core.SurveyAsk, done func(core.Survey, error)) {
	l.b.requests++
	done(l.b.surveys[a.Stream], nil)
}

func (scannedLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	done(slices.Repeat([]core.ReadAnswer{{Err: &core.Error{Kind: core.OutOfRange}}}, len(r.Parts)))
}

func TestScanGivesTheSameReportsWithFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &scannedBroker{Broker: fronttest.New(), surveys: map[core.StreamID]core.Survey{}}
		defer b.Close()
		for i := range 2 * streamsPerBatch {
			st := on(fmt.Sprint("kafka/t/", i), core.Majority(3), false, 1, 2, 3)
			b.streams, b.surveys[st.ID] = append(b.streams, st), *surveyed(upToDate, upToDate)
		}
		for i, about := range []*core.Survey{surveyed(upToDate, stuck), surveyed(restarted, upToDate), {}, {Leads: true}} {
			b.surveys[b.streams[i].ID] = *about
		}
		b.damaged = []core.StreamID{b.streams[9].ID}
		reports := func(s Scanner) []ReplicaReport {
			b.requests = 0
			c := &Checker{core: b, scanner: s, survey: &monitor.Survey{}, backends: func() []auth.BackendStatus { return nil }}
			rs, err := c.LocalReplicas(t.Context(), b.streams, false)
			if err != nil {
				t.Fatal(err)
			}
			slices.Sort(rs[0].Led)
			return rs
		}
		want, got := reports(nil), reports(b)
		if len(got) != 5 || !reflect.DeepEqual(got, want) || b.requests > 5 {
			t.Errorf("after %d requests, got %+v\nwant %+v", b.requests, got, want)
		}
	})
}
