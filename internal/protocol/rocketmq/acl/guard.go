package acl

import (
	"cmp"
	"encoding/base64"
	"errors"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Options are what a Server needs to know.
type Options struct {
	Gate       *auth.Gate                  // nil: everybody may do everything
	Cluster    string                      // its name towards clients
	TopicOf    func(physical int64) string // of a message, as this node knows
	LiteParent func(group string) string   // the topic that it is bound to, or ""
	Aside      func(do func(now core.Now)) // calls do soon, and not on the node's loop
}

// Server judges requests, and answers those about users and rules.
type Server struct {
	o       Options
	cluster front.Cluster
}

// New makes the Server of one node.
func New(c front.Cluster, o Options) *Server { return &Server{o, c} }

// The fields by which a request is signed.
const (
	accessKey     = "AccessKey"
	securityToken = "SecurityToken" // of a session elsewhere: signed, and not looked at
	signature     = "Signature"
)

// languageGo is of a client that sends a token and does not sign it.
const languageGo = 9

// Clients up to version 4.9.3 add a field to a query when they have signed it.
const (
	uniqueQuery        = "_UNIQUE_KEY_QUERY"
	uniqueQueryVersion = 399
)

// Guard is what is kept of a connection. Its Wire's lock guards it.
type Guard struct {
	free    *auth.Snapshot // by these rules who gives no name may do what is not kept back
	refused uint64         // the gate's revision when a request was last refused
	last    *refusal       // that was so
	asks    bool           // it waits to be judged again
	who     auth.Principal // of the present request
	nobody  auth.Principal // who gives no name, while free is set
	needs   []auth.Need    // memory for those of a request
	fields  []wire.Field   // and for its fields
}

// Known is a Wire whose requests are not signed: another protocol has found out who sends them.
type Known interface {
	Principal() (auth.Principal, error)
}

// User gives who sent the last request that was judged; "": he gave no name.
func (g *Guard) User() string { return g.who.User }

// againBytesMax bounds the request that is kept to be judged again.
const againBytesMax = 64 << 10

// refusal is how a request is answered that may not be.
type refusal struct {
	code  int
	why   string
	named bool // another user or rule, of which this node has not heard yet, may change it

	denial *auth.Denial // the missing permission, if that is the cause

	user     string // the access key that was sent, if the login failed
	loginErr error
}

// denied returns the refusal for a missing permission.
func denied(d *auth.Denial) *refusal { return &refusal{named: true, denial: d} }

// send answers the present request.
func (r *refusal) send(c *remoting.Conn, rule *remoting.AuditRule) {
	if r.denial != nil {
		c.AuditDenial(rule, r.denial.Who.User, r.denial.Reason())
		Deny(c, c.Ask(), r.denial)
		return
	}
	if r.loginErr != nil {
		socket.AuditLogin(c.W, r.user, r.loginErr)
	}
	if r.why == noName { // the client gets RocketMQ's text, and the operator the cause
		c.Refuse(c.Ask(), r.code, r.why, events.Refusal{Text: events.Why(r.loginErr)})
		return
	}
	c.Fail(r.code, r.why)
}

// Deny answers a request for which the client lacks a permission, and records the refusal.
func Deny(c *remoting.Conn, a remoting.Ask, d *auth.Denial) {
	c.Refuse(a, wire.NoPermission, Remark(d), d.Refusal(""))
}

// Admit reports whether the sender of the current request has the permission p. Otherwise, it fails the request and audits that
// by rule, or serves the request again once this node has the latest users and rules.
func (s *Server) Admit(g *Guard, c *remoting.Conn, p request.Permission, rule *remoting.AuditRule) bool {
	if s.o.Gate == nil {
		return true
	}
	known := s.o.Gate.Revision()
	if c.Again { // on the node's loop: nothing is hashed there for those who are just refused
		if g.asks = false; known == g.refused {
			g.last.send(c, rule)
			return false
		}
	}
	r := s.judge(g, c, p)
	if r == nil {
		return true
	}
	if r.named && !c.Again && !g.asks && c.FrameBytes() <= againBytesMax {
		g.asks, g.refused, g.last = true, known, r
		c.AfterSync()
		return false
	}
	r.send(c, rule)
	return false
}

// The words of release 5.3.
const (
	noName       = "username cannot be null."
	badSignature = "check signature failed."
	badBody      = "parse authorization context error."
)

// judge finds out who sends the present request and whether he may; nil: yes.
func (s *Server) judge(g *Guard, c *remoting.Conn, p request.Permission) *refusal {
	rules := s.o.Gate.Snapshot()
	key := c.Cmd.Get(accessKey)
	if len(key) == 0 && g.free == rules && !p.From(request.Users) {
		g.who = g.nobody
		return nil
	}
	who, err := s.who(g, c, string(key))
	switch {
	case core.KindOf(err) == core.Unavailable:
		return &refusal{code: wire.ServiceNotAvailable, why: err.Error(), user: string(key), loginErr: err}
	case err != nil && len(key) == 0:
		return &refusal{code: wire.NoPermission, why: noName, loginErr: err}
	case err != nil:
		return &refusal{code: wire.NoPermission, why: refusedAs(string(key), err), named: true, user: string(key), loginErr: err}
	}
	g.who = who
	if rules.Free(who) {
		g.free, g.nobody = rules, who
	}
	ns, ok := s.AppendNeeds(g.needs[:0], p, &c.Cmd, who)
	g.needs = ns
	if !ok {
		return &refusal{code: wire.NoPermission, why: badBody}
	}
	for _, n := range ns {
		d := rules.Denial(who, n)
		if d == nil && p.From(request.MessageQuery) && !rules.Explicit(who, n) {
			// The answer contains messages, so the right to describe that comes with Pub is not enough.
			d = rules.Denial(who, auth.Need{Resource: n.Resource, Op: auth.Read})
		}
		if d != nil {
			return denied(d)
		}
	}
	return nil
}

// Later returns a function that authorizes the sender of the present request once the topic is known.
func (s *Server) Later(g *Guard) func(topic string, op auth.Op) *auth.Denial {
	who := g.who
	return func(topic string, op auth.Op) *auth.Denial { return s.Denial(who, auth.Queue, topic, op) }
}

// Denial returns nil if a user may perform one of ops on a topic or group, and otherwise the denial of the last one.
func (s *Server) Denial(who auth.Principal, kind auth.Type, name string, ops ...auth.Op) (d *auth.Denial) {
	if s.o.Gate == nil {
		return nil
	}
	for _, op := range ops {
		d = nil
		for _, n := range resource(kind, name, op) {
			d = cmp.Or(d, s.o.Gate.Snapshot().Denial(who, n))
		}
		if d == nil {
			break
		}
	}
	return d
}

// refusedAs says why a user is not let in: whoever does not know the password learns nothing.
func refusedAs(user string, err error) string {
	var e *core.Error
	if errors.As(err, &e) && (e.Detail == string(auth.IsDisabled) || e.Detail == string(auth.IsBlocked)) {
		return subjectOf(user) + " is disabled."
	}
	return badSignature
}

// who gives the principal of the present request.
func (s *Server) who(g *Guard, c *remoting.Conn, user string) (auth.Principal, error) {
	if known, is := c.W.(Known); is {
		return known.Principal()
	}
	i := c.W.Info()
	if user == "" {
		return s.o.Gate.Anonymous(i)
	}
	sum, err := base64.StdEncoding.AppendDecode(nil, c.Cmd.Get(signature))
	if err != nil {
		sum = nil
	}
	who, err := s.o.Gate.Signed(user, sum, i, g.signed(&c.Cmd, "")...)
	if err != nil && c.Cmd.Language == languageGo && c.Cmd.Get(securityToken) != nil {
		return s.o.Gate.Signed(user, sum, i, g.signed(&c.Cmd, securityToken)...)
	}
	return who, err
}

// signed gives the text that a request's signature is of, where one field is left out.
func (g *Guard) signed(c *wire.Command, without string) [][]byte {
	g.fields = g.fields[:0]
	for _, f := range c.Fields {
		if k := string(f.Key); k == signature || k == without ||
			k == uniqueQuery && c.Version <= uniqueQueryVersion {
			continue
		}
		g.fields = append(g.fields, f)
	}
	slices.SortStableFunc(g.fields, func(a, b wire.Field) int {
		return slices.Compare(a.Key, b.Key)
	})
	text := make([][]byte, 0, len(g.fields)+1)
	for _, f := range g.fields {
		text = append(text, f.Value)
	}
	clear(g.fields) // they are the socket's
	return append(text, c.Body)
}

// Remark returns RocketMQ's text for a missing permission, followed by Trine's explanation.
func Remark(d *auth.Denial) string {
	why := "no matched policies."
	if d.Why == auth.DeniedBy {
		why = "the decision is deny."
	}
	return subjectOf(d.Who.User) + " has no permission to access " + resourceOf(d.Need.Resource) + " from " +
		auth.ClientIP(d.Who.Addr).String() + ", " + why + " Trine: " + d.Message()
}
