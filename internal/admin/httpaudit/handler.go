package httpaudit

import (
	"cmp"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"trine/internal/front/audit"
	"trine/internal/front/interop"
	"trine/internal/service/auth"
)

// Handler returns a handler that calls next, and adds the records of each request to the log.
func Handler(log *audit.Log, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !log.Enabled() {
			next.ServeHTTP(w, r)
			return
		}
		r, notes := auth.WithNotes(r)
		q := &request{Request: r}
		if r.Method != http.MethodHead && r.Method != http.MethodOptions {
			q.route, q.values = findRoute(r.Method, auth.RedactPath(r.URL.EscapedPath()))
		}
		finish := sync.OnceFunc(func() {
			for _, record := range q.records(notes()) {
				log.Add(record)
			}
		})
		if q.route.operation != "" {
			q.response.ResponseWriter, w = w, &q.response
			if r.Method == http.MethodGet { // a download can take hours, and the client has the data even if it then fails
				q.response.onSuccess = finish
			} else {
				q.effects = new(audit.Effects)
				r = r.WithContext(audit.WithEffects(r.Context(), q.effects))
			}
		}
		if q.route.readsBody() {
			q.body.ReadCloser, r.Body = r.Body, &q.body
		}
		defer finish() // also after a panic, which leaves the status 0
		next.ServeHTTP(w, r)
		q.response.status = cmp.Or(q.response.status, http.StatusOK)
	})
}

// request is a request that is being served.
type request struct {
	*http.Request
	route    route
	values   map[string]string // of the route's placeholders, and then also of its fields
	body     bodyCopy
	response statusWriter
	effects  *audit.Effects
}

// records returns the records of a request that has been served.
func (q *request) records(notes auth.Notes) []audit.Record {
	r, ok := q.record(notes)
	if !ok {
		return nil
	}
	r.Protocol, r.Address = auth.HTTPName, q.RemoteAddr
	all := q.effects.Resolve(r)
	if r.Operation == "definitions.import" {
		summarizeImport(&all[0], all[1:])
	}
	return all
}

// summarizeImport adds the number of an import's changes to its record, and the users whose access it has changed.
func summarizeImport(r *audit.Record, effects []audit.Record) {
	users := map[string]bool{}
	for _, e := range effects {
		if kind := e.Object.Kind; (kind == "user" || strings.HasSuffix(kind, "permission")) && e.Object.Name != "" {
			users[e.Object.Name] = true
		}
	}
	if r.Details["changes"] = strconv.Itoa(len(effects)); len(users) > 0 {
		r.Details["users"] = audit.List(slices.Collect(maps.Keys(users)))
	}
}

// record describes what a request has asked for, if it needs a record.
func (q *request) record(notes auth.Notes) (audit.Record, bool) {
	operation, status := q.route.operation, q.response.status
	if notes.Login != "" {
		r := audit.Change(audit.ConsoleLogin, "", "method", notes.Login)
		r.User, r.Backend, r.Outcome = notes.Caller.User, notes.Caller.AuditBackend(), audit.Success
		return r, true
	}
	if notes.Caller == nil && notes.Refused {
		r := audit.FailedLogin(notes.User, notes.Reason, notes.Err)
		r.Details = map[string]string{"request": q.Method + " " + auth.RedactPath(q.URL.EscapedPath())}
		return r, true
	}
	succeeded := status >= 200 && status < 300
	if operation == "" || operation == UnknownOperation && notes.Caller == nil && !succeeded {
		return audit.Record{}, false
	}
	dryRun, _ := strconv.ParseBool(q.URL.Query().Get("dry_run"))
	if dryRun && succeeded && q.Method != http.MethodGet { // commands plan each change first; only a refusal is of interest
		return audit.Record{}, false
	}
	r := audit.Record{Operation: operation, Outcome: audit.Success}
	// The text of an error can quote the body, so only that of a denial is recorded.
	switch statusText := strings.TrimSpace("HTTP " + strconv.Itoa(status) + " " + http.StatusText(status)); {
	case succeeded:
	case notes.Refused || status == http.StatusUnauthorized || status == http.StatusForbidden:
		r.Outcome, r.Reason = audit.Denied, cmp.Or(notes.Reason, statusText)
	case status == 0:
		r.Outcome, r.Reason = audit.Failure, "internal error"
	default:
		r.Outcome, r.Reason = audit.Failure, statusText
	}
	if notes.Caller != nil {
		r.User, r.Backend = notes.Caller.User, notes.Caller.AuditBackend()
		if !succeeded {
			q.readUnreadBody()
		}
	}
	q.route.addFields(q.values, q.URL.Query(), q.body.bytes())
	r.Operation = q.normalize()
	r.Object = audit.Object{Name: q.values["name"], VHost: q.values["vhost"]}
	r.Object.Kind, _, _ = strings.Cut(r.Operation, ".")
	delete(q.values, "name")
	delete(q.values, "vhost")
	if r.Details = q.values; dryRun {
		r.Details["dry_run"] = "true"
	}
	return r, true
}

// unreadBodyTimeout limits the wait for the body of a request that was refused before it was read.
const unreadBodyTimeout = time.Second

// readUnreadBody reads a body that the handler did not look at, because the body may name the object.
func (q *request) readUnreadBody() {
	if q.body.ReadCloser == nil || len(q.body.bytes()) > 0 {
		return
	}
	if http.NewResponseController(&q.response).SetReadDeadline(time.Now().Add(unreadBodyTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, &q.body, maxBodyBytes) // the record is also valid without the fields
	}
}

// normalize describes a request as other interfaces describe the same change, and returns its operation.
func (q *request) normalize() string {
	switch values := q.values; q.route.operation {
	case "topic.create", "topic.alter", "topic.delete":
		values["protocol"] = cmp.Or(values["protocol"], "kafka")
	case "queue.purge":
		if slices.Contains(interop.WithTopics(), values["protocol"]) {
			return "topic.purge"
		}
	case "node.drain":
		if values["back"] == "true" {
			delete(values, "back")
			return "node.undrain"
		}
	case "audit.export":
		for _, name := range []string{"since", "until"} {
			if ms, err := strconv.ParseInt(values[name], 10, 64); err == nil && ms != 0 {
				values[name] = time.UnixMilli(ms).UTC().Format(time.RFC3339Nano)
			}
		}
	case "parameter.delete":
		values["component"] = cmp.Or(values["component"], "shovel") // the route below /api/shovels has none
	case "binding.create", "binding.delete":
		values["destination_type"] = map[string]string{"q": "queue", "e": "exchange"}[values["destination_type"]]
		if key, ok := values["properties_key"]; ok { // the escaped routing key, and a hash of the arguments
			key, _, _ = strings.Cut(key, "~")
			values["routing_key"], _ = url.QueryUnescape(key)
			delete(values, "properties_key")
		}
	}
	return q.route.operation
}

// statusWriter remembers the status of a response.
type statusWriter struct {
	http.ResponseWriter
	status    int
	onSuccess func() // if not nil, it is called before a response with status 200 is sent
}

func (w *statusWriter) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.setStatus(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.setStatus(http.StatusOK)
	}
	return w.ResponseWriter.Write(p)
}

func (w *statusWriter) setStatus(status int) {
	if w.status = status; status == http.StatusOK && w.onSuccess != nil {
		w.onSuccess()
	}
}

// Unwrap is for http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
