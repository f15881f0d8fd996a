package apijson

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// Error is an error response of RabbitMQ's API. Clients match its body, so a text that users can understand is kept
// separately.
type Error struct {
	Status int
	Body   Object // nil for a response without a body
	Cause  error  // for operators; it is not sent to the client

	kind    core.Kind // if the status does not imply it
	message string    // if the reason is not readable
}

// NewError returns an error with RabbitMQ's name for it, which does not follow from the status.
func NewError(status int, name string, reason any) *Error {
	return &Error{Status: status, Body: Object{"error": name, "reason": reason}}
}

func (e *Error) Error() string { return fmt.Sprint(e.Status, " ", e.Body) }

// Unwrap returns the cause, if there is one.
func (e *Error) Unwrap() error { return e.Cause }

// Reason returns RabbitMQ's text.
func (e *Error) Reason() string {
	if e.Body != nil {
		return fmt.Sprint(e.Body["reason"])
	}
	return http.StatusText(e.Status)
}

// Explain returns a copy of e with the kind and the text that Describe returns.
func (e *Error) Explain(kind core.Kind, format string, args ...any) *Error {
	explained := *e
	explained.kind, explained.message = kind, fmt.Sprintf(format, args...)
	return &explained
}

// Errors without details.
var (
	ErrNotFound  = NewError(http.StatusNotFound, "Object Not Found", "Not Found") // the path names nothing
	ErrBodyLimit = Bad("Exceeded HTTP request body size limit")
	ErrTimeout   = Unavailable("timed out waiting for the cluster")
)

// Unavailable returns the error for a request that may succeed later.
func Unavailable(reason string) *Error {
	return NewError(http.StatusServiceUnavailable, "service_unavailable", reason)
}

// NotFound returns the error for a missing object other than the one in the request path.
func NotFound(reason string) *Error { return NewError(http.StatusNotFound, "not_found", reason) }

// Bad returns the error for an invalid request.
func Bad(reason any) *Error { return NewError(http.StatusBadRequest, "bad_request", reason) }

// Denied returns the error for a missing permission. cause may be nil.
func Denied(reason string, cause error) *Error {
	e := NewError(http.StatusUnauthorized, "not_authorised", reason)
	e.Cause = cause
	return e
}

// FromBroker converts an AMQP error. It returns other errors unchanged.
func FromBroker(err error) error {
	e, ok := errors.AsType[*wire.Error](err)
	switch {
	case !ok:
		return err
	case e.Code == wire.NotFound:
		return NotFound(e.Text)
	case e.Code == wire.ResourceLocked || e.Code == wire.PreconditionFailed && strings.HasPrefix(e.Text, "inequivalent"):
		return Bad(e.Text).Explain(core.Conflict, "%s", declare.PlainText(e.Text))
	case e.Code != wire.AccessRefused && e.Code != wire.NotAllowed:
		return Bad(e.Text)
	case e.Cause == nil && !e.MissingPermission: // no permission would help, as with a reserved name
		return Denied("Access refused.", nil).Explain(core.Invalid, "%s", e.Text)
	}
	return Denied("Access refused.", e.Cause)
}

// FromCluster converts the error of a request to the cluster.
func FromCluster(err error) error {
	switch kind := core.KindOf(err); {
	case err == nil || err == error(ErrTimeout):
		return err
	case kind == core.NotExist:
		return ErrNotFound
	case kind == core.Invalid:
		return Bad(err.Error())
	}
	return Unavailable(httpjson.Message(err))
}

// EntryError is the failure of one entry of a definitions file.
type EntryError struct {
	Entry string // its kind, name and virtual host
	Err   error
}

func (e *EntryError) Error() string { return fmt.Sprintf("%s (%s)", Reason(e.Err), e.Entry) }
func (e *EntryError) Unwrap() error { return e.Err }

// Reason returns RabbitMQ's text for an error as one line, without its HTTP status or AMQP reply code.
func Reason(err error) string {
	if e, ok := errors.AsType[*EntryError](err); ok {
		return e.Error()
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return strings.Join(strings.Fields(e.Reason()), " ")
	}
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Text
	}
	return err.Error()
}

var (
	statusKinds = map[int]core.Kind{http.StatusBadRequest: core.Invalid, http.StatusUnauthorized: core.Denied,
		http.StatusNotFound: core.NotExist, http.StatusConflict: core.Conflict, http.StatusPreconditionFailed: core.Conflict,
		http.StatusServiceUnavailable: core.Unavailable}
	erlangSyntax = strings.NewReplacer("Validation failed ", "validation failed: ", `<<"`, `"`, `">>`, `"`)
)

// Describe returns the kind of an error, and its text without Erlang terms.
func Describe(err error) (core.Kind, string) {
	if partial, ok := errors.AsType[*operation.PartialError](err); ok {
		kind, message := Describe(partial.Err)
		return kind, operation.Partial(partial.Done, errors.New(message)).Error()
	}
	if e, ok := errors.AsType[*EntryError](err); ok {
		kind, message := Describe(e.Err)
		return kind, e.Entry + ": " + message
	}
	e, ok := errors.AsType[*Error](err)
	switch {
	case !ok:
		return core.KindOf(err), httpjson.Message(err)
	case e.message != "":
		return e.kind, e.message
	}
	return cmp.Or(statusKinds[e.Status], core.Unknown), erlangSyntax.Replace(declare.PlainText(Reason(e)))
}

// Plain converts an error for Trine's own API. op says what has failed.
func Plain(op string, err error) error {
	if partial, ok := errors.AsType[*operation.PartialError](err); ok {
		return operation.Partial(partial.Done, Plain(op, partial.Err))
	}
	if denial := auth.DenialIn(err); denial != nil {
		return denial
	}
	if !errors.As(err, new(*Error)) && !errors.As(err, new(*EntryError)) {
		return err
	}
	kind, message := Describe(err)
	return core.Fail(op, kind, "%s", message)
}

// PlainOp applies Plain to the error of a planning function, and to that of its operation.
func PlainOp[R any](action string, op *operation.Op[R], err error) (*operation.Op[R], error) {
	if err != nil {
		return nil, Plain(action, err)
	}
	plain, plan := new(operation.Op[R]), op.Plan()
	for _, warning := range plan.Warnings {
		plain.Warn("%s", warning)
	}
	plain.Add(func(ctx context.Context) error {
		err := op.Apply(ctx)
		plain.Result = op.Result
		return Plain(action, err)
	}, plan.Changes...)
	return plain, nil
}
