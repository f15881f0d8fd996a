package auth_test

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/auth/oauth/oauthtest"
)

// observe returns a request whose notes and refusals are recorded, and a function that returns them.
func observe(r *http.Request) (*http.Request, func() (notes auth.Notes, refusals string)) {
	recent := events.NewEvents(nil)
	r, notes := auth.WithNotes(auth.Remembered(r, recent))
	return r, func() (auth.Notes, string) {
		var all []string
		for _, e := range recent.Since(0, "") {
			for range e.Times {
				all = append(all, e.User+": "+e.Text)
			}
		}
		return notes(), strings.Join(all, "; ")
	}
}

func basicAuth(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// callerCase is a request, and either the name of its caller or the error.
type callerCase struct {
	method, header, value string
	caller, err           string
	event                 string // the user that a recorded refusal is about, followed by a colon
}

func (f *fixture) expectCallers(cases []callerCase) {
	t := f.t
	t.Helper()
	for _, c := range cases {
		r, observed := observe(f.request(c.method, c.header, c.value))
		p, err := auth.Caller(r, f.Gate, f.meta)
		notes, refusals := observed()
		what := c.method + " " + c.value
		authtest.Error(t, what, err, c.err)
		if err == nil {
			authtest.Equal(t, what, p.AuditBackend()+":"+p.User+"@"+p.Addr.String(), c.caller+"@10.1.2.3")
			authtest.Equal(t, what+": noted caller", notes.Caller.User, p.User)
		}
		failed := err != nil && err != auth.ErrNoLogin
		authtest.Equal(t, what+": noted failure", [2]bool{notes.Refused, notes.Err != nil}, [2]bool{failed, failed})
		event, _, _ := strings.Cut(refusals, " ")
		authtest.Equal(t, what+": event", event, c.event)
	}
}

func TestCallerIsIdentifiedByTokenPasswordOrSession(t *testing.T) {
	const header, jwtLike, noHeader, noLogin = "Authorization", "eyJh.b.c", "require the header", "username and password are required"
	f, issuer := withSingleSignOn(t, nil)
	f.meta.Store(hashedUser("ann"), fullUser("odd", jwtLike), hashedUser("blocked"))
	token, session, blocked := issuer.Token("app", time.Hour), f.newSession(localLogin("ann")), f.newSession(localLogin("blocked"))
	sso := authtest.Must(f.SealSession(t.Context(), tokenSession(time.Hour)))[0]
	f.block("blocked")
	f.expectCallers([]callerCase{
		{"GET", header, "", "", noLogin, ""},
		{"GET", header, "Digest " + session, "", noLogin, ""},
		{"PUT", header, basicAuth("ann", "secret"), ":ann", "", ""},
		{"PUT", header, basicAuth("ann", "wrong"), "", wrongPassword, "ann:"},
		{"PUT", header, "bearer  " + token, "oauth:app", "", ""},
		{"PUT", header, "Bearer " + jwtLike, "", "denied: token is malformed", ":"},
		{"PUT", header, basicAuth("ignored", token), "oauth:app", "", ""},
		{"PUT", header, basicAuth("odd", jwtLike), ":odd", "", ""},
		{"PUT", header, basicAuth("ann", jwtLike), "", "denied: token is malformed", "ann:"},
		{"PUT", header, "Bearer " + session, ":ann", "", ""},
		{"PUT", header, "Bearer 1." + session, "", sessionEnded, ""},
		{"PUT", header, "Bearer " + blocked, "", sessionEnded, "blocked:"},
		{"GET", header, "Bearer " + sso, "", "not a signed JWT", ":"},
		{"GET", "Cookie", f.cookiesOf(session), ":ann", "", ""},
		{"HEAD", "Cookie", f.cookiesOf(sso), "oauth:app", "", ""},
		{"GET", "Cookie", f.cookiesOf(token), "", sessionEnded, ""},
		{"PUT", "Cookie", f.cookiesOf(session), "", noHeader, ""},
		{"POST", "Cookie", f.cookiesOf(sso), "", noHeader, ""},
	})
	authtest.Must(auth.Caller(f.request("PUT", "Cookie", f.cookiesOf(session), auth.ConsoleHeader, "1"), f.Gate, f.meta))

	wrapped := struct{ *auth.Gate }{f.Gate} // another implementation has only passwords
	authtest.Must(auth.Caller(f.request("GET", header, basicAuth("ann", "secret")), wrapped, f.meta))
	authtest.Error(t, "session without a gate", authtest.ErrorOf(auth.Caller(f.request("GET", header, "Bearer "+session), wrapped, f.meta)), noLogin)

	const disabled = "passwords are disabled"
	issuer.Settings.DisableBasicAuth = true
	f.Gate = authtest.Must(auth.New(f.meta, auth.Options{HashCost: cheapHashCost, OAuth: issuer.Verifier()}))
	f.expectCallers([]callerCase{
		{"GET", header, basicAuth("ann", "secret"), "", disabled, "ann:"},
		{"GET", header, basicAuth("odd", jwtLike), "", "token is malformed", "odd:"},
		{"GET", header, "Bearer " + session, "", disabled, ""},
		{"GET", header, basicAuth("", token), "oauth:app", "", ""},
		{"GET", "Cookie", f.cookiesOf(sso), "oauth:app", "", ""},
	})

	simulate(t, localAndLDAP, func(_ *testing.T, f *fixture) {
		f.expectCallers([]callerCase{
			{"GET", header, basicAuth("bob", authtest.DirectoryPassword), "ldap:bob", "", ""},
			{"GET", header, basicAuth("bob", token), "", wrongPassword, "bob:"},
			{"GET", header, "Bearer " + token, "", "--oauth-issuer is not set", ":"},
		})
	})
	f = newFixture(t, "", auth.Options{})
	f.SetFirstUserPending(true)
	f.expectCallers([]callerCase{{"GET", header, basicAuth("guest", "guest"), "", "unavailable", ""}})
}

func TestRefusedLoginIsRepeatedWithNewerMetadata(t *testing.T) {
	for _, c := range []struct {
		chain   string
		session bool
	}{{"", false}, {localAndLDAP, false}, {"", true}} {
		simulate(t, c.chain, func(t *testing.T, f *fixture) {
			bob, credentials := hashedUser("bob"), basicAuth("bob", authtest.Password)
			if f.meta.Store(bob); c.session {
				credentials = "Bearer " + f.newSession(localLogin("bob"))
			}
			expect := func(when string, want core.Kind, syncs int) {
				t.Helper()
				f.meta.Syncs = 0
				_, err := auth.Caller(f.request("GET", "Authorization", credentials), f.Gate, f.meta)
				authtest.Equal(t, when, core.KindOf(err), want)
				authtest.Equal(t, when+": requests for the metadata", f.meta.Syncs, syncs)
			}
			expect("known user", core.OK, 0)
			f.meta.Store(auth.RemoveUser("bob"))
			if hashes := f.countHashes(func() { expect("unknown user", core.Denied, 1) }); hashes > 1 {
				t.Errorf("the password was hashed %d times", hashes)
			}
			f.meta.BeforeSync = func() { f.meta.Store(bob) }
			expect("new user", core.OK, 1)
			f.meta.Store(auth.RemoveUser("bob"))
			f.meta.SyncErr = authtest.ErrNoResponse
			authtest.Equal(t, "wait", elapsed(func() { expect("no response", core.Denied, 1) }), time.Second)
			credentials = ""
			expect("no login", core.Denied, 0)
		})
	}
}

func TestTokenThatCannotBeVerifiedYetIsNotDenied(t *testing.T) {
	f, issuer := withSingleSignOn(t, func(i *oauthtest.Issuer) { i.Settings.Issuer, i.Settings.SigningKeys = "https://idp.invalid", nil })
	impatient, cancel := context.WithCancel(t.Context()) // the verifier does not run, so it sends no request
	cancel()
	authtest.Equal(t, "kind", core.KindOf(authtest.ErrorOf(f.LoginToken(impatient, issuer.Sign(nil), far))), core.Unavailable)
}

func TestNotesDescribeTheLastOutcome(t *testing.T) {
	r, observed := observe(newFixture(t, "", auth.Options{}).request("GET"))
	expect := func(want auth.Notes) {
		t.Helper()
		notes, _ := observed()
		authtest.Equal(t, "notes", notes, want)
	}
	err := errors.New("failure")
	auth.NoteFailedLogin(r, "ann", err)
	expect(auth.Notes{Refused: true, User: "ann", Reason: "failure", Err: err})
	auth.Refused(r, "", "reason")
	expect(auth.Notes{Refused: true, User: "ann", Reason: "reason", Err: err})
	auth.NoteLogin(r, local("bob"), "sso")
	expect(auth.Notes{Caller: new(local("bob")), Login: "sso"})

	r.RemoteAddr = "pipe"
	authtest.Equal(t, "a request without an address", auth.InfoOf(r).Remote.String(), ":0")
}

// deadlines is a response that records its deadlines.
type deadlines struct {
	http.ResponseWriter
	read, write time.Time
}

func (d *deadlines) SetReadDeadline(at time.Time) error {
	d.read = at
	return nil
}

func (d *deadlines) SetWriteDeadline(at time.Time) error {
	d.write = at
	return nil
}

func TestBlockAbortsOnlyTheOpenRequestsOfItsUser(t *testing.T) {
	simulate(t, localAndLDAP, func(t *testing.T, f *fixture) {
		var open auth.OpenRequests
		begin := func(password string, finishFirst bool) (context.Context, *deadlines, func()) {
			w := &deadlines{}
			r, finish := open.Track(w, f.request("GET", "Authorization", basicAuth("ann", password)))
			if finishFirst {
				finish()
			}
			authtest.Must(auth.Caller(r, f.Gate, f.meta))
			return r.Context(), w, finish
		}
		aborted, abortedResponse, _ := begin(authtest.Password, false)
		other, otherResponse, _ := begin(authtest.DirectoryPassword, false)
		_, lateResponse, _ := begin(authtest.Password, true)
		finished, finishedResponse, finish := begin(authtest.Password, false)
		finish()

		f.block("internal:ann")
		blocked := time.Now()
		for range 2 {
			open.AbortBlocked(f.Snapshot())
			time.Sleep(time.Minute)
		}
		authtest.Equal(t, "contexts", []error{aborted.Err(), finished.Err(), other.Err()}, []error{context.Canceled, context.Canceled, nil})
		authtest.Equal(t, "deadlines", []deadlines{*abortedResponse, *otherResponse, *lateResponse, *finishedResponse},
			[]deadlines{{read: blocked, write: blocked.Add(time.Second)}, {}, {}, {}})
	})
}
