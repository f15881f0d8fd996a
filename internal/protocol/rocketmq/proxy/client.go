package proxy

import (
	"context"
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/service/auth"
)

// identity is by what a client is known over all its connections.
type identity struct {
	id   string // that it gave itself
	user string // "": none
	from netip.Addr
}

// client is one client: a producer or a consumer.
type client struct {
	s *Server
	identity
	info     socket.Info // of the connection by which it came first
	language atomic.Pointer[language]

	mu        sync.Mutex
	session   *session // nil: none yet
	settings  *v2.Settings
	streams   map[*telemetry]struct{}
	left      core.Time // when the last of them ended; 0: there is one, there was none, or a call came later
	lastConn  *activity // of the latest call
	heard     core.Time
	kept      kept
	questions questions
}

// language is what a client is written in, as it says and as the remoting protocol numbers it.
type language struct {
	name   string
	binary byte
}

var languages = map[string]*language{}

func init() {
	for i, name := range []string{"JAVA", "CPP", "DOTNET", "PYTHON", "DELPHI", "ERLANG", "RUBY", "OTHER", "HTTP",
		"GO", "PHP", "OMS", "RUST", "NODE_JS"} {
		languages[name] = &language{name, byte(i)}
	}
	for name, same := range map[string]string{"GOLANG": "GO", "DOT_NET": "DOTNET", "CSHARP": "DOTNET",
		"NODEJS": "NODE_JS", "NODE": "NODE_JS"} {
		languages[name] = languages[same]
	}
}

func languageOf(name string) *language {
	if l := languages[strings.ToUpper(name)]; l != nil {
		return l
	}
	return languages["OTHER"]
}

// The metadata of calls.
const (
	keyClient        = "x-mq-client-id"
	keyLanguage      = "x-mq-language"
	keyTime          = "x-mq-date-time"
	keyAuthorization = "authorization"
)

func authInfo(ctx context.Context) credentials.AuthInfo {
	p, _ := peer.FromContext(ctx)
	return p.AuthInfo
}

func header(ctx context.Context, key string) string {
	if v := metadata.ValueFromIncomingContext(ctx, key); len(v) > 0 {
		return v[0]
	}
	return ""
}

// caller finds out whose a call is. The status says why it is refused.
func (s *Server) caller(ctx context.Context) (*client, *v2.Status) {
	if known, ok := ctx.Value(loginKey{}).(authentication); ok {
		return known.client, known.refused
	}
	l := linkOf(ctx)
	id, signed := header(ctx, keyClient), header(ctx, keyAuthorization)
	if id == "" {
		return nil, status(v2.Code_CLIENT_ID_REQUIRED, "client id cannot be empty")
	}
	login := id + "\n" + signed
	if signed != "" {
		login += "\n" + header(ctx, keyTime)
	}
	l.mu.Lock()
	c, same := l.last, l.login == login
	l.mu.Unlock()
	if same && s.lives(c) && (c.user == "" || !s.o.Gate.Blocked("", c.user)) {
		return c, nil
	}
	l.wire.Lock()
	info := l.wire.Info()
	l.wire.Unlock()
	info.Proxied = info.Proxied || slices.ContainsFunc(socket.ForwardingHeaders, func(name string) bool { return header(ctx, name) != "" })
	user, err := s.logIn(info, signed, header(ctx, keyTime))
	if err != nil {
		l.wire.Lock()
		socket.RefuseLogin(l.wire, user, err)
		l.wire.Unlock()
		if core.KindOf(err) == core.Unavailable {
			return nil, status(v2.Code_INTERNAL_SERVER_ERROR, err.Error())
		}
		return nil, status(v2.Code_UNAUTHORIZED, err.Error())
	}
	c, refused := s.client(identity{id, user, auth.Addr(info)}, info, header(ctx, keyLanguage))
	if refused != nil {
		return nil, refused
	}
	l.mu.Lock()
	l.last, l.login = c, login
	l.mu.Unlock()
	return c, nil
}

// lives says whether a client is still known.
func (s *Server) lives(c *client) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clients[c.identity] == c
}

// client returns the client with an identity, and registers it if it is new. The status says why it cannot.
func (s *Server) client(who identity, info socket.Info, lang string) (*client, *v2.Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clients == nil {
		return nil, status(v2.Code_INTERNAL_SERVER_ERROR, "the node is shutting down")
	}
	c := s.clients[who]
	if c == nil {
		if err := s.clientQuota.add(who); err != nil {
			s.o.Events.Refuse(events.Event{Protocol: Name, Client: info.Remote.String(), User: who.user, Asked: "new client ID",
				Text: err.Error()})
			return nil, status(v2.Code_TOO_MANY_REQUESTS, err.Error())
		}
		c = &client{s: s, identity: who, info: info, streams: map[*telemetry]struct{}{}, heard: s.o.Clock().Mono}
		c.language.Store(languageOf(lang))
		c.kept.c = c
		s.clients[who] = c
	}
	return c, nil
}

// The parts of a signed login: "MQv2-HMAC-SHA1 Credential=KEY/…, SignedHeaders=x-mq-date-time, Signature=HEX".
const (
	partCredential = "Credential="
	partSignature  = "Signature="
)

// logIn gives the user who has signed a call's time; "" for one who gives no name, where none is needed.
func (s *Server) logIn(info socket.Info, signed, time string) (user string, err error) {
	if s.o.Gate == nil {
		return "", nil
	}
	_, rest, _ := strings.Cut(signed, " ")
	var sum []byte
	for _, part := range strings.Split(rest, ",") {
		part = strings.TrimSpace(part)
		if v, is := strings.CutPrefix(part, partCredential); is {
			user, _, _ = strings.Cut(v, "/")
		} else if v, is := strings.CutPrefix(part, partSignature); is {
			sum, _ = hex.DecodeString(v) // what is none signs nothing
		}
	}
	if user == "" { // some sign without a name, too
		_, err = s.o.Gate.Anonymous(info)
	} else {
		_, err = s.o.Gate.Signed(user, sum, info, []byte(time))
	}
	return user, err
}

// principal gives who the client is towards the rules, and refuses users that are gone.
func (c *client) principal(info socket.Info) (auth.Principal, error) {
	if c.user == "" {
		return c.s.o.Gate.Anonymous(info)
	}
	return auth.Principal{User: c.user, Addr: c.from}, c.s.o.Gate.Admit(c.user, info)
}

// remote gives the client's session, a new one where the last has ended.
func (c *client) remote() *session {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != nil {
		c.session.Lock()
		over := c.session.over
		c.session.Unlock()
		if !over {
			return c.session
		}
	}
	c.session = newSession(c, c.info)
	return c.session
}

// close ends the client's session: what it has registered is gone with it.
func (c *client) close() {
	c.mu.Lock()
	s := c.session
	c.session = nil
	c.mu.Unlock()
	if s != nil {
		s.Lock()
		s.end()
		s.Unlock()
	}
}

// tell tells operators of the client.
func (c *client) tell(one *socket.Client) {
	c.mu.Lock()
	s := c.session
	c.mu.Unlock()
	if s != nil {
		s.describe(one)
	}
	one.Name, one.User, one.Software = c.id, c.user, c.language.Load().name
}

// describe adds what the broker knows about the client.
func (s *session) describe(one *socket.Client) {
	s.Lock()
	defer s.Unlock()
	if t, is := s.conn.(socket.Teller); is && !s.over {
		t.Tell(one)
	}
}

// goneAfter is how long a client may say nothing until it is forgotten.
const goneAfter = 120 * core.Second

// look does what is due for the client.
func (c *client) look(now core.Now) {
	c.mu.Lock()
	connected := len(c.streams) > 0
	silent := now.Mono-c.heard > goneAfter
	gone := c.gone(now.Mono)
	c.mu.Unlock()
	c.kept.look(now, gone)
	if silent && !connected {
		c.s.forget(c)
	}
}

// goneLeast is how long a client may be without a connection until what it has taken goes to others.
// Clients connect again after a second.
const goneLeast = 5 * core.Second

// forget ends what is known of a client.
func (s *Server) forget(c *client) {
	s.mu.Lock()
	if s.clients[c.identity] == c {
		delete(s.clients, c.identity)
		s.clientQuota.remove(c.identity)
	}
	s.mu.Unlock()
	c.close()
}
