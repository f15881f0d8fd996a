package driver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/standby"
	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

const (
	connectTimeout = 4 * time.Second // for TCP and TLS together

	// A request fails if no data arrives for stallTimeoutMin, however long it takes in total. The limit doubles while
	// a node accepts connections and then stalls, so that an overloaded primary is still copied.
	stallTimeoutMin = 5 * time.Second
	stallTimeoutMax = 40 * time.Second

	responseBytesMax = core.PeerMessageBytesMax // for polls and fetches, which can contain the whole catalog or the largest batches
	probeBytesMax    = 64 << 10                 // for all other responses
	problemBytesMax  = 4 << 10
	chunkBytes       = 64 << 10
)

var errStalled = errors.New("timed out")

// peerClient sends HTTP requests to the other cluster.
type peerClient struct {
	urls          []string
	authorization string
	manager       *links.Manager
	budget        *socket.Budget
	http          *http.Client

	preferred atomic.Int32 // the index of the URL that answered last
}

// caller sends one kind of request, and remembers how long the other cluster needs for it.
type caller struct {
	client    *peerClient
	route     string // below Path
	throttled bool   // responses count against --outbound-rate-max
	stall     atomic.Int64
}

// refusal is an error response from the other cluster.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

// refusedWith reports whether err contains a response with the given HTTP status.
func refusedWith(err error, status int) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.status == status
}

func (d *Driver) newPeerClient(e endpoint, authorization string) (*peerClient, error) {
	dialer, err := d.o.Manager.Dialer(e.Security)
	if err != nil {
		return nil, err
	}
	return &peerClient{urls: e.URLs, authorization: authorization, manager: d.o.Manager, budget: d.o.Budget,
		http: dialer.HTTPClient()}, nil
}

// linkClient returns a client that authenticates with the link's secret.
func (d *Driver) linkClient(c *config) (*peerClient, error) {
	return d.newPeerClient(c.Peer, c.credential(c.Site, c.PeerSite))
}

func (c *peerClient) close() { c.http.CloseIdleConnections() }

// call sends a request to one URL after another, until one succeeds.
func (r *caller) call(ctx context.Context, body []byte) ([]byte, error) {
	c := r.client
	first, failures := int(c.preferred.Load()), make([]error, len(c.urls))
	for n := range c.urls {
		i := (first + n) % len(c.urls)
		response, err := r.callAt(ctx, c.urls[i], body)
		if err == nil {
			if i != first {
				c.preferred.Store(int32(i))
			}
			return response, nil
		}
		failures[i] = err
	}
	return nil, joinFailures(failures)
}

// joinFailures is errors.Join on one line.
func joinFailures(failures []error) (all error) {
	for _, err := range failures {
		if all == nil {
			all = err
		} else if err != nil {
			all = fmt.Errorf("%w; %w", all, err)
		}
	}
	return all
}

// callAt sends a request to one URL. Its error names that URL.
func (r *caller) callAt(ctx context.Context, base string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began, stall := uptime.Now(), max(time.Duration(r.stall.Load()), stallTimeoutMin)
	watchdog := time.AfterFunc(connectTimeout, func() { cancel(errStalled) })
	defer watchdog.Stop()
	var fresh atomic.Bool // the node has just accepted the connection, so it is slow rather than gone
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(conn httptrace.GotConnInfo) {
		fresh.Store(!conn.Reused)
		watchdog.Reset(stall)
	}})
	response, err := r.exchange(ctx, base, body, func(received int) error {
		watchdog.Stop()
		defer watchdog.Reset(stall)
		if !r.throttled {
			return nil
		}
		return r.client.manager.Throttle(ctx, received)
	})
	switch {
	case err == nil:
		if uptime.Since(began) < stallTimeoutMin {
			r.stall.Store(0)
		}
		return response, nil
	case context.Cause(ctx) == errStalled:
		if err = errStalled; fresh.Load() {
			r.stall.Store(int64(min(2*stall, stallTimeoutMax)))
		}
		r.client.close() // the other connections to that node are probably dead as well
	}
	return nil, explain(base, err)
}

// exchange sends a request and reads the response. It calls progress whenever data has arrived. The response counts
// against the memory budget until exchange returns.
func (r *caller) exchange(ctx context.Context, base string, body []byte, progress func(received int) error) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, base+Path+r.route, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", r.client.authorization)
	request.Header["Idempotency-Key"] = nil // net/http then retries on a closed connection, and sends no such header
	response, err := r.client.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return nil, readRefusal(response)
	}
	limit := int64(probeBytesMax)
	if r.route == controlRoute || r.route == fetchRoute || r.route == referralRoute {
		limit = responseBytesMax
	}
	acquired := 0
	if r.route == fetchRoute {
		acquired = standby.FetchSize(body) // by peer.Fetch
	}
	counted := 0
	defer func() { r.client.budget.Account().Add(memory.Links, -counted) }()
	var data bytes.Buffer
	data.Grow(int(min(max(response.ContentLength, 0), limit, 16<<20)) + bytes.MinRead)
	for int64(data.Len()) <= limit && response.ContentLength <= limit {
		n, err := io.CopyN(&data, response.Body, chunkBytes)
		if more := data.Cap() - acquired - counted; more > 0 {
			r.client.budget.Account().Add(memory.Links, more)
			counted += more
		}
		if stopped := progress(int(n)); stopped != nil {
			return nil, stopped
		}
		if err == io.EOF {
			return data.Bytes(), nil
		} else if err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("the response exceeds the limit of %d bytes", limit)
}

// readRefusal converts an error response. It repeats only the text of Trine's own errors.
func readRefusal(response *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(response.Body, problemBytesMax)) // a partial body fails to parse
	r := &refusal{status: response.StatusCode}
	var problem httpjson.Problem
	switch {
	case json.Unmarshal(body, &problem) == nil && problem.Error != "" && problem.Kind != "":
		r.text = problem.Error
	case r.status/100 == 3:
		r.text = fmt.Sprintf("the server responded with a redirect (HTTP %d), which links do not follow", r.status)
	case bytes.Contains(body, []byte("HTTP request to an HTTPS server")):
		r.text = "this port requires TLS; use https"
	case r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed:
		r.text = "the server is not a Trine node with standby links: it is another program, runs an older release, " +
			"or is still starting"
	default:
		r.text = fmt.Sprintf("the server responded with HTTP %d", r.status)
	}
	return r
}

// explain adds the URL to an error, and removes the details that differ between attempts.
func explain(base string, err error) error {
	err = links.Cause(err)
	if _, address, _ := strings.Cut(base, "://"); strings.Contains(err.Error(), address) {
		return err
	}
	if errors.Is(err, io.EOF) || strings.Contains(err.Error(), "malformed HTTP") {
		return fmt.Errorf("%s: the server closed the connection, or does not speak HTTP", base)
	}
	return fmt.Errorf("%s: %w", base, err)
}

// peer implements standby.Peer.
type peer struct {
	running context.Context
	manager *links.Manager
	budget  *socket.Budget
	post    func(func())

	control, fetch caller
}

func (d *Driver) newPeer(running context.Context, client *peerClient) *peer {
	return &peer{running: running, manager: d.o.Manager, budget: d.o.Budget, post: d.env.post,
		control: caller{client: client, route: controlRoute}, fetch: caller{client: client, route: fetchRoute, throttled: true}}
}

func (p *peer) Control(request []byte, done func([]byte, error)) {
	go func() {
		response, err := p.control.call(p.running, request)
		release := countExcess(p.budget, len(response), 0)
		p.post(func() { done(response, err); release() })
	}()
}

func (p *peer) Fetch(request []byte, done func([]byte, func(), error)) {
	go func() {
		var response []byte
		size := standby.FetchSize(request)
		release, err := p.manager.Acquire(p.running, size)
		if err == nil {
			response, err = p.fetch.call(p.running, request)
		}
		releaseExcess := countExcess(p.budget, 2*len(response), size) // Append copies the batches
		p.post(func() { done(response, func() { release(); releaseExcess() }, err) })
	}()
}

// fetchBytesMax returns the size of the largest fetch for a budget. It leaves half of the links' share to other fetches.
func fetchBytesMax(budget *socket.Budget) int {
	return min(max(budget.Account().Limit(memory.Links)/2, standby.FetchBytes), standby.LargeFetchBytes)
}

// countExcess counts the memory that a request uses beyond what it has acquired.
func countExcess(budget *socket.Budget, used, acquired int) (release func()) {
	excess := max(used-acquired, 0)
	budget.Account().Add(memory.Links, excess)
	return func() { budget.Account().Add(memory.Links, -excess) }
}
