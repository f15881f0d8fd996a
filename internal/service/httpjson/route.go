package httpjson

import (
	"bufio"
	"io"
	"net/http"
	"reflect"
	"strings"
	"time"

	"trine/internal/service/operation"
)

// Prefix is the start of all paths of Trine's API.
const Prefix = "/api/trine/v1/"

// Access says who may call a route.
type Access string

// The kinds of access. With Permissions and AnyTag, the handler must check the caller's permissions for the object.
const (
	Permissions   Access = "the permissions of a client"
	AnyTag        Access = "any tag"
	Monitoring    Access = "the monitoring tag" // other nodes are admitted too
	Administrator Access = "the administrator tag"
)

// None is the type of an absent query, body or response.
type None = operation.None

// Binary is the type of a body that the handler reads itself, without a limit, or of a response that is not JSON.
type Binary struct{ io.Reader }

// NoTimeout is the Timeout of a route that may take as long as its client waits.
const NoTimeout time.Duration = -1

// Spec is the part of a Route that its handler's types do not determine.
type Spec struct {
	Pattern string // the method and the path below Prefix, as in "GET links/{name}"
	Access  Access // required
	Summary string // an imperative verb and its object, for the reference

	Status    int           // of a success; the default is 200, or 204 if the response is None
	Timeout   time.Duration // the default is 10 s
	BodyLimit int64         // the default is 1 MiB

	OptionalBody bool // an empty body counts as an object without fields
	FullDuplex   bool // the handler responds while the client is still sending the body
}

// Route is one endpoint of Trine's API. Its types determine how requests are validated, and the OpenAPI description.
//
// The fields of Query have the tag `query:"NAME"`. These tags apply to them, and to the top-level fields of a change's Body:
//
//	doc:"…"          describes the field
//	required:"true"  refuses a request without it
//	empty:"ok"       accepts an empty value, which is otherwise refused
//	enum:"a,b"       lists the valid strings
//	protocols:"true" also accepts the name of any registered protocol
//	minimum, maximum limit an integer
//	text:"ok"        describes an object that a string can replace; its type must decode both
//	hidden:"true"    omits a parameter that only nodes send from the description
type Route struct {
	Spec
	Query, Body, Response reflect.Type
	Changes               bool // it is an administrative change, and accepts the parameters of Planning

	serve func(http.ResponseWriter, *Request) error
}

// Method returns the route's HTTP method.
func (r *Route) Method() string {
	method, _, _ := strings.Cut(r.Pattern, " ")
	return method
}

// Path returns the route's whole path, with placeholders as in http.ServeMux.
func (r *Route) Path() string {
	_, path, _ := strings.Cut(r.Pattern, " ")
	return Prefix + path
}

// SuccessStatus returns the HTTP status of a request that succeeds and is no dry run.
func (r *Route) SuccessStatus() int {
	switch {
	case r.Status != 0:
		return r.Status
	case r.Response == reflect.TypeFor[None]():
		return http.StatusNoContent
	}
	return http.StatusOK
}

func newRoute[Q, B, R any](s Spec) Route {
	return Route{Spec: s, Query: reflect.TypeFor[Q](), Body: reflect.TypeFor[B](), Response: reflect.TypeFor[R]()}
}

// Read returns a route that has no request body, and changes nothing.
func Read[Q, R any](s Spec, handle func(*Request, Q) (R, error)) Route {
	return Call(s, func(r *Request, q Q, _ None) (R, error) { return handle(r, q) })
}

// Call returns a route that is no administrative change, such as a search or a publication.
func Call[Q, B, R any](s Spec, handle func(*Request, Q, B) (R, error)) Route {
	route := newRoute[Q, B, R](s)
	route.serve = func(w http.ResponseWriter, r *Request) error {
		var q Q
		var body B
		if err := r.decodeQuery(&q); err != nil {
			return err
		}
		if err := route.decodeBody(r.Request, &body, Decode); err != nil {
			return err
		}
		result, err := handle(r, q, body)
		if err == nil {
			r.Respond(w, route.SuccessStatus(), result)
		}
		return err
	}
	return route
}

// Stream returns a route whose handler writes the response itself. It may return an error only before it has begun to.
// B and R only describe the bodies, which the handler reads and writes.
func Stream[B, R, Q any](s Spec, handle func(http.ResponseWriter, *Request, Q) error) Route {
	route := newRoute[Q, B, R](s)
	route.serve = func(w http.ResponseWriter, r *Request) error {
		var q Q
		if err := r.decodeQuery(&q); err != nil {
			return err
		}
		return handle(w, r, q)
	}
	return route
}

// Change returns a route for an administrative change. plan must not change anything. It is called once this node's
// metadata is up to date, and its operation is then described or applied, depending on the parameters of Planning.
func Change[Q, B, R any](s Spec, plan func(*Request, Q, B) (*operation.Op[R], error)) Route {
	route := newRoute[Q, B, R](s)
	route.Changes = true
	route.serve = func(w http.ResponseWriter, r *Request) error {
		var q Q
		var body B
		if err := DecodeQuery(r.URL.RawQuery, &q, &r.Planning); err != nil {
			return err
		}
		if err := route.decodeBody(r.Request, &body, DecodeChange); err != nil {
			return err
		}
		if err := r.begin(route.Body != reflect.TypeFor[Binary]()); err != nil {
			return err
		}
		op, err := plan(r, q, body)
		if err != nil {
			return err
		}
		preview, err := r.Planning.Run(r.Context(), &op.Steps)
		if preview != nil {
			r.Respond(w, http.StatusOK, preview)
		} else if err == nil {
			r.Respond(w, route.SuccessStatus(), op.Result)
		}
		return err
	}
	return route
}

// decodeQuery stores the request's query in the struct q. A node of the previous release forwards the empty parameters of
// its caller, and means them as omitted.
func (r *Request) decodeQuery(q any) error {
	if !r.fromNode {
		return DecodeQuery(r.URL.RawQuery, q)
	}
	query := r.URL.Query()
	for _, f := range Parameters(reflect.TypeOf(q).Elem(), "query") {
		if name := NameOf(f, "query"); query.Get(name) == "" && f.Tag.Get("empty") != "ok" {
			query.Del(name)
		}
	}
	return DecodeQuery(query.Encode(), q)
}

func (s *Spec) decodeBody(r *http.Request, body any, decode func(io.Reader, any) error) error {
	if upload, ok := body.(*Binary); ok {
		upload.Reader = r.Body
		return nil
	}
	_, none := body.(*None) // a field such as dry_run must not be ignored there either
	text := bufio.NewReaderSize(r.Body, 16)
	if _, err := text.Peek(1); err == io.EOF && (none || s.OptionalBody) {
		return nil
	}
	return decode(text, body)
}
