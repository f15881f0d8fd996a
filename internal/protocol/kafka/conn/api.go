package conn

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/wire"
)

// API is one type of request, and one row of the table in package kafka.
type API struct {
	Key kmsg.Key
	Versions
	FirstFlexible int16 // the first version with tagged fields; above Max if there is none
	Flags         Flags

	// Check is the request's acl.Check. It is nil if the handler reads the request itself.
	Check acl.Check[kmsg.Request]
	// Audit lists the request's changes for the audit log. It is nil if the request changes nothing.
	Audit report.Lister[kmsg.Request]

	shapes []wire.Shape // by version
	serve  func(*Request) error
}

// Versions are the supported versions of a request.
type Versions struct {
	Min, Max int16 // as ApiVersions announces them
	// Oldest is the first version that is served. It is below Min for old clients, which do not ask for versions.
	Oldest int16
	// Shapes has the first flexible version, and each later one that changes the request's fields.
	Shapes map[int16]wire.Shape
}

// Flags are the properties of an API.
type Flags uint8

const (
	// Coordinated marks the requests of a session with a group, share or transaction coordinator. A node without a
	// quorum sends their client to another node.
	Coordinated Flags = 1 << iota
	// RunIfAbandoned marks the requests that are served even if their client has abandoned them. See socket.Abandoned.
	RunIfAbandoned
	// Bootstrap marks the requests that a cluster serves while it refers its clients to the primary.
	Bootstrap
)

// Handle returns the API for a request that kmsg decodes. audit is nil if the request changes nothing.
func Handle[R kmsg.Request](v Versions, check acl.Check[R], audit report.Lister[R], handler func(*Request, R), flags ...Flags) *API {
	var zero R
	api := newAPI(kmsg.Key(zero.Key()), v, flags)
	api.Check = func(a *acl.Asker, req kmsg.Request) (int16, acl.Amend) { return check(a, req.(R)) }
	if audit != nil {
		api.Audit = func(req kmsg.Request) []report.Change { return audit(req.(R)) }
	}
	for version := range v.Max + 1 {
		shape, changed := v.Shapes[version]
		if !changed && version > 0 {
			shape = api.shapes[version-1]
		}
		core.Assert(changed || version != max(api.FirstFlexible, v.Oldest), "%s has no shape for version %d", api.Key.Name(), version)
		api.shapes = append(api.shapes, shape)
	}
	api.serve = func(r *Request) error {
		req, err := api.Decode(r.Version, r.TakeBody())
		if err == nil && r.authorize(req) {
			handler(r, req.(R))
		}
		return err
	}
	return api
}

// HandleRaw returns the API for a request whose handler reads Request.TakeBody and checks the permissions itself. An error
// from the handler means that the request is malformed, and closes the connection.
func HandleRaw(key kmsg.Key, v Versions, handler func(*Request) error, flags ...Flags) *API {
	api := newAPI(key, v, flags)
	api.serve = handler
	return api
}

func newAPI(key kmsg.Key, v Versions, flags []Flags) *API {
	api := &API{Key: key, Versions: v}
	for _, f := range flags {
		api.Flags |= f
	}
	req := key.Request()
	for req.SetVersion(0); !req.IsFlexible() && api.FirstFlexible <= v.Max; req.SetVersion(api.FirstFlexible) {
		api.FirstFlexible++
	}
	return api
}

var errLongString = errors.New("a string is longer than 32767 bytes")

// Decode decodes the body of a request. The API must come from Handle, and support the version.
func (api *API) Decode(version int16, body []byte) (kmsg.Request, error) {
	if version >= api.FirstFlexible {
		if err := api.shapes[version].Check(body); err != nil {
			return nil, err
		}
	}
	req := api.Key.Request()
	req.SetVersion(version)
	if err := req.ReadFrom(body); err != nil {
		return nil, err
	}
	// kmsg decodes a string of any length, but cannot encode it again for a response or a record.
	if len(body) > math.MaxInt16 && req.AppendTo(make([]byte, 0, len(body))) == nil {
		return nil, errLongString
	}
	if metadata, ok := req.(*kmsg.MetadataRequest); ok {
		preferTopicIDs(metadata)
	}
	return req, nil
}

// preferTopicIDs removes the name of each topic that is requested by its ID, because the Java client sends an empty name
// instead of none. That must precede the permission check. Responses before version 12 cannot omit a name.
func preferTopicIDs(req *kmsg.MetadataRequest) {
	for i := range req.Topics {
		if t := &req.Topics[i]; req.Version >= 12 && t.TopicID != [16]byte{} {
			t.Topic = nil
		}
	}
}

// authorize starts the audit record, and removes the denied parts from req. It reports false if it has refused all.
func (r *Request) authorize(req kmsg.Request) bool {
	r.beginAudit(req)
	asker := r.Client().Asker()
	if asker.Rules == nil {
		return true
	}
	asker.Denied = &r.denied
	code, amend := r.api.Check(asker, req)
	if code != errcode.None {
		r.Reply(acl.Refuse(req, code))
		return false
	}
	r.amend = amend
	return true
}

// ResponseTo returns the empty response to a request.
func ResponseTo[R kmsg.Response](req kmsg.Request) R { return req.ResponseKind().(R) }
