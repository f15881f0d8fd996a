package management

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
)

// who says whom a route is for, by the tags that a user has.
type who uint8

const (
	anybody        who = iota // without a login too
	managers                  // every tag but impersonator
	monitors                  // monitoring, administrator
	policymakers              // policymaker, administrator
	observers                 // monitoring, policymaker, administrator
	administrators            // administrator
)

// route is one line of the tables: whose request it is, and who answers.
type route struct {
	method string
	path   string // below /api/; "*" is any one part, and a route without one goes first
	who    who
	inHost bool // the path's second part is a virtual host: it is there, and the user may enter it
	answer handler
}

// Routes implements httpjson.Router.
func (s *Server) Routes() (patterns []string) {
	for _, r := range s.table {
		patterns = append(patterns, r.method+" /api/"+strings.ReplaceAll(r.path, "*", "{part}"))
	}
	return patterns
}

// call is one request: who asks, and the parts of its path behind /api/, unescaped.
type call struct {
	*http.Request
	auth.Principal
	account auth.Account
	path    []string

	synced bool          // a GET is being repeated with current metadata, after a 404
	silent []core.NodeID // running nodes whose part the last gather lacks

	session *operations.Session    // of a change
	success func(created bool) any // returns the response to a change; nil for 204 No Content
}

func (c *call) info() socket.Info { return auth.InfoOf(c.Request) }

// body reads what a request sends: a JSON object, or nothing. All keys must be there.
func (c *call) body(keys ...string) (object, error) { return apijson.Read(c.Body, keys...) }

// arg gives a part of the path, or "".
func (c *call) arg(i int) string {
	if i < len(c.path) {
		return c.path[i]
	}
	return ""
}

// is says whether the user's tags let a route be used.
func (c *call) is(w who) bool {
	tags := []string{auth.AdministratorTag}
	switch w {
	case anybody:
		return true
	case managers:
		tags = append(tags, "monitoring", "policymaker", "management")
	case monitors:
		tags = append(tags, "monitoring")
	case policymakers:
		tags = append(tags, "policymaker")
	case observers:
		tags = append(tags, "monitoring", "policymaker")
	}
	return c.account.Super || slices.ContainsFunc(tags, func(t string) bool { return slices.Contains(c.account.Tags, t) })
}

// enters says whether the user may use a virtual host.
func (s *Server) enters(c *call, vhost string) bool { return s.f.Gate().MayEnter(c.Principal, vhost) }

// sees says whether the user is shown what is in a virtual host.
func (s *Server) sees(c *call, vhost string) bool { return c.is(monitors) || s.enters(c, vhost) }

// parse takes a request's path apart.
func parse(r *http.Request) (*call, error) {
	c := &call{Request: r}
	rest := strings.Trim(strings.TrimPrefix(r.URL.EscapedPath(), "/api"), "/")
	for part := range strings.SplitSeq(rest, "/") {
		p, err := url.PathUnescape(part)
		if err != nil {
			return nil, apijson.Bad("malformed path")
		}
		c.path = append(c.path, p)
	}
	return c, nil
}

// loginFailure returns RabbitMQ's response to a wrong password. With OAuth, other failures state their reason.
func (s *Server) loginFailure(c *call, err error) error {
	_, _, basic := c.BasicAuth()
	switch g := s.ops.Gate(); {
	case errors.Is(err, auth.ErrBackendUnavailable):
		return apijson.Unavailable(auth.ErrBackendUnavailable.Error())
	case g == nil || g.OAuth() == nil || basic && err != auth.ErrPasswordsDisabled:
		return apijson.NewError(http.StatusUnauthorized, "not_authorized", "Not_Authorized")
	case core.KindOf(err) != core.Denied:
		return apijson.Unavailable(events.Why(err))
	}
	return apijson.NewError(http.StatusUnauthorized, "not_authorized", events.Why(err))
}

// login finds out who asks.
func (s *Server) login(c *call) error {
	p, err := auth.Caller(c.Request, s.f.Gate(), s.f.Core().Cluster())
	if err == auth.ErrNoLogin {
		return &apijson.Error{Status: http.StatusUnauthorized}
	}
	s.httpLogins.Count(err)
	if err != nil {
		return s.loginFailure(c, err)
	}
	c.Principal = p
	c.account, _ = s.f.Gate().AccountOf(p)
	if !c.is(managers) {
		err := c.missingTag(managers)
		auth.RecordDenial(c.Request, err)
		return err
	}
	return nil
}

// missingTag returns the error for a user who lacks the tag that a request requires.
func (c *call) missingTag(required who) error {
	tag := map[who]string{managers: auth.ManagementTag, monitors: auth.MonitoringTag, observers: auth.MonitoringTag,
		policymakers: auth.PolicymakerTag, administrators: auth.AdministratorTag}[required]
	return apijson.Denied(lacks[required], auth.MissingTag(c.Principal, c.account.Tags, tag))
}

// noVHostAccess returns the error for a user who has no permissions in a virtual host.
func (s *Server) noVHostAccess(c *call, vhost string) error {
	err := s.f.Gate().Check(c.Principal, auth.VHostAccess(vhost))
	if errors.Is(err, auth.ErrUndecided) {
		return apijson.Unavailable(auth.ErrUndecided.Error())
	}
	return apijson.Denied("User not authorised to access virtual host", err)
}

// lacks says what somebody is not whom a route is not for.
var lacks = map[who]string{managers: "Not management user", monitors: "Not monitor user", observers: "Not monitor user",
	policymakers: "User not authorised to access object", administrators: "Not administrator user"}

// serve finds who answers a request, and asks.
func (s *Server) serve(r *http.Request) (any, error) {
	c, err := parse(r)
	if err != nil {
		return nil, err
	}
	found, others := s.find(c)
	if found == nil || found.who != anybody {
		if err := s.login(c); err != nil {
			return nil, err
		}
	}
	if c.Method != http.MethodGet && c.Method != http.MethodHead {
		return s.answerChange(c, found, others)
	}
	v, err := s.answer(c, found, others)
	if err != error(apijson.ErrNotFound) || found == nil {
		return v, err
	}
	// That there is no such thing is believed once this node knows all that was agreed.
	ctx, cancel := context.WithTimeout(c.Context(), operations.Timeout)
	defer cancel()
	_, err = front.WithMajority(ctx, s.f.Core().Cluster(), func(ctx context.Context) (struct{}, error) {
		return struct{}{}, front.AwaitDone(ctx, s.f.Core().Cluster().Sync)
	})
	if err != nil {
		return nil, apijson.FromCluster(err)
	}
	c.synced = true
	return s.answer(c, found, others)
}

// answer asks the route that was found.
func (s *Server) answer(c *call, found *route, others bool) (any, error) {
	v, err := s.answerAllowed(c, found, others)
	if auth.DenialIn(err) != nil {
		auth.RecordDenial(c.Request, err)
	} else if t := (*apijson.Error)(nil); errors.As(err, &t) && t.Status == http.StatusUnauthorized {
		auth.Refused(c.Request, c.User, t.Reason())
	}
	return v, err
}

// answerAllowed is answer for those whom the route is for.
func (s *Server) answerAllowed(c *call, found *route, others bool) (any, error) {
	switch {
	case found == nil && others:
		return nil, &apijson.Error{Status: http.StatusMethodNotAllowed}
	case found == nil:
		return nil, apijson.ErrNotFound
	case !c.is(found.who):
		return nil, c.missingTag(found.who)
	case found.inHost && !s.f.View().HasHost(c.arg(1)):
		if c.Method == http.MethodPut || c.Method == http.MethodPost {
			return nil, operations.NoVHost(c.arg(1))
		} else if c.Method == http.MethodDelete {
			return nil, operations.Missing(operations.VHost{Name: c.arg(1)})
		}
		return nil, apijson.ErrNotFound
	case found.inHost && !c.is(administrators) && !s.enters(c, c.arg(1)):
		return nil, s.noVHostAccess(c, c.arg(1))
	}
	return found.answer(c)
}

// find gives the route of a request, or nil; others says that its path has others, of
// other methods.
func (s *Server) find(c *call) (found *route, others bool) {
	for i := range s.table {
		r := &s.table[i]
		if !fits(r.path, c.path) {
			continue
		}
		if r.method != c.Method && !(r.method == http.MethodGet && c.Method == http.MethodHead) {
			others = true
			continue
		}
		if found == nil || strings.Count(r.path, "*") < strings.Count(found.path, "*") {
			found = r
		}
	}
	return found, others
}

// fits compares a route's path with a request's.
func fits(path string, parts []string) bool {
	n := 0
	for want := range strings.SplitSeq(path, "/") {
		if n == len(parts) || want != "*" && want != parts[n] {
			return false
		}
		n++
	}
	return n == len(parts)
}

// answerChange is like answer for a request that changes something. It reads the body first, because net/http
// notices only then that a client has left.
func (s *Server) answerChange(c *call, found *route, others bool) (any, error) {
	if found != nil && c.is(found.who) {
		body, err := io.ReadAll(c.Body)
		if err != nil {
			return nil, apijson.ErrBodyLimit
		}
		c.Body = io.NopCloser(bytes.NewReader(body))
	}
	if err := s.ops.Sync(c.Context()); err != nil {
		return nil, err
	}
	return s.answer(c, found, others)
}

// entered returns an error unless a virtual host exists, and the user may use it.
func (s *Server) entered(c *call, host string) error {
	if !s.f.View().HasHost(host) {
		return operations.NoVHost(host)
	}
	if !c.is(administrators) && !s.enters(c, host) {
		return s.noVHostAccess(c, host)
	}
	return nil
}
