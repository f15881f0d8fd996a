package management

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/schema"
)

// definitionAPI has the handlers for definitions.
type definitionAPI struct{ *Server }

func (s definitionAPI) routes() []route {
	return []route{
		{"GET", "definitions", administrators, false, s.definitions},
		{"GET", "definitions/*", administrators, false, s.definitionsOfHost},
		{"POST", "definitions", administrators, false, s.importDefinitions},
		{"POST", "definitions/*", administrators, false, s.importDefinitions},
	}
}

// definitionsMax bounds definitions that are brought in.
const definitionsMax = 20 << 20

func bodyMaxOf(r *http.Request) int64 {
	if strings.HasPrefix(r.URL.Path, "/api/definitions") {
		return definitionsMax
	}
	return bodyMax
}

// download is an answer that a browser keeps as a file.
type download struct {
	name string
	v    any
}

// downloaded gives an answer as a file where the request names one.
func (c *call) downloaded(v any) (any, error) {
	if name := c.URL.Query().Get("download"); name != "" {
		return &download{strings.Map(plain, name), v}, nil
	}
	return v, nil
}

// plain leaves of a file's name what a header may bear.
func plain(r rune) rune {
	if r < ' ' || r > '~' || r == '"' || r == '\\' || r == ';' {
		return -1
	}
	return r
}

// brought reads definitions: a JSON body, or the part "file" of a form; back is where a
// browser goes then.
func (c *call) brought() (o object, back string, err error) {
	var b []byte
	kind, params, _ := mime.ParseMediaType(c.Header.Get("Content-Type"))
	if kind == "multipart/form-data" {
		b, back, err = formFile(multipart.NewReader(c.Body, params["boundary"]))
	} else {
		b, err = io.ReadAll(c.Body)
	}
	switch {
	case err != nil:
		return nil, "", apijson.Bad("failed_to_parse_json")
	case len(bytes.TrimSpace(b)) == 0:
		return object{}, back, nil
	}
	var syntax *schema.SyntaxError
	switch o, err = schema.Parse(b); {
	case errors.Is(err, schema.ErrNoObject):
		return nil, "", apijson.Bad("failed_to_parse_json")
	case errors.As(err, &syntax):
		return nil, "", (&apijson.Error{Status: http.StatusBadRequest,
			Body: object{"error": "bad_request", "reason": "failed_to_parse_json", "detail": err.Error()}}).Explain(core.Invalid, "%v", err)
	case err != nil:
		return nil, "", apijson.Bad(err.Error())
	}
	return o, back, nil
}

func formFile(r *multipart.Reader) (file []byte, back string, err error) {
	for {
		p, err := r.NextPart()
		if err == io.EOF {
			return file, back, nil
		}
		if err != nil {
			return nil, "", err
		}
		b, err := io.ReadAll(p)
		if err != nil {
			return nil, "", err
		}
		switch p.FormName() {
		case "file":
			file = b
		case "redirect":
			back = string(b)
		}
	}
}

func (s definitionAPI) definitions(c *call) (any, error) { return c.downloaded(schema.Export(s.ops)) }

func (s definitionAPI) definitionsOfHost(c *call) (any, error) {
	h, ok := s.f.View().Host(c.arg(1))
	if !ok {
		return nil, apijson.Bad("vhost_not_found")
	}
	return c.downloaded(schema.ExportVHost(s.ops, h))
}

func (s definitionAPI) importDefinitions(c *call) (any, error) {
	if len(c.path) > 1 && !s.f.View().HasHost(c.arg(1)) {
		return nil, operations.NoVHost(c.arg(1))
	}
	v, err := change(s.Server, func(c *call, _ noQuery) (*operations.Op, error) {
		o, back, err := c.brought()
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(back, "/") && !strings.HasPrefix(back, "//") {
			c.respondWith(http.StatusSeeOther, back)
		}
		return schema.PlanImport(c.Context(), c.session, o, c.arg(1))
	})(c)
	if err != nil {
		return nil, s.importFailed(c, err)
	}
	return v, nil
}

// verbatimReasons are the beginnings of the reasons that are exactly RabbitMQ's, because clients may match them.
var verbatimReasons = []string{"Please create virtual host", "{no_such_user,", "{resources_missing,",
	"precondition_failed: unknown exchange type", "Validation failed", `<<"Validation failed`}

// importFailed logs why an import request has ended early, and adds the entry to RabbitMQ's reason.
func (s definitionAPI) importFailed(c *call, err error) error {
	if c.Context().Err() != nil {
		s.log.Warn("import of definitions was canceled and may be incomplete", "front", "amqp", "user", c.User)
		return err
	}
	s.log.Warn("failed to import definitions", "front", "amqp", "user", c.User, "err", apijson.Reason(err))
	e, isEntry := errors.AsType[*apijson.EntryError](err)
	if t, ok := errors.AsType[*apijson.Error](err); isEntry && ok && t.Status == http.StatusBadRequest &&
		!slices.ContainsFunc(verbatimReasons, func(start string) bool { return strings.HasPrefix(t.Reason(), start) }) {
		kind, message := apijson.Describe(t)
		e.Err = apijson.Bad(fmt.Sprintf("%s (%s)", t.Reason(), e.Entry)).Explain(kind, "%s", message)
	}
	return err
}
