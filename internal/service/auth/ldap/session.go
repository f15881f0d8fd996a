package ldap

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"trine/internal/service/auth"
	"trine/internal/util/outbound"
)

// session has the connections of one login to one server: one for each account, so that each binds only once.
type session struct {
	*Backend
	ctx    context.Context
	server string
	conns  map[account]*goldap.Conn
}

// asUser is the key of the connection of the user who logs in.
var asUser = account{asUser: true}

// withSession runs work against one server, within the timeout.
func (b *Backend) withSession(ctx context.Context, server string, work func(*session) error) error {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	s := &session{Backend: b, ctx: ctx, server: server, conns: map[account]*goldap.Conn{}}
	defer func() {
		for _, c := range s.conns {
			_ = c.Unbind() // only a courtesy to the server
			_ = c.Close()
		}
	}()
	err := work(s)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("no response within %v", b.timeout)
	}
	return err
}

func (s *session) dial() (*goldap.Conn, error) {
	socket, err := (&net.Dialer{}).DialContext(s.ctx, "tcp", s.server)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(s.ctx, func() { _ = socket.Close() }) // ends every operation that is waiting
	config := s.tls.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(s.server)
	}
	outbound.AcceptCommonName(config)
	transport := socket
	if s.useSSL {
		secured := tls.Client(socket, config)
		if err := secured.Handshake(); err != nil {
			return nil, fmt.Errorf("TLS handshake failed: %w", err)
		}
		transport = secured
	}
	c := goldap.NewConn(transport, s.useSSL)
	c.Start()
	if s.startTLS {
		if err := c.StartTLS(config); err != nil {
			_ = c.Close()
			return nil, fmt.Errorf("StartTLS failed: %w", err)
		}
	}
	return c, nil
}

// connect returns the connection of an account. The user's own connection is bound only after bindUser.
func (s *session) connect(a account) (*goldap.Conn, error) {
	if c := s.conns[a]; c != nil {
		return c, nil
	}
	c, err := s.dial()
	if err != nil {
		return nil, err
	}
	if a.dn != "" {
		password, err := a.secret()
		if err == nil {
			err = c.Bind(a.dn, password)
		}
		if err != nil {
			_ = c.Close()
			return nil, fmt.Errorf("failed to bind as the service account %q: %w", a.dn, err)
		}
	}
	s.conns[a] = c
	return c, nil
}

// bindUser checks a user's password. The library refuses an empty one.
func (s *session) bindUser(name, password string) error {
	c, err := s.connect(asUser)
	if err != nil {
		return err
	}
	err = c.Bind(name, password)
	if goldap.IsErrorAnyOf(err, goldap.LDAPResultInvalidCredentials, goldap.LDAPResultInvalidDNSyntax, goldap.LDAPResultNoSuchObject,
		goldap.LDAPResultInappropriateAuthentication, goldap.LDAPResultUnwillingToPerform, goldap.LDAPResultConstraintViolation,
		goldap.LDAPResultReferral, goldap.ErrorEmptyPassword) {
		return auth.Refusal(fmt.Sprintf("the directory refused the bind as %q: %.300s", name, strings.TrimSuffix(err.Error(), ": ")))
	}
	return err
}

// errTooMany is wrapped by the error of a search that matches more entries than its limit, or than the server's.
var errTooMany = errors.New("too many entries match")

// search returns the entries that match a filter, with the given attributes. It ignores references to other servers.
// With errTooMany, it also returns the entries that it has received.
func (s *session) search(as account, base string, scope int, filter string, limit int, attributes ...string) ([]*goldap.Entry, error) {
	c, err := s.connect(as)
	if err != nil {
		return nil, err
	}
	if len(attributes) == 0 {
		attributes = []string{"1.1"} // an empty list would request all attributes
	}
	result, err := c.Search(&goldap.SearchRequest{BaseDN: base, Scope: scope, Filter: filter, SizeLimit: limit,
		EnforceSizeLimit: true, Attributes: attributes})
	switch {
	case err == nil:
		return result.Entries, nil
	case goldap.IsErrorWithCode(err, goldap.LDAPResultSizeLimitExceeded), errors.Is(err, goldap.ErrSizeLimitExceeded):
		return result.Entries, fmt.Errorf("search in %q: %w", base, errTooMany)
	case goldap.IsErrorAnyOf(err, goldap.LDAPResultNoSuchObject, goldap.LDAPResultInvalidDNSyntax,
		goldap.LDAPResultInsufficientAccessRights, goldap.LDAPResultReferral):
		err = fmt.Errorf("%w: %w", errNoEntry, err)
	}
	return nil, fmt.Errorf("search in %q: %w", base, err)
}

// errNoEntry is wrapped by the error of a search whose base does not exist on the server, or is hidden from the account.
var errNoEntry = errors.New("entry not found")

// anyEntry is a filter that every entry matches.
const anyEntry = "(objectClass=*)"

// read returns the entry with a DN, or nil if the account cannot see it.
func (s *session) read(as account, dn string, attributes ...string) (*goldap.Entry, error) {
	found, err := s.search(as, dn, goldap.ScopeBaseObject, anyEntry, 1, attributes...)
	switch {
	case errors.Is(err, errNoEntry):
		return nil, nil
	case err != nil || len(found) == 0:
		return nil, err
	}
	return found[0], nil
}

// anyOf returns a filter that matches if one of the given filters does.
func anyOf(filters []string) string { return "(|" + strings.Join(filters, "") + ")" }

func equality(attribute, value string) string {
	return "(" + attribute + "=" + goldap.EscapeFilter(value) + ")"
}
