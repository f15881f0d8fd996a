package acl

import (
	"bytes"
	"context"
	"crypto/tls"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

// Gate says who may do what.
type Gate interface {
	// Login checks a name and a password.
	Login(user, password string, i socket.Info) error
	// Admit lets in a user whom something else than a password has shown.
	Admit(user string, i socket.Info) error
	// HasBackends reports whether passwords must be checked with Authenticate instead of Login.
	HasBackends() bool
	// Authenticate checks a password with all backends. It may block.
	Authenticate(ctx context.Context, c auth.Credentials, i socket.Info) (auth.Principal, error)
	// LoginToken verifies an OAuth token. It may block.
	LoginToken(ctx context.Context, token string, i socket.Info) (auth.Principal, error)
	// OAuth returns the verifier of tokens, or nil if they are not accepted.
	OAuth() *oauth.Verifier
	// MayEnter reports whether a principal may use a virtual host.
	MayEnter(p auth.Principal, vhost string) bool
	// Check refuses what a user may not do, with core.Denied.
	Check(p auth.Principal, needs ...auth.Need) error
	// TopicOf returns the routing keys that a principal may use with a topic exchange, or nil for all.
	TopicOf(p auth.Principal, vhost, exchange string) *auth.Topic
	// OnUser asks to be told of each user that is made, changed or removed.
	OnUser(fn func(user string, there bool))
	// OnChange asks to be told when what Check says may have changed.
	OnChange(fn func())
	// Blocked reports whether a user is blocked. backend is the result of auth.Principal.AuditBackend.
	Blocked(backend, user string) bool
	// Account gives what is known of a user.
	Account(name string) (auth.Account, bool)
	// RefTo returns the reference to the user who currently has a name.
	RefTo(name string) auth.Ref
	// Resolve returns a user, or false if that user was deleted.
	Resolve(r auth.Ref) (auth.Account, bool)
	// AccountOf returns a principal's tags and limits.
	AccountOf(p auth.Principal) (auth.Account, bool)
	// Revision changes with anything that Check rests on.
	Revision() uint64
}

// Guest lets guest in, from this machine.
type Guest struct{}

type refusal string

func (r refusal) Error() string { return string(r) }

func (Guest) Login(user, password string, i socket.Info) error {
	if user != "guest" || password != "guest" {
		return refusal("invalid credentials")
	}
	if !i.Loopback() {
		return refusal("user 'guest' can only connect via localhost")
	}
	return nil
}

func (Guest) Admit(user string, i socket.Info) error { return Guest{}.Login(user, "guest", i) }

func (Guest) LoginToken(context.Context, string, socket.Info) (auth.Principal, error) {
	return auth.Principal{}, refusal("invalid credentials")
}

func (Guest) HasBackends() bool { return false }

func (Guest) Authenticate(_ context.Context, c auth.Credentials, i socket.Info) (auth.Principal, error) {
	return auth.Principal{User: c.User, Addr: auth.Addr(i)}, Guest{}.Login(c.User, c.Password, i)
}

func (Guest) OAuth() *oauth.Verifier { return nil }

func (Guest) MayEnter(auth.Principal, string) bool { return true }

func (Guest) TopicOf(auth.Principal, string, string) *auth.Topic { return nil }

func (Guest) OnUser(func(string, bool)) {}

func (Guest) OnChange(func()) {}

func (Guest) Account(name string) (auth.Account, bool) {
	return auth.Account{Name: "guest", Super: true, Tags: []string{"administrator"}}, name == "guest"
}

func (Guest) RefTo(name string) auth.Ref { return auth.Ref{Name: name} }

func (Guest) Resolve(r auth.Ref) (auth.Account, bool) { return Guest{}.Account(r.Name) }

func (Guest) AccountOf(p auth.Principal) (auth.Account, bool) { return Guest{}.Account(p.User) }

func (Guest) Check(auth.Principal, ...auth.Need) error { return nil }

func (Guest) Blocked(string, string) bool { return false }

func (Guest) Revision() uint64 { return 0 }

// anonymous is the mechanism of who says no name: he is guest, with guest's first password.
const anonymous = "ANONYMOUS"

// Mechanisms are the SASL mechanisms that a client is offered: EXTERNAL where it has
// shown a certificate, unless from is NoName.
func Mechanisms(s *tls.ConnectionState, from From) string {
	// Qpid Proton finds PLAIN only if it precedes AMQPLAIN. Otherwise it ignores its password and chooses ANONYMOUS.
	offered := "PLAIN AMQPLAIN " + anonymous
	if certificate(s) != nil && from != NoName {
		offered += " " + external
	}
	return offered
}

// Login finds out by a mechanism who a client is. Its error is a reply where the client
// has said something that cannot be; else the login is refused.
func Login(g Gate, mechanism string, response []byte, i socket.Info, from From) (user string, err error) {
	cert := certificate(i.TLS)
	switch {
	case mechanism == "PLAIN" || mechanism == "AMQPLAIN":
		user, password, ok := credentials(mechanism, response)
		if !ok {
			return "", wire.Errorf(wire.SyntaxError, "malformed SASL %s response", mechanism)
		}
		return user, g.Login(user, password, i)
	case mechanism == anonymous:
		return "guest", g.Login("guest", "guest", i)
	case mechanism == external && cert != nil:
		user = from.nameIn(cert)
		return user, g.Admit(user, i)
	}
	return "", wire.Errorf(wire.CommandInvalid, "unknown authentication mechanism '%s'", mechanism)
}

// Named gives whom a mechanism's response names; "": nobody, or it is malformed.
func Named(mechanism string, response []byte) string {
	user, _, _ := credentials(mechanism, response)
	return user
}

// Credentials returns what a client logs in with, and reports whether the mechanism and its response are valid. The
// name for EXTERNAL comes only from the verified certificate, never from the response.
func Credentials(mechanism string, response []byte, s *tls.ConnectionState, from From) (auth.Credentials, bool) {
	switch cert := certificate(s); {
	case mechanism == anonymous:
		return auth.Credentials{User: "guest", Password: "guest"}, true
	case mechanism == external && cert != nil:
		return auth.Credentials{User: from.nameIn(cert), Certificate: true}, true
	}
	user, password, ok := credentials(mechanism, response)
	return auth.Credentials{User: user, Password: password}, ok
}

// Token returns the password in a mechanism's response, and reports whether it looks like an OAuth token.
func Token(mechanism string, response []byte) (token string, ok bool) {
	_, password, ok := credentials(mechanism, response)
	return password, ok && oauth.IsJWT(password)
}

// credentials reads a mechanism's response. ok is false where it is malformed.
func credentials(mechanism string, response []byte) (user, password string, ok bool) {
	switch mechanism {
	case "PLAIN":
		parts := bytes.Split(response, []byte{0})
		if len(parts) != 3 {
			return "", "", false
		}
		return string(parts[1]), string(parts[2]), true
	case "AMQPLAIN":
		t := wire.Table(response)
		if t.Check() != nil {
			return "", "", false
		}
		u, _ := t.Get("LOGIN")
		p, _ := t.Get("PASSWORD")
		name, ok1 := u.Text()
		word, ok2 := p.Text()
		return string(name), string(word), ok1 && ok2
	}
	return "", "", false
}
