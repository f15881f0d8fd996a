//go:build full

package ldap

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// After a change of these or of the generator, record RabbitMQ's answers again.
const (
	combinationSeed   = 1
	setupCount        = 24
	attemptsPerSetup  = 16
	generatedPassword = "p&w=+ %ü"
)

// backendPair is an entry of auth_backends.
type backendPair struct{ authn, authz string }

// setup is a generated configuration of the backends, and the logins that are tried with it.
type setup struct {
	number   int
	chain    []backendPair
	cached   backendPair // what "cache" stands for
	method   string      // of the HTTP backend
	lookup   string      // how the user's DN is found: "pattern", "before-bind" or "after-bind"
	asUser   bool        // other_bind is as_user
	nested   bool        // members of groups within groups count
	down     string      // the backend that refuses connections, if any
	attempts []*attempt
}

// attempt is a generated login, with what each backend knows about its user.
type attempt struct {
	*setup
	id       string // unique among all setups
	client   string // a SASL mechanism of AMQP 0-9-1, "mqtt", "mqtt-certificate" or "http"
	name     string // a key of nameForms
	password string // "right", "wrong" or "empty"

	local       string // the local user's password: "right", "other", "none" or "absent" for no such user
	localTags   string
	permissions string // of the local user: "all", "write" or "none"

	entry string // the password in the directory: "right", "other" or "absent" for no entry
	group string // "operators", "team" (within operators), "publishers" or "none"

	checksPassword bool              // the HTTP service denies a password that is not the right one
	answers        map[string]string // its responses by path; see authService
}

// nameForms turn an attempt's ID into the stored username and the one that the client sends.
var nameForms = map[string]func(id string) (stored, sent string){
	"plain":       func(id string) (string, string) { return id, id },
	"upper-case":  func(id string) (string, string) { return id, strings.ToUpper(id) },
	"url-syntax":  func(id string) (string, string) { return id + "&a b%@", id + "&a b%@" },
	"dn-syntax":   func(id string) (string, string) { return id + ",b", id + ",b" },
	"extra-space": func(id string) (string, string) { return id, id + " " },
	"long":        func(id string) (string, string) { return id, id + strings.Repeat("t", 400) },
	"empty":       func(id string) (string, string) { return id, "" },
	"guest":       func(id string) (string, string) { return id, "guest" },
}

func (a *attempt) storedName() string {
	stored, _ := nameForms[a.name](a.id)
	return stored
}

func (a *attempt) sentName() string {
	_, sent := nameForms[a.name](a.id)
	return sent
}

func (a *attempt) sentPassword() string {
	return map[string]string{"right": generatedPassword, "wrong": "wrong"}[a.password]
}

func (a *attempt) usesCertificate() bool {
	return a.client == "EXTERNAL" || a.client == "mqtt-certificate"
}

// String describes all that was drawn for the attempt.
func (a *attempt) String() string {
	return fmt.Sprintf("%s name=%s password=%s local=%s/%s/%s ldap=%s/%s http=%t/%q", a.client, a.name, a.password,
		a.local, a.localTags, a.permissions, a.entry, a.group, a.checksPassword,
		[]string{a.answers["user"], a.answers["vhost"], a.answers["resource"], a.answers["topic"]})
}

// String describes all that was drawn for the setup.
func (s *setup) String() string {
	return fmt.Sprintf("chain=%v cache=%v method=%s lookup=%s as_user=%t nested=%t down=%s",
		s.chain, s.cached, s.method, s.lookup, s.asUser, s.nested, s.down)
}

// steps returns the chain with the cached backends instead of "cache".
func (s *setup) steps() []backendPair {
	steps := slices.Clone(s.chain)
	for i := range steps {
		if steps[i].authn == "cache" {
			steps[i].authn = s.cached.authn
		}
		if steps[i].authz == "cache" {
			steps[i].authz = s.cached.authz
		}
	}
	return steps
}

func (s *setup) uses(backend string) bool {
	return slices.ContainsFunc(s.steps(), func(p backendPair) bool { return p.authn == backend || p.authz == backend })
}

// authorizesOnly reports whether a backend provides the rights of users whom another one authenticates.
func (s *setup) authorizesOnly(backend string) bool {
	return slices.ContainsFunc(s.steps(), func(p backendPair) bool { return p.authn != backend && p.authz == backend })
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// rarely returns one of the others once in n times, and otherwise usual.
func rarely[T any](r *rand.Rand, n int, usual T, others ...T) T {
	if r.IntN(n) > 0 {
		return usual
	}
	return pick(r, others...)
}

// generateSetups returns the same setups in every run. Each pair of backends begins some chain, directly and behind the cache.
func generateSetups() (all []*setup) {
	r := rand.New(rand.NewPCG(combinationSeed, 0))
	var pairs []backendPair
	for _, authn := range []string{"http", "ldap", "internal"} {
		for _, authz := range []string{"http", "ldap", "internal"} {
			pairs = append(pairs, backendPair{authn, authz})
		}
	}
	entries := append(slices.Clone(pairs), backendPair{"cache", "cache"}, backendPair{"cache", "internal"},
		backendPair{"internal", "cache"}, backendPair{"internal", "internal"}, backendPair{"internal", "internal"})
	for n := range setupCount {
		s := &setup{number: n + 1, chain: []backendPair{pick(r, entries...)}, cached: pick(r, pairs...), method: pick(r, "get", "post"),
			lookup: pick(r, "pattern", "before-bind", "after-bind"), nested: pick(r, true, false), down: rarely(r, 6, "", "http", "ldap")}
		switch pair := pairs[n%len(pairs)]; n / len(pairs) {
		case 0:
			s.chain[0] = pair
		case 1:
			s.chain[0], s.cached = backendPair{"cache", "cache"}, pair
		}
		for range pick(r, 0, 1, 1, 2) {
			s.chain = append(s.chain, pick(r, entries...))
		}
		s.asUser = pick(r, true, false) && !s.authorizesOnly("ldap") // Trine would not start
		for len(s.attempts) < attemptsPerSetup {
			a := generateAttempt(r, s)
			if !slices.ContainsFunc(s.attempts, func(b *attempt) bool { return b.sentName() == a.sentName() }) {
				s.attempts = append(s.attempts, a)
			}
		}
		all = append(all, s)
	}
	return all
}

func generateAttempt(r *rand.Rand, s *setup) *attempt {
	a := &attempt{setup: s, id: fmt.Sprintf("s%02du%02d", s.number, len(s.attempts)+1),
		client:   rarely(r, 25, pick(r, "PLAIN", "PLAIN", "AMQPLAIN", "EXTERNAL", "mqtt", "mqtt-certificate", "http", "http"), "ANONYMOUS"),
		name:     rarely(r, 4, "plain", "upper-case", "url-syntax", "dn-syntax", "extra-space", "long", "empty"),
		password: rarely(r, 5, "right", "wrong", "empty"),
		local:    rarely(r, 3, "right", "other", "none", "absent"), localTags: pick(r, "", "management", "impersonator,monitoring"),
		permissions: rarely(r, 3, "all", "write", "none"),
		entry:       rarely(r, 4, "right", "other", "absent"), group: rarely(r, 2, "operators", "team", "publishers", "none"),
		checksPassword: rarely(r, 3, true, false)}
	allow := pick(r, "allow", "allow management", "allow policymaker impersonator", "Allow  Monitoring")
	a.answers = map[string]string{"user": rarely(r, 4, allow, "deny", "deny", "deny locked", "201 allow management", "500 allow", "",
		"allow management\n", "allowed", "307")}
	for _, path := range []string{"vhost", "resource", "topic"} {
		a.answers[path] = rarely(r, 7, "allow", "deny", "deny", " ALLOW ", "201 allow", "403 allow", "allow management", "allow\n")
	}
	switch {
	case a.client == "ANONYMOUS":
		a.name = "guest"
	case a.usesCertificate() && (a.name == "long" || a.name == "empty"): // a common name has 1 to 64 characters
		a.name = "plain"
	}
	return a
}

// generatedEntries returns the directory's entries for the setups.
func generatedEntries(setups []*setup) string {
	var b strings.Builder
	members := map[string][]string{"operators": {groupDN("generated-team")}}
	for _, s := range setups {
		for _, a := range s.attempts {
			if a.entry == "absent" {
				continue
			}
			secret := map[string]string{"right": generatedPassword, "other": "other"}[a.entry]
			fmt.Fprintf(&b, "dn: %s\nobjectClass: account\nobjectClass: simpleSecurityObject\nuid: %s\nuserPassword:: %s\n\n",
				userDN(a.storedName()), a.storedName(), base64.StdEncoding.EncodeToString([]byte(secret)))
			members[a.group] = append(members[a.group], userDN(a.storedName()))
		}
	}
	for _, group := range slices.Sorted(maps.Keys(members)) {
		fmt.Fprintf(&b, "dn: %s\nobjectClass: groupOfNames\nmember: %s\n\n", groupDN("generated-"+group), strings.Join(members[group], "\nmember: "))
	}
	return b.String()
}

// generatedDefinitions returns the local users of the setups, in the format of a definitions file.
func generatedDefinitions(setups ...*setup) map[string][]map[string]string {
	d := map[string][]map[string]string{"vhosts": {{"name": "/"}}}
	add := func(name, password, tags, permissions string) {
		hash := ""
		if password != "" {
			sum := sha256.Sum256([]byte("salt" + password))
			hash = base64.StdEncoding.EncodeToString(append([]byte("salt"), sum[:]...))
		}
		d["users"] = append(d["users"], map[string]string{"name": name, "tags": tags, "password_hash": hash,
			"hashing_algorithm": "rabbit_password_hashing_sha256"})
		if others := map[string]string{"all": ".*", "write": "^$"}[permissions]; others != "" {
			d["permissions"] = append(d["permissions"], map[string]string{"user": name, "vhost": "/", "write": ".*", "configure": others, "read": others})
		}
	}
	add("guest", "guest", "administrator", "all")
	for _, s := range setups {
		for _, a := range s.attempts {
			if a.local != "absent" {
				add(a.storedName(), map[string]string{"right": generatedPassword, "other": "other"}[a.local], a.localTags, a.permissions)
			}
		}
	}
	return d
}
