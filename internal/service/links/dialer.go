package links

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/util/outbound"
)

const (
	handshakeTimeout = 10 * time.Second
	idleTimeout      = 30 * time.Second
	idleConnsMax     = 16 // per host
	urlBytesMax      = 1000
)

// ParseURL parses the address of another cluster. If any schemes are given, the URL must have one of them. Errors
// never contain credentials.
func ParseURL(text string, schemes ...string) (*url.URL, error) {
	if strings.ContainsAny(text, "@?#") {
		return nil, Errorf(core.Invalid, "a link's URL must not contain credentials, a query or a fragment; "+
			"use --from-user and --from-password-file")
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme == "" || u.Hostname() == "" || len(text) > urlBytesMax {
		return nil, Errorf(core.Invalid, "invalid URL %.100q (use the form SCHEME://HOST:PORT)", text)
	}
	if port, err := strconv.ParseUint(cmp.Or(u.Port(), "1"), 10, 16); err != nil || port == 0 {
		return nil, Errorf(core.Invalid, "invalid port in URL %q", text)
	}
	if len(schemes) > 0 && !slices.Contains(schemes, u.Scheme) {
		return nil, Errorf(core.Invalid, "invalid scheme in URL %q (use %s)", text, strings.Join(schemes, " or "))
	}
	return u, nil
}

// Security contains the settings that protect a link's connections. Drivers store it in their configuration.
type Security struct {
	CA             string `json:"ca,omitempty"`
	CertFile       string `json:"cert_file,omitempty"`
	KeyFile        string `json:"key_file,omitempty"`
	AllowPlaintext bool   `json:"allow_plaintext,omitempty"`
}

// Security returns the settings for connections to the source.
func (s Spec) Security() Security { return Security{s.CA, s.CertFile, s.KeyFile, s.AllowPlaintext} }

// Dialer connects to another cluster, within the limits of --outbound-hosts. It is safe for concurrent use.
type Dialer struct {
	// AcceptCommonName may be set before the first connection. See outbound.AcceptCommonName.
	AcceptCommonName bool

	policy   *outbound.Policy
	security Security
	roots    *x509.CertPool // nil for the system's
}

// Dialer validates s, and returns a dialer that applies it.
func (m *Manager) Dialer(s Security) (*Dialer, error) {
	d := &Dialer{policy: m.o.Policy, security: s}
	if s.CA != "" {
		if d.roots = x509.NewCertPool(); !d.roots.AppendCertsFromPEM([]byte(s.CA)) {
			return nil, Errorf(core.Invalid, "the CA file contains no PEM certificate")
		}
	}
	if (s.CertFile == "") != (s.KeyFile == "") {
		return nil, Errorf(core.Invalid, "a client certificate requires both --from-cert and --from-key")
	}
	if _, err := d.TLSConfig(""); err != nil {
		return nil, err
	}
	return d, nil
}

// TLSConfig returns the configuration for a connection to host. It reads the client certificate each time, so a
// renewed one takes effect with the next connection.
func (d *Dialer) TLSConfig(host string) (*tls.Config, error) {
	config := &tls.Config{ServerName: host, RootCAs: d.roots, MinVersion: tls.VersionTLS12}
	s := d.security
	if s.CertFile == "" {
		return config, nil
	}
	cert, certErr := d.policy.ReadTLSFile(s.CertFile)
	key, keyErr := d.policy.ReadTLSFile(s.KeyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return nil, Errorf(core.Invalid, "%v", err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, Errorf(core.Invalid, "invalid client certificate %q or key %q: %v", s.CertFile, s.KeyFile, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}

// Dial connects to address, which has the form host:port. Without useTLS, the host must be loopback or plaintext must
// be allowed. The text of an error includes the address, and is the same for every attempt that fails in the same way.
func (d *Dialer) Dial(ctx context.Context, address string, useTLS bool) (net.Conn, error) {
	host, portText, err := net.SplitHostPort(address)
	port, portErr := strconv.ParseUint(portText, 10, 16)
	if err != nil || portErr != nil {
		return nil, Errorf(core.Invalid, "invalid address %q (use the form HOST:PORT)", address)
	}
	loopbackOnly := !useTLS && !d.security.AllowPlaintext
	if loopbackOnly && !isLoopback(host) && !strings.EqualFold(host, "localhost") {
		return nil, plaintextError(address)
	}
	conn, err := d.policy.Dial(ctx, host, uint16(port))
	if err != nil {
		return nil, Errorf(core.Unavailable, "failed to connect to %s: %v", address, Cause(err))
	}
	if useTLS {
		return d.handshake(ctx, conn, host, address)
	}
	if remote, _, _ := net.SplitHostPort(conn.RemoteAddr().String()); loopbackOnly && !isLoopback(remote) {
		_ = conn.Close()
		return nil, plaintextError(address)
	}
	return conn, nil
}

func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.IsLoopback()
}

func plaintextError(address string) error {
	return Errorf(core.Invalid, "refusing to connect to %s without TLS; use a TLS address, or --allow-plaintext on a "+
		"trusted network", address)
}

func (d *Dialer) handshake(ctx context.Context, conn net.Conn, host, address string) (net.Conn, error) {
	config, err := d.TLSConfig(host)
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	if d.AcceptCommonName {
		outbound.AcceptCommonName(config)
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, Errorf(core.Unavailable, "TLS handshake with %s failed: %v", address, explainHandshake(err))
	}
	return secured, nil
}

func explainHandshake(err error) error {
	var invalid x509.CertificateInvalidError
	var hostname x509.HostnameError
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return errors.New("its certificate is signed by an unknown authority; specify the authority with --from-ca")
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired: // its text contains the current time
		return errors.New("its certificate has expired or is not yet valid")
	case errors.As(err, &hostname):
		return hostname
	case errors.As(err, new(tls.RecordHeaderError)):
		return errors.New("the port does not use TLS")
	case errors.Is(err, io.EOF):
		return errors.New("the server closed the connection; check that the port uses TLS")
	}
	return Cause(err)
}

// HTTPClient returns a client whose connections are made with Dial. It uses no proxy and follows no redirects. Call
// its CloseIdleConnections when the link stops.
func (d *Dialer) HTTPClient() *http.Client {
	dial := func(useTLS bool) func(context.Context, string, string) (net.Conn, error) {
		return func(ctx context.Context, _, address string) (net.Conn, error) { return d.Dial(ctx, address, useTLS) }
	}
	return &http.Client{
		Transport: &http.Transport{DialContext: dial(false), DialTLSContext: dial(true), DisableCompression: true,
			MaxIdleConnsPerHost: idleConnsMax, IdleConnTimeout: idleTimeout},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// Cause returns a network error without the URL and the local port, so that repetitions have the same text.
func Cause(err error) error {
	var request *url.Error
	if errors.As(err, &request) {
		err = request.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("timed out")
	}
	return outbound.Cause(err)
}
