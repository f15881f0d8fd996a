package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"trine/internal/admin/await"
	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front/auth"
)

// Limits of a login form's size, and of the time in which it must arrive.
const (
	formMax     = 8 << 10
	formTimeout = 10 * time.Second
)

// WhoAmI answers GET /api/whoami where RabbitMQ's API, which has it too, is not served.
func (a *Admin) WhoAmI() http.Handler { return http.HandlerFunc(a.whoami) }

// login is the answer to who has logged in, as RabbitMQ has it.
type login struct {
	User  user   `json:"user"`
	Token *token `json:"token,omitempty"` // for "Authorization: Bearer"; the console has the cookie alone
}

type user struct {
	Name     string   `json:"name"`
	Tags     []string `json:"tags"`
	Internal bool     `json:"is_internal_user"`
	Minutes  int      `json:"login_session_timeout,omitempty"`
}

type token struct {
	Type  string `json:"type"`
	Value string `json:"value"`
}

// parseLoginForm reads a form that arrives before any login, within limits of size and time.
func parseLoginForm(w http.ResponseWriter, r *http.Request, bytesMax int64) error {
	r.Body = http.MaxBytesReader(w, r.Body, bytesMax)
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(formTimeout)) // fails only without a connection
	if err := r.ParseForm(); err != nil {
		return fmt.Errorf("invalid login form: %w", err)
	}
	return nil
}

func (a *Admin) logIn(w http.ResponseWriter, r *http.Request) {
	if err := parseLoginForm(w, r, formMax); err != nil {
		refuse(w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	s, err := a.seam()
	var p auth.Principal
	if err == nil {
		p, err = auth.LogIn(r, r.PostForm.Get("username"), r.PostForm.Get("password"), s.gate, s.Cluster())
	}
	var u user
	if err == nil {
		u, err = s.managing(p)
	}
	var value string
	if err == nil {
		ctx, cancel := context.WithTimeout(r.Context(), health.StatusWait(0))
		defer cancel()
		value, err = s.gate.NewSession(ctx, p.User, time.Now())
	}
	if err != nil {
		notLoggedIn(w, err)
		return
	}
	auth.SetSessionCookies(w, r, r.TLS != nil, value)
	u.Minutes = int(auth.SessionMax / time.Minute)
	answer := login{User: u}
	if r.Header.Get(auth.ConsoleHeader) == "" {
		answer.Token = &token{"bearer", value}
	}
	write(w, http.StatusOK, answer)
}

func (a *Admin) logOut(w http.ResponseWriter, r *http.Request) {
	auth.SetSessionCookies(w, r, r.TLS != nil)
	if s, err := a.seam(); err == nil {
		if location := a.endTokenSession(s, r); location != "" {
			write(w, http.StatusOK, redirect{location})
			return
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

func (a *Admin) whoami(w http.ResponseWriter, r *http.Request) {
	s, err := a.seam()
	var p auth.Principal
	if err == nil {
		p, err = auth.Caller(r, s.gate, s.Cluster())
	}
	var u user
	if err == nil {
		u, err = s.managing(p)
	}
	if err != nil {
		if err == auth.ErrNoLogin {
			w.Header().Set("WWW-Authenticate", `Basic realm="RabbitMQ Management"`)
		}
		notLoggedIn(w, err)
		return
	}
	write(w, http.StatusOK, u)
}

// management are the tags that let a user see the console and RabbitMQ's API.
var management = []string{"management", "policymaker", auth.MonitoringTag, auth.AdministratorTag}

// managing returns what is said of a user who may look at the broker: Denied for others.
func (s *side) managing(p auth.Principal) (user, error) {
	a, _ := s.gate.AccountOf(p)
	if !a.Super && !slices.ContainsFunc(a.Tags, func(t string) bool { return slices.Contains(management, t) }) {
		return user{}, &core.Error{Op: "log in", Name: p.User, Kind: core.Denied, Detail: "Not management user"}
	}
	if a.Tags == nil {
		a.Tags = []string{}
	}
	return user{Name: p.User, Tags: a.Tags, Internal: p.Token == nil}, nil
}

// notLoggedIn answers in RabbitMQ's form, with the reason where who asks may know it.
func notLoggedIn(w http.ResponseWriter, err error) {
	if core.KindOf(err) != core.Denied {
		refuse(w, http.StatusServiceUnavailable, "service_unavailable", await.Explain(err))
		return
	}
	reason := "Not_Authorized"
	if e, ok := err.(*core.Error); ok && e.Detail != "" {
		reason = e.Detail
	}
	refuse(w, http.StatusUnauthorized, "not_authorized", reason)
}

func refuse(w http.ResponseWriter, status int, what, reason string) {
	write(w, status, map[string]string{"error": what, "reason": reason})
}

func write(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // a client that is gone is nobody's trouble
}
