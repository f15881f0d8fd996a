package httpjson

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// Problem is the body of an error response.
type Problem struct {
	Error string             `json:"error" doc:"the message"`
	Kind  string             `json:"kind" doc:"the category, such as invalid, not found or exists already"`
	Done  []operation.Change `json:"done,omitempty" doc:"the changes that were made before the request failed"`
}

// WriteProblem sends err as an error response.
func WriteProblem(w http.ResponseWriter, status int, kind core.Kind, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	problem := Problem{Error: Message(err), Kind: kind.String()}
	if partial, ok := errors.AsType[*operation.PartialError](err); ok {
		problem.Done = partial.Done
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	_ = e.Encode(problem) // fails only if the client is gone
}

// Message returns the text of err for a user. It omits the kind of a core.Error whose detail says the same.
func Message(err error) string {
	text := err.Error()
	if d := auth.DenialIn(err); d != nil {
		if !strings.Contains(text, d.Error()) { // a protocol's own error, whose cause is not part of its text
			return d.Remedy().Append(text)
		}
		return strings.Replace(text, d.Error(), d.ForHTTP().Message(), 1)
	}
	for e := (*core.Error)(nil); errors.As(err, &e); err = e.Err {
		text = strings.Replace(text, e.Error(), reword(e), 1)
	}
	return text
}

// reword returns the text of e for a user, without changing that of its cause.
func reword(e *core.Error) string {
	subject := (&core.Error{Op: e.Op, Name: e.Name}).Error()
	subject = strings.TrimSuffix(subject, core.OK.String())
	if e.Op == "read cluster metadata" || e.Op == operation.ConfirmOp { // the user has not asked for these steps
		subject = ""
	}
	switch e.Kind {
	case core.NoLeader:
		if e.Op == "read cluster metadata" {
			return "the cluster has no quorum (no metadata leader is elected); see trine status"
		}
	case core.Invalid, core.NotExist, core.Exist, core.Conflict, core.Locked, core.Denied, core.Unavailable, core.NotWritable:
		withKind := (&core.Error{Op: e.Op, Name: e.Name, Kind: e.Kind}).Error()
		if detail, ok := strings.CutPrefix(e.Error(), withKind+": "); ok {
			return subject + detail
		}
	}
	return e.Error()
}
