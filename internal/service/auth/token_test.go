package auth_test

import (
	"crypto/rand"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/auth/oauth/oauthtest"
)

func TestTokenGetsNothingFromLocalUserWithSameName(t *testing.T) {
	issuer := oauthtest.New(t)
	g, b := opened(t, auth.Options{OAuth: issuer.Verifier()})
	change := func(c core.Change, err error) core.Change {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	login := func(name string, scopes ...string) auth.Principal {
		t.Helper()
		p, err := g.LoginToken(t.Context(), issuer.Token(name, time.Hour, scopes...), far)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	ops := auth.Account{Name: "ops", Super: true, Tags: []string{"administrator", "monitoring"}, Limits: map[string]int{auth.ChannelsMax: 1}}
	rule := func(effect auth.Effect, tenant, name string) auth.Rule {
		return auth.Rule{Effect: effect, Principals: []string{"ops"}, Tenant: tenant, Pattern: auth.Pattern{Kind: auth.Literal, Text: name}}
	}
	put(t, b, change(auth.PutUser(ops, "secret", auth.MinHashCost, rand.Reader)),
		change(auth.Permit("ops", "/", auth.Permission{Configure: ".*", Write: ".*", Read: ".*"})),
		change(auth.PermitTopic(auth.Topic{User: "ops", Tenant: "/", Exchange: "x", Write: ".*", Read: ".*"})),
		change(auth.PutRules("ops", []auth.Rule{rule(auth.Allow, "", "granted"), rule(auth.Allow, "v", "granted"), rule(auth.Deny, "v", "denied")})))
	s := g.Snapshot()
	need := func(op auth.Op, typ auth.Type, tenant, name string) auth.Need {
		return auth.Need{Resource: auth.Resource{Type: typ, Tenant: tenant, Name: name}, Op: op}
	}

	for _, name := range []string{"ops", "guest"} {
		p := login(name)
		account, _ := s.AccountOf(p)
		for what, inherited := range map[string]bool{
			"tags or limits":       account.Super || len(account.Tags)+len(account.Limits) > 0 || s.IsAdministrator(p),
			"changing the user":    s.Keeps(p, name),
			"the virtual host":     g.MayEnter(p, "/"),
			"a queue":              g.Check(p, need(auth.Read, auth.Queue, "/", "q")) == nil || s.Somewhere(p, auth.Read, auth.Queue, "/"),
			"routing keys":         s.TopicOf(p, "/", "x").MayWrite([]byte("k")) || s.TopicOf(p, "/", "x").MayWriteAll(),
			"a topic":              g.Check(p, need(auth.Write, auth.Queue, "", "t")) == nil,
			"describing a cluster": g.Check(p, need(auth.Describe, auth.Cluster, "", "")) == nil || s.Explicit(p, need(auth.Describe, auth.Queue, "", "t")),
		} {
			if inherited {
				t.Errorf("a token for %q inherits %s", name, what)
			}
		}
	}

	p := login("ops", "read:*/*", "write:v/x/a.*", "tag:monitoring")
	for n, want := range map[auth.Need]auth.Reason{
		need(auth.Write, auth.Queue, "", "granted"): auth.ByRule,
		need(auth.Read, auth.Queue, "v", "denied"):  auth.DeniedBy,
		need(auth.Read, auth.Queue, "v", "q"):       auth.ByScope,
		need(auth.Create, auth.Queue, "v", "q"):     auth.NothingSaid,
		need(auth.Read, auth.Queue, "", "t"):        auth.NothingSaid,
		need(auth.Describe, auth.Cluster, "", ""):   auth.Monitors,
	} {
		if got := s.Decide(p, n).Why; got != want {
			t.Errorf("%v: got %q, want %q", n, got, want)
		}
	}
	keys := s.TopicOf(p, "v", "x")
	if !keys.MayWrite([]byte("a.b")) || keys.MayWrite([]byte("b")) || keys.MayWriteAll() || keys.MayRead("a.b") {
		t.Error("the routing keys are not those of the scopes' third parts")
	}
	if !s.TopicOf(p, "v", "granted").MayWriteAll() || !s.Somewhere(p, auth.Write, auth.Exchange, "v") {
		t.Error("a rule or a scope for an exchange has no effect")
	}

	p.Token.Expires = time.Now().Truncate(time.Millisecond)
	if s.Admits(p) == nil || g.MayEnter(p, "v") || g.Check(p, need(auth.Write, auth.Queue, "", "granted")) == nil {
		t.Error("an expired token still has access")
	}
}

func TestTokensAreRefusedWithoutVerifier(t *testing.T) {
	g, _ := opened(t, auth.Options{})
	if _, err := g.LoginToken(t.Context(), oauthtest.New(t).Sign(nil), near); core.KindOf(err) != core.Denied {
		t.Errorf("got %v, want Denied", err)
	}
}

func TestDeletingAUserDoesNotLiftTheDenyRulesOfItsTokens(t *testing.T) {
	issuer := oauthtest.New(t)
	g, b := opened(t, auth.Options{OAuth: issuer.Verifier()})
	rule := func(effect auth.Effect, name string) auth.Rule {
		return auth.Rule{Effect: effect, Principals: []string{"app"}, Tenant: "v", Pattern: auth.Pattern{Kind: auth.Literal, Text: name}}
	}
	put(t, b, user(t, "app", "secret"), authtest.Must(auth.PutRules("app", []auth.Rule{rule(auth.Allow, "granted"), rule(auth.Deny, "denied")})))
	put(t, b, g.Snapshot().RemoveUsers("app")...)
	p := authtest.Must(g.LoginToken(t.Context(), issuer.Token("app", time.Hour, "read:*/denied"), far))
	for name, want := range map[string]auth.Reason{"denied": auth.DeniedBy, "granted": auth.NothingSaid} {
		need := auth.Need{Resource: auth.Resource{Type: auth.Queue, Tenant: "v", Name: name}, Op: auth.Read}
		authtest.Equal(t, name, g.Snapshot().Decide(p, need).Why, want)
	}
}
