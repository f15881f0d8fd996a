package client

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
)

// URI is a parsed AMQP URI. Without a host it refers to the local cluster.
type URI struct {
	VHost    string // "/" if the URI has none
	HasVHost bool

	secure         bool
	host           string
	port           uint16
	explicitPort   bool
	path           string        // the virtual host as it was written, because tools compare URIs as text
	login          *url.Userinfo // nil if the URI has none
	mechanisms     []string
	heartbeat      int // seconds
	frameMax       int
	channelMax     int
	connectTimeout time.Duration

	caFile, certFile, keyFile string
	serverName                string
	skipVerify                bool
}

// Defaults of the query parameters.
const (
	defaultHeartbeat      = 10
	defaultConnectTimeout = 30 * time.Second
	defaultFrameMax       = 128 << 10
	defaultChannelMax     = 2047
)

// LocalURI returns the URI of a virtual host of the local cluster.
func LocalURI(vhost string) URI {
	return URI{VHost: vhost, HasVHost: true, heartbeat: defaultHeartbeat, frameMax: defaultFrameMax,
		channelMax: defaultChannelMax, connectTimeout: defaultConnectTimeout}
}

// Local reports whether u refers to the local cluster.
func (u URI) Local() bool { return u.host == "" }

// AsLocal returns a URI of the local cluster with the credentials and the virtual host of u.
func (u URI) AsLocal() URI {
	local := LocalURI(u.VHost)
	local.HasVHost, local.path, local.login = u.HasVHost, u.path, u.login
	return local
}

// SameVHost reports whether two URIs name the same virtual host at the same address.
func (u URI) SameVHost(other URI) bool {
	return u.VHost == other.VHost && u.host == other.host && (u.Local() || u.port == other.port)
}

// HasLogin reports whether u contains a username.
func (u URI) HasLogin() bool { return u.login != nil }

// Username returns the user in u, or "" if it has none.
func (u URI) Username() string { return u.login.Username() }

// MayLogInAs reports whether a connection to u can belong to the given user. With EXTERNAL, the server decides that.
func (u URI) MayLogInAs(user string) bool {
	if slices.Contains(u.mechanisms, "EXTERNAL") {
		return true
	}
	if u.login == nil {
		return user == "guest"
	}
	name, _, _ := strings.Cut(u.login.Username(), "\x00") // a server may read the rest as the password
	return name == user
}

// String returns u without its credentials and query parameters.
func (u URI) String() string {
	s := "amqp://"
	if u.secure {
		s = "amqps://"
	}
	switch {
	case u.explicitPort:
		s += net.JoinHostPort(u.host, strconv.Itoa(int(u.port)))
	case strings.Contains(u.host, ":"):
		s += "[" + u.host + "]"
	default:
		s += u.host
	}
	if u.HasVHost {
		s += cmp.Or(u.path, "/"+url.PathEscape(u.VHost))
	}
	return s
}

// Redact returns a URI without its credentials and query parameters. It accepts any text.
func Redact(text string) string {
	if u, err := parseAddress(text); err == nil {
		return u.String()
	}
	return "(invalid URI)"
}

// ParseURIs parses a JSON value that is a URI or a list of URIs.
func ParseURIs(value any) ([]URI, error) {
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	if len(list) == 0 {
		return nil, errors.New("the list of URIs is empty")
	}
	uris := make([]URI, len(list))
	for i, item := range list {
		text, ok := item.(string)
		if !ok {
			return nil, errors.New("expected a URI or a list of URIs")
		}
		var err error
		if uris[i], err = ParseURI(text); err != nil {
			return nil, err
		}
	}
	return uris, nil
}

// ParseURI parses a URI with RabbitMQ's query parameters. Its errors contain no credentials.
func ParseURI(text string) (URI, error) {
	u, err := parseAddress(text)
	if err != nil {
		return URI{}, fmt.Errorf("not a valid URI: %w", err)
	}
	_, rawQuery, _ := strings.Cut(text, "?")
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return URI{}, fmt.Errorf("%q not a valid URI: malformed query", u)
	}
	for _, key := range slices.Sorted(maps.Keys(query)) {
		for _, value := range query[key] {
			if err := u.setParameter(key, value); err != nil {
				return URI{}, fmt.Errorf("%q not a valid URI: parameter %q: %w", u, key, err)
			}
		}
	}
	if (u.certFile == "") != (u.keyFile == "") {
		return URI{}, fmt.Errorf("%q not a valid URI: certfile and keyfile must be specified together", u)
	}
	return u, nil
}

// parseAddress parses everything but the query.
func parseAddress(text string) (URI, error) {
	parsed, err := url.Parse(text)
	// An @ after the host usually means that a password contains a reserved character, and was read as the host.
	if err != nil || parsed.Opaque != "" || strings.Contains(text, "#") ||
		strings.Contains(parsed.EscapedPath()+parsed.RawQuery, "@") {
		return URI{}, errors.New("expected amqp[s]://USER:PASSWORD@HOST:PORT/VHOST with special characters percent-encoded")
	}
	if parsed.Scheme != "amqp" && parsed.Scheme != "amqps" {
		return URI{}, errors.New("it must start with amqp:// or amqps://")
	}
	u := LocalURI("/")
	u.secure, u.host, u.login, u.port = parsed.Scheme == "amqps", parsed.Hostname(), parsed.User, 5672
	if u.secure {
		u.port = 5671
	}
	if port := parsed.Port(); port != "" {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 || u.Local() {
			return URI{}, errors.New("a port requires a host, and must be between 1 and 65535")
		}
		u.port, u.explicitPort = uint16(n), true
	}
	if u.HasVHost = len(parsed.Path) > 1; u.HasVHost {
		u.VHost, u.path = parsed.Path[1:], parsed.EscapedPath()
	}
	if strings.Count(parsed.EscapedPath(), "/") > 1 || len(u.VHost) > wire.ShortMax {
		return URI{}, errors.New("invalid virtual host (write a slash in its name as %2F)")
	}
	return u, nil
}

func (u *URI) setParameter(key, value string) (err error) {
	switch key {
	case "heartbeat":
		u.heartbeat, err = parseRange(value, 0, 65535)
	case "channel_max":
		if u.channelMax, err = parseRange(value, 0, 65535); u.channelMax == 0 {
			u.channelMax = defaultChannelMax
		}
	case "frame_max":
		if value != "0" {
			u.frameMax, err = parseRange(value, wire.FrameMin, 1<<20)
		}
	case "connection_timeout":
		var ms int
		ms, err = parseRange(value, 1, 3_600_000)
		u.connectTimeout = time.Duration(ms) * time.Millisecond
	case "auth_mechanism":
		mechanism := strings.ToUpper(value)
		if mechanism != "PLAIN" && mechanism != "AMQPLAIN" && mechanism != "EXTERNAL" {
			return errors.New("use plain, amqplain or external")
		}
		u.mechanisms = append(u.mechanisms, mechanism)
	case "cacertfile", "certfile", "keyfile", "verify", "server_name_indication", "fail_if_no_peer_cert":
		switch {
		case u.secure:
			return u.setTLSParameter(key, value)
		case !u.Local():
			return errors.New("amqp:// does not use TLS; change it to amqps://, or remove the parameter to connect without encryption")
		}
		// A local URI ignores them, because rabbitmqadmin adds them to the URIs of all shovels and upstreams at once.
	case "password":
		return errors.New("encrypted private keys are not supported")
	default:
		return errors.New("it is not supported")
	}
	return err
}

func (u *URI) setTLSParameter(key, value string) error {
	switch key {
	case "cacertfile":
		u.caFile = value
	case "certfile":
		u.certFile = value
	case "keyfile":
		u.keyFile = value
	case "server_name_indication":
		if value == "disable" {
			return errors.New("specify the name in the server's certificate, or remove the parameter")
		}
		u.serverName = value
	case "verify":
		if value != "verify_peer" && value != "verify_none" {
			return errors.New("use verify_peer or verify_none")
		}
		u.skipVerify = value == "verify_none"
	case "fail_if_no_peer_cert": // always true for a client, because a server must present a certificate
	}
	return nil
}

func parseRange(text string, low, high int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < low || n > high {
		return 0, fmt.Errorf("expected a number from %d to %d", low, high)
	}
	return n, nil
}

// ShareAddress reports whether two lists have a URI in common, regardless of credentials and query parameters.
func ShareAddress(a, b []URI) bool {
	return slices.ContainsFunc(a, func(u URI) bool {
		return slices.ContainsFunc(b, func(v URI) bool { return u.String() == v.String() })
	})
}
