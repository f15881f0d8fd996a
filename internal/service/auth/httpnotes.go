package auth

import (
	"cmp"
	"context"
	"net/http"
	"sync"

	"trine/internal/front/events"
)

// Notes are what authentication and authorization found out about one HTTP request. They are for the audit log.
type Notes struct {
	Caller *Principal // nil unless the request was authenticated
	Login  string     // how Caller has begun a console session with this request: "password" or "sso"

	Refused bool   // the login failed, or the caller lacked a permission
	User    string // the name that was refused, as far as it is known
	Reason  string
	Err     error // of a failed login, if it is known
}

type notebook struct {
	mu sync.Mutex // work that a request has started can outlive it
	Notes
}

type notesKey struct{}

// WithNotes returns a request for which notes are taken, and a function that returns them.
func WithNotes(r *http.Request) (*http.Request, func() Notes) {
	n := new(notebook)
	return r.WithContext(context.WithValue(r.Context(), notesKey{}, n)), func() Notes {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.Notes
	}
}

func note(ctx context.Context, change func(*Notes)) {
	if n, ok := ctx.Value(notesKey{}).(*notebook); ok {
		n.mu.Lock()
		defer n.mu.Unlock()
		change(&n.Notes)
	}
}

// NoteFailedLogin notes that a request's login failed. Caller does so by itself.
func NoteFailedLogin(r *http.Request, user string, err error) {
	user, reason := events.LoginFailure(user, err)
	note(r.Context(), func(n *Notes) { *n = Notes{Refused: true, User: user, Reason: reason, Err: err} })
}

// NoteLogin notes that a request has begun a console session. See Notes.Login for the method.
func NoteLogin(r *http.Request, p Principal, method string) {
	note(r.Context(), func(n *Notes) { *n = Notes{Caller: new(p), Login: method} })
}

func noteCaller(ctx context.Context, p Principal) {
	note(ctx, func(n *Notes) { *n = Notes{Caller: new(p)} })
}

func noteRefusal(ctx context.Context, user, reason string) {
	note(ctx, func(n *Notes) { n.Refused, n.User, n.Reason = true, cmp.Or(user, n.User), reason })
}
