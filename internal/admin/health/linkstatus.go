package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/service/links"
	"trine/internal/standby"
	"trine/internal/util/english"
)

// LinkStatus is the status of a link, with what it means for this cluster.
type LinkStatus struct {
	links.Status
	State   string       `json:"state"`             // "ok", "copying" until the link is ready, or the kind of the finding without "link_"
	Finding *LinkFinding `json:"finding,omitempty"` // nil if the link needs no attention
	IfLost  *SiteLoss    `json:"if_lost,omitempty"` // on the primary of a standby link
}

// LinkFinding is the most serious thing that is wrong with a link.
type LinkFinding struct {
	Kind string `json:"kind"` // one of the link constants below
	Text string `json:"text"`
	Next string `json:"next,omitempty"` // what to do, unless that depends on the error
}

// The kinds of findings, which are also kinds of a Reason.
const (
	linkFenced       = "link_fenced"
	linkUnknown      = "link_unknown"
	linkPaused       = "link_paused"
	linkDisconnected = "link_disconnected"
	linkNoStandby    = "link_no_standby"
	linkFailing      = "link_failing"
	linkLagging      = "link_lagging"
)

// lagMax is the lag from which a standby counts as lagging, even if it reports no problem.
const lagMax = time.Minute

// SiteLoss is what the standby would lack if the primary were lost now.
type SiteLoss struct {
	Messages int64  `json:"messages"` // -1 if unknown
	LagMs    int64  `json:"lag_ms"`   // -1 if unknown
	Text     string `json:"text"`
}

// SiteRole describes a cluster that a standby link has made read-only.
type SiteRole struct {
	Link    string `json:"link,omitempty"`
	Phase   string `json:"phase,omitempty"`
	Partial bool   `json:"partial,omitempty"` // only a selection is read-only
	Text    string `json:"text,omitempty"`
}

// AssessLink adds to a link's status what it means for this cluster.
func AssessLink(s links.Status) LinkStatus {
	assessed := LinkStatus{Status: s, State: OK, Finding: linkFinding(&s), IfLost: siteLoss(&s)}
	if assessed.Finding != nil {
		assessed.State = strings.TrimPrefix(assessed.Finding.Kind, "link_")
	} else if !s.Ready && s.Phase != links.PhaseComplete {
		assessed.State = "copying"
	}
	return assessed
}

func inPhase(phase string, phases ...standby.Phase) bool {
	return slices.Contains(phases, standby.Phase(phase))
}

func linkFinding(s *links.Status) *LinkFinding {
	finding := func(kind, text, next string) *LinkFinding {
		if s.Error != "" {
			text += ": " + s.Error
		}
		return &LinkFinding{kind, fmt.Sprintf("link %q %s", s.Name, text), next}
	}
	isStandby := s.Kind == links.Standby
	switch {
	case isStandby && lacksPrimary(s):
		return noPrimaryFinding(s)
	case isStandby && inPhase(s.Phase, standby.Fenced):
		return &LinkFinding{linkFenced, fmt.Sprintf("link %q is fenced, because the other cluster was promoted", s.Name),
			"to make this cluster the standby, run trine link rejoin " + s.Name}
	case s.Stale:
		return finding(linkUnknown, "is in an unknown state", "")
	case s.Phase == links.PhaseComplete && s.Error == "" && s.Problems == 0:
		return nil
	case s.PeerPhase == links.PhaseUnlinked && inPhase(s.Phase, standby.Primary):
		return finding(linkNoStandby, "has no standby", "create the link again on an empty cluster, or delete it here")
	case s.Paused && isStandby && inPhase(s.Phase, standby.Primary):
		return finding(linkPaused, "is paused", "run trine link resume "+s.Name+" on the standby")
	case s.Paused:
		return finding(linkPaused, "is paused", "run trine link resume "+s.Name)
	case !s.Connected && s.Phase != links.PhaseComplete:
		return finding(linkDisconnected, "is disconnected", "check the other cluster and the network")
	case isStandby && inPhase(s.PeerPhase, standby.Fenced):
		return finding(linkNoStandby, "has no standby, because the other cluster is fenced",
			"run trine link rejoin "+s.Name+" on the other cluster")
	case s.Error != "":
		return finding(linkFailing, "is failing", "")
	case s.Problems > 0:
		return finding(linkFailing, fmt.Sprintf("has problems with %d of its objects", s.Problems), "")
	case isStandby && s.Ready && s.LagMs > lagMax.Milliseconds():
		return finding(linkLagging, "lags by "+LagText(s.LagMs), "check the standby's disks, the network and --outbound-rate-max")
	}
	return nil
}

// lacksPrimary reports whether both clusters of a standby link are known to wait for the other one. That happens if the
// primary is started from a disk snapshot that was taken before it became the primary.
func lacksPrimary(s *links.Status) bool {
	waiting := []standby.Phase{standby.Fenced, standby.Joining, standby.Standby}
	return s.Connected && !s.Stale && inPhase(s.Phase, waiting...) && inPhase(s.PeerPhase, waiting...)
}

// noPrimaryFinding advises promoting the cluster with the newer data, so both clusters give the same advice. That is
// the one with the higher term. Within a term, a standby has only what it copied from the former primary.
func noPrimaryFinding(s *links.Status) *LinkFinding {
	formerPrimary := inPhase(s.Phase, standby.Fenced) || inPhase(s.PeerPhase, standby.Standby)
	where := "the other cluster"
	switch {
	case s.PeerTerm == 0 || s.Term == s.PeerTerm && s.Phase == s.PeerPhase:
		where = "the cluster with the newer data"
	case s.Term > s.PeerTerm || s.Term == s.PeerTerm && formerPrimary:
		where = "this cluster"
	}
	f := &LinkFinding{Kind: linkFailing,
		Text: fmt.Sprintf("link %q has no primary: this cluster is in phase %q, and the other one is in phase %q", s.Name, s.Phase, s.PeerPhase),
		Next: fmt.Sprintf("to get a primary again, restart the last one with its newest disks, or run trine link promote %s --force on %s",
			s.Name, where)}
	if inPhase(s.Phase, standby.Fenced) {
		f.Kind = linkFenced
	}
	return f
}

// siteLoss returns numbers only if the other cluster is known to be a complete standby.
func siteLoss(s *links.Status) *SiteLoss {
	if s.Kind != links.Standby || !inPhase(s.Phase, standby.Primary, standby.Yielding, links.PhaseUnknown) {
		return nil
	}
	loss := &SiteLoss{Messages: -1, LagMs: -1}
	switch {
	case s.Stale:
		loss.Text = "unknown, because the link's status is not available"
	case s.PeerPhase == links.PhaseUnlinked:
		loss.Text = "everything, because there is no standby"
		return loss
	case s.PeerPhase == "" && !s.Connected:
		loss.Text = "unknown, because there is no contact with the standby"
	case !inPhase(s.PeerPhase, standby.Standby, standby.Switching, standby.Joining):
		loss.Text = "unknown, because the other cluster is not a standby"
	case !s.Ready:
		loss.Text = "possibly everything, because the standby's initial copy is not complete"
	default:
		loss.Messages, loss.LagMs = s.Backlog, s.LagMs
		loss.Text = loss.describe()
		if !s.Connected {
			loss.Text += ", assuming that the unreachable standby still has its data"
		}
		if s.Problems > 0 {
			loss.Messages = -1
			loss.Text += fmt.Sprintf("; possibly more, because %d of the link's objects cannot be copied", s.Problems)
		}
	}
	if len(s.Selection) > 0 {
		loss.Text += "; also everything outside the link's selection"
	}
	return loss
}

func (l *SiteLoss) describe() string {
	messages := english.Count(l.Messages, "message")
	if l.Messages < 0 {
		messages = "an unknown number of messages"
	}
	if l.LagMs < 0 {
		return messages + ", and the changes of an unknown period"
	}
	return messages + ", " + LagText(l.LagMs) + " of changes"
}

// LagText formats a link's lag. It rounds up, so that it never understates the lag.
func LagText(ms int64) string {
	switch lag := time.Duration(ms) * time.Millisecond; {
	case ms < 0:
		return "unknown"
	case lag <= 10*time.Second:
		return fmt.Sprintf("%.1f s", float64((ms+99)/100)/10)
	case lag <= 10*time.Minute:
		return fmt.Sprintf("%d s", (ms+999)/1000)
	default:
		return (lag + time.Minute - 1).Truncate(time.Minute).String()
	}
}

// siteRole returns nil unless a standby link has made the cluster, or a part of it, read-only.
func siteRole(s *links.Status) *SiteRole {
	if s.Kind != links.Standby || inPhase(s.Phase, standby.Primary, links.PhaseUnknown) {
		return nil
	}
	role := &SiteRole{Link: s.Name, Phase: s.Phase, Partial: len(s.Selection) > 0}
	state := map[standby.Phase]string{
		standby.Fenced:     "is fenced, because the other cluster was promoted",
		standby.Yielding:   "is switching to the standby role",
		standby.Switching:  "is switching to the primary role",
		standby.TakingOver: "is becoming the primary",
	}[standby.Phase(s.Phase)]
	if state == "" {
		state = "is a standby"
	}
	effect := "It does not accept writes."
	if role.Partial {
		effect = "The topics and queues that the link covers do not accept writes."
	}
	role.Text = fmt.Sprintf("This cluster %s. %s", state, effect)
	return role
}

// LinkStatuses returns the status of every link, from the node that runs it.
func (c *Checker) LinkStatuses(ctx context.Context) (all []LinkStatus) {
	if c.links != nil {
		for _, status := range c.links.Statuses(ctx) {
			all = append(all, AssessLink(status))
		}
	}
	return all
}

// storedLinks describes the links without asking any node.
func (c *Checker) storedLinks() (all []LinkStatus) {
	if c.links != nil {
		for _, link := range c.links.List("") {
			all = append(all, AssessLink(c.links.Describe(link)))
		}
	}
	return all
}

// startLinkStatuses runs LinkStatuses in the background, and returns a function that waits for the result.
func (c *Checker) startLinkStatuses(ctx context.Context) func() []LinkStatus {
	if c.links == nil || len(c.links.List("")) == 0 {
		return func() []LinkStatus { return nil }
	}
	result := make(chan []LinkStatus, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, StatusWait(len(c.core.Streams().List(""))))
		defer cancel()
		result <- c.LinkStatuses(ctx)
	}()
	return func() []LinkStatus { return <-result }
}

// Role returns nil unless a standby link has made the cluster, or a part of it, read-only. It asks no other node.
func (c *Checker) Role() *SiteRole { return roleAmong(c.storedLinks()) }

func roleAmong(all []LinkStatus) *SiteRole {
	for i := range all {
		if role := siteRole(&all[i].Status); role != nil {
			return role
		}
	}
	return nil
}

// OKLocally reports whether the cluster is healthy, or is degraded only by its links, its bucket, its load balancer
// and its authentication backends. These do not make it unsafe to restart a node, and their remedy may be a rolling restart.
func (h *Report) OKLocally() bool {
	local := func(r Reason) bool {
		return !strings.HasPrefix(r.Kind, "link_") && !strings.HasPrefix(r.Kind, "tier_") && !strings.HasPrefix(r.Kind, "auth_") &&
			r.Kind != reasonAdvertisedPort
	}
	return h.Verdict == OK || h.Verdict == Degraded && len(h.Reasons) > 0 && !slices.ContainsFunc(h.Reasons, local)
}

// addLinks adds the links and their findings to the cluster's health.
func (h *Report) addLinks(all []LinkStatus) {
	h.Links, h.Role = all, roleAmong(all)
	for i := range all {
		f := all[i].Finding
		if f == nil {
			continue
		}
		if f.Kind == linkFenced && len(all[i].Selection) == 0 { // no client is served
			h.Verdict, h.Reasons = Critical, slices.Insert(h.Reasons, 0, Reason{f.Kind, 1, f.Text})
		} else {
			h.addReason(Degraded, f.Kind, 1, "%s", f.Text)
		}
		h.Next = append(h.Next, cmp.Or(f.Next, "see trine link status "+all[i].Name))
	}
}

// ContactText returns the time of the last contact with the other cluster, "unknown" or "never".
func (s *LinkStatus) ContactText() string {
	switch {
	case s.ContactAt > 0:
		return time.UnixMilli(int64(s.ContactAt)).Format(time.RFC3339)
	case s.Stale:
		return "unknown"
	}
	return "never"
}
