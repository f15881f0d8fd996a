package admin

import (
	"context"
	"net/http"

	"trine/internal/admin/bulkapi"
	"trine/internal/admin/drills"
	"trine/internal/admin/health"
	"trine/internal/admin/login"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/auth"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/links"
	"trine/internal/front/monitor"
)

// side is what the node gives once it serves.
type side struct {
	front.Broker
	gate   *auth.Gate
	nodes  *auth.Nodes
	shared *sharing.Book
	survey *monitor.Survey
	health *health.Checker
	bulk   *bulkapi.API
	drills *drills.Drills
	links  *links.Manager // may be nil

	sessions *login.Sessions

	cancel context.CancelFunc // ends what Begin started
}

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

// WhoAmI answers GET /api/whoami where RabbitMQ's API, which has it too, is not served.
func (a *Admin) WhoAmI() http.Handler { return http.HandlerFunc(a.login.WhoAmI) }

// sessions returns what the login routes need, or an error unless the node serves.
func (a *Admin) sessions() (*login.Sessions, error) {
	s, err := a.seam()
	if err != nil {
		return nil, err
	}
	return s.sessions, nil
}
