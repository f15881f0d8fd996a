package health

import (
	"strings"
	"testing"

	"trine/internal/service/links"
)

func TestLinksAreAssessed(t *testing.T) {
	for name, c := range map[string]struct {
		change                     func(*links.Status)
		state, verdict, loss, role string
		messages                   int64
	}{
		"healthy primary": {func(*links.Status) {}, "ok", OK, "12 messages, 0.5 s of changes", "", 12},
		"selection": {func(s *links.Status) { s.Selection = []string{"topic a"} },
			"ok", OK, "everything outside", "", 12},
		"initial copy": {func(s *links.Status) { s.Ready = false }, "copying", OK, "possibly everything", "", -1},
		"disconnected": {func(s *links.Status) { s.Connected, s.LagMs = false, 61_001 },
			"disconnected", Degraded, "12 messages, 62 s of changes, assuming that", "", 12},
		"wiped standby": {func(s *links.Status) { s.Connected, s.PeerPhase = false, links.PhaseUnlinked },
			"no_standby", Degraded, "everything, because there is no standby", "", -1},
		"never connected": {func(s *links.Status) { s.Connected, s.PeerPhase = false, "" },
			"disconnected", Degraded, "no contact", "", -1},
		"unknown lag": {func(s *links.Status) { s.LagMs, s.Backlog = -1, -1 }, "ok", OK, "an unknown number", "", -1},
		"hung node":   {func(s *links.Status) { s.Stale = true }, "unknown", Degraded, "unknown", "", -1},
		"fenced peer": {func(s *links.Status) { s.PeerPhase = "fenced" }, "no_standby", Degraded, "not a standby", "", -1},
		"problems":    {func(s *links.Status) { s.Problems = 2 }, "failing", Degraded, "possibly more", "", -1},
		"lagging":     {func(s *links.Status) { s.LagMs = 60_001 }, "lagging", Degraded, "61 s of changes", "", 12},
		"paused standby": {func(s *links.Status) { s.Phase, s.PeerPhase, s.Paused = "standby", "primary", true },
			"paused", Degraded, "", "is a standby", 0},
		"fenced": {func(s *links.Status) { s.Phase = "fenced" }, "fenced", Critical, "", "is fenced", 0},
		"fenced selection": {func(s *links.Status) { s.Phase, s.Selection = "fenced", []string{"topic a"} },
			"fenced", Degraded, "", "that the link covers", 0},
		"failing migration": {func(s *links.Status) { s.Kind, s.Error = links.Kafka, "denied" }, "failing", Degraded, "", "", 0},
		"complete migration": {func(s *links.Status) { s.Kind, s.Phase, s.Connected = links.Kafka, links.PhaseComplete, false },
			"ok", OK, "", "", 0},
	} {
		s := links.Status{Name: "dr", Kind: links.Standby, Phase: "primary", PeerPhase: "standby", Ready: true,
			Connected: true, LagMs: 401, Backlog: 12}
		c.change(&s)
		h := &Report{Verdict: OK}
		h.addLinks([]LinkStatus{AssessLink(s)})
		link := h.Links[0]
		if link.State != c.state || h.Verdict != c.verdict || (len(h.Reasons) == 0) != (c.verdict == OK) {
			t.Errorf("%s: state %s, verdict %s, reasons %v", name, link.State, h.Verdict, h.Reasons)
		}
		if l := link.IfLost; (l == nil) != (c.loss == "") || l != nil && (!strings.Contains(l.Text, c.loss) || l.Messages != c.messages) {
			t.Errorf("%s: loss %+v, want %d messages and %q", name, l, c.messages, c.loss)
		}
		if (h.Role == nil) != (c.role == "") || h.Role != nil && !strings.Contains(h.Role.Text, c.role) {
			t.Errorf("%s: role %+v, want %q", name, h.Role, c.role)
		}
	}
}

func TestClustersWithoutAPrimaryAdviseTheSamePromotion(t *testing.T) {
	type end struct {
		phase string
		term  int64
	}
	finding := func(own, peer end, connected bool) *LinkFinding {
		return AssessLink(links.Status{Name: "dr", Kind: links.Standby, Connected: connected, Phase: own.phase, Term: own.term,
			PeerPhase: peer.phase, PeerTerm: peer.term}).Finding
	}
	for _, c := range []struct{ newer, older end }{
		{end{"fenced", 1}, end{"standby", 1}},
		{end{"joining", 1}, end{"standby", 1}},
		{end{"fenced", 1}, end{"joining", 1}},
		{end{"standby", 2}, end{"standby", 1}},
		{end{"standby", 3}, end{"fenced", 1}},
		{end{"fenced", 2}, end{"fenced", 1}},
	} {
		for where, f := range map[string]*LinkFinding{"this cluster": finding(c.newer, c.older, true),
			"the other cluster": finding(c.older, c.newer, true)} {
			if f == nil || !strings.Contains(f.Text, "has no primary") || !strings.HasSuffix(f.Next, "promote dr --force on "+where) {
				t.Errorf("%v: got %+v, want a promotion of %s", c, f, where)
			}
		}
	}
	for _, f := range []*LinkFinding{
		finding(end{"fenced", 1}, end{"primary", 2}, true),
		finding(end{"primary", 2}, end{"fenced", 1}, true),
		finding(end{"fenced", 1}, end{"standby", 1}, false), // the other cluster's phase may have changed
	} {
		if !strings.Contains(f.Next, "trine link rejoin dr") {
			t.Errorf("got %+v, want the advice to rejoin", f)
		}
	}
}

func TestLinkFindingsDoNotBlockRestarts(t *testing.T) {
	paused := links.Status{Kind: links.Standby, Phase: "standby", Paused: true}
	for name, c := range map[string]struct {
		link       links.Status
		downNodes  int
		mayRestart bool
	}{
		"paused":           {paused, 0, true},
		"disconnected":     {links.Status{Kind: links.Kafka, Phase: "following"}, 0, true},
		"fenced":           {links.Status{Kind: links.Standby, Phase: "fenced"}, 0, false},
		"paused, one down": {paused, 1, false},
	} {
		h := &Report{Verdict: OK}
		h.addReason(Degraded, "nodes_down", c.downNodes, "a node is down")
		h.addLinks([]LinkStatus{AssessLink(c.link)})
		if h.Verdict == OK || h.OKLocally() != c.mayRestart {
			t.Errorf("%s: verdict %s, OKLocally %t", name, h.Verdict, h.OKLocally())
		}
	}
}
