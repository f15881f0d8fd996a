package auth

import (
	"cmp"
	"crypto/subtle"
	"encoding/json"
	"io"
	"maps"
	"slices"

	"github.com/xdg-go/scram"

	"trine/internal/core"
)

// guestName and its password are what is there as installed.
const guestName = "guest"

const saltBytes = 16

// HashCost is the PBKDF2 iteration count for new passwords. Zero selects the default, which is the most that SCRAM
// clients accept. Only tests use another value; no setting changes it.
type HashCost int

const (
	// MinHashCost is the least that SCRAM clients accept.
	MinHashCost HashCost = iterationsMin

	defaultHashCost HashCost = 16384
)

func (c HashCost) iterations() int { return int(cmp.Or(c, defaultHashCost)) }

// HashCost returns the cost with which new passwords must be hashed.
func (s *Snapshot) HashCost() HashCost { return s.hashCost }

// AdministratorTag is the tag of those who operate the broker. They may do everything
// where there are no tenants; in a tenant they may do what they are permitted.
const AdministratorTag = "administrator"

// MonitoringTag is of users who watch the broker. Where there are no tenants they may
// describe what no rule hides from them.
const MonitoringTag = "monitoring"

// EffectiveTags are the user tags that grant something.
var EffectiveTags = []string{AdministratorTag, MonitoringTag, "policymaker", "management", "impersonator"}

// Account is what may be said of a user.
type Account struct {
	Name   string
	Super  bool           // every rule is passed over
	Tags   []string       // what a management interface goes by
	Hash   Hash           // of the password
	Limits map[string]int // by name: how many connections and channels at once

	Disabled bool // may do nothing until that is taken back
}

// The limits that a user may have. Less than 0 is none.
const (
	ConnectionsMax = "max-connections"
	ChannelsMax    = "max-channels"
)

func (a *account) administers() bool { return a != nil && slices.Contains(a.Tags, AdministratorTag) }
func (a *account) monitors() bool    { return a != nil && slices.Contains(a.Tags, MonitoringTag) }

// Administers reports whether a local user is an administrator. For the caller of a request, use IsAdministrator.
func (s *Snapshot) Administers(user string) bool { return s.IsAdministrator(Principal{User: user}) }

// Keeps says whether who may change users may change this one: administrators are changed by
// administrators alone, under every protocol.
func (s *Snapshot) Keeps(who Principal, user string) bool {
	return s.IsAdministrator(who) || !s.Administers(user)
}

// PutUser gives the change that makes or replaces a user. random is where salts come
// from: crypto/rand's Reader but in tests.
func PutUser(a Account, password string, cost HashCost, random io.Reader) (core.Change, error) {
	if a.Name == "" || password == "" {
		return core.Change{}, failure("save user", a.Name, core.Invalid,
			"username and password are required")
	}
	acc, err := newAccount(a, password, cost, random)
	if err != nil {
		return core.Change{}, err
	}
	return core.Change{Key: userPrefix + a.Name, Value: encode(acc)}, nil
}

// PutUser is PutUser for a user who may exist. If the user was imported with only a hash of this password, that hash is
// kept, so that PutHashed does not take it for another password when it is imported again.
func (s *Snapshot) PutUser(a Account, password string, random io.Reader) (core.Change, error) {
	change, err := PutUser(a, password, s.hashCost, random)
	old := s.users[a.Name]
	if err != nil || old == nil || old.SHA256 != nil || old.Hash == nil || !old.Hash.is(password) {
		return change, err
	}
	var next account
	if err := json.Unmarshal(change.Value, &next); err != nil {
		return core.Change{}, err
	}
	next.Hash = old.Hash
	return core.Change{Key: change.Key, Value: encode(next)}, nil
}

// RetryPutUser is like PutUser, but takes the credentials from an earlier result instead of hashing the password again.
func RetryPutUser(a Account, earlier core.Change) (core.Change, error) {
	var old account
	if err := json.Unmarshal(earlier.Value, &old); err != nil {
		return core.Change{}, err
	}
	next := a.account()
	next.SHA256, next.SHA512, next.Hash, next.Signing = old.SHA256, old.SHA512, old.Hash, old.Signing
	return core.Change{Key: userPrefix + a.Name, Value: encode(next)}, nil
}

// PutHashed gives the change that makes or replaces a user of whose password the Hash
// is all that is known. Such a user cannot log in by SCRAM.
func PutHashed(a Account) (core.Change, error) {
	if a.Name == "" {
		return core.Change{}, failure("save user", "", core.Invalid, "username is required")
	}
	if err := a.Hash.check(); err != nil {
		return core.Change{}, err
	}
	acc := a.account()
	if len(a.Hash.Salted) > 0 {
		acc.Hash = &a.Hash
	}
	return core.Change{Key: userPrefix + a.Name, Value: encode(acc)}, nil
}

// PutHashed is PutHashed where the user may be there already: the Hash of the same password
// leaves what else is kept of it, so that its user still logs in by SCRAM and signs.
func (s *Snapshot) PutHashed(a Account) (core.Change, error) {
	old := s.users[a.Name]
	if !s.HasCredentials(a.Name, a.Hash, nil) {
		return PutHashed(a)
	}
	next := a.account()
	next.SHA256, next.SHA512, next.Signing = old.SHA256, old.SHA512, old.Signing
	if len(a.Hash.Salted) > 0 {
		next.Hash = &a.Hash
	}
	return core.Change{Key: userPrefix + a.Name, Value: encode(next)}, nil
}

// RemoveUser gives the change that removes a user. The one that is there as installed
// stays removed.
func RemoveUser(name string) core.Change {
	c := core.Change{Key: userPrefix + name}
	if name == guestName {
		c.Value = encode(account{V: userVersion, Removed: true})
	}
	return c
}

// RemoveUsers gives the changes that remove users and all that was said of them, under whichever
// protocol: who comes under the same name later is somebody else.
func (s *Snapshot) RemoveUsers(names ...string) []core.Change {
	sorted := slices.Sorted(slices.Values(names))
	gone := func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	}
	cs := append(s.forbidden(func(user, _ string) bool { return gone(user) }), s.unruled(gone)...)
	for _, name := range names {
		cs = append(cs, RemoveUser(name))
	}
	return cs
}

// LimitUser gives the change that sets one limit of a user, or without a value takes
// it away.
func (s *Snapshot) LimitUser(name, limit string, value *int) (core.Change, error) {
	return s.AlterUser(name, func(a *Account) {
		delete(a.Limits, limit)
		if value != nil {
			if a.Limits == nil {
				a.Limits = map[string]int{}
			}
			a.Limits[limit] = *value
		}
	})
}

// AlterUser returns the change that updates a user's attributes, except for the password.
func (s *Snapshot) AlterUser(name string, alter func(*Account)) (core.Change, error) {
	a := s.users[name]
	if a == nil {
		return core.Change{}, failure("update user", name, core.NotExist, "")
	}
	said, _ := s.Account(name)
	alter(&said)
	next := said.account()
	next.SHA256, next.SHA512, next.Hash, next.Signing = a.SHA256, a.SHA512, a.Hash, a.Signing
	return core.Change{Key: userPrefix + name, Value: encode(next)}, nil
}

// Account gives what is known of a user.
func (s *Snapshot) Account(name string) (Account, bool) {
	a := s.users[name]
	if a == nil {
		return Account{}, false
	}
	acc := Account{Name: name, Super: a.Super, Tags: slices.Clone(a.Tags), Limits: maps.Clone(a.Limits),
		Disabled: a.Disabled}
	if a.Hash != nil {
		acc.Hash = *a.Hash
	}
	return acc, true
}

// Accounts are all users, by name.
func (s *Snapshot) Accounts() []Account {
	var all []Account
	for _, name := range slices.Sorted(maps.Keys(s.users)) {
		a, _ := s.Account(name)
		all = append(all, a)
	}
	return all
}

// account gives a user of whose password nothing is known.
func (a *Account) account() *account {
	return &account{V: userVersion, Super: a.Super, Tags: a.Tags, Limits: a.Limits, Disabled: a.Disabled}
}

func newAccount(a Account, password string, cost HashCost, random io.Reader) (*account, error) {
	acc := a.account()
	h, err := HashOf(password, random)
	if err != nil {
		return nil, err
	}
	acc.Hash, acc.Signing = &h, signingOf(password)
	for _, k := range []struct {
		hash scram.HashGeneratorFcn
		to   **keys
	}{{scram.SHA256, &acc.SHA256}, {scram.SHA512, &acc.SHA512}} {
		salt := make([]byte, saltBytes)
		if _, err := io.ReadFull(random, salt); err != nil {
			return nil, &core.Error{Op: "generate salt", Kind: core.Unavailable, Err: err}
		}
		derived, err := derive(k.hash, password, salt, cost.iterations())
		if err != nil {
			return nil, err
		}
		*k.to = derived
	}
	return acc, nil
}

// newDecoyAccount returns the account against which unknown users are checked. Checking a password takes the full cost,
// but creating the account does not, because no password has to match its keys.
func newDecoyAccount(secret string, cost HashCost, random io.Reader) (*account, error) {
	acc, err := newAccount(Account{}, secret, 1, random)
	if err != nil {
		return nil, err
	}
	acc.SHA256.Iterations, acc.SHA512.Iterations = cost.iterations(), cost.iterations()
	return acc, nil
}

// derive gives what is kept of a password. Passwords are prepared as RFC 4013 says,
// those that it forbids are taken as they are.
func derive(hash scram.HashGeneratorFcn, password string, salt []byte, n int) (*keys, error) {
	client, err := hash.NewClient("", password, "")
	if err != nil {
		client, err = hash.NewClientUnprepped("", password, "")
	}
	if err != nil {
		return nil, &core.Error{Op: "derive keys", Kind: core.Invalid, Err: err}
	}
	c, err := client.GetStoredCredentialsWithError(scram.KeyFactors{Salt: string(salt), Iters: n})
	if err != nil {
		return nil, &core.Error{Op: "derive keys", Kind: core.Invalid, Err: err}
	}
	return &keys{Salt: salt, Iterations: n, Stored: c.StoredKey, Server: c.ServerKey}, nil
}

// is says whether the password is the one that was kept, in a time that does not
// depend on where they differ.
func (k *keys) is(hash scram.HashGeneratorFcn, password string) bool {
	d, err := derive(hash, password, k.Salt, k.Iterations)
	return err == nil && subtle.ConstantTimeCompare(d.Stored, k.Stored) == 1
}
