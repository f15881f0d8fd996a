package management

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/httpjson"
)

// object is a JSON object.
type object = map[string]any

// trouble is an answer other than 200 whose body is given: RabbitMQ's names of errors
// do not follow from the status.
type trouble struct {
	Status int
	Body   any   // nil for a response without a body
	Cause  error // for operators; it is not sent to the client
}

// Unwrap returns the cause, if there is one.
func (t *trouble) Unwrap() error { return t.Cause }

func (t *trouble) Error() string { return fmt.Sprint(t.Status, " ", t.Body) }

// Reason gives what the body says of it.
func (t *trouble) Reason() string {
	if o, ok := t.Body.(object); ok {
		return fmt.Sprint(o["reason"])
	}
	return http.StatusText(t.Status)
}

// called returns an API error with the given status and error name.
func called(status int, name string, reason any) *trouble {
	return &trouble{Status: status, Body: object{"error": name, "reason": reason}}
}

// errNone is the error for a path that names nothing.
var errNone = called(http.StatusNotFound, "Object Not Found", "Not Found")

// unavailable returns the error for a request that may succeed later.
func unavailable(reason string) *trouble {
	return called(http.StatusServiceUnavailable, "service_unavailable", reason)
}

// notFound returns the error for a missing object other than the one in the request path.
func notFound(reason string) *trouble { return called(http.StatusNotFound, "not_found", reason) }

// bad returns the error for an invalid request.
func bad(reason any) *trouble { return called(http.StatusBadRequest, "bad_request", reason) }

// fromBroker converts an AMQP error from the broker into an API error.
func fromBroker(err error) error {
	var e *wire.Error
	if !errors.As(err, &e) {
		return err
	}
	switch e.Code {
	case wire.NotFound:
		return notFound(e.Text)
	case wire.AccessRefused, wire.NotAllowed:
		return mayNot("Access refused.", e.Cause)
	}
	return bad(e.Text)
}

// fromChannel is the same where a message was published or asked for: RabbitMQ gives
// the reply whole.
func fromChannel(err error) error {
	var e *wire.Error
	if errors.As(err, &e) && e.Code != wire.NotFound && e.Code != wire.AccessRefused {
		return bad(fmt.Sprintf("%d %s", e.Code, e.Error()))
	}
	return fromBroker(err)
}

var errBodyLimit = bad("Exceeded HTTP request body size limit")

// Read reads what a request sends: a JSON object, or nothing. All keys must be there.
func Read(r io.Reader, keys ...string) (object, error) {
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, errBodyLimit
	}
	o := object{}
	if text := strings.TrimSpace(string(b)); text != "" && text != "null" && text != "undefined" {
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		var v any
		if d.Decode(&v) != nil {
			return nil, bad("not_json")
		}
		switch v := v.(type) {
		case object:
			o = v
		case string:
			return nil, bad("invalid payload: the request body JSON-decoded to a string. " +
				"Is the input doubly-JSON-encoded?")
		default:
			return nil, bad("not_json")
		}
	}
	var missing []string
	for _, k := range keys {
		if _, ok := o[k]; !ok {
			missing = append(missing, "{key_missing,"+k+"}")
		}
	}
	if len(missing) > 0 {
		return nil, bad("[" + strings.Join(missing, ",\n ") + "]")
	}
	return o, nil
}

// text, flag and number read one field of a body.
func text(o object, key string) string {
	s, _ := o[key].(string)
	return s
}

func flag(o object, key string) bool {
	switch v := o[key].(type) {
	case bool:
		return v
	case string:
		return v == "true"
	}
	return false
}

func number(o object, key string) (int, bool) {
	switch v := o[key].(type) {
	case json.Number:
		n, err := v.Int64()
		return int(n), err == nil
	case string:
		var n int
		_, err := fmt.Sscanf(v, "%d", &n)
		return n, err == nil
	}
	return 0, false
}

// unsure is the answer where the cluster could not be asked.
func unsure(err error) error {
	switch core.KindOf(err) {
	case core.NotExist:
		return errNone
	case core.Invalid:
		return bad(err.Error())
	}
	return unavailable(httpjson.Message(err))
}
