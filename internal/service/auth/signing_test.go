package auth_test

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth"
)

func signed(password, text string) []byte {
	h := hmac.New(sha1.New, []byte(password))
	h.Write([]byte(text))
	return h.Sum(nil)
}

// TestWhoSignsWithThePasswordComesIn: whatever the protocol by which the user was made, as
// long as the password itself was given.
func TestWhoSignsWithThePasswordComesIn(t *testing.T) {
	g, b := opened(t, auth.Options{})
	for _, password := range []string{"x", strings.Repeat("p", 64), strings.Repeat("q", 65), "pässwörd"} {
		c, err := auth.PutUser(auth.Account{Name: "ann"}, password, auth.MinHashCost, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, c)
		p, err := g.Signed("ann", signed(password, "one text"), far, []byte("one "), nil, []byte("text"))
		if err != nil || p != (auth.Principal{User: "ann", Addr: auth.Addr(far)}) {
			t.Errorf("%d bytes of password: %v, %v", len(password), p, err)
		}
		for what, wrong := range map[string][]byte{"another text": signed(password, "one tex"), "none": nil,
			"another password": signed(password+"x", "one text")} {
			if _, err := g.Signed("ann", wrong, far, []byte("one text")); core.KindOf(err) != core.Denied {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
	if _, err := g.Signed("nobody", signed("", "t"), near, []byte("t")); core.KindOf(err) != core.Denied {
		t.Errorf("who is not there comes in: %v", err)
	}
	if _, err := g.Signed("guest", signed("guest", "t"), near, []byte("t")); err != nil {
		t.Errorf("guest, from this machine: %v", err)
	}
	if _, err := g.Signed("guest", signed("guest", "t"), far, []byte("t")); core.KindOf(err) != core.Denied {
		t.Errorf("guest, from elsewhere: %v", err)
	}
}

func TestAPasswordThatWasNeverKnownSignsNothing(t *testing.T) {
	g, b := opened(t, auth.Options{})
	h, err := auth.HashOf("pw", rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c, err := auth.PutHashed(auth.Account{Name: "ann", Hash: h})
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, c)
	if _, err := g.Signed("ann", signed("pw", "t"), far, []byte("t")); core.KindOf(err) != core.Denied ||
		!strings.Contains(err.Error(), "set the password again") {
		t.Errorf("the reason is not told: %v", err)
	}
	put(t, b, user(t, "bob", "old"))
	if changes, err := g.Snapshot().Credit("bob", salted(t, auth.Mechanisms[0], "new", 4096)); err != nil {
		t.Fatal(err)
	} else {
		put(t, b, changes...)
	}
	if _, err := g.Signed("bob", signed("old", "t"), far, []byte("t")); core.KindOf(err) != core.Denied {
		t.Errorf("the old password still signs: %v", err)
	}
}

func TestADisabledUserIsLetInNowhereUntilThatIsTakenBack(t *testing.T) {
	g, b := opened(t, auth.Options{})
	put(t, b, user(t, "ann", "pw"))
	need := auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: "q"}, Op: auth.Read}
	for _, disabled := range []bool{true, false} {
		c, err := g.Snapshot().AlterUser("ann", func(a *auth.Account) {
			a.Disabled, a.Tags = disabled, []string{auth.AdministratorTag}
		})
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, c)
		_, err = g.Signed("ann", signed("pw", "t"), far, []byte("t"))
		if in := g.Login("ann", "pw", far) == nil; in == disabled || (err == nil) != in ||
			g.Snapshot().Decide(auth.Principal{User: "ann"}, need).Allowed != in {
			t.Errorf("disabled %v: logs in %v, signs %v", disabled, in, err)
		}
	}
}
