package sasl

import (
	"cmp"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

const plain = "PLAIN"

// Enabled returns the mechanisms that a client may choose from. g may be nil.
func Enabled(g *auth.Gate) []string {
	mechanisms := append([]string{plain}, auth.Mechanisms...)
	if g != nil && g.OAuth() != nil {
		return append(mechanisms, oauthBearer)
	}
	return mechanisms
}

// TokenBytesMax bounds what a client may send before it has logged in.
const TokenBytesMax = 64 << 10

// Refusal is why a client is not let in, as it is told.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// Exchange is one login.
type Exchange struct {
	Mechanism string

	gate     *auth.Gate
	info     socket.Info
	scram    *auth.Conversation
	verified verifiedLogin
	who      auth.Principal
	done     bool
	named    string // whom a password was for
	why      error  // it was refused, which the client is not told
}

// Tried gives the name that a client gave, and why it was refused if the client was not told that.
func (e *Exchange) Tried() (user string, why error) {
	if e.scram != nil {
		return e.scram.User(), e.why
	}
	return e.named, e.why
}

// Begin begins a login by one of the Enabled mechanisms.
func Begin(g *auth.Gate, mechanism string, i socket.Info) (*Exchange, error) {
	e := &Exchange{Mechanism: mechanism, gate: g, info: i}
	if mechanism == plain || mechanism == oauthBearer {
		return e, nil
	}
	var err error
	e.scram, err = g.Conversation(mechanism, i)
	return e, err
}

// Step takes a client's token and gives the answer to it. A Refusal is told to the
// client; with any other error it may try again elsewhere.
func (e *Exchange) Step(token []byte) ([]byte, error) {
	switch e.Mechanism {
	case plain:
		return nil, e.password(string(token))
	case oauthBearer:
		return e.bearerStep()
	}
	// Whoever is not there is refused with the last token, in the same words.
	refused := Refusal("Authentication failed during authentication due to invalid credentials " +
		"with SASL mechanism " + e.Mechanism)
	answer, err := e.scram.Step(string(token))
	if err != nil {
		e.why = cmp.Or(e.missingKeys(), err)
		return nil, fmt.Errorf("%w: %w", refused, err)
	}
	if e.scram.Valid() {
		if e.who, err = e.scram.Principal(); err != nil {
			e.why = err
			return nil, fmt.Errorf("%w: %w", refused, err)
		}
		e.done = true
	}
	return []byte(answer), nil
}

// missingKeys returns an error if the user exists, but cannot use the SCRAM mechanism with any password.
func (e *Exchange) missingKeys() error {
	users, name := e.gate.Snapshot(), e.scram.User()
	if _, exists := users.Account(name); !exists || users.Iterations(name, e.Mechanism) > 0 {
		return nil
	}
	return fmt.Errorf("user %q has no keys for %s, for example because only a password hash was imported; "+
		"set the password again, or use PLAIN", name, e.Mechanism)
}

// password takes the one token of PLAIN: whom to act for, a name and a password.
func (e *Exchange) password(token string) error {
	parts := strings.SplitN(token, "\x00", 4)
	switch {
	case len(parts) != 3:
		return Refusal("Invalid SASL/PLAIN response: expected 3 tokens, got " +
			string(rune('0'+len(parts))))
	case parts[1] == "":
		return Refusal("Authentication failed: username not specified")
	case parts[2] == "":
		return Refusal("Authentication failed: password not specified")
	}
	user := parts[1]
	e.named = user
	who, err := e.checkPassword(user, parts[2])
	switch core.KindOf(err) {
	case core.OK:
	case core.Denied:
		e.why = err
		return Refusal("Authentication failed: Invalid username or password")
	default:
		return err
	}
	if parts[0] != "" && parts[0] != user {
		return Refusal("Authentication failed: Client requested an authorization id that is " +
			"different from username")
	}
	e.who, e.done = who, true
	return nil
}

// checkPassword checks a local user's password, or returns what the Verification has got from the backends.
func (e *Exchange) checkPassword(user, password string) (auth.Principal, error) {
	switch v := e.verified; {
	case !e.gate.HasBackends():
		return auth.Principal{User: user, Addr: auth.Addr(e.info)}, e.gate.Login(user, password, e.info)
	case v.err != nil || v.principal.User == user:
		return v.principal, v.err
	}
	return auth.Principal{}, Refusal("Unexpected SASL/PLAIN message")
}

// Principal gives who it was, once the login is over.
func (e *Exchange) Principal() (who auth.Principal, over bool) { return e.who, e.done }

// certificateUser returns the name of a client that has a verified certificate, and otherwise "". Without a mapping,
// the name is the certificate's subject in the form of RFC 2253.
func certificateUser(state *tls.ConnectionState, mapping *Mapping) (string, error) {
	if state == nil || len(state.VerifiedChains) == 0 || len(state.VerifiedChains[0]) == 0 {
		return "", nil
	}
	der := state.VerifiedChains[0][0].RawSubject
	if mapping != nil {
		subject, ok := javaSubject(der)
		if !ok {
			return "", errors.New("certificate has an invalid subject")
		}
		return mapping.Name(subject)
	}
	var names pkix.RDNSequence
	if rest, err := asn1.Unmarshal(der, &names); err != nil || len(rest) > 0 {
		return "", nil
	}
	return names.String(), nil
}
