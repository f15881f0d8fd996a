package auth_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// failingRandom is a source of random bytes in which one read fails.
type failingRandom struct{ readsBeforeFailure int }

func (r *failingRandom) Read(p []byte) (int, error) {
	if r.readsBeforeFailure--; r.readsBeforeFailure == -1 {
		return 0, errors.New("no entropy")
	}
	return rand.Read(p)
}

func TestEveryFailureOfTheRandomSourceIsReported(t *testing.T) {
	s := newFixture(t, "", auth.Options{}).Snapshot()
	for name, call := range map[string]func(io.Reader) error{
		"New": func(r io.Reader) error {
			return authtest.ErrorOf(auth.New(authtest.NewMetadata(t), auth.Options{HashCost: cheapHashCost, Rand: r}))
		},
		"PutUser": func(r io.Reader) error {
			return authtest.ErrorOf(auth.PutUser(auth.Account{Name: "ann"}, "x", cheapHashCost, r))
		},
		"FirstUser": func(r io.Reader) error { return authtest.ErrorOf(s.FirstUser("ann", "x", "/", r)) },
	} {
		for n := 0; ; n++ {
			random := &failingRandom{n}
			err := call(random)
			if random.readsBeforeFailure >= 0 {
				authtest.Equal(t, name+" succeeds and uses the source", err == nil && n > 0, true)
				break
			}
			authtest.Error(t, fmt.Sprint(name, " with a failure in read ", n), err, "no entropy")
		}
	}
}

// propose applies changes in a transaction, and returns its command with the conditions.
func (f *fixture) propose(changes []core.Change) []core.Change {
	front.Update(f.meta, func(tx *front.Tx) error {
		f.Snapshot().Apply(tx, changes...)
		return nil
	}, func(core.Revision, error) {})
	return f.meta.Puts[len(f.meta.Puts)-1]
}

func TestFirstUserReplacesAnUnchangedGuest(t *testing.T) {
	for _, c := range []struct{ name, password, vhost, want string }{
		{"ann", "guest", "/", "[ann] [{ann / {.* .* .*}}]"},
		{"guest", "other", "/", "[guest] [{guest / {.* .* .*}}]"},
		{"guest", "guest", "v", "[guest] [{guest / {.* .* .*}} {guest v {.* .* .*}}]"},
	} {
		f := newFixture(t, "", auth.Options{})
		changes := f.propose(authtest.Must(f.Snapshot().FirstUser(c.name, c.password, c.vhost, rand.Reader)))
		var names []string
		for _, a := range f.Snapshot().Accounts() {
			names = append(names, a.Name)
		}
		authtest.Equal(t, "users and permissions", fmt.Sprint(names, f.Snapshot().Grants()), c.want)
		authtest.Equal(t, "administrator", f.Snapshot().Administers(c.name), true)
		authtest.Error(t, "login", f.Login(c.name, c.password, near), "")
		authtest.Error(t, "the same changes by another node", f.meta.Apply(changes...), "conflict")
		authtest.Equal(t, "changes after a restart", len(authtest.Must(f.Snapshot().FirstUser("bob", "x", "/", rand.Reader))), 0)
	}
	s := newFixture(t, "", auth.Options{}).Snapshot()
	authtest.Equal(t, "changes for the defaults", len(authtest.Must(s.FirstUser("guest", "guest", "/", rand.Reader))), 0)
}

func TestUserNeedsAName(t *testing.T) {
	authtest.Error(t, "with a password", authtest.ErrorOf(auth.PutUser(auth.Account{}, "x", cheapHashCost, rand.Reader)), "username and password are required")
	authtest.Error(t, "with a hash", authtest.ErrorOf(auth.PutHashed(auth.Account{})), "username is required")
	authtest.Error(t, "with a credential", authtest.ErrorOf(new(auth.Snapshot).Credit("", auth.Credential{Mechanism: auth.Mechanisms[0]})), "are required")
	authtest.Error(t, "unknown mechanism", authtest.ErrorOf(new(auth.Snapshot).Credit("ann", auth.Credential{Mechanism: "PLAIN"})), "are required")
}

func TestChangeOfAUserConflictsWithAConcurrentOne(t *testing.T) {
	credential, removal := salted(t, auth.Mechanisms[1], "x", 2), auth.Credential{Mechanism: auth.Mechanisms[1]}
	credit := func(name string, c auth.Credential) func(*auth.Snapshot) []core.Change {
		return func(s *auth.Snapshot) []core.Change { return authtest.Must(s.Credit(name, c)) }
	}
	limit := func(name string) func(*auth.Snapshot) []core.Change {
		return func(s *auth.Snapshot) []core.Change {
			return []core.Change{authtest.Must(s.LimitUser(name, auth.ChannelsMax, new(1)))}
		}
	}
	for i, change := range []func(*auth.Snapshot) []core.Change{credit("new", credential), credit("ann", credential), credit("ann", removal),
		credit("guest", credential), limit("ann"), limit("guest")} {
		f := newFixture(t, "", auth.Options{})
		f.meta.Store(credit("ann", credential)(f.Snapshot())...)
		changes := f.propose(change(f.Snapshot()))
		authtest.Error(t, fmt.Sprint("change ", i), f.meta.Apply(changes...), "conflict")
	}
}

func TestLimitsAreSetIndependently(t *testing.T) {
	f := newFixture(t, "", auth.Options{})
	for _, limit := range []string{auth.ChannelsMax, auth.ConnectionsMax} {
		f.meta.Store(authtest.Must(f.Snapshot().LimitUser("guest", limit, new(1))))
	}
	guest, _ := f.Account("guest")
	authtest.Equal(t, "limits", guest.Limits, map[string]int{auth.ChannelsMax: 1, auth.ConnectionsMax: 1})
}

func TestUserOutlivesItsLastCredentialIfItHasAnythingElse(t *testing.T) {
	account := func(a auth.Account) core.Change {
		a.Name = "ann"
		return authtest.Must(auth.PutHashed(a))
	}
	for what, change := range map[string]core.Change{
		"nothing":    account(auth.Account{}),
		"hash":       hashedUser("ann"),
		"super":      account(auth.Account{Super: true}),
		"tag":        account(auth.Account{Tags: []string{"x"}}),
		"limit":      account(auth.Account{Limits: map[string]int{auth.ChannelsMax: 1}}),
		"permission": authtest.Must(auth.Permit("ann", "v", auth.Permission{})),
		"rule":       aclFor("ann", "allow all cluster"),
	} {
		f, mechanism := newFixture(t, "", auth.Options{}), auth.Mechanisms[1]
		f.meta.Store(account(auth.Account{}), change)
		f.meta.Store(authtest.Must(f.Snapshot().Credit("ann", salted(t, mechanism, "x", 3)))...)
		authtest.Equal(t, "iterations", f.Snapshot().Iterations("ann", mechanism), 3)
		f.meta.Store(authtest.Must(f.Snapshot().Credit("ann", auth.Credential{Mechanism: mechanism}))...)
		_, exists := f.Account("ann")
		authtest.Equal(t, what, exists, what != "nothing")
		authtest.Equal(t, "iterations after the removal", f.Snapshot().Iterations("ann", mechanism), 0)
	}
}

func TestImportedHashKeepsTheKeysOnlyOfTheSamePassword(t *testing.T) {
	same := func(h auth.Hash) auth.Hash { return h }
	hashOf := func(password string) func(auth.Hash) auth.Hash {
		return func(auth.Hash) auth.Hash { return authtest.Must(auth.HashOf(password, rand.Reader)) }
	}
	empty := func(auth.Hash) auth.Hash { return auth.Hash{Algorithm: auth.Algorithms[0]} }
	for i, c := range []struct {
		user  string
		hash  func(stored auth.Hash) auth.Hash
		keeps bool
	}{
		{"ann", same, true}, {"ann", hashOf("guest"), false}, {"ann", empty, false},
		{"ann", func(h auth.Hash) auth.Hash { return auth.Hash{Algorithm: auth.Algorithms[1], Salted: h.Salted} }, false},
		{"scram", empty, true}, {"scram", hashOf("x"), false}, {"new", hashOf("x"), false},
		{"guest", hashOf("guest"), true}, {"guest", hashOf("x"), false}, {"changed guest", hashOf("guest"), false},
	} {
		f := newFixture(t, "", auth.Options{})
		f.meta.Store(fullUser("ann", "x"))
		f.meta.Store(authtest.Must(f.Snapshot().Credit("scram", salted(t, auth.Mechanisms[0], "x", 2)))...)
		name, changed := strings.CutPrefix(c.user, "changed ")
		if changed {
			f.meta.Store(fullUser(name, "x"))
		}
		stored, _ := f.Account(name)
		hash := c.hash(stored.Hash)
		f.meta.Store(authtest.Must(f.Snapshot().PutHashed(auth.Account{Name: name, Hash: hash})))
		authtest.Equal(t, fmt.Sprint("case ", i), f.Snapshot().Iterations(name, auth.Mechanisms[0]) > 0, c.keeps)
		if stored, _ = f.Account(name); hash.Salted == nil {
			hash = auth.Hash{}
		}
		authtest.Equal(t, "stored hash", stored.Hash, hash)
	}
}

func TestChangedPasswordStopsWorkingInEveryForm(t *testing.T) {
	credit := func(mechanism string) func(*auth.Snapshot, string) []core.Change {
		return func(s *auth.Snapshot, password string) []core.Change {
			return authtest.Must(s.Credit("ann", salted(t, mechanism, password, 2)))
		}
	}
	for form, set := range map[string]func(*auth.Snapshot, string) []core.Change{
		"all": func(_ *auth.Snapshot, password string) []core.Change { return []core.Change{fullUser("ann", password)} },
		"hash": func(_ *auth.Snapshot, password string) []core.Change {
			return []core.Change{authtest.Must(auth.PutHashed(auth.Account{Name: "ann", Hash: authtest.Must(auth.HashOf(password, rand.Reader))}))}
		},
		"SHA-256": credit(auth.Mechanisms[0]),
		"SHA-512": credit(auth.Mechanisms[1]),
	} {
		simulate(t, "", func(t *testing.T, f *fixture) {
			f.meta.Store(auth.RemoveUser("ann"))
			login := func(user, password, want string, hashes int) {
				t.Helper()
				authtest.Equal(t, form+": hashes", f.countHashes(func() { authtest.Error(t, form+": "+password, f.Login(user, password, far), want) }), hashes)
			}
			f.meta.Store(set(f.Snapshot(), "old")...)
			login("ann", "old", "", 1)
			login("ann", "old", "", 0)
			login("ann", "new", wrongPassword, 1)
			login("unknown", "old", wrongPassword, 1)
			session := authtest.Must(f.NewSession(t.Context(), "ann", time.Now()))
			f.alter("ann", func(a *auth.Account) { a.Tags = []string{"x"} })
			authtest.Error(t, form+": session after another change", authtest.ErrorOf(f.resume(session)), "")

			f.meta.Store(set(f.Snapshot(), "new")...)
			login("ann", "old", wrongPassword, 1)
			login("ann", "new", "", 1)
			authtest.Error(t, form+": session", authtest.ErrorOf(f.resume(session)), sessionEnded)
		})
	}
}

func TestUnusualPasswordsAreCheckedCorrectly(t *testing.T) {
	f := newFixture(t, "", auth.Options{})
	f.meta.Store(fullUser("prepared", "I\u00adX"), fullUser("prohibited", "a\x07"), hashedUser("both"), document("gate/user/none", `{"v":2}`),
		authtest.Must(auth.PutHashed(auth.Account{Name: "empty", Hash: authtest.Must(auth.HashOf("", rand.Reader))})),
		document("gate/user/future", `{"v":2,"hash":{"algorithm":"future","salted":"AAAAAAAA"}}`))
	f.meta.Store(authtest.Must(f.Snapshot().Credit("both", salted(t, auth.Mechanisms[1], "scram", 2)))...)
	for login, accepted := range map[string]bool{"prepared:IX": true, "prohibited:a\x07": true, "prohibited:a": false,
		"both:secret": true, "both:scram": false, "none:x": false, "empty:": false, "future:x": false} {
		user, password, _ := strings.Cut(login, ":")
		authtest.Equal(t, login, f.Login(user, password, far) == nil, accepted)
	}
	for login, known := range map[string]bool{"guest:guest": true, "guest:x": false, "both:secret": false, "unknown:x": false} {
		user, password, _ := strings.Cut(login, ":")
		authtest.Equal(t, "Knows "+login, f.Snapshot().Knows(user, password), known)
	}
}

func TestLastUsableAdministratorIsKept(t *testing.T) {
	withoutPassword := func(name string) core.Change {
		return authtest.Must(auth.PutHashed(auth.Account{Name: name, Tags: []string{auth.AdministratorTag}}))
	}
	f := newFixture(t, "", auth.Options{})
	f.meta.Store(withoutPassword("certificate"), hashedUser("ann"), hashedUser("blocked", auth.AdministratorTag))
	f.block("blocked")
	const last = `user "guest" is the last administrator with a password`
	guest := withoutPassword("guest")
	for i, c := range []struct {
		changes []core.Change
		want    string
	}{
		{[]core.Change{guest, auth.RemoveUser("ann")}, last},
		{[]core.Change{guest, hashedUser("blocked", auth.AdministratorTag)}, last},
		{[]core.Change{guest, document("other", `{"tags":["administrator"],"hash":{}}`)}, last},
		{[]core.Change{guest, hashedUser("ann", auth.AdministratorTag)}, ""},
		{[]core.Change{document("gate/user/guest", `{"tags":["administrator"],"sha256":{}}`)}, ""},
		{[]core.Change{document("gate/user/guest", `{"tags":["administrator"],"sha512":{}}`)}, ""},
		{[]core.Change{document("gate/user/guest", `{"tags":["administrator"],"sha512":{},"v":"unreadable"}`)}, last},
	} {
		authtest.Error(t, fmt.Sprint("case ", i), dryRun(f.meta, f.KeepAdministratorPassword, c.changes), c.want)
	}
	g := authtest.Must(auth.New(&mute{}, auth.Options{HashCost: cheapHashCost, NoGuest: true}))
	authtest.Equal(t, "lacks an administrator before the users are loaded", g.LacksAdministrator(), false)
}

func TestGateLoadsTheUsersOnceAndAnnouncesChanges(t *testing.T) {
	for _, hasDocuments := range []bool{false, true} {
		m, changes := &mute{}, 0
		g := authtest.Must(auth.New(m, auth.Options{HashCost: cheapHashCost}))
		g.OnChange(func() { changes++ })
		authtest.Equal(t, "requests at the start", len(m.syncs), 1)
		authtest.Error(t, "login", g.Login("guest", "guest", near), "unavailable")
		authtest.Equal(t, "requests after a login", len(m.syncs), 1)
		m.watch(nil)
		authtest.Equal(t, "ready without documents", g.Ready(), false)
		if hasDocuments {
			m.watch([]core.Document{{Key: "gate/user/ann", Value: []byte("unreadable")}})
		}
		m.answer(nil)
		authtest.Equal(t, "revision", g.Revision(), 1)
		authtest.Equal(t, "announced", changes == 1, hasDocuments)
		authtest.Equal(t, "marks the cluster as new", len(m.puts) == 1, !hasDocuments)
	}
	_, meta := authtest.Open(t, auth.Options{})
	authtest.Must(auth.New(meta, auth.Options{HashCost: cheapHashCost}))
	authtest.Equal(t, "requests of a node that has the documents", meta.Syncs, 0)
}

func TestHashCostAppliesToNewPasswords(t *testing.T) {
	for cost, want := range map[auth.HashCost]int{0: 16384, 7: 7} {
		meta := authtest.NewMetadata(t)
		g := authtest.Must(auth.New(meta, auth.Options{HashCost: cost}))
		t.Cleanup(g.Close)
		initial := g.Snapshot()
		authtest.Equal(t, "cost", initial.HashCost(), cost)
		meta.Store(authtest.Must(initial.FirstUser("ann", "secret", "/", rand.Reader))...)
		for _, mechanism := range auth.Mechanisms {
			authtest.Equal(t, "iterations of guest", initial.Iterations("guest", mechanism), want)
			authtest.Equal(t, "iterations of the first user", g.Snapshot().Iterations("ann", mechanism), want)
		}
	}
}
