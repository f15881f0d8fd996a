package auth_test

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"sort"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/auth/oauth/oauthtest"
)

// incompressible returns a text that is always the same for a length.
func incompressible(length int) string {
	data := make([]byte, length)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it cannot fail
	return base64.RawURLEncoding.EncodeToString(data)[:length]
}

func TestAlteredSessionIsRefused(t *testing.T) {
	simulate(t, localAndLDAP, func(t *testing.T, f *fixture) {
		f.meta.Store(authtest.Must(auth.PutHashed(auth.Account{Name: "bob", Hash: f.Snapshot().Accounts()[0].Hash}))) // the same as ann's
		session, external := f.newSession(localLogin("ann")), f.newSession(directoryLogin("carl"))
		parts := strings.Split(session, ".")
		for _, altered := range []string{"none", "1" + session, strings.Replace(session, "."+parts[1]+".", ".Ym9i.", 1),
			strings.Replace(session, "."+parts[1]+".", ".ZXZl.", 1), strings.Replace(session, "."+parts[2], "", 1),
			parts[0] + "." + parts[1] + ".", session + "!", "x" + session, external + "AAAA", external[:len(external)-4], "0."} {
			authtest.Error(t, altered, authtest.ErrorOf(auth.Caller(f.request("GET", "Cookie", auth.SessionCookie+"="+altered), f.Gate, f.meta)), sessionEnded)
		}
		authtest.Error(t, "session of an unknown user", authtest.ErrorOf(f.NewSession(t.Context(), "eve", time.Now())), "user not found")
	})
}

func TestSessionOfTheDefaultUserIsValidOnEveryNode(t *testing.T) {
	f := newFixture(t, "", auth.Options{LoopbackUsers: []string{}})
	session := authtest.Must(f.NewSession(t.Context(), "guest", time.Now()))
	for want, o := range map[string]auth.Options{"": {LoopbackUsers: []string{}}, "localhost only": {}} {
		o.HashCost = cheapHashCost
		f.Gate = authtest.Must(auth.New(f.meta, o))
		authtest.Error(t, "another node", authtest.ErrorOf(f.resume(session)), want)
	}
}

func TestSessionNeedsTheSecretOfTheCluster(t *testing.T) {
	for _, c := range []auth.Credentials{localLogin("ann"), directoryLogin("bob")} {
		simulate(t, localAndLDAP, func(t *testing.T, f *fixture) {
			f.meta.PutErr = errNoLeader
			_, _, err := f.NewSessionFor(t.Context(), authtest.Must(f.authenticate(c)), time.Now())
			authtest.Error(t, "if the secret cannot be stored", err, "no leader")

			f.meta.Store(core.Change{Key: nodeSecretKey, Value: []byte{}}) // the key that a missing secret would result in
			session := f.newSession(c)
			f.meta.Store(core.Change{Key: nodeSecretKey})
			authtest.Error(t, "without a secret", authtest.ErrorOf(f.resume(session)), sessionEnded)
			f.meta.SyncErr = errNoLeader
			authtest.Error(t, "without current metadata", authtest.ErrorOf(f.resume(session)), "no leader")
		})
	}
}

func TestSessionHasThePrincipalOfItsLoginUntilItEnds(t *testing.T) {
	describe := func(f *fixture, p auth.Principal) string {
		account, _ := f.AccountOf(p)
		return fmt.Sprintf("%s checked by %q: %v %t", p.QualifiedName(), p.CheckedBy, account.Tags, p.Authn != nil)
	}
	for _, c := range []struct {
		chain string
		auth.Credentials
		principal, lookups string
	}{
		{"", localLogin("ann"), `ann checked by "": [local] false`, ""},
		{localAndLDAP, directoryLogin("Ann"), `ldap:ann checked by "ldap": [directory] false`, "lookup Ann"},
		{onlyHTTP, directoryLogin("Ann"), `http:Ann checked by "http": [service] false`, ""},
		{splitChain("ldap", "internal") + " backends.0=internal", directoryLogin("ann"), `ann checked by "ldap": [directory local] true`, "lookup ann"},
		{splitChain("internal", "ldap"), localLogin("ann"), `ldap:ann checked by "": [local directory] false`, "lookup ann"},
		{splitChain("ldap", "http"), directoryLogin("ann"), `http:ann checked by "ldap": [directory] true`, "lookup ann"},
		{splitChain("http", "ldap"), directoryLogin("ann"), `ldap:ann checked by "http": [service directory] true`, "lookup ann"},
	} {
		for _, event := range []string{"expiry", "block", "logout", "other groups", "disabled", "other chain"} {
			simulate(t, c.chain, func(t *testing.T, f *fixture) {
				f.meta.Store(hashedUser("ann", "local"))
				f.ldap.Set(authtest.Behavior{Groups: []string{"directory"}, Recheck: true})
				f.http.Set(authtest.Behavior{Groups: []string{"service"}})
				p := authtest.Must(f.authenticate(c.Credentials))
				authtest.Equal(t, "login", describe(f, p), c.principal)
				session, lifetime, _ := f.NewSessionFor(t.Context(), p, time.Now())
				authtest.Equal(t, "lifetime", lifetime, map[bool]time.Duration{true: 8 * time.Hour, false: time.Hour}[c.chain == ""])
				f.ldap.Calls()
				f.http.Calls()
				time.Sleep(lifetime - time.Minute)
				authtest.Equal(t, "session", describe(f, authtest.Must(f.resume(session))), c.principal)
				authtest.Equal(t, "lookups", f.ldap.Calls()+f.http.Calls(), c.lookups)
				time.Sleep(time.Minute - 1)
				ends := true
				switch event {
				case "expiry":
					authtest.Must(f.resume(session))
					time.Sleep(time.Nanosecond)
				case "block":
					f.block("ann")
					f.block("Ann")
					authtest.Error(t, "unblock", f.Unblock(t.Context(), "ann"), "")
					authtest.Error(t, "unblock", f.Unblock(t.Context(), "Ann"), "")
				case "logout":
					authtest.Error(t, "logout", f.EndBackendSessions(t.Context(), "ann"), "")
					ends = c.chain != ""
				case "other groups":
					f.ldap.Set(authtest.Behavior{})
					ends = c.lookups != ""
				case "disabled":
					f.alter("ann", func(a *auth.Account) { a.Disabled = true })
					ends = p.Local() || p.CheckedBy == ""
				case "other chain":
					chain := authtest.Must(auth.ParseChain(settingsOf(splitChain("http", "internal"))))
					chain.Backends = map[string]auth.BackendOptions{"http": {Backend: f.http}}
					f.Gate = authtest.Must(auth.New(f.meta, auth.Options{HashCost: cheapHashCost, Chain: chain}))
				}
				authtest.Equal(t, c.chain+" ends after "+event, core.KindOf(authtest.ErrorOf(f.resume(session))) == core.Denied, ends)
			})
		}
	}
}

func TestSessionSurvivesAnOutageOnlyShortlyAfterItsLogin(t *testing.T) {
	for chain, ttl := range map[string]time.Duration{onlyLDAP: 15 * time.Second, cachedLDAP: time.Minute, splitChain("ldap", "internal"): 15 * time.Second} {
		simulate(t, chain, func(t *testing.T, f *fixture) {
			f.ldap.Set(authtest.Behavior{Recheck: true})
			session := f.newSession(directoryLogin("ann"))
			expect := func(when string, wait time.Duration, want string) {
				t.Helper()
				authtest.Equal(t, chain+": "+when, elapsed(func() { authtest.Error(t, when, authtest.ErrorOf(f.resume(session)), want) }), wait)
			}
			f.ldap.Set(authtest.Behavior{Delay: 10 * time.Second, Err: errDirectoryDown})
			expect("at once", 500*time.Millisecond, "")
			time.Sleep(ttl - 500*time.Millisecond - 1)
			f.ldap.Set(ldapDown)
			expect("just before the end of the grace period", 0, "")
			time.Sleep(time.Nanosecond)
			expect("at its end", 0, backendDown)
			f.ldap.Set(authtest.Behavior{Delay: time.Second})
			expect("while the backend is known to fail", 500*time.Millisecond, backendDown)
			time.Sleep(time.Second)
			expect("after the recovery", 0, "")
			time.Sleep(ttl)
			f.ldap.Set(authtest.Behavior{Delay: time.Hour})
			expect("with a backend that hangs", 8*time.Second, backendDown)
		})
	}
}

func TestChangedGroupsEndTheGracePeriod(t *testing.T) {
	simulate(t, onlyLDAP, func(t *testing.T, f *fixture) {
		f.ldap.Set(authtest.Behavior{Recheck: true})
		authtest.Must(f.resume(f.newSession(directoryLogin("ann"))))
		f.ldap.Set(authtest.Behavior{Recheck: true, Groups: []string{"new"}})
		session := f.newSession(directoryLogin("ann"))
		f.ldap.Set(ldapDown)
		authtest.Error(t, "the cached groups differ", authtest.ErrorOf(f.resume(session)), backendDown)

		f.ldap.Set(authtest.Behavior{})
		f.meta.PutErr = authtest.ErrNoResponse
		authtest.Equal(t, "time for the logout", elapsed(func() { authtest.Error(t, "without a quorum", authtest.ErrorOf(f.resume(session)), sessionEnded) }), 2*time.Second)
	})
}

func TestSessionWithTooManyGroupsIsRefused(t *testing.T) {
	simulate(t, onlyLDAP, func(t *testing.T, f *fixture) {
		for length, want := range map[int]string{3000: "", 4000: "too many groups"} {
			f.ldap.Set(authtest.Behavior{Groups: []string{incompressible(length)}})
			_, _, err := f.NewSessionFor(t.Context(), authtest.Must(f.authenticate(directoryLogin("bob"))), time.Now())
			authtest.Error(t, fmt.Sprint(length, " bytes"), err, want)
		}
	})
}

// withSingleSignOn returns a fixture that accepts the tokens of an issuer.
func withSingleSignOn(t *testing.T, change func(*oauthtest.Issuer)) (*fixture, *oauthtest.Issuer) {
	issuer := oauthtest.New(t)
	issuer.Settings.ConsolePortalURL = "https://portal.invalid"
	if change != nil {
		change(issuer)
	}
	return newFixture(t, "", auth.Options{OAuth: issuer.Verifier()}), issuer
}

func tokenSession(lifetime time.Duration) *auth.TokenSession {
	return &auth.TokenSession{Token: tokenPrincipal("app", lifetime).Token.Encode(), Ends: time.Now().Add(auth.SessionMax)}
}

// cookiesOf returns the Cookie header that a browser sends for the parts of a session.
func (f *fixture) cookiesOf(parts ...string) string {
	w := httptest.NewRecorder()
	auth.SetSessionCookies(w, f.request("GET"), false, parts...)
	var cookies []string
	for _, c := range w.Result().Cookies() {
		cookies = append(cookies, c.Name+"="+c.Value)
	}
	return strings.Join(cookies, "; ")
}

func TestSealedValueOpensOnlyForItsPurposeAndProvider(t *testing.T) {
	f, issuer := withSingleSignOn(t, nil)
	issuer.Settings.Issuer = "other"
	other := authtest.Must(auth.New(f.meta, auth.Options{HashCost: cheapHashCost, OAuth: issuer.Verifier()}))
	for _, value := range []string{"a", "ab", "abc"} { // each remainder in Base64
		sealed, got := authtest.Must(f.Seal(t.Context(), "test", value)), ""
		authtest.Error(t, "unseal", f.Unseal(t.Context(), "test", sealed, &got), "")
		authtest.Equal(t, "value", got, value)
		authtest.Error(t, "other purpose", f.Unseal(t.Context(), "other", sealed, &got), sessionEnded)
		authtest.Error(t, "other provider", other.Unseal(t.Context(), "test", sealed, &got), sessionEnded)
		authtest.Error(t, "other type", f.Unseal(t.Context(), "test", sealed, new(int)), sessionEnded)
		authtest.Error(t, "trailing text", f.Unseal(t.Context(), "test", sealed+"!", &got), sessionEnded)
	}
	authtest.Error(t, "value without an encoding", authtest.ErrorOf(f.Seal(t.Context(), "test", t.Name)), "unsupported type")
}

func TestSessionCookiesReplaceTheEarlierOnes(t *testing.T) {
	f := newFixture(t, "", auth.Options{})
	const flags = "; HttpOnly; Secure; SameSite=Strict"
	for _, c := range []struct {
		earlier     string
		parts, want []string
	}{
		{"", nil, []string{"trine-session=; Path=/; Max-Age=0" + flags}},
		{"trine-session-2=x", []string{"a"}, []string{"trine-session=a; Path=/; Max-Age=28800" + flags, "trine-session-2=; Path=/; Max-Age=0" + flags}},
	} {
		w := httptest.NewRecorder()
		auth.SetSessionCookies(w, f.request("GET", "Cookie", c.earlier), true, c.parts...)
		authtest.Equal(t, "cookies", w.Header().Values("Set-Cookie"), c.want)
	}
}

func TestLargeTokenSessionLosesOptionalPartsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := withSingleSignOn(t, nil)
		large, session := incompressible(12000), func(refresh, id, url string) *auth.TokenSession {
			s := tokenSession(time.Hour)
			s.RefreshToken, s.IDToken, s.ConsoleURL = refresh, id, url
			return s
		}
		tooLong := sort.Search(len(large), func(n int) bool {
			return len(authtest.Must(f.Seal(t.Context(), "", session("r", large[:n], "")))) > 3*3800
		})
		for _, c := range []struct {
			sent, stored *auth.TokenSession
			parts        int
		}{
			{session("r", "i", "u"), session("r", "i", "u"), 1},
			{session("r", large[:5000], ""), session("r", large[:5000], ""), 2},
			{session("r", large[:tooLong-1], ""), session("r", large[:tooLong-1], ""), 3},
			{session("r", large[:tooLong], ""), session("r", "", ""), 1},
			{session(large, "i", ""), session("", "", ""), 1},
		} {
			parts := authtest.Must(f.SealSession(t.Context(), c.sent))
			authtest.Equal(t, "parts", len(parts), c.parts)
			stored, _, err := f.SessionOf(f.request("GET", "Cookie", f.cookiesOf(parts...)))
			authtest.Equal(t, "tokens", [2]string{authtest.Must(stored, err).RefreshToken, stored.IDToken}, [2]string{c.stored.RefreshToken, c.stored.IDToken})
		}
		authtest.Error(t, "too large", authtest.ErrorOf(f.SealSession(t.Context(), session("", "", large))), "too many scopes")
		authtest.Error(t, "invalid", authtest.ErrorOf(f.SealSession(t.Context(), &auth.TokenSession{Token: []byte("{")})), "MarshalJSON")
	})
}

func TestTokenSessionEndsWithItsTokenOrItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, issuer := withSingleSignOn(t, nil)
		expect := func(what, cookie, errSession, errCaller string) {
			t.Helper()
			r := f.request("GET", "Cookie", f.cookiesOf(cookie))
			_, _, err := f.SessionOf(r)
			authtest.Error(t, what, err, errSession)
			authtest.Error(t, what+" as a login", authtest.ErrorOf(auth.Caller(r, f.Gate, f.meta)), errCaller)
		}
		seal := func(s *auth.TokenSession) string { return authtest.Must(f.SealSession(t.Context(), s))[0] }
		short, long := seal(tokenSession(time.Hour)), seal(tokenSession(24*time.Hour))
		expect("valid", short, "", "")
		text := strings.TrimPrefix(short, "sso.1.")
		for _, altered := range []string{"1." + text, "sso.x." + text, "sso.4." + text, short + "AAAA",
			seal(&auth.TokenSession{Token: []byte("{}"), Ends: time.Now().Add(time.Hour)})} {
			expect(altered[:6], altered, sessionEnded, sessionEnded)
		}
		time.Sleep(auth.SessionMax - 1)
		expect("expired token", short, "", sessionEnded)
		expect("just before the end", long, "", "")
		time.Sleep(time.Nanosecond)
		expect("at the end", long, sessionEnded, sessionEnded)

		blocked := seal(tokenSession(time.Hour))
		f.block("oauth:APP")
		authtest.Error(t, "token of a blocked user", authtest.ErrorOf(f.LoginToken(t.Context(), issuer.Token("app", time.Hour), far)), "user is blocked")
		authtest.Error(t, "unblock", f.Unblock(t.Context(), "oauth:APP"), "")
		expect("after a block", blocked, sessionEnded, sessionEnded)

		f, _ = withSingleSignOn(t, func(i *oauthtest.Issuer) { i.Settings.ConsolePortalURL = "" })
		expect("without single sign-on", seal(tokenSession(time.Hour)), sessionEnded, sessionEnded)
		f.meta.Store(core.Change{Key: nodeSecretKey})
		f.meta.SyncErr = errNoLeader
		f.Gate = authtest.Must(auth.New(f.meta, auth.Options{HashCost: cheapHashCost, OAuth: issuer.Verifier()}))
		expect("without current metadata", short, "no leader", "no leader")
	})
}

func TestNoKindOfLoginWorksWhileTheFirstUserIsPending(t *testing.T) {
	issuer := oauthtest.New(t)
	issuer.Settings.ConsolePortalURL = "https://portal.invalid"
	f := newFixture(t, "", auth.Options{OAuth: issuer.Verifier(), LoopbackUsers: []string{}})
	guest := auth.Credentials{User: "guest", Password: "guest"}
	session, sso := f.newSession(guest), f.cookiesOf(authtest.Must(f.SealSession(t.Context(), tokenSession(time.Hour)))...)
	for _, want := range []string{"unavailable: the first user has not been created yet", ""} {
		f.SetFirstUserPending(want != "")
		_, _, errExplain := f.ExplainLogin(t.Context(), guest, far)
		for kind, err := range map[string]error{
			"password":       f.Login("guest", "guest", far),
			"chain":          authtest.ErrorOf(f.authenticate(guest)),
			"explanation":    errExplain,
			"certificate":    f.Admit("guest", far),
			"signature":      authtest.ErrorOf(f.Signed("guest", signed("guest", ""), far)),
			"SCRAM":          authtest.ErrorOf(f.Conversation(auth.Mechanisms[0], far)),
			"anonymous":      authtest.ErrorOf(f.Anonymous(near)),
			"token":          authtest.ErrorOf(f.LoginToken(t.Context(), issuer.Sign(nil), far)),
			"session":        authtest.ErrorOf(f.resume(session)),
			"single sign-on": authtest.ErrorOf(auth.Caller(f.request("GET", "Cookie", sso), f.Gate, f.meta)),
			"check":          f.Check(local("guest")),
		} {
			authtest.Error(t, kind, err, want)
		}
		authtest.Equal(t, "may enter", f.MayEnter(local("guest"), "/"), want == "")
	}
}
