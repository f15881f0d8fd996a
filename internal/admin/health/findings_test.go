package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/admin/metrics"
	"trine/internal/core"
	"trine/internal/util/prom"
)

const dayMs = core.Stamp(24 * time.Hour / time.Millisecond)

func kindsOf(h *Report) (kinds []string) {
	for _, r := range h.Reasons {
		kinds = append(kinds, r.Kind)
	}
	for _, w := range h.Warnings {
		kinds = append(kinds, w.Kind)
	}
	return kinds
}

func TestCertificateIsReportedBeforeAndAfterItsExpiry(t *testing.T) {
	const now = 1000 * dayMs
	for name, c := range map[string]struct {
		lifetime, left core.Stamp
		want           []string
	}{
		"15 days left":            {90 * dayMs, 15 * dayMs, nil},
		"13 days left":            {90 * dayMs, 13 * dayMs, []string{"certificate_expiring"}},
		"half of six days left":   {6 * dayMs, 3 * dayMs, nil},
		"one of six days left":    {6 * dayMs, dayMs, []string{"certificate_expiring"}},
		"expired a second before": {90 * dayMs, -1000, []string{"certificate_expired"}},
	} {
		part := NodePart{Certificates: []Certificate{{File: "node.pem", Use: "tls-cert", Issued: now + c.left - c.lifetime, Expires: now + c.left}}}
		h := &Report{Verdict: OK, At: now}
		h.addCertificates(map[core.NodeID]NodePart{1: part, 2: {}, 3: part})
		if got := kindsOf(h); !slices.Equal(got, c.want) || (h.Verdict == OK) != (c.left > 0) {
			t.Errorf("%s: got %q and the verdict %s, want %q", name, got, h.Verdict, c.want)
		}
		if text := fmt.Sprint(h.Reasons, h.Warnings); c.want != nil && !strings.Contains(text, "node.pem (--tls-cert) on nodes 1 and 3") {
			t.Errorf("%s: %s does not name the file and its nodes", name, text)
		}
	}
}

func TestNodeWithoutAListenerOfTheOthersIsNamed(t *testing.T) {
	node := func(id core.NodeID, listeners ...string) core.NodeInfo {
		n := core.NodeInfo{Peer: core.Peer{Node: id}, Alive: true, Addresses: map[string]string{}}
		for _, name := range listeners {
			n.Addresses[name] = ":1"
		}
		return n
	}
	nodes := []core.NodeInfo{node(1, "kafka", "kafka-tls"), node(2, "kafka"), node(3), node(4)}
	nodes[2].Witness, nodes[3].Alive = true, false
	got := listenerWarnings(nodes)
	if len(got) != 1 || !strings.Contains(got[0].Text, "node 2 lacks listeners that other nodes have (kafka-tls)") {
		t.Errorf("got %v, want one warning about node 2", got)
	}
}

func TestBackupIsOverdueOnlyIfThereHasBeenOne(t *testing.T) {
	const now = 1000 * dayMs
	for last, want := range map[core.Stamp][]string{0: nil, now - dayMs - dayMs/24: nil, now - dayMs - dayMs/8: {"backup_overdue"}} {
		h := &Report{At: now}
		h.addBackup(last)
		if got := kindsOf(h); !slices.Equal(got, want) {
			t.Errorf("%d ms after the backup: got %q, want %q", now-last, got, want)
		}
	}
}

func TestEveryFindingIsExported(t *testing.T) {
	report := &Report{Warnings: []Warning{{Kind: "transfer", Count: 2}, {Kind: "transfer"}, {Kind: "new"}}}
	report.addReason(Degraded, "new", 4, "of a later release")
	var h metrics.Health
	countReasons(&h, report)
	want := []metrics.Sample{{Labels: prom.Labels("kind", "new", "type", "reason"), Value: 4},
		{Labels: prom.Labels("kind", "new", "type", "warning"), Value: 1}, {Labels: prom.Labels("kind", "transfer", "type", "warning"), Value: 3}}
	if !slices.Equal(h.Findings, want) || h.Verdict != 1 {
		t.Errorf("got %v and the verdict %d, want %v and 1", h.Findings, h.Verdict, want)
	}
}
