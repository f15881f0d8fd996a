package health

import (
	"strings"
	"testing"

	"trine/internal/admin/metrics"
	"trine/internal/core"
)

func TestStatusAndMetricsNameAWrongClock(t *testing.T) {
	for offset, want := range map[core.Stamp]string{
		4000:                    "",
		-5000:                   "node 3: clock is 5 s behind the cluster time",
		120_000:                 "node 3: clock is 2 min ahead of the cluster time",
		1000 * 365 * 86_400_000: "node 3: clock is 1000 years ahead of the cluster time",
	} {
		nodes := three("alive", "alive", "alive")
		nodes[2].ClockOffset = offset
		h, got := looked(nodes, nil, answering(nodes)), ""
		for _, c := range h.Causes {
			got += c.Text
		}
		if got != want || (h.Verdict == OK) != (want == "") {
			t.Errorf("offset %d: %s with the cause %q, want %q", offset, h.Verdict, got, want)
		}
		var m metrics.Health
		countClocks(&m, nodes, core.Now{})
		if seconds := m.ClockOffsets[2].Value; seconds != int(offset/1000) {
			t.Errorf("offset %d: the metric is %d", offset, seconds)
		}
	}
}

func TestStatusSaysWhyRetentionIsPostponed(t *testing.T) {
	for want, clock := range map[string]*core.Clock{
		"start the nodes that are down":               {Doubt: core.ClockDisputed},
		"or wait 20 min until their time is accepted": {Doubt: core.ClockJumped, AcceptAt: 21 * core.Minute},
		"; correct the clocks":                        {Doubt: core.ClockJumped},
		"in 20 min, so act only if they are wrong":    {Doubt: core.ClockDowntime, AcceptAt: 21 * core.Minute},
	} {
		nodes := three("alive", "alive", "alive")
		h := sum(core.Now{Mono: core.Minute, Clock: clock}, 1, nodes, nil, answering(nodes), 3)
		if len(h.Warnings) != 1 || !strings.HasSuffix(h.Warnings[0].Text, want) {
			t.Errorf("got the warnings %v, want one that ends with %q", h.Warnings, want)
		}
	}
}
