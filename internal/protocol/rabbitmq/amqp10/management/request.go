package management

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// Address is the address of the management node.
const Address = "/management"

// maxRequestSize limits a request, and with it the arguments in the cluster metadata, to the size of an AMQP 0-9-1
// frame.
const maxRequestSize = 128 << 10

// The statuses of responses.
const (
	statusOK               = 200
	statusCreated          = 201
	statusNoContent        = 204
	statusBadRequest       = 400
	statusForbidden        = 403
	statusNotFound         = 404
	statusMethodNotAllowed = 405
	statusConflict         = 409
	statusUnavailable      = 503
)

// routes maps a path, in which * stands for the second segment, to the handlers of its methods. A handler either
// returns an error, or arranges for the request to be answered.
var routes = map[string]map[string]func(*request) error{
	"/queues/*":          {"GET": (*request).getQueue, "PUT": (*request).putQueue, "DELETE": (*request).deleteQueue},
	"/queues/*/messages": {"DELETE": (*request).purgeQueue},
	"/exchanges/*":       {"PUT": (*request).putExchange, "DELETE": (*request).deleteExchange},
	"/bindings":          {"GET": (*request).getBindings, "POST": (*request).postBinding},
	"/bindings/*":        {"DELETE": (*request).deleteBinding},
	"/auth/*":            {"PUT": (*request).putToken},
}

// request is a request in progress.
type request struct {
	channel *model.Channel
	done    func([]byte, *wire.Error)

	id      encoding.Value
	segment string // the second segment of the path, still percent-encoded
	query   string
	body    encoding.Value
}

// Handle executes a request, which is an encoded message. It passes the encoded response to done, with the connection's
// lock held and possibly before it returns. The channel is busy until then. If the channel is closed first, done is
// not called.
//
// An error takes the place of the response, and ends the session: the user lacks a permission (wire.AccessRefused), or
// the message is not a request. If the error is Hard, a token was refused, which ends the connection.
func Handle(ch *model.Channel, message []byte, done func(response []byte, err *wire.Error)) {
	var sections encoding.Sections
	if len(message) > maxRequestSize {
		done(nil, wire.Errorf(wire.PreconditionFailed, "management request of %d bytes exceeds the limit of %d bytes",
			len(message), maxRequestSize))
		return
	}
	if err := parse(&sections, bytes.Clone(message)); err != nil {
		done(nil, wire.Errorf(wire.PreconditionFailed, "invalid management request: %v", err))
		return
	}
	r := &request{channel: ch, done: done, id: sections.Property(encoding.MessageID),
		body: encoding.Section(sections.Body).Value()}
	method, _ := sections.Property(encoding.Subject).Text()
	target, _ := sections.Property(encoding.To).Text()
	if err := r.dispatch(string(method), string(target)); err != nil {
		r.fail(err)
	}
}

// nullBody is an amqp-value section that contains null.
const nullBody = "\x00\x53\x77\x40"

func parse(s *encoding.Sections, message []byte) error {
	// RabbitMQ's Python client puts a null body in front of the other sections.
	if rest, ok := bytes.CutPrefix(message, []byte(nullBody)); ok {
		message = append(rest, nullBody...)
	}
	if err := s.Split(message); err != nil {
		return err
	}
	if err := s.Validate(); err != nil {
		return err
	}
	switch {
	case !s.Property(encoding.ReplyTo).Is("$me"):
		return errors.New(`reply-to must be "$me"`)
	case s.BodyType != encoding.SectionValue:
		return errors.New("the body must be an amqp-value section")
	}
	return encoding.Section(s.Body).Value().Validate()
}

func (r *request) dispatch(method, target string) error {
	path, query, _ := strings.Cut(target, "?")
	segments := strings.SplitN(path, "/", 4)
	if r.query = query; len(segments) > 2 {
		r.segment, segments[2] = segments[2], "*"
	}
	methods, ok := routes[strings.Join(segments, "/")]
	switch {
	case !ok:
		return errorf(statusNotFound, "unknown path %.100q", path)
	case methods[method] == nil:
		return errorf(statusMethodNotAllowed, "method %.20q is not supported for %.100q", method, path)
	}
	return methods[method](r)
}

// name returns the name of the queue or exchange in the path.
func (r *request) name() (string, error) {
	name, err := url.PathUnescape(r.segment)
	if err != nil {
		return "", errorf(statusBadRequest, "invalid name %.100q: %v", r.segment, err)
	}
	return name, checkName(name)
}

// respond sends a response with an encoded value as its body.
func (r *request) respond(status int, body []byte) {
	b, start := encoding.BeginCompound(encoding.AppendDescriptor(nil, encoding.SectionProperties))
	for p := range encoding.PropertyCount {
		switch p {
		case encoding.Subject:
			b = encoding.AppendString(b, strconv.Itoa(status))
		case encoding.CorrelationID:
			b = encoding.AppendValue(b, r.id)
		default:
			b = encoding.AppendNull(b)
		}
	}
	b = encoding.AppendDescriptor(encoding.EndFields(b, start), encoding.SectionApplicationProperties)
	b = appendMap(b, entry{"http:response", text("1.1")})
	r.done(append(encoding.AppendDescriptor(b, encoding.SectionValue), body...), nil)
}

// finish answers a request whose response has no content.
func (r *request) finish(err error) {
	if err != nil {
		r.fail(err)
		return
	}
	r.respond(statusNoContent, encoding.AppendNull(nil))
}

// statusError is an error that has its own status.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }

func errorf(status int, format string, args ...any) error {
	return &statusError{status, fmt.Sprintf(format, args...)}
}

func (r *request) fail(err error) {
	if e, ok := errors.AsType[*statusError](err); ok {
		r.respond(e.status, text(strings.ToValidUTF8(e.text, "?")))
		return
	}
	reply := model.AsReply(err)
	if acl.IsDenial(reply) {
		r.done(nil, reply)
		return
	}
	r.fail(&statusError{statusOf(reply), declare.WithoutErlangTerms(reply.Text)})
}

// statusOf returns the status with which RabbitMQ reports an error of the model.
func statusOf(e *wire.Error) int {
	switch {
	case e.Code == wire.AccessRefused || errors.Is(e, model.ErrQueueLimit):
		return statusForbidden
	case e.Code == wire.InternalError:
		return statusUnavailable
	case strings.HasPrefix(e.Text, "inequivalent arg") || strings.HasPrefix(e.Text, "invalid arg"):
		return statusConflict
	}
	return statusBadRequest
}

// putToken renews the connection's credentials.
func (r *request) putToken() error {
	token, ok := r.body.Bytes()
	switch {
	case r.segment != "tokens":
		return errorf(statusNotFound, "unknown path %.100q", "/auth/"+r.segment)
	case !ok:
		return errorf(statusBadRequest, "the token must be a binary, not %s", r.body.Type())
	case r.channel.Client().Auth.Waiting():
		return errorf(statusConflict, "another session of this connection is renewing the token")
	}
	resume := r.channel.Suspend()
	r.channel.Client().UpdateSecret(string(token), func(err error) {
		resume(func() {
			if err != nil {
				r.done(nil, &wire.Error{Code: wire.AccessRefused, Text: model.AsReply(err).Text, Hard: true})
				return
			}
			r.finish(nil)
		})
	})
	return nil
}
