package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/service/links"
)

const (
	requestTimeout   = 30 * time.Second
	responseBytesMax = 64 << 20
)

type object = map[string]any

// source connects to the broker from which a link migrates.
type source struct {
	*Driver
	config         config
	connectionName string
	vhost          string // escaped for a path
	dialer         *links.Dialer
	http           *http.Client
	endpoints      []endpoint
	apis           []string     // base URLs of the management API
	currentAPI     atomic.Int32 // the index of the one that responded last
}

// endpoint is an AMQP listener of the source.
type endpoint struct {
	address string
	useTLS  bool
	uri     client.URI
}

func (d *Driver) newSource(name string, c config) (*source, error) {
	if c.User == "" || c.Password == "" {
		return nil, links.Errorf(core.Invalid, "a link from RabbitMQ requires the name and password of an administrator there")
	}
	dialer, err := d.Links.Dialer(c.Security)
	if err != nil {
		return nil, err
	}
	dialer.AcceptCommonName = true
	s := &source{Driver: d, config: c, connectionName: "Trine link " + name, vhost: url.PathEscape(c.VHost),
		dialer: dialer, http: dialer.HTTPClient()}
	for _, text := range c.From {
		if err := s.addEndpoint(text); err != nil {
			return nil, err
		}
	}
	if c.Management != "" {
		if _, err := links.ParseURL(c.Management, "http", "https"); err != nil {
			return nil, err
		}
		s.apis = []string{strings.TrimSuffix(strings.TrimRight(c.Management, "/"), "/api")}
	}
	return s, nil
}

func (s *source) addEndpoint(text string) error {
	u, err := links.ParseURL(text, "amqp", "amqps")
	if err != nil {
		return err
	}
	if u.Path != "" && u.Path != "/" {
		return links.Errorf(core.Invalid, "URL %q has a path; specify the virtual host with --vhost", text)
	}
	e := endpoint{useTLS: u.Scheme == "amqps"}
	port, api := "5672", "http://"+net.JoinHostPort(u.Hostname(), "15672")
	if e.useTLS {
		port, api = "5671", "https://"+net.JoinHostPort(u.Hostname(), "15671")
	}
	e.address = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	u.User, u.Path = url.UserPassword(s.config.User, s.config.Password), ""
	if s.config.Mechanism != "" {
		u.RawQuery = url.Values{"auth_mechanism": {s.config.Mechanism}}.Encode()
	}
	if e.uri, err = client.ParseURI(u.String()); err != nil {
		return links.Errorf(core.Invalid, "%v", err)
	}
	e.uri.VHost = s.config.VHost
	s.endpoints, s.apis = append(s.endpoints, e), append(s.apis, api)
	return nil
}

// dial opens an AMQP connection to the first endpoint that accepts it.
func (s *source) dial(ctx context.Context) (*client.Conn, error) {
	var failures []string
	for _, e := range s.endpoints {
		conn, err := s.dialEndpoint(ctx, e)
		if err == nil {
			return conn, nil
		}
		failures = append(failures, err.Error())
	}
	return nil, links.Errorf(core.Invalid, "%s", strings.Join(failures, "; "))
}

func (s *source) dialEndpoint(ctx context.Context, e endpoint) (*client.Conn, error) {
	socket, err := s.dialer.Dial(ctx, e.address, e.useTLS)
	if err != nil {
		return nil, err
	}
	conn, err := client.Open(ctx, socket, e.uri, s.connectionName, s.Budget, s.Transfers.Spool())
	if err != nil {
		return nil, fmt.Errorf("failed to connect to %s as user %q: %w", e.address, s.config.User, err)
	}
	// The name is not enough: a cluster may have taken over the name of the RabbitMQ that it replaces.
	if p := conn.ServerProperties; p.Text("cluster_name") == s.Front.UniqueName() && p.Text("platform") == "Trine" {
		conn.Close()
		return nil, fmt.Errorf("%s is a node of this cluster, or of one with the same cluster name", e.address)
	}
	return conn, nil
}

// statusError is an HTTP status other than 200.
type statusError int

func (e statusError) Error() string {
	text := fmt.Sprintf("HTTP status %d", int(e))
	switch e {
	case http.StatusUnauthorized, http.StatusForbidden:
		return text + "; check the password, and that the user has the tag administrator"
	case http.StatusNotFound:
		return text + "; check --management and --vhost"
	}
	return text
}

// get decodes the response for a path below /api/. If a node does not respond, it tries the next one.
func (s *source) get(ctx context.Context, path string, result any) (err error) {
	first := int(s.currentAPI.Load())
	for n := range s.apis {
		i := (first + n) % len(s.apis)
		cause := s.getFrom(ctx, s.apis[i]+"/api/"+path, result)
		if cause == nil {
			s.currentAPI.Store(int32(i))
			return nil
		}
		resource, _, _ := strings.Cut(path, "?")
		err = &apiError{url: s.apis[i] + "/api/" + resource, cause: cause}
	}
	return err
}

// apiError is a failed request to the management API. It does not contain the response, which any server could
// have sent.
type apiError struct {
	url   string
	cause error
}

func (e *apiError) Error() string {
	return fmt.Sprintf("failed to read %s from RabbitMQ's management API: %v", e.url, e.cause)
}

func (e *apiError) Unwrap() error { return &core.Error{Kind: core.Invalid, Err: e.cause} }

func (s *source) getFrom(ctx context.Context, address string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return links.Cause(err)
	}
	request.SetBasicAuth(s.config.User, s.config.Password)
	response, err := s.http.Do(request)
	if err != nil {
		return links.Cause(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return statusError(response.StatusCode)
	}
	body := &io.LimitedReader{R: response.Body, N: responseBytesMax}
	decoder := json.NewDecoder(body)
	decoder.UseNumber()
	switch err := decoder.Decode(result); {
	case err == nil:
		return nil
	case body.N == 0:
		return fmt.Errorf("the response exceeds %d MiB", responseBytesMax>>20)
	case ctx.Err() != nil:
		return links.Cause(ctx.Err())
	}
	return errors.New("the response is incomplete or not the expected JSON; check --management")
}
