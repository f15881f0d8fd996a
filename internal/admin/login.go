package admin

import (
	"net/http"

	"trine/internal/admin/login"
)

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
