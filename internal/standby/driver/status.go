package driver

import (
	"context"
	"net/http"

	"trine/internal/core"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/standby"
)

const usersReplaced = "The primary's users, permissions and definitions replace those of this cluster. " +
	"From now on, log in here as a user of the primary."

const olderPeer = "The other cluster has a lower cluster version. After a switch, it copies nothing and you cannot switch " +
	"back, until you upgrade it and run trine cluster raise there."

// Status implements links.Runner.
func (r *runner) Status(ctx context.Context) (links.Status, error) {
	s, err := r.engineStatus(ctx)
	if err != nil {
		return links.Status{}, err
	}
	status := links.Status{Phase: string(s.State.Phase), Term: s.State.Term, Peer: r.config.Peer.URLs,
		PeerPhase: string(s.Peer.Phase), PeerTerm: s.Peer.Term, Paused: s.State.Paused, Ready: s.State.Ready,
		Connected: s.Connected, ContactAt: s.ContactAt, LagMs: -1, Backlog: s.Backlog, Total: s.Streams,
		Warnings: r.d.lost().warnings()}
	switch s.State.Phase {
	case standby.Primary, standby.Yielding, standby.TakingOver: // only the standby stores these
		status.Paused = s.Peer.Paused
		status.Ready = s.Peer.Ready && s.Peer.Term == s.State.Term || s.Peer.Phase == "" && s.CopiedAt != 0
	case standby.Fenced:
		s.CopiedAt = 0
	}
	if refusedWith(s.Error, http.StatusUnauthorized) {
		if status.PeerPhase = links.PhaseUnlinked; s.State.Phase == standby.Primary { // what it had copied may be gone
			status.Paused, status.Ready, status.Backlog, s.CopiedAt, s.Behind = false, false, -1, 0, nil
		}
	}
	if !r.config.whole() {
		status.Warnings = append(status.Warnings, selectionWarnings(&r.config, s.State, r.d.o.Core.Streams().List(""))...)
	}
	if r.config.whole() && !s.State.Ready && s.State.Term == 1 && (s.State.Phase == standby.Joining || s.State.Phase == standby.Standby) {
		status.Warnings = append(status.Warnings, usersReplaced)
	}
	if s.OlderPrimary {
		status.Warnings = append(status.Warnings, olderPeer)
	}
	if s.State.SwitchError != "" {
		status.Warnings = append(status.Warnings, "The last switch was canceled because "+s.State.SwitchError+".")
	}
	if s.CopiedAt != 0 {
		status.LagMs = max(int64(r.d.o.Clock().Wall-s.CopiedAt), 0)
	}
	if s.Error != nil {
		status.Error = httpjson.Message(s.Error)
	}
	for _, lag := range s.Behind {
		status.Objects = append(status.Objects, links.Object{Name: r.d.describe(lag.Name), Backlog: missing(lag), Problem: lag.Problem})
	}
	return status, nil
}

// Describe implements links.Describer.
func (d *Driver) Describe(links.Link) links.Status {
	l := d.link.Load()
	if l == nil {
		return links.Status{}
	}
	return links.Status{Phase: string(l.state.Phase), Term: l.state.Term, Peer: l.Peer.URLs, Paused: l.state.Paused, Ready: l.state.Ready}
}

// missing returns the number of offsets that the standby is known to lack, or -1 if that is unknown.
func missing(lag standby.StreamLag) int64 {
	if lag.SourceEnd < 0 {
		return -1
	}
	return int64(max(lag.SourceEnd-max(lag.End, 0), 0))
}

// Report describes what may be missing after a promotion. Only the former primary knows exactly; see Lost.
type Report struct {
	Term      int64      `json:"term"`
	ContactAt core.Stamp `json:"contact_at"` // the last contact with the former primary; 0 if there was none
	CopiedAt  core.Stamp `json:"copied_at"`  // nothing that was confirmed before this time is missing; 0 if unknown

	// EndsAt is when the former primary last reported its end offsets; 0 if unknown. What it confirmed later is missing
	// too, but is not counted here.
	EndsAt  core.Stamp     `json:"ends_at"`
	Missing int64          `json:"missing_at_least"` // the sum for all objects
	Objects []ReportObject `json:"objects"`          // every queue and partition, the most affected first

	// PositionsAhead lists the objects whose consumer positions may be ahead of their messages.
	PositionsAhead    []string `json:"positions_ahead,omitempty"`
	AllPositionsAhead bool     `json:"all_positions_ahead,omitempty"` // the list is incomplete

	// Transactions lists the commits that may be incomplete in other partitions.
	Transactions        []ReportTransaction `json:"transactions,omitempty"`
	TransactionsUnknown bool                `json:"transactions_unknown,omitempty"`
}

// ReportObject is a queue or partition in a Report.
type ReportObject struct {
	Name      string      `json:"name"`
	End       core.Offset `json:"end"`              // at the promotion; anything from here on is missing; -1 if unknown
	SourceEnd core.Offset `json:"source_end"`       // on the former primary, at Report.EndsAt; -1 if unknown
	Missing   int64       `json:"missing_at_least"` // -1 if unknown
	Problem   string      `json:"problem,omitempty"`
}

// ReportTransaction is a commit marker in a Report.
type ReportTransaction struct {
	Producer int64       `json:"producer_id"`
	Name     string      `json:"name"`
	Offset   core.Offset `json:"offset"`
}

// report returns the report on the last promotion, or nil if the last takeover was none.
func (r *runner) report(ctx context.Context) (*Report, error) {
	p, err := withWorker(ctx, r, func(w *standby.Worker, done func(*standby.Promotion, error)) {
		w.Promotion(func(p *standby.Promotion) { done(p, nil) })
	})
	if state := r.state(); p == nil || state.Phase == standby.Primary && state.Term != p.Term {
		return nil, err
	}
	report := &Report{Term: p.Term, ContactAt: p.ContactAt, CopiedAt: p.CopiedAt, EndsAt: p.PolledAt,
		Objects: []ReportObject{}, AllPositionsAhead: p.LeftOutMore, TransactionsUnknown: p.Transactions == nil}
	for _, lag := range p.Streams {
		report.Missing += max(missing(lag), 0)
		report.Objects = append(report.Objects, ReportObject{r.d.describe(lag.Name), lag.End, lag.SourceEnd, missing(lag), lag.Problem})
	}
	for _, name := range p.LeftOut {
		report.PositionsAhead = append(report.PositionsAhead, r.d.describe(name))
	}
	for _, t := range p.Transactions {
		report.Transactions = append(report.Transactions, ReportTransaction{t.Producer, r.d.describe(t.Stream), t.Offset})
	}
	return report, nil
}

func (r *runner) lastReport(ctx context.Context) (*Report, error) {
	report, err := r.report(ctx)
	if report == nil && err == nil {
		err = core.Fail("report on promotion", core.NotExist, "this cluster did not become the primary of link %q by the "+
			"promotion of a standby", r.name)
	}
	return report, err
}
