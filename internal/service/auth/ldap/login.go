package ldap

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	goldap "github.com/go-ldap/ldap/v3"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// Backend asks a directory about users. It implements [auth.Backend].
type Backend struct {
	*Settings
	Log *slog.Logger // may be replaced before the first login

	tls       *tls.Config
	preferred atomic.Int32 // the index of the server that responded last
	missing   sync.Map     // the names of the groups with deny rules that the last search did not find
}

// Open reads the files that the settings name. It does not contact the directory.
func Open(s *Settings) (*Backend, error) {
	for _, a := range []account{s.lookupBind, s.otherBind} {
		if _, err := a.secret(); err != nil {
			return nil, err
		}
	}
	config, err := s.tlsConfig()
	if err != nil {
		return nil, err
	}
	return &Backend{Settings: s, Log: slog.New(slog.DiscardHandler), tls: config}, nil
}

// Authenticate implements auth.Backend.
func (b *Backend) Authenticate(ctx context.Context, c auth.Credentials) (*auth.Identity, error) {
	return b.identify(ctx, c.User, func(s *session) (string, bool, error) { return s.authenticate(c.User, c.Password) })
}

// Lookup implements auth.Backend.
func (b *Backend) Lookup(ctx context.Context, user string) (*auth.Identity, error) {
	if b.needsPassword() {
		return nil, auth.Refusal("the directory can be searched only with the user's password")
	}
	return b.identify(ctx, user, func(s *session) (string, bool, error) {
		dn, err := s.locate(b.finder(), user)
		return dn, true, err
	})
}

// identify finds a user's entry and groups on the first server that responds. A refusal is final.
func (b *Backend) identify(ctx context.Context, user string,
	find func(*session) (dn string, recheck bool, err error)) (*auth.Identity, error) {
	if err := checkName(user); err != nil {
		return nil, err
	}
	var failures []string
	first := int(b.preferred.Load())
	for i := range b.servers {
		at, id := (first+i)%len(b.servers), &auth.Identity{Name: user}
		err := b.withSession(ctx, b.servers[at], func(s *session) error {
			dn, recheck, err := find(s)
			if err == nil {
				id.Recheck, id.Detail = recheck, fmt.Sprintf("entry %q on %s", dn, s.server)
				err = s.addGroups(id, dn)
			}
			return err
		})
		if err == nil {
			b.preferred.Store(int32(at))
			return id, nil
		}
		if core.KindOf(err) == core.Denied {
			b.preferred.Store(int32(at))
			return nil, err
		}
		failures = append(failures, fmt.Sprintf("%s: %v", b.servers[at], err))
	}
	return nil, errors.New(strings.Join(failures, "; "))
}

// authenticate checks a password, and returns the DN of the entry that it belongs to. recheck reports whether Lookup
// can find that entry later.
func (s *session) authenticate(user, password string) (dn string, recheck bool, err error) {
	if !s.lookupBind.asUser {
		if dn, err = s.locate(s.lookupBind, user); err != nil {
			return "", false, err
		}
		return dn, !s.needsPassword(), s.bindUser(dn, password)
	}
	bindName, err := fill(s.bindPattern, user)
	if err == nil {
		err = s.bindUser(bindName, password)
	}
	switch {
	case err != nil:
	case s.lookupAttribute != "":
		dn, err = s.locate(asUser, user)
	default:
		dn, err = fill(s.dnPattern, user)
	}
	if err == nil && dn != bindName { // the name may belong to another entry, for example in a trusted domain
		err = s.bindUser(dn, password)
	}
	if err != nil || s.needsPassword() {
		return dn, false, err
	}
	if _, err = s.locate(s.finder(), user); core.KindOf(err) == core.Denied { // the entry is hidden from that account
		return dn, false, nil
	}
	return dn, true, err
}

// locate returns the DN of a user's entry, which must exist.
func (s *session) locate(as account, user string) (string, error) {
	filled, err := fill(s.dnPattern, user)
	if err != nil {
		return "", err
	}
	if s.lookupAttribute == "" {
		entry, err := s.read(as, filled)
		if err == nil && entry == nil {
			err = auth.Refusal(fmt.Sprintf("entry %q not found", filled))
		}
		return filled, err
	}
	filter := equality(s.lookupAttribute, filled)
	found, err := s.search(as, s.lookupBase, goldap.ScopeWholeSubtree, filter, 2)
	switch {
	case len(found) > 1 || errors.Is(err, errTooMany):
		return "", auth.Refusal(fmt.Sprintf("several entries in %q match %s", s.lookupBase, filter))
	case err != nil:
		return "", err
	case len(found) == 0 || found[0].DN == "":
		return "", auth.Refusal(fmt.Sprintf("no entry in %q matches %s", s.lookupBase, filter))
	}
	return found[0].DN, nil
}
