package httpauth

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/util/textfile"
)

// Prefix starts the names of the backend's settings.
const Prefix = "auth_http."

// The settings that contain the service's URLs.
const (
	userPath     = "user_path"
	vhostPath    = "vhost_path"
	resourcePath = "resource_path"
	topicPath    = "topic_path"
)

const (
	defaultTimeout = 5 * time.Second // shorter than the handshakes of clients, so that they learn why a login failed
	timeoutMax     = time.Minute
)

type settings struct {
	method            string
	urls              map[string]*url.URL // by the name of the setting
	requestTimeout    time.Duration
	connectionTimeout time.Duration // 0 if only requestTimeout applies
	tls               *tls.Config
}

// parseSettings reads settings whose names lack the Prefix. Unless the backend authorizes, it needs only user_path.
func parseSettings(values map[string]string, authorizes bool) (*settings, error) {
	s := &settings{method: http.MethodPost, urls: map[string]*url.URL{}, requestTimeout: defaultTimeout,
		tls: &tls.Config{MinVersion: tls.VersionTLS12}}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := s.set(name, values[name]); err != nil {
			return nil, fmt.Errorf("%s%s: %w", Prefix, name, err)
		}
	}
	for _, name := range []string{userPath, vhostPath, resourcePath, topicPath} {
		if s.urls[name] == nil && (authorizes || name == userPath) {
			return nil, fmt.Errorf("%s%s is required, because auth_backends includes http", Prefix, name)
		}
	}
	switch cert, key := values["ssl_options.certfile"], values["ssl_options.keyfile"]; {
	case (cert == "") != (key == ""):
		return nil, fmt.Errorf("set both %[1]sssl_options.certfile and %[1]sssl_options.keyfile, or neither", Prefix)
	case cert != "":
		pair, err := textfile.ReadKeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%sssl_options.certfile: %w", Prefix, err)
		}
		s.tls.Certificates = []tls.Certificate{pair}
	}
	return s, nil
}

func (s *settings) set(name, value string) (err error) {
	switch name {
	case "http_method":
		if s.method = strings.ToUpper(value); s.method != http.MethodGet && s.method != http.MethodPost {
			return fmt.Errorf("invalid method %q (use get or post)", value)
		}
	case userPath, vhostPath, resourcePath, topicPath:
		u, err := url.Parse(value)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
			return errors.New("invalid URL (use http://HOST/PATH or https://HOST/PATH)") // it may contain a password
		}
		s.urls[name] = u
	case "request_timeout":
		s.requestTimeout, err = parseTimeout(value)
	case "connection_timeout":
		s.connectionTimeout, err = parseTimeout(value)
	case "ssl_options.cacertfile":
		s.tls.RootCAs, err = readAuthorities(value)
	case "ssl_options.certfile", "ssl_options.keyfile": // they are read together
	case "ssl_options.sni":
		if value == "none" {
			return errors.New("the server name cannot be omitted; remove the setting to use the host of the URL")
		}
		s.tls.ServerName = value
	case "ssl_options.verify":
		if s.tls.InsecureSkipVerify = value == "verify_none"; value != "verify_none" && value != "verify_peer" {
			return fmt.Errorf("invalid value %q (use verify_peer or verify_none)", value)
		}
	case "ssl_options.hostname_verification":
		if value != "wildcard" {
			return fmt.Errorf("unsupported value %q (use wildcard)", value)
		}
	case "authorization_failure_disclosure":
		if value != "false" {
			return fmt.Errorf("unsupported value %q (use false)", value)
		}
	default:
		return errors.New("unsupported setting")
	}
	return err
}

func parseTimeout(value string) (time.Duration, error) {
	ms, err := strconv.ParseInt(value, 10, 64)
	if err != nil || ms < 1 || ms > timeoutMax.Milliseconds() {
		return 0, fmt.Errorf("invalid timeout %q (use milliseconds, from 1 to %d)", value, timeoutMax.Milliseconds())
	}
	return time.Duration(ms) * time.Millisecond, nil
}

func readAuthorities(file string) (*x509.CertPool, error) {
	pem, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	return pool, nil
}
