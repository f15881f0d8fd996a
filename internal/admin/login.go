package admin

import (
	"context"
	"net/http"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/admin/drills"
	"trine/internal/front/gate"
	"trine/internal/front/share"
	"trine/internal/front/survey"
)

// side is what the node gives once it serves.
type side struct {
	front.Core
	gate   *gate.Gate
	nodes  *gate.Nodes
	shared *share.Book
	survey *survey.Survey
	judged survey.Kept[*Health] // without names
	drills *drills.Drills

	progress survey.Kept[*told] // of all replicas, without offsets
	cancel   context.CancelFunc // ends what Begin started

	initialSync *initialSync
}

// stranger is the error that somebody has not shown who it is.
type stranger struct{ error }

func (s stranger) Unwrap() error { return s.error }

// admit refuses who may not do op with the cluster. Another node asks for users whom it
// has admitted itself.
func (s *side) admit(r *http.Request, op gate.Op) error {
	if op == gate.Describe && s.nodes.Signed(r) {
		return nil
	}
	p, err := s.caller(r)
	if err != nil {
		return err
	}
	err = s.gate.Check(p, gate.Need{Resource: gate.Resource{Type: gate.Cluster}, Op: op})
	if core.KindOf(err) == core.Denied {
		gate.Refused(r, p.User, front.Why(err))
	}
	return err
}

// caller says who sends a request.
func (s *side) caller(r *http.Request) (gate.Principal, error) {
	p, err := gate.Caller(r, s.gate, s.Cluster())
	if core.KindOf(err) == core.Denied {
		err = stranger{err}
	}
	return p, err
}
