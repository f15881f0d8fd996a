package admin

import (
	"net/http"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// stranger is the error that somebody has not shown who it is.
type stranger struct{ error }

func (s stranger) Unwrap() error { return s.error }

// admit refuses who may not do op with the cluster. Another node asks for users whom it
// has admitted itself.
func (s *side) admit(r *http.Request, op auth.Op) error {
	if op == auth.Describe && s.nodes.Signed(r) {
		return nil
	}
	p, err := s.caller(r)
	if err != nil {
		return err
	}
	err = s.gate.Check(p, auth.Need{Resource: auth.Resource{Type: auth.Cluster}, Op: op})
	auth.RecordDenial(r, err)
	return err
}

// caller says who sends a request.
func (s *side) caller(r *http.Request) (auth.Principal, error) {
	p, err := auth.Caller(r, s.gate, s.Cluster())
	if core.KindOf(err) == core.Denied {
		err = stranger{err}
	}
	return p, err
}

// viewer authenticates the caller, who must have one of the management tags.
func (s *side) viewer(r *http.Request) (*monitor.Viewer, error) {
	p, err := s.caller(r)
	if err != nil {
		return nil, err
	}
	return monitor.NewViewer(s.gate, p)
}

// authenticate returns the sender of a request. It fails unless the node serves.
func (a *Admin) authenticate(r *http.Request) (*monitor.Viewer, error) {
	c, err := a.seam()
	if err != nil {
		return nil, err
	}
	return c.viewer(r)
}
