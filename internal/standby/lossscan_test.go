package standby

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

// lossByValue sends each record to the topic that its value names. Records with the value "." have stopped waiting.
func lossByValue(_ core.Offset, r *core.Record) (topic string, missing bool) {
	return string(r.Value), string(r.Value) != "."
}

// scan describes the result of ScanLoss, as "topic=count[ranges]" for each destination, with "open" for its open part.
func (c *rejoinCluster) scan(l *Loss) (string, error) {
	var parts []string
	err := c.await(func(done func(error)) {
		ScanLoss(c, c, l, c.w.canceled, func(missing map[string]*Missing, err error) {
			for _, topic := range sortedKeys(missing) {
				if m := missing[topic]; len(m.Confirmed.Ranges) > 0 {
					parts = append(parts, fmt.Sprintf("%s=%d%v", topic, m.Confirmed.Count, m.Ranges(false)))
				}
				if m := missing[topic]; len(m.Open.Ranges) > 0 {
					parts = append(parts, fmt.Sprintf("%s open=%d%v", topic, m.Open.Count, m.Open.Ranges))
				}
			}
			done(err)
		})
	})
	return strings.TrimSpace(strings.Join(parts, " ")), err
}

func TestScanFindsTheLostMessages(t *testing.T) {
	one := []int64{1}
	for name, tt := range map[string]struct {
		script string
		loss   Loss
		want   string
	}{
		"adjacent batches":         {"a bc d ef g", Loss{From: 1}, "=6[{1 6}]"},
		"from within a batch":      {"abc d", Loss{From: 2, Lookback: 2}, "=2[{2 3}]"},
		"blank":                    {"a _ b", Loss{}, "=2[{0 0} {2 2}]"},
		"copied batch in lookback": {"a b _ c", Loss{From: 2, Lookback: 2}, "=1[{3 3}]"},

		"committed":                 {"1:ab c 1:d 1+", Loss{}, "=4[{0 1} {2 2} {3 3}]"},
		"aborted":                   {"1:ab c 1-", Loss{}, "=1[{2 2}]"},
		"marker without messages":   {"1+ a", Loss{}, "=1[{1 1}]"},
		"aborted, then committed":   {"1:a 1- 1:b 1+", Loss{}, "=1[{2 2}]"},
		"open":                      {"2:a 1:b 2:c", Loss{}, "open=3[{0 0} {1 1} {2 2}]"},
		"open, lacks only a marker": {"1:a 2:b", Loss{Committed: one}, "=1[{0 0}]  open=1[{1 1}]"},

		"marker was copied":             {"1:a 1+ b", Loss{From: 2, Lookback: 2}, "=1[{2 2}]"},
		"only the marker is lost":       {"1:ab 1+", Loss{From: 2, Lookback: 2}, "=2[{0 1}]"},
		"partly copied":                 {"1:a 1:b 1+", Loss{From: 1, Lookback: 1}, "=2[{0 0} {1 1}]"},
		"primary committed its part":    {"1:a 1:b 1+", Loss{From: 1, Lookback: 1, Completed: one}, "=1[{1 1}]"},
		"copied part of an open one":    {"1:a 1:b", Loss{From: 1, Lookback: 1}, "open=2[{0 0} {1 1}]"},
		"copied part of an aborted one": {"1:a 1:b 1-", Loss{From: 1, Lookback: 1}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{})
			l, _ := c.addLoss(tt.loss, tt.script)
			got, err := c.scan(l)
			c.expectError(err, "")
			c.expect("missing", got, tt.want)
		})
	}
}

func TestScanOfACountedLossUsesItsStoredDestinations(t *testing.T) {
	c := newRejoinCluster(t, State{})
	c.inspection.Destination = lossByValue
	l, _ := c.addLoss(Loss{From: 1, Counted: true, Destinations: []Destination{{Topic: "a"}, {Topic: "."}},
		Omitted: []core.OffsetRange{span(2, 3), span(6, 6)}}, "aaaa ax a.a")
	got, _ := c.scan(l)
	c.expect("missing", got, "=1[{5 5}] .=1[{7 7}] a=3[{1 1} {4 4} {8 8}]")
	l.Counted = false
	got, _ = c.scan(l)
	c.expect("missing before the count", got, "=8[{1 8}]")
}

func TestScanReadsExactlyTheStoredPartOfTheLoss(t *testing.T) {
	_, corrupt := record.Parse([]byte{1})
	for name, tt := range map[string]struct {
		setup     func(c *rejoinCluster, l *Loss, log *rejoinLog)
		want, err string
	}{
		"trimmed":         {func(_ *rejoinCluster, _ *Loss, log *rejoinLog) { log.Start = 2 }, "=2[{2 3}]", ""},
		"log is longer":   {func(_ *rejoinCluster, l *Loss, _ *rejoinLog) { l.End = 1 }, "=1[{0 0}]", ""},
		"log is shorter":  {func(_ *rejoinCluster, l *Loss, _ *rejoinLog) { l.End = 5 }, "", "ends at offset 4 instead of 5"},
		"log ends early":  {func(_ *rejoinCluster, l *Loss, _ *rejoinLog) { l.From, l.End = 5, 6 }, "", "no offset 5"},
		"compacted away":  {func(_ *rejoinCluster, _ *Loss, log *rejoinLog) { log.batches = nil }, "", ""},
		"corrupt":         {func(_ *rejoinCluster, _ *Loss, log *rejoinLog) { log.batches[0] = []byte{1} }, "", corrupt.Error()},
		"read fails":      {func(c *rejoinCluster, _ *Loss, _ *rejoinLog) { c.failing = "read" }, "", "injected"},
		"nothing to read": {func(c *rejoinCluster, l *Loss, _ *rejoinLog) { c.failing, l.From = "read", 4 }, "", ""},
		"canceled":        {func(c *rejoinCluster, _ *Loss, _ *rejoinLog) { c.w.Stop() }, "=1[{0 0}]", errStopped.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{})
			l, log := c.addLoss(Loss{}, "a bc d")
			tt.setup(c, l, log)
			got, err := c.scan(l)
			c.expectError(err, tt.err)
			c.expect("missing", got, tt.want)
		})
	}
}
