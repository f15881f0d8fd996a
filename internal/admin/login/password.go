package login

import (
	"context"
	"net/http"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// newSessionTimeout limits how long a login waits for the cluster metadata.
const newSessionTimeout = 1200 * time.Millisecond

// logoutTimeout limits how long a logout waits for the cluster metadata.
const logoutTimeout = 3 * time.Second

// response is the body of a successful login, in RabbitMQ's format.
type response struct {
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

func (h Handler) logIn(w http.ResponseWriter, r *http.Request) {
	if err := parseLoginForm(w, r, formMax); err != nil {
		refuse(w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	s, err := h.Sessions()
	var p auth.Principal
	if err == nil {
		p, err = auth.LogIn(r, r.PostForm.Get("username"), r.PostForm.Get("password"), s.gate, s.cluster)
	}
	var u user
	if err == nil {
		u, err = s.managing(p)
	}
	var value string
	var lifetime time.Duration
	if err == nil {
		ctx, cancel := context.WithTimeout(r.Context(), newSessionTimeout)
		defer cancel()
		value, lifetime, err = s.gate.NewSessionFor(ctx, p, s.gate.Now())
	}
	if err != nil {
		auth.NoteFailedLogin(r, r.PostForm.Get("username"), err)
		notLoggedIn(w, err)
		return
	}
	auth.SetSessionCookies(w, r, r.TLS != nil, value)
	auth.NoteLogin(r, p, "password")
	u.Minutes = int(lifetime / time.Minute)
	answer := response{User: u}
	if r.Header.Get(auth.ConsoleHeader) == "" {
		answer.Token = &token{"bearer", value}
	}
	write(w, http.StatusOK, answer)
}

func (h Handler) logOut(w http.ResponseWriter, r *http.Request) {
	auth.SetSessionCookies(w, r, r.TLS != nil)
	s, err := h.Sessions()
	var location string
	if err == nil {
		session, _, _ := s.gate.SessionOf(r) // nil without single sign-on
		ctx, cancel := context.WithTimeout(r.Context(), logoutTimeout)
		defer cancel()
		err = s.gate.EndSession(ctx, r)
		location = s.endTokenSession(r, session)
	}
	switch {
	case location != "":
		if err != nil {
			s.log.Warn("failed to end a console session; it lasts until its token expires", "err", err)
		}
		write(w, http.StatusOK, redirect{location})
	case err != nil && auth.HasSession(r):
		refuse(w, http.StatusServiceUnavailable, "service_unavailable",
			"the cluster is unavailable, so a copy of the session's cookie stays valid until it expires")
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}

// WhoAmI answers GET /api/whoami with the name and the tags of the caller.
func (h Handler) WhoAmI(w http.ResponseWriter, r *http.Request) {
	s, err := h.Sessions()
	var p auth.Principal
	if err == nil {
		p, err = auth.Caller(r, s.gate, s.cluster)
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
func (s *Sessions) managing(p auth.Principal) (user, error) {
	a, _ := s.gate.AccountOf(p)
	if !a.Super && !slices.ContainsFunc(a.Tags, func(t string) bool { return slices.Contains(management, t) }) {
		return user{}, &core.Error{Op: "log in", Name: p.User, Kind: core.Denied, Detail: "Not management user"}
	}
	if a.Tags == nil {
		a.Tags = []string{}
	}
	return user{Name: p.User, Tags: a.Tags, Internal: p.Local() && p.CheckedBy == ""}, nil
}
