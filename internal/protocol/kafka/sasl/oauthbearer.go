package sasl

import (
	"context"
	"errors"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

// oauthBearer is the mechanism of RFC 7628. A valid token is answered with no bytes. An invalid one is answered with
// invalidToken and no error code; the client acknowledges that, and only then gets the error.
const oauthBearer = "OAUTHBEARER"

const invalidToken = `{"status":"invalid_token"}`

// bearerBytesMax limits the frame that contains an OAuth token, with its header and extensions.
const bearerBytesMax = oauth.TokenBytesMax + 8<<10

// requestGrace is how long a request that began before its session expired keeps its permissions. Clients treat an
// authorization error as fatal, whereas they reconnect when an expired session is closed.
const requestGrace = time.Minute

// verifiedLogin is the state of an exchange that needs a Verification.
type verifiedLogin struct {
	verifying  bool           // a Verification is running
	principal  auth.Principal // its result
	err        error
	challenged bool // invalidToken was sent
}

// Verification is the part of a login that may wait for the identity provider or an authentication backend.
type Verification struct {
	exchange  *Exchange
	message   string
	principal auth.Principal
	err       error
}

// Verification returns the work to do before the client's message is passed to Token or Authenticate, or nil if there
// is none. Call Run without the connection's lock, and then Finish with it.
func (s *Session) Verification(message []byte) *Verification {
	x := s.exchange
	if x == nil || x.verified.challenged || x.verified.verifying {
		return nil
	}
	if x.Mechanism != oauthBearer && (x.Mechanism != plain || !x.gate.HasBackends()) {
		return nil
	}
	x.verified.verifying = true
	return &Verification{exchange: x, message: string(message)}
}

// Run parses the message and verifies its token or password.
func (v *Verification) Run() {
	if x := v.exchange; x.Mechanism == plain {
		if parts := strings.SplitN(v.message, "\x00", 4); len(parts) == 3 && parts[1] != "" && parts[2] != "" { // Step refuses others
			v.principal, v.err = x.gate.Authenticate(context.Background(), auth.Credentials{User: parts[1], Password: parts[2]}, x.info)
		}
		return
	}
	token, authorizationID, ok := parseBearerMessage(v.message)
	if !ok {
		v.err = Refusal("Invalid OAUTHBEARER client first message")
		return
	}
	v.principal, v.err = v.exchange.gate.LoginToken(context.Background(), token, v.exchange.info)
	if v.err == nil && authorizationID != "" && authorizationID != v.principal.User {
		v.err = Refusal("Authentication failed: Client requested an authorization id that is different from the token's " +
			"principal name (" + v.principal.User + ")")
	}
}

// Finish stores the result in the session. If the token is invalid, it returns the reason. Record it at once, because
// some clients disconnect without completing the exchange.
func (v *Verification) Finish() error {
	v.exchange.verified = verifiedLogin{principal: v.principal, err: v.err}
	if v.exchange.Mechanism == oauthBearer && isInvalidToken(v.err) {
		return v.err
	}
	return nil
}

func isInvalidToken(err error) bool {
	var e *core.Error
	return errors.As(err, &e) && e.Kind == core.Denied
}

// Challenged reports whether the challenge for an invalid token has been sent.
func (s *Session) Challenged() bool { return s.exchange != nil && s.exchange.verified.challenged }

// bearerStep answers a client's message after its Verification.
func (e *Exchange) bearerStep() ([]byte, error) {
	switch b := &e.verified; {
	case b.challenged: // fail whatever the client sent: sarama does not send the specified byte
		return nil, Refusal(invalidToken)
	case isInvalidToken(b.err):
		b.challenged = true
		return []byte(invalidToken), nil
	case b.err != nil:
		return nil, b.err
	case b.principal.Token == nil:
		return nil, Refusal("Unexpected OAUTHBEARER message")
	}
	e.who, e.done = e.verified.principal, true
	e.who.Token = e.who.Token.WithoutScopes() // as in Kafka, only ACLs grant access
	e.who.Token.Expires = e.who.Token.Expires.Add(requestGrace)
	return nil, nil
}

// tokenLifetime returns the session lifetime to announce for a token, and the time after which the session ends. The
// first is shorter by the clock skew, so that clients renew tokens on time. Neither is 0, which means no limit.
func tokenLifetime(t *oauth.Token, now time.Time) (announced, enforced core.Time) {
	enforced = max(core.Time(t.Expires.Sub(now)), core.Millisecond)
	if announced = core.Time(t.NominalExpiry().Sub(now)); announced < core.Second {
		announced = enforced
	}
	return announced, enforced
}

// tokenExpired reports whether the client has logged in with a token that has expired. After a forward step of the
// clock, that happens before the end of the session's lifetime.
func (s *Session) tokenExpired() bool {
	return s.by == oauthBearer && s.Who.Token.Expired(s.gate.TokenTime().Add(requestGrace))
}

var nameUnescaper = strings.NewReplacer("=2C", ",", "=3D", "=")

// parseBearerMessage parses "n,[a=NAME],^Aauth=Bearer TOKEN^A[KEY=VALUE^A...]^A", and ignores the extensions.
func parseBearerMessage(message string) (token, authorizationID string, ok bool) {
	header, rest, _ := strings.Cut(message, "\x01")
	pairs, terminated := strings.CutSuffix(rest, "\x01\x01")
	fields := strings.Split(header, ",")
	if !terminated || len(fields) != 3 || fields[0] != "n" || fields[2] != "" {
		return "", "", false
	}
	authorizationID, named := strings.CutPrefix(fields[1], "a=")
	if !named && authorizationID != "" {
		return "", "", false
	}
	for pair := range strings.SplitSeq(pairs, "\x01") {
		if value, isAuth := strings.CutPrefix(pair, "auth="); isAuth {
			scheme, token, _ := strings.Cut(value, " ")
			return strings.TrimSpace(token), nameUnescaper.Replace(authorizationID), strings.EqualFold(scheme, "Bearer")
		}
	}
	return "", "", false
}
