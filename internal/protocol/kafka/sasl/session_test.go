package sasl

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/auth/oauth"
	"trine/internal/service/auth/oauth/oauthtest"
)

var (
	local  = socket.Info{Remote: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	remote = socket.Info{Remote: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}}
)

const (
	annPlain      = "\x00ann\x00" + authtest.Password
	loginRequired = "authentication required: the client address is not in --anonymous-from"
	loginRunning  = "request is not allowed during SASL authentication"
	expired       = "SASL session expired; the client must reauthenticate"
)

// openGate returns a gate with the users ann and bob.
func openGate(t *testing.T, o auth.Options) (*auth.Gate, *authtest.Metadata) {
	o.NoGuest = true
	g, meta := authtest.Open(t, o)
	meta.Store(authtest.User(auth.Account{Name: "ann"}), authtest.User(auth.Account{Name: "bob"}))
	return g, meta
}

// client drives a session as a connection does.
type client struct {
	*Session
	t       *testing.T
	now     core.Time
	invalid error // the last result of Verification.Finish
}

func connect(t *testing.T, g *auth.Gate, lifetime core.Time) *client {
	return &client{Session: NewSession(g, remote, lifetime, nil), t: t, now: 10 * core.Second}
}

func (c *client) handshake(mechanism string) int16 {
	return authtest.Must(c.Handshake(c.now, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism})).(*kmsg.SASLHandshakeResponse).ErrorCode
}

// send passes a message to the session. It checks that the client gets the reason of a Refusal, and of no other error.
func (c *client) send(message string) (*kmsg.SASLAuthenticateResponse, error) {
	c.t.Helper()
	if v := c.Verification([]byte(message)); v != nil {
		authtest.Equal(c.t, "a second verification", c.Verification(nil), nil)
		v.Run()
		c.invalid = v.Finish()
	}
	response, err := c.Authenticate(c.now, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(message)})
	r, _ := response.(*kmsg.SASLAuthenticateResponse)
	if refusal, refused := errors.AsType[Refusal](err); refused {
		authtest.Equal(c.t, "refusal", fmt.Sprint(r.ErrorCode, *r.ErrorMessage), fmt.Sprint(errcode.SaslAuthenticationFailed, string(refusal)))
	} else {
		authtest.Equal(c.t, "has a response", r != nil, err == nil)
	}
	return r, err
}

func (c *client) logIn(mechanism, message string) (*kmsg.SASLAuthenticateResponse, error) {
	c.t.Helper()
	authtest.Equal(c.t, "handshake", c.handshake(mechanism), 0)
	return c.send(message)
}

// expectUser checks who is logged in. An empty name means that the login has not succeeded.
func (c *client) expectUser(what, name string) {
	c.t.Helper()
	authtest.Equal(c.t, what, c.Who.QualifiedName()+"@"+c.Who.Addr.String(), name+"@10.0.0.1")
	authtest.Equal(c.t, what+": admitted", c.Admitted(), name != "")
	authtest.Equal(c.t, what+": next request", c.Untimely(kmsg.Produce, c.now), map[bool]string{true: loginRunning}[name == ""])
}

func TestPlainAdmitsOnlyTheRightPassword(t *testing.T) {
	directory := &authtest.Directory{}
	plainGate, _ := openGate(t, auth.Options{})
	chainGate, _ := openGate(t, auth.Options{Chain: directory.Chain()})
	for _, g := range []*auth.Gate{plainGate, chainGate} {
		for _, c := range []struct{ message, user, tried, err string }{
			{annPlain, "ann", "", ""},
			{"ann" + annPlain, "ann", "", ""},
			{"bob" + annPlain, "", "ann", "authorization id that is different"},
			{"\x00ann\x00wrong", "", "ann denied", "Invalid username or password"},
			{"\x00\x00secret", "", "", "username not specified"},
			{"\x00ann\x00", "", "", "password not specified"},
			{"\x00ann", "", "", "expected 3 tokens, got 2"},
			{"\x00ann\x00x\x00y\x00z", "", "", "expected 3 tokens, got 4"},
		} {
			client := connect(t, g, 0)
			authtest.Error(t, c.message, authtest.ErrorOf(client.logIn(plain, c.message)), c.err)
			client.expectUser(c.message, c.user)
			tried, why := client.Tried()
			if why != nil {
				tried += " " + core.KindOf(why).String()
			}
			authtest.Equal(t, "tried", tried, c.tried)
			authtest.Equal(t, "invalid token", client.invalid, nil)
			authtest.Equal(t, "asks the directory", directory.Calls() != "", g == chainGate && why != nil)
		}
	}

	const carl = "\x00carl\x00" + authtest.DirectoryPassword
	client := connect(t, chainGate, 0)
	authtest.Must(client.logIn(plain, carl))
	client.expectUser("directory user", "ldap:carl")

	client = connect(t, chainGate, 0)
	client.handshake(plain)
	v := client.Verification([]byte(carl))
	v.Run()
	authtest.Error(t, "verification", v.Finish(), "")
	authtest.Error(t, "another message than the verified one", authtest.ErrorOf(client.Token(0, []byte(annPlain))), "Unexpected SASL/PLAIN message")

	directory.Set(authtest.Behavior{Err: errors.New("down")})
	authtest.Equal(t, "outage", core.KindOf(authtest.ErrorOf(connect(t, chainGate, 0).logIn(plain, carl))), core.Unavailable)

	client = connect(t, plainGate, 0)
	client.handshake(plain)
	authtest.Equal(t, "verification of a local password", client.Verification(nil), nil)
}

func TestSCRAMAdmitsOnlyTheRightPassword(t *testing.T) {
	g, meta := openGate(t, auth.Options{Chain: new(authtest.Directory).Chain()})
	meta.Store(authtest.Must(auth.PutUser(auth.Account{Name: "ann"}, "secret", auth.MinHashCost, rand.Reader)))
	for _, c := range []struct{ password, actsFor, why string }{{"secret", "", ""}, {"wrong", "", "invalid username or password"},
		{"secret", "bob", "does not match the username"}} {
		client, conversation := connect(t, g, 5*core.Second), authtest.Must(scram.SHA256.NewClient("ann", c.password, c.actsFor)).NewConversation()
		client.handshake(auth.Mechanisms[0])
		authtest.Equal(t, "verification", client.Verification(nil), nil)
		challenge := authtest.Must(client.send(authtest.Must(conversation.Step(""))))
		client.expectUser("after the first message", "")
		response, err := client.send(authtest.Must(conversation.Step(string(challenge.SASLAuthBytes))))
		tried, why := client.Tried()
		if authtest.Error(t, "reason", why, c.why); c.why != "" {
			authtest.Equal(t, "error", errors.As(err, new(Refusal)) && tried == "ann", true)
			client.expectUser(c.why, "")
			continue
		}
		authtest.Must(conversation.Step(string(response.SASLAuthBytes)))
		client.expectUser("after the second message", "ann")
		authtest.Equal(t, "lifetimes", [2]int64{challenge.SessionLifetimeMillis, response.SessionLifetimeMillis}, [2]int64{0, 5000})
	}
}

func TestMissingSCRAMKeysAreReportedOnlyToTheOperator(t *testing.T) {
	g, meta := openGate(t, auth.Options{})
	meta.Store(authtest.Must(auth.PutHashed(auth.Account{Name: "imported"})))
	var refusals []string
	for user, want := range map[string]string{"imported": "has no keys for SCRAM-SHA-256", "unknown": "invalid username or password"} {
		client, conversation := connect(t, g, 0), authtest.Must(scram.SHA256.NewClient(user, "secret", "")).NewConversation()
		challenge := authtest.Must(client.logIn(auth.Mechanisms[0], authtest.Must(conversation.Step(""))))
		response, _ := client.send(authtest.Must(conversation.Step(string(challenge.SASLAuthBytes))))
		_, why := client.Tried()
		authtest.Error(t, "reason", why, want)
		refusals = append(refusals, *response.ErrorMessage)
	}
	authtest.Equal(t, "text for the client", refusals[0], refusals[1])
}

func bearerMessage(header, token string) string {
	return header + "\x01auth=Bearer " + token + "\x01\x01"
}

func TestBearerTokenIsVerifiedBeforeItIsAccepted(t *testing.T) {
	issuer := oauthtest.New(t)
	g, _ := openGate(t, auth.Options{OAuth: issuer.Verifier()})
	token, malformed := issuer.Token("a,b", time.Hour, "tag:administrator"), "Invalid OAUTHBEARER client first message"
	for message, want := range map[string]string{
		bearerMessage("n,,", token):                               "",
		bearerMessage("n,a=a=2Cb,", token):                        "",
		"n,,\x01x=1\x01auth=bearer  " + token + "\x01y=2\x01\x01": "",
		bearerMessage("n,a=ann,", token):                          "authorization id that is different",
		bearerMessage("y,,", token):                               malformed,
		bearerMessage("n,", token):                                malformed,
		bearerMessage("n,,x", token):                              malformed,
		bearerMessage("n,ann,", token):                            malformed,
		"n,,\x01auth=Bearer " + token:                             malformed,
		"n,,\x01auth=Basic " + token + "\x01\x01":                 malformed,
		"n,,\x01x=1\x01\x01":                                      malformed,
	} {
		c := connect(t, g, 0)
		authtest.Error(t, message, authtest.ErrorOf(c.logIn(oauthBearer, message)), want)
		c.expectUser(message, map[bool]string{true: "a,b"}[want == ""])
		authtest.Equal(t, "administrator by a scope", g.Snapshot().IsAdministrator(c.Who), false)
		authtest.Equal(t, "challenged", c.Challenged() || c.invalid != nil, false)
	}

	c := connect(t, g, 0)
	challenge := authtest.Must(c.logIn(oauthBearer, bearerMessage("n,a=app,", issuer.Token("app", -time.Hour))))
	authtest.Error(t, "reason", c.invalid, "token expired")
	authtest.Equal(t, "challenge", fmt.Sprint(string(challenge.SASLAuthBytes), c.Challenged()), `{"status":"invalid_token"}true`)
	authtest.Error(t, "a valid token after the challenge", authtest.ErrorOf(c.send(bearerMessage("n,,", token))), "invalid_token")
	c.expectUser("after the challenge", "")

	c = connect(t, g, 0)
	c.handshake(oauthBearer)
	authtest.Error(t, "without a verification", authtest.ErrorOf(c.Token(0, []byte(bearerMessage("n,,", token)))), "Unexpected OAUTHBEARER message")

	g, _ = authtest.Open(t, auth.Options{OAuth: issuer.Verifier()})
	g.SetFirstUserPending(true)
	authtest.Error(t, "before the node is ready", authtest.ErrorOf(connect(t, g, 0).logIn(oauthBearer, bearerMessage("n,,", token))), "unavailable")
	authtest.Error(t, "SCRAM", authtest.ErrorOf(connect(t, g, 0).Handshake(0, &kmsg.SASLHandshakeRequest{Mechanism: auth.Mechanisms[0]})), "unavailable")
}

func TestSessionEndsWithItsTokenOrItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issuer := oauthtest.New(t)
		issuer.Settings.ClockSkew = "30s"
		g, _ := openGate(t, auth.Options{OAuth: issuer.Verifier()})
		const ms, s = core.Millisecond, core.Second
		for _, c := range []struct{ token, limit, announced, enforced core.Time }{ // without a token, it uses a password
			{0, 5 * s, 5 * s, 5 * s}, {100 * s, 0, 100 * s, 130 * s}, {100 * s, 110 * s, 100 * s, 110 * s}, {100 * s, 5 * s, 5 * s, 5 * s},
			{s, 0, s, 31 * s}, {500 * ms, 0, 30500 * ms, 30500 * ms},
		} {
			client, mechanism, message := connect(t, g, c.limit), plain, annPlain
			if c.token != 0 {
				mechanism, message = oauthBearer, bearerMessage("n,,", issuer.Token("app", time.Duration(c.token)))
			}
			authtest.Equal(t, "announced", authtest.Must(client.logIn(mechanism, message)).SessionLifetimeMillis, int64(c.announced/ms))
			end := client.now + c.enforced
			authtest.Equal(t, fmt.Sprint(c), []string{client.Untimely(kmsg.Produce, end-1), client.Untimely(kmsg.Produce, end), client.Untimely(kmsg.SASLHandshake, end)},
				[]string{"", expired, ""})
			if c.token != 0 {
				authtest.Equal(t, "time for running requests", time.Until(client.Who.Token.Expires), time.Duration(c.token)+90*time.Second)
			}
		}
	})
}

func TestSessionEndsWhenTheClockStepsPastItsToken(t *testing.T) {
	issuer, now := oauthtest.New(t), time.Now()
	g, _ := openGate(t, auth.Options{OAuth: issuer.Verifier(), Clock: func() core.Now { return core.Now{Wall: core.Stamp(now.UnixMilli())} }})
	c := connect(t, g, 0)
	authtest.Must(c.logIn(oauthBearer, bearerMessage("n,,", issuer.Token("app", time.Hour))))
	now = c.Who.Token.Expires.Add(-requestGrace - time.Second)
	authtest.Equal(t, "before the expiry", c.Untimely(kmsg.Produce, c.now), "")
	now = now.Add(time.Second)
	authtest.Equal(t, "after the expiry", c.Untimely(kmsg.Produce, c.now), expired)
	authtest.Equal(t, "reauthentication", c.Untimely(kmsg.SASLHandshake, c.now), "")
}

func TestReauthenticationKeepsTheUserAndTheMechanism(t *testing.T) {
	issuer := oauthtest.New(t)
	g, _ := openGate(t, auth.Options{OAuth: issuer.Verifier()})
	token := bearerMessage("n,,", issuer.Token("ann", time.Hour))
	for _, c := range []struct {
		limit, after       core.Time
		mechanism, message string
		err                string
	}{
		{0, 100 * core.Second, plain, annPlain, "refused"},
		{5 * core.Second, core.Second - 1, plain, annPlain, "refused"},
		{5 * core.Second, core.Second, plain, annPlain, ""},
		{5 * core.Second, core.Second, plain, "\x00bob\x00" + authtest.Password, "Cannot change principals"},
		{5 * core.Second, core.Second, oauthBearer, token, "cannot change SASL mechanism"},
	} {
		client := connect(t, g, c.limit)
		authtest.Must(client.logIn(plain, annPlain))
		authtest.Equal(t, "message after the login", authtest.Must(client.send(annPlain)).ErrorCode, errcode.IllegalSaslState)
		if client.now += c.after; c.err == "refused" {
			authtest.Equal(t, "handshake", client.handshake(c.mechanism), errcode.IllegalSaslState)
			client.expectUser("after the refusal", "ann")
			continue
		}
		authtest.Error(t, fmt.Sprint(c), authtest.ErrorOf(client.logIn(c.mechanism, c.message)), c.err)
		authtest.Equal(t, "user", client.Who.User, "ann")
	}
	client := connect(t, g, 0)
	for range 2 {
		authtest.Error(t, "a token at once", authtest.ErrorOf(client.logIn(oauthBearer, token)), "")
	}
}

func TestRequestsAndSizesDependOnTheStateOfTheLogin(t *testing.T) {
	const large, bearer = 1 << 20, oauth.TokenBytesMax + 8<<10
	plainGate, _ := openGate(t, auth.Options{})
	g, _ := openGate(t, auth.Options{OAuth: oauthtest.New(t).Verifier()})
	begin := func(version int16, mechanism string) *Session {
		s := NewSession(g, local, 0, nil)
		authtest.Must(s.Handshake(0, &kmsg.SASLHandshakeRequest{Version: version, Mechanism: mechanism}))
		return s
	}
	entered := func(user string) *Session {
		s := NewSession(g, remote, 0, nil)
		s.Enter(auth.Principal{User: user})
		return s
	}
	authtest.Error(t, "block", g.Block(t.Context(), "bob", auth.Principal{}), "")
	const blocked = string(auth.IsBlocked)
	for i, c := range []struct {
		*Session
		least                           int32
		most                            int
		produce, handshake, credentials string
	}{
		{NewSession(nil, remote, 0, nil), 8, large, "", "", ""},
		{NewSession(g, local, 0, nil), 8, large, "", "", ""},
		{NewSession(g, remote, 0, nil), 8, TokenBytesMax, loginRequired, "", ""},
		{entered("ann"), 8, large, "", "", ""},
		{entered("bob"), 8, large, blocked, blocked, blocked},
		{begin(0, plain), 1, TokenBytesMax, loginRunning, loginRunning, ""},
		{begin(1, plain), 8, TokenBytesMax, loginRunning, loginRunning, ""},
		{begin(1, oauthBearer), 8, bearer, loginRunning, loginRunning, ""},
	} {
		least, most := c.Sizes(8, large)
		authtest.Equal(t, fmt.Sprint("case ", i), []any{least, most, c.Untimely(kmsg.Produce, 0), c.Untimely(kmsg.SASLHandshake, 0), c.Untimely(kmsg.ApiVersions, 0),
			c.Untimely(kmsg.SASLAuthenticate, 0)}, []any{c.least, c.most, c.produce, c.handshake, c.handshake, c.credentials})
	}

	authtest.Equal(t, "handshake without a gate", connect(t, nil, 0).handshake(plain), errcode.IllegalSaslState)
	response, err := connect(t, plainGate, 0).Handshake(0, &kmsg.SASLHandshakeRequest{Mechanism: oauthBearer})
	authtest.Error(t, "disabled mechanism", err, "Unsupported SASL mechanism")
	authtest.Equal(t, "response", response, kmsg.Response(&kmsg.SASLHandshakeResponse{ErrorCode: errcode.UnsupportedSaslMechanism, SupportedMechanisms: Enabled(nil)}))
}

func TestOnlyAVerifiedCertificateWithASubjectLogsIn(t *testing.T) {
	g, _ := openGate(t, auth.Options{})
	subject := authtest.Must(asn1.Marshal(pkix.Name{CommonName: "app", Organization: []string{"shop"}}.ToRDNSequence()))
	verified := func(subject []byte) *tls.ConnectionState {
		return &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{RawSubject: subject}}}}
	}
	for i, c := range []struct {
		gate  *auth.Gate
		state *tls.ConnectionState
		user  string
	}{
		{g, verified(subject), "CN=app,O=shop"}, {nil, verified(subject), ""},
		{g, &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{RawSubject: subject}}}, ""},
		{g, &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{}}}, ""},
		{g, verified(subject[:len(subject)-1]), ""}, {g, verified(append(subject, 0)), ""}, {g, verified([]byte{0x30, 0}), ""},
	} {
		s := NewSession(c.gate, socket.Info{Remote: remote.Remote, TLS: c.state}, 0, nil)
		authtest.Equal(t, fmt.Sprint("case ", i), s.Who, auth.Principal{User: c.user, Addr: auth.Addr(remote), Shown: c.user != ""})
		authtest.Equal(t, "admitted", s.Admitted(), c.user != "" || c.gate == nil)
	}
}

func TestSessionDoesNotPassToANewUserWithTheSameName(t *testing.T) {
	g, meta := openGate(t, auth.Options{})
	c := connect(t, g, 0)
	authtest.Must(c.logIn(plain, annPlain))
	meta.Store(authtest.User(auth.Account{Name: "ann"}))
	authtest.Equal(t, "after a password change", c.Untimely(kmsg.Produce, c.now), "")
	meta.Store(auth.RemoveUser("ann"))
	meta.Store(authtest.User(auth.Account{Name: "ann"}))
	authtest.Equal(t, "refused after a deletion", c.Untimely(kmsg.Produce, c.now) != "", true)
}
