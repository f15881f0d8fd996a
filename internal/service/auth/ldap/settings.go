package ldap

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/util/textfile"
)

// Prefix starts the names of the backend's settings.
const Prefix = "auth_ldap."

const (
	defaultTimeout = 5 * time.Second
	timeoutMax     = time.Minute
)

// Settings are the parsed settings auth_ldap.*.
type Settings struct {
	servers          []string // host:port
	port             int
	timeout          time.Duration
	useSSL, startTLS bool

	caFile, certFile, keyFile, serverName string
	skipVerify                            bool

	dnPattern, bindPattern      string
	lookupAttribute, lookupBase string
	lookupBind, otherBind       account
	groupBase                   string
	groups                      []group

	// Warnings describe settings that are valid, but probably do not have the intended effect.
	Warnings []string
}

// account is who searches the directory: the user who logs in, a service account, or, without a DN, anonymous.
type account struct {
	asUser                     bool
	dn, password, passwordFile string
}

// reader removes each setting that it reads, so that unknown ones remain.
type reader struct {
	left     map[string]string
	errs     []error
	warnings []string
}

func (r *reader) warn(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

func (r *reader) fail(format string, args ...any) {
	r.errs = append(r.errs, fmt.Errorf(format, args...))
}

func (r *reader) text(name, otherwise string) string {
	value, ok := r.left[name]
	if delete(r.left, name); !ok {
		return otherwise
	}
	return value
}

// choice reads a setting with fixed values, of which the first is the default.
func (r *reader) choice(name string, values ...string) string {
	value := r.text(name, values[0])
	if !slices.Contains(values, value) {
		r.fail("invalid %s%s %q (use %s)", Prefix, name, value, strings.Join(values, " or "))
	}
	return value
}

func (r *reader) flag(name string, otherwise bool) bool {
	return r.choice(name, strconv.FormatBool(otherwise), strconv.FormatBool(!otherwise)) == "true"
}

func (r *reader) number(name string, otherwise, most int) int {
	value := r.text(name, strconv.Itoa(otherwise))
	n, err := strconv.Atoi(value)
	if err != nil || n < 1 || n > most {
		r.fail("invalid %s%s %q (use a number from 1 to %d)", Prefix, name, value, most)
	}
	return n
}

// list reads the settings NAME.1, NAME.2 and so on.
func (r *reader) list(name string) (values []string) {
	var names []string
	for key := range r.left {
		if n, ok := strings.CutPrefix(key, name+"."); ok && n != "" && strings.Trim(n, "0123456789") == "" {
			names = append(names, key)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	for _, key := range names {
		values = append(values, r.text(key, ""))
	}
	return values
}

func (r *reader) dn(name, otherwise string) string {
	value := r.text(name, otherwise)
	if _, err := normalDN(value); err != nil {
		r.fail("invalid %s%s %q: not a distinguished name", Prefix, name, value)
	}
	return value
}

var attributeSyntax = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9-]*$`)

func (r *reader) attribute(name, otherwise string) string {
	value := r.text(name, otherwise)
	if value != otherwise && !attributeSyntax.MatchString(value) {
		r.fail("invalid %s%s %q: not the name of an attribute", Prefix, name, value)
	}
	return value
}

func (r *reader) pattern(name, otherwise string) string {
	value := r.text(name, otherwise)
	rest := variables("", "", "").Replace(value)
	if strings.Contains(rest, "${") || !strings.Contains(value, "${username}") && !strings.Contains(value, "${ad_user}") {
		r.fail("invalid %s%s %q: it must contain ${username} or ${ad_user}, and may contain ${ad_domain}", Prefix, name, value)
	}
	return value
}

func (r *reader) account(name string) account {
	a := account{dn: r.text(name+".user_dn", ""), password: r.text(name+".password", ""), passwordFile: r.text(name+".password_file", "")}
	if a == (account{}) {
		return account{asUser: r.choice(name, "as_user", "anon") == "as_user"}
	}
	if _, both := r.left[name]; both || a.dn == "" || (a.password == "") == (a.passwordFile == "") {
		r.fail("set either %[1]s%[2]s, or %[1]s%[2]s.user_dn with one of .password and .password_file", Prefix, name)
		delete(r.left, name)
	}
	return a
}

// Parse validates settings, whose names lack the Prefix. It reads no files.
func Parse(settings map[string]string) (*Settings, error) {
	r, s := &reader{left: maps.Clone(settings)}, &Settings{}
	s.readConnection(r)
	s.dnPattern = r.pattern("user_dn_pattern", "${username}")
	s.bindPattern = s.dnPattern
	if _, ok := r.left["user_bind_pattern"]; ok {
		s.bindPattern = r.pattern("user_bind_pattern", "")
	}
	s.lookupAttribute, s.lookupBase = r.attribute("dn_lookup_attribute", ""), r.dn("dn_lookup_base", "")
	s.lookupBind, s.otherBind = r.account("dn_lookup_bind"), r.account("other_bind")
	s.groupBase = r.dn("group_lookup_base", s.lookupBase)
	switch {
	case s.lookupAttribute != "" && s.lookupBase == "":
		r.fail("%[1]sdn_lookup_attribute requires %[1]sdn_lookup_base", Prefix)
	case s.lookupAttribute == "" && !s.lookupBind.asUser:
		r.fail("%[1]sdn_lookup_bind requires %[1]sdn_lookup_attribute", Prefix)
	case !s.lookupBind.asUser && s.bindPattern != s.dnPattern:
		r.fail("%[1]suser_bind_pattern has no effect with %[1]sdn_lookup_bind", Prefix)
	}
	s.readGroups(r)
	r.choice("anon_auth", "false")
	for _, name := range slices.Sorted(maps.Keys(r.left)) {
		r.fail("unsupported setting %s%s; see docs/security/LDAP.md", Prefix, name)
	}
	s.Warnings = r.warnings
	return s, errors.Join(r.errs...)
}

func (s *Settings) readConnection(r *reader) {
	plaintextChosen, remote := r.left["use_ssl"] == "false", false
	s.useSSL, s.startTLS = r.flag("use_ssl", false), r.flag("use_starttls", false)
	port := 389
	if s.useSSL {
		port = 636
	}
	s.port = r.number("port", port, 65535)
	for _, host := range r.list("servers") {
		if host == "" || strings.ContainsAny(host, ":/ ") && net.ParseIP(host) == nil {
			r.fail("invalid server %q in %[2]sservers (use a host name or an IP address, and %[2]sport)", host, Prefix)
		}
		remote = remote || !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback()
		s.servers = append(s.servers, net.JoinHostPort(host, strconv.Itoa(s.port)))
	}
	s.timeout = time.Duration(r.number("timeout", int(defaultTimeout.Milliseconds()), int(timeoutMax.Milliseconds()))) * time.Millisecond
	before := len(r.left)
	s.caFile, s.certFile, s.keyFile = r.text("ssl_options.cacertfile", ""), r.text("ssl_options.certfile", ""),
		r.text("ssl_options.keyfile", "")
	s.skipVerify = r.choice("ssl_options.verify", "verify_peer", "verify_none") == "verify_none"
	if s.serverName = r.text("ssl_options.sni", r.text("ssl_options.server_name_indication", "")); s.serverName == "none" {
		s.serverName = ""
	}
	switch {
	case len(s.servers) == 0:
		r.fail("%sservers.1 is required", Prefix)
	case s.useSSL && s.startTLS:
		r.fail("set only one of %[1]suse_ssl and %[1]suse_starttls", Prefix)
	case !s.useSSL && !s.startTLS && len(r.left) < before:
		r.fail("%[1]sssl_options requires %[1]suse_ssl or %[1]suse_starttls", Prefix)
	case !s.useSSL && !s.startTLS && remote && !plaintextChosen:
		r.fail("passwords would be sent to the directory unencrypted: set %[1]suse_ssl or %[1]suse_starttls to true, "+
			"or accept that by setting %[1]suse_ssl to false", Prefix)
	case (s.certFile == "") != (s.keyFile == ""):
		r.fail("set both %[1]sssl_options.certfile and %[1]sssl_options.keyfile, or neither", Prefix)
	}
}

// CheckRole returns an error if the settings do not fit the backend's place in auth_backends. If authorizes is set,
// it provides rights. If withoutPassword is set, it does that for users whom another backend has authenticated.
func (s *Settings) CheckRole(authorizes, withoutPassword bool) error {
	switch {
	case authorizes && len(s.groups) == 0:
		return fmt.Errorf("directory users would have no permissions: add %sgroups.NAME.dn, or use local permissions with "+
			"auth_backends.N.authn = ldap and auth_backends.N.authz = internal", Prefix)
	case !authorizes && slices.ContainsFunc(s.groups, func(g group) bool { return len(g.grants)+len(g.rules) > 0 }):
		return fmt.Errorf("%sgroups can only have tags, because ldap only checks passwords in auth_backends", Prefix)
	case withoutPassword && s.needsPassword():
		return fmt.Errorf("ldap can provide the permissions for another backend only with %sother_bind.user_dn", Prefix)
	}
	return nil
}

// finder returns the account that finds a user's entry without the user's password.
func (s *Settings) finder() account {
	if s.lookupBind.asUser {
		return s.otherBind
	}
	return s.lookupBind
}

// needsPassword reports whether a user's entry or groups can be read only as that user.
func (s *Settings) needsPassword() bool {
	return s.finder().asUser || s.otherBind.asUser && slices.ContainsFunc(s.groups, func(g group) bool { return g.dn != everyUser })
}

// Insecurity returns why others on the network could obtain users' passwords, or "" if they cannot.
func (s *Settings) Insecurity() string {
	switch {
	case !s.useSSL && !s.startTLS:
		return "passwords are sent to the directory without TLS"
	case s.skipVerify:
		return "the directory's certificate is not verified"
	}
	return ""
}

func (s *Settings) tlsConfig() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: s.serverName, InsecureSkipVerify: s.skipVerify}
	if s.caFile != "" {
		pem, err := textfile.ReadPEM(s.caFile)
		if err != nil {
			return nil, fmt.Errorf("read %sssl_options.cacertfile: %w", Prefix, err)
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%sssl_options.cacertfile %s contains no certificate", Prefix, s.caFile)
		}
	}
	if s.certFile != "" {
		pair, err := textfile.ReadKeyPair(s.certFile, s.keyFile)
		if err != nil {
			return nil, fmt.Errorf("read %sssl_options.certfile and keyfile: %w", Prefix, err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// secret returns a service account's password. A file is read each time, so that it can be replaced.
func (a account) secret() (string, error) {
	if a.passwordFile == "" {
		return a.password, nil
	}
	password, err := textfile.ReadPassword(a.passwordFile)
	if err != nil {
		return "", fmt.Errorf("read the password of %q: %w", a.dn, err)
	}
	return password, nil
}
