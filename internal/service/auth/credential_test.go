package auth_test

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"testing"

	"github.com/xdg-go/scram"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// salted is what a tool makes of a password.
func salted(t *testing.T, mechanism, password string, n int) auth.Credential {
	t.Helper()
	c := auth.Credential{Mechanism: mechanism, Iterations: n, Salt: []byte("some salt")}
	var err error
	if mechanism == auth.Mechanisms[0] {
		c.Salted, err = pbkdf2.Key(sha256.New, password, c.Salt, n, sha256.Size)
	} else {
		c.Salted, err = pbkdf2.Key(sha512.New, password, c.Salt, n, sha512.Size)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestAPasswordIsSetWithoutBeingKnown: each mechanism by itself, and one that was set anew
// or taken away lets nobody in by what was before.
func TestAPasswordIsSetWithoutBeingKnown(t *testing.T) {
	g, b := opened(t, auth.Options{})
	credit := func(name string, cs ...auth.Credential) {
		t.Helper()
		changes, err := g.Snapshot().Credit(name, cs...)
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, changes...)
	}
	sha256, sha512 := auth.Mechanisms[0], auth.Mechanisms[1]
	by := func(mechanism, name, password string) bool {
		t.Helper()
		hash := scram.SHA256
		if mechanism == sha512 {
			hash = scram.SHA512
		}
		client, err := hash.NewClient(name, password, "")
		if err != nil {
			t.Fatal(err)
		}
		s, err := g.Conversation(mechanism, near)
		if err != nil {
			t.Fatal(err)
		}
		c, text := client.NewConversation(), ""
		for !c.Done() && err == nil {
			if text, err = c.Step(text); err == nil && !c.Done() {
				text, err = s.Step(text)
			}
		}
		_, denied := s.Principal()
		return err == nil && denied == nil
	}
	check := func(what, name, password string, plain, first, second bool) {
		t.Helper()
		if got := g.Login(name, password, near) == nil; got != plain {
			t.Errorf("%s: by the password: %v", what, got)
		}
		if got := by(sha256, name, password); got != first {
			t.Errorf("%s: by %s: %v", what, sha256, got)
		}
		if got := by(sha512, name, password); got != second {
			t.Errorf("%s: by %s: %v", what, sha512, got)
		}
	}
	credit("ann", salted(t, sha512, "one", 4096))
	check("the second mechanism alone", "ann", "one", true, false, true)
	credit("ann", salted(t, sha256, "two", 8192))
	check("another password for the first", "ann", "two", true, true, false)
	check("the old one", "ann", "one", false, false, true)
	credit("ann", auth.Credential{Mechanism: sha256}, auth.Credential{Mechanism: sha512})
	check("nothing is left", "ann", "two", false, false, false)
	if _, there := g.Account("ann"); there {
		t.Error("a user of whom nothing is known is left")
	}

	put(t, b, user(t, "bob", "old"))
	credit("bob", salted(t, sha256, "new", 4096))
	check("a user of another protocol", "bob", "new", true, true, false)
	check("its old password", "bob", "old", false, false, true)
	credit("bob", auth.Credential{Mechanism: sha256}, auth.Credential{Mechanism: sha512})
	if a, there := g.Account("bob"); !there || len(a.Tags) != 1 || g.Login("bob", "old", near) == nil {
		t.Errorf("a user with a tag is gone, or logs in: %+v", a)
	}
	if _, err := g.Snapshot().Credit("bob", auth.Credential{Mechanism: sha256}); core.KindOf(err) != core.NotExist {
		t.Errorf("what is not there is taken away: %v", err)
	}
	put(t, b, auth.RemoveUser("guest"))
	credit("guest", salted(t, sha256, "again", 4096))
	check("who was there as installed comes back", "guest", "again", true, true, false)
}

// TestWhomACertificateShowsNeedsNoAccount: but rules.
func TestWhomACertificateShowsNeedsNoAccount(t *testing.T) {
	g, b := opened(t, auth.Options{})
	p := auth.Principal{User: "CN=ann", Addr: auth.Addr(far), Shown: true}
	n := auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: "q"}, Op: auth.Read}
	if g.Check(p, n) == nil {
		t.Error("without a rule it may read")
	}
	c, err := auth.PutRules("a", []auth.Rule{{Effect: auth.Allow, Principals: []string{"CN=ann"},
		Types: []auth.Type{auth.Queue}, Pattern: auth.Pattern{Kind: auth.Prefix, Text: "q"}, Ops: []auth.Op{auth.Read}}})
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, c)
	if err := g.Check(p, n); err != nil {
		t.Error(err)
	}
	if s := g.Snapshot(); !s.Anywhere(p, auth.Read, auth.Queue) || s.Anywhere(p, auth.Write, auth.Queue) {
		t.Error("it may read some queue, and write none")
	}
	p.Shown = false
	if g.Check(p, n) == nil {
		t.Error("a name alone is good enough")
	}
}
