package events

import (
	"errors"

	"trine/internal/core"
)

// LoginRequired begins the reason for which a client without credentials is refused.
const LoginRequired = "authentication required: "

// Refusal is what a client was refused.
type Refusal struct {
	User  string // as far as it is known
	Asked string // login, or a request's name
	Text  string // why

	Remedy *Remedy // set if a permission was missing
}

// Why returns the detail of a core.Error without its operation and object, or the whole text of any other error.
func Why(err error) string {
	if e := (*core.Error)(nil); errors.As(err, &e) && e.Detail != "" {
		return e.Detail
	}
	return err.Error()
}

// privateReason is a failed login about which operators may know more than the client.
type privateReason struct {
	error
	user, reason string
}

func (p privateReason) Unwrap() error { return p.error }

// WithPrivateReason returns an error that has the text of err, and a reason that only LoginFailure reveals.
func WithPrivateReason(err error, user, reason string) error { return privateReason{err, user, reason} }

// LoginFailure returns the user and the reason of a failed login, for events and the audit log. Never send them to the
// client. tried is the name that the client has sent, if any.
func LoginFailure(tried string, err error) (user, reason string) {
	if p := (privateReason{}); errors.As(err, &p) {
		return p.user, p.reason
	}
	return tried, Why(err)
}
