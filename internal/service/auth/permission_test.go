package auth_test

import (
	"crypto/rand"
	"encoding/base64"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth"
)

func TestAHashLetsInWhoHasItsPassword(t *testing.T) {
	g, b := opened(t, auth.Options{})
	for _, c := range []struct{ name, algorithm, salted string }{
		{"h256", auth.Algorithms[0], "AAAAAAmpGNWh4Zb1y9OixpZ8JE04dFn6QBxU9IcgRn7sp6Ks"},
		{"h512", auth.Algorithms[1], "AAAAAG/mgC4b/3uSD5sB19fMwFF3M1u8j9nJhXRzPKeyfhACvEIPTjBfeWAO+vTn08U2MUp/bjP+ON7FtgZaj3rmXqE="},
		{"hmd5", auth.Algorithms[2], "AAAAAIMhwxNXSSnSIKcgKYN8EIU="},
	} {
		salted, err := base64.StdEncoding.DecodeString(c.salted)
		if err != nil {
			t.Fatal(err)
		}
		ch, err := auth.PutHashed(auth.Account{Name: c.name, Hash: auth.Hash{Algorithm: c.algorithm, Salted: salted}})
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, ch)
		for range 2 { // the second is recognised
			if err := g.Login(c.name, "secret", far); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
			for _, wrong := range []string{"", "Secret", "secret "} {
				if err := g.Login(c.name, wrong, far); core.KindOf(err) != core.Denied {
					t.Errorf("%s with %q: %v", c.name, wrong, err)
				}
			}
		}
	}
	for _, salted := range [][]byte{nil, {}, {1}, {1, 2, 3, 4}, {1, 2, 3, 4, 5}} {
		ch, err := auth.PutHashed(auth.Account{Name: "x", Hash: auth.Hash{auth.Algorithms[0], salted}})
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, ch)
		if err := g.Login("x", "", far); core.KindOf(err) != core.Denied {
			t.Errorf("hash %v: %v", salted, err)
		}
	}
	if err := g.Admit("x", far); err != nil { // by something else than a password
		t.Error(err)
	}
	if err := g.Admit("nobody", far); core.KindOf(err) != core.Denied {
		t.Error(err)
	}
	if err := g.Admit("guest", far); core.KindOf(err) != core.Denied {
		t.Errorf("guest comes from this machine only, by a certificate too: %v", err)
	}
	bad := auth.Account{Name: "x", Hash: auth.Hash{"rot13", []byte("secret")}}
	if _, err := auth.PutHashed(bad); core.KindOf(err) != core.Invalid {
		t.Errorf("an algorithm that is not known: %v", err)
	}
}

func TestEveryPasswordHasTheHashThatMovesAlong(t *testing.T) {
	g, b := opened(t, auth.Options{})
	put(t, b, user(t, "ann", "one"))
	a, _ := g.Account("ann")
	ch, err := auth.PutHashed(auth.Account{Name: "moved", Hash: a.Hash})
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, ch)
	if err := g.Login("moved", "one", far); err != nil {
		t.Error(err)
	}
	if err := g.Login("moved", "two", far); core.KindOf(err) != core.Denied {
		t.Error(err)
	}
}

func TestNamesInTopicPermissionsAreNoExpressions(t *testing.T) {
	g, b := opened(t, auth.Options{})
	name := `.*`
	ch, err := auth.PermitTopic(auth.Topic{User: name, Tenant: `(`, Exchange: "x/%2F",
		Write: `^{username}\.{vhost}\.`, Read: ""})
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, user(t, name, "one"), ch)
	topic := g.Snapshot().Topic(name, `(`, "x/%2F")
	if topic == nil || g.Snapshot().Topic(name, `(`, "x") != nil || g.Snapshot().Topic("other", `(`, "x/%2F") != nil {
		t.Fatal("it is not where it was put")
	}
	if !topic.MayWrite([]byte(`.*.(.k`)) || topic.MayWrite([]byte(`any.(.k`)) || topic.MayRead("") != true ||
		topic.MayRead("k") {
		t.Error("a name was taken for an expression")
	}
	if all := g.Snapshot().Topics(); len(all) != 1 || all[0].Exchange != "x/%2F" || all[0].Tenant != "(" {
		t.Errorf("%+v", all)
	}
	if _, err := auth.PermitTopic(auth.Topic{User: "a", Write: "("}); core.KindOf(err) != core.Invalid {
		t.Errorf("no expression: %v", err)
	}
	put(t, b, g.Snapshot().RemoveUsers(name)...)
	if len(g.Snapshot().Topics()) != 0 || g.Snapshot().Topic(name, `(`, "x/%2F") != nil {
		t.Error("a user's topics stay")
	}
}

func TestWhatGuestMayIsTakenAwayForGood(t *testing.T) {
	g, b := opened(t, auth.Options{})
	grants := func() string {
		var all []string
		for _, g := range g.Snapshot().Grants() {
			all = append(all, g.User+"@"+g.Tenant+":"+g.Configure)
		}
		return strings.Join(all, " ")
	}
	if grants() != "guest@/:.*" || !g.MayEnter(local("guest"), "/") || g.MayEnter(local("guest"), "/other") {
		t.Fatalf("as installed: %q", grants())
	}
	permit, err := auth.Permit("guest", "/", auth.Permission{Configure: "^a"})
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, permit)
	if grants() != "guest@/:^a" {
		t.Errorf("narrowed: %q", grants())
	}
	put(t, b, auth.Forbid("guest", "/"))
	if grants() != "" || g.MayEnter(local("guest"), "/") {
		t.Errorf("taken away: %q", grants())
	}
	put(t, b, core.Change{Key: "gate/permission/guest//", Value: []byte(`{"v":99,"configure":".*"}`)})
	if grants() != "" || g.MayEnter(local("guest"), "/") {
		t.Errorf("by a document that cannot be read: %q", grants())
	}
	put(t, b, g.Snapshot().RemoveUsers("guest")...)
	put(t, b, user(t, "guest", "other"))
	if grants() != "" || g.MayEnter(local("guest"), "/") {
		t.Errorf("guest, made anew, may do what the one as installed might: %q", grants())
	}
}

func TestLimitsOfAUser(t *testing.T) {
	g, b := opened(t, auth.Options{})
	put(t, b, user(t, "ann", "one"))
	two := 2
	for _, name := range []string{"ann", "guest"} {
		ch, err := g.Snapshot().LimitUser(name, auth.ChannelsMax, &two)
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, ch)
		if a, _ := g.Account(name); a.Limits[auth.ChannelsMax] != 2 {
			t.Errorf("%+v", a)
		}
	}
	if g.Login("ann", "one", far) != nil || g.Login("guest", "guest", near) != nil || !g.MayEnter(local("guest"), "/") {
		t.Error("a limit took more than it should")
	}
	ch, err := g.Snapshot().LimitUser("ann", auth.ChannelsMax, nil)
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, ch)
	if a, _ := g.Account("ann"); len(a.Limits) != 0 {
		t.Errorf("%+v", a)
	}
	if _, err := g.Snapshot().LimitUser("nobody", auth.ChannelsMax, &two); core.KindOf(err) != core.NotExist {
		t.Error(err)
	}
}

func TestWhoAdministratesRulesWhereThereAreNoTenants(t *testing.T) {
	g, b := opened(t, auth.Options{})
	ch, err := auth.PutUser(auth.Account{Name: "adm", Tags: []string{auth.AdministratorTag}}, "x", auth.MinHashCost, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, ch, user(t, "mon", "y"))
	of := func(name string) auth.Principal { return auth.Principal{User: name, Addr: auth.Addr(far)} }
	topic := auth.Resource{Type: auth.Queue, Name: "t"}
	queue := auth.Resource{Type: auth.Queue, Tenant: "/", Name: "q"}
	if err := g.Check(of("adm"), auth.Need{Resource: topic, Op: auth.Create}); err != nil {
		t.Error(err)
	}
	if g.Check(of("adm"), auth.Need{Resource: queue, Op: auth.Create}) == nil || g.MayEnter(local("adm"), "/") {
		t.Error("an administrator needs permissions in a tenant")
	}
	if g.Check(of("mon"), auth.Need{Resource: topic, Op: auth.Create}) == nil {
		t.Error("who monitors may create")
	}
}

func TestAFrontEndIsToldOfUsers(t *testing.T) {
	g, b := opened(t, auth.Options{})
	var told []string
	g.OnUser(func(name string, there bool) {
		if !there {
			name = "no " + name
		}
		told = append(told, name)
	})
	put(t, b, user(t, "ann", "one"))
	put(t, b, g.Snapshot().RemoveUsers("ann")...)
	put(t, b, g.Snapshot().RemoveUsers("guest")...)
	if got := strings.Join(told, ", "); got != "ann, no ann, no guest" {
		t.Error(got)
	}
}

// TestAUserGoesWithAllThatWasSaidOfHim: who comes under his name later inherits nothing.
func TestAUserGoesWithAllThatWasSaidOfHim(t *testing.T) {
	g, b := opened(t, auth.Options{})
	rule := func(id string, everyone bool, who ...string) core.Change {
		c, err := auth.PutRules(id, []auth.Rule{{Effect: auth.Allow, Everyone: everyone, Principals: who,
			Types: []auth.Type{auth.Queue}, Pattern: auth.Pattern{Kind: auth.Literal, Text: id}}})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	permit, err := auth.Permit("ann", "/", auth.Permission{Read: ".*"})
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, user(t, "ann", "one"), user(t, "bob", "one"), user(t, "carl", "one"), permit,
		rule("a", false, "ann"), rule("ab", false, "ann", "bob"), rule("abc", false, "ann", "bob", "carl"),
		rule("all", true, "ann"))
	may := func(who string) (queues string) {
		for _, q := range []string{"a", "ab", "abc", "all"} {
			if g.Check(auth.Principal{User: who, Addr: auth.Addr(near)}, auth.Need{Op: auth.Read,
				Resource: auth.Resource{Type: auth.Queue, Name: q}}) == nil {
				queues += q + " "
			}
		}
		return queues
	}
	if may("ann") != "a ab abc all " {
		t.Fatalf("ann may read %s", may("ann"))
	}
	put(t, b, g.Snapshot().RemoveUsers("ann", "bob")...)
	put(t, b, user(t, "ann", "two"), user(t, "bob", "two"))
	if may("ann") != "all " || may("bob") != "all " || may("carl") != "abc all " || g.MayEnter(local("ann"), "/") {
		t.Errorf("later ann may read %s, bob %s, carl %s", may("ann"), may("bob"), may("carl"))
	}
}

// TestAHashThatIsKnownLeavesTheOtherKeys: definitions that come back change no login.
func TestAHashThatIsKnownLeavesTheOtherKeys(t *testing.T) {
	g, b := opened(t, auth.Options{})
	put(t, b, user(t, "ann", "one"))
	again := func(name string, hash auth.Hash) (scram int, signs bool) {
		t.Helper()
		c, err := g.Snapshot().PutHashed(auth.Account{Name: name, Hash: hash, Tags: []string{"management"}})
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, c)
		if a, _ := g.Account(name); len(a.Tags) != 1 || a.Tags[0] != "management" {
			t.Errorf("%s is %+v", name, a)
		}
		return g.Snapshot().Iterations(name, auth.Mechanisms[0]), g.Snapshot().Knows(name, "one") ||
			g.Snapshot().Knows(name, "guest")
	}
	ann, _ := g.Account("ann")
	if n, signs := again("ann", ann.Hash); n == 0 || !signs {
		t.Errorf("the same hash leaves %d, %v", n, signs)
	}
	guest, err := auth.HashOf("guest", rand.Reader) // of another run
	if err != nil {
		t.Fatal(err)
	}
	if n, signs := again("guest", guest); n == 0 || !signs {
		t.Errorf("guest's hash leaves %d, %v", n, signs)
	}
	other, err := auth.HashOf("two", rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if n, signs := again("ann", other); n != 0 || signs {
		t.Errorf("another hash leaves %d, %v", n, signs)
	}
	if g.Login("ann", "two", near) != nil || g.Login("ann", "one", near) == nil {
		t.Error("the new password is not the one that counts")
	}
}
