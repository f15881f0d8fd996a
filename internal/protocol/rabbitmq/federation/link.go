package federation

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// link is what exchange links and queue links have in common.
type link struct {
	*planner
	source
	vhost  string
	local  string // name of the local exchange or queue
	remote string // name of the exchange or queue on the upstream
}

// id returns an identifier of the link that is the same on all nodes.
func (l *link) id(details ...any) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%q %q %q %q %q", l.vhost, l.local, l.upstreamName, l.remote, fmt.Sprintln(details...))
	return fmt.Sprintf("%016x", h.Sum64())
}

func (l *link) dialUpstream(ctx context.Context, run *transfer.Run) (*client.Conn, error) {
	return run.Dial(ctx, l.uris, l.connectionName())
}

func (l *link) connectionName() string {
	return fmt.Sprintf("Federation link (upstream: %s)", l.upstreamName)
}

// session is one run of a link.
type session struct {
	run      *transfer.Run
	upstream *client.Conn
	local    *client.Conn
	mover    *transfer.Mover
}

// connect opens both ends of a link that publishes to the given local exchange.
func (l *link) connect(ctx context.Context, run *transfer.Run, exchange string) (*session, error) {
	s := &session{run: run, mover: &transfer.Mover{AckMode: l.ackMode, Prefetch: int(l.prefetch), RetryRefused: true}}
	var err error
	if s.local, err = run.Dial(ctx, []client.URI{client.LocalURI(l.vhost)}, l.connectionName()); err != nil {
		return nil, err
	}
	for _, author := range l.authors {
		if err := l.checkPermissions(author, exchange); err != nil {
			return nil, err
		}
	}
	if s.mover.Dest, err = s.local.Channel(ctx); err != nil {
		return nil, err
	}
	if s.upstream, err = l.dialUpstream(ctx, run); err != nil {
		return nil, err
	}
	if err := l.checkLocalSource(s.upstream.URI, exchange == ""); err != nil {
		return nil, err
	}
	if s.mover.Source, err = s.upstream.Channel(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// checkPermissions refuses an author who may not publish the link's messages, before the link takes any
// from the upstream.
func (l *link) checkPermissions(author transfer.Author, exchange string) error {
	if author.Unrestricted {
		return nil
	}
	if author.OAuth { // a local user with the same name is someone else
		return transfer.ErrTokenAuthor
	}
	account, _ := l.front.Gate().Account(author.User)
	if l.trustUserID && !slices.Contains(account.Tags, "impersonator") {
		return fmt.Errorf("trust-user-id requires the tag impersonator for user %q, who started the upstream or its set",
			author.User)
	}
	return l.rights(author, l.vhost).May(acl.Write, auth.Exchange, exchange)
}

// checkLocalSource refuses a local URI without credentials unless every author may read the upstream exchange or
// queue. The connection has the permissions of one author, but another one may have chosen what it reads.
func (l *link) checkLocalSource(uri client.URI, isQueue bool) error {
	if !uri.Local() || uri.HasLogin() {
		return nil
	}
	kind := auth.Exchange
	if isQueue {
		kind = auth.Queue
	}
	for _, author := range l.authors {
		if author.Unrestricted {
			continue
		}
		if err := l.rights(author, uri.VHost).May(acl.Read, kind, l.remote); err != nil {
			return err
		}
	}
	return nil
}

func (l *link) rights(author transfer.Author, vhost string) *acl.Rights {
	return &acl.Rights{Principal: auth.Principal{User: author.User, Addr: author.Addr}, Gate: l.front.Gate(), VHost: vhost}
}

// move reports the link as running, and moves messages until one of the controls returns.
func (s *session) move(ctx context.Context, controls ...func(context.Context) error) error {
	s.run.Running(map[string]any{"uri": s.upstream.URI.String(), "local_connection": s.local.LocalName()})
	return s.run.MoveWhile(ctx, s.mover, controls...)
}

// exists runs a passive declaration on the upstream, and reports whether it found the object.
func (s *session) exists(ctx context.Context, passive wire.Method) (bool, error) {
	_, err := s.upstream.Try(ctx, passive)
	if client.IsCode(err, wire.NotFound) {
		return false, nil
	}
	return err == nil, err
}

// rewrite replaces a message's headers with the result of edit, and removes a user ID that is not trusted. If edit
// returns false, so does rewrite.
func (l *link) rewrite(m *client.Message, edit func(wire.Table) (wire.Table, bool)) bool {
	var fields wire.Fields
	if _, err := fields.Read(m.Properties); err != nil {
		return true // the local end refuses the message, so that the link reports the error and loses nothing
	}
	headers, ok := edit(fields.Headers)
	if !ok {
		return false
	}
	fields.Headers = headers
	fields.Flags |= wire.HasHeaders
	if !l.trustUserID {
		fields.Flags &^= wire.HasUserID
	}
	m.Properties = fields.Append(nil)
	return true
}

// pathOf returns the array in a field of t, or nil if the field is missing or has another type.
func pathOf(t wire.Table, name string) wire.Array {
	v, _ := t.Get(name)
	if path, ok := v.Array(); ok {
		return path
	}
	return nil
}

// withPath returns a copy of t in which the named field contains hop, followed by the earlier hops.
func withPath(t wire.Table, name string, hop wire.Table, earlier wire.Array) wire.Table {
	return slices.Clip(t.Without(name)).PutArray(name, append(wire.Array{}.PutTable(hop), earlier...))
}
