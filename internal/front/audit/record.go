package audit

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"trine/internal/core"
)

// Record describes one administrative change, download or login. It must not contain passwords, hashes, tokens, URIs
// with credentials or request bodies.
type Record struct {
	ID        string            `json:"id,omitempty"` // unique; set when the record is stored
	Time      time.Time         `json:"time"`         // set by Log.Add
	Node      core.NodeID       `json:"node"`         // set by Log.Add
	User      string            `json:"user,omitempty"`
	Backend   string            `json:"auth_backend,omitempty"` // ldap, http or oauth; empty for a local user and a failed login
	Address   string            `json:"address,omitempty"`      // the client's host:port
	Protocol  string            `json:"protocol"`
	Operation string            `json:"operation"` // KIND.VERB, such as queue.delete, or Login
	Object    Object            `json:"object,omitzero"`
	Outcome   Outcome           `json:"outcome"`
	Reason    string            `json:"reason,omitempty"` // why it was denied or failed
	Details   map[string]string `json:"details,omitempty"`
	Count     int               `json:"count,omitempty"`   // the number of requests, in a record that combines several
	Routine   bool              `json:"routine,omitempty"` // a client has changed its own subscription or exclusive queue
}

// QualifiedUser returns the user's name, with the backend as a prefix if there is one, such as "ldap:ann".
func (r *Record) QualifiedUser() string {
	if r.Backend == "" {
		return r.User
	}
	return r.Backend + ":" + r.User
}

// DetailText returns the details on one line, sorted by key.
func (r *Record) DetailText() string {
	var texts []string
	for _, key := range slices.Sorted(maps.Keys(r.Details)) {
		texts = append(texts, fmt.Sprintf("%s=%q", key, r.Details[key]))
	}
	return strings.Join(texts, "; ")
}

// Protocols are the values of Record.Protocol.
var Protocols = []string{"http", "amqp", "stream", "mqtt", "stomp", "kafka", "rocketmq", "rocketmq-grpc"}

// Object is what an operation was applied to.
type Object struct {
	Kind  string `json:"kind,omitempty"` // such as queue, topic or user
	Name  string `json:"name,omitempty"`
	VHost string `json:"vhost,omitempty"`
}

// StreamPrefix begins the names of the streams that contain the audit log. No client protocol can name them.
const StreamPrefix = "audit/"

// Login is the operation of a failed login.
const Login = "login"

// ConsoleLogin is the operation of a successful login to the console.
const ConsoleLogin = "console.login"

// FailedLogin returns the record of a login that ended with err. Its outcome is Failure if the credentials could not be
// checked.
func FailedLogin(user, reason string, err error) Record {
	r := Record{User: user, Operation: Login, Outcome: Denied, Reason: reason}
	if core.KindOf(err) == core.Unavailable {
		r.Outcome = Failure
	}
	return r
}

// Outcome is the result of an operation.
type Outcome string

// The outcomes.
const (
	Success Outcome = "success"
	Denied  Outcome = "denied"  // authentication failed, or a permission was missing
	Failure Outcome = "failure" // any other error; after a timeout, the change may still have been applied
)

// OutcomeOf returns the outcome of an operation that ended with err.
func OutcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return Success
	case core.KindOf(err) == core.Denied:
		return Denied
	}
	return Failure
}

// Limits of a record. Longer texts are truncated, and further details are omitted.
const (
	maxNameBytes = 256
	maxTextBytes = 512
	maxDetails   = 16
)

// sanitized returns a copy of r that is within the limits, contains only printable text, and shares no memory with
// the request.
func (r Record) sanitized() Record {
	r.User, r.Reason = withoutTokens(r.User), withoutTokens(r.Reason) // some clients send a token as their username
	for _, s := range []*string{&r.User, &r.Address, &r.Protocol, &r.Operation, &r.Object.Kind, &r.Object.Name, &r.Object.VHost} {
		*s = printable(*s, maxNameBytes)
	}
	r.Reason = printable(r.Reason, maxTextBytes)
	details := r.Details
	r.Details = nil
	for _, key := range slices.Sorted(maps.Keys(details)) {
		if r.Details == nil {
			r.Details = map[string]string{}
		}
		if len(r.Details) < maxDetails {
			r.Details[printable(key, maxNameBytes)] = printable(details[key], maxTextBytes)
		}
	}
	return r
}

// The patterns are compiled on first use, so that they take no memory on a node without an audit log.
var (
	tokenPattern      = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`eyJ[\w-]+\.[\w.-]*`) })
	wholeTokenPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`eyJ[\w-]{8,}\.eyJ[\w-]+\.[\w-]*`) })
	userInfoPattern   = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`://\S*@`) })
)

// withoutTokens removes JSON Web Tokens from s, even if they are malformed.
func withoutTokens(s string) string {
	if !strings.Contains(s, "eyJ") {
		return s
	}
	return tokenPattern().ReplaceAllString(s, "[token]")
}

// printable returns about limit bytes of s at most. It removes JSON Web Tokens and the credentials of URIs, and
// replaces control characters and invalid UTF-8 with U+FFFD.
func printable(s string, limit int) string {
	if strings.Contains(s, ".eyJ") {
		s = wholeTokenPattern().ReplaceAllString(s, "[token]")
	}
	if strings.Contains(s, "://") {
		s = userInfoPattern().ReplaceAllString(s, "://[credentials]@")
	}
	var b strings.Builder
	for _, r := range s {
		if !unicode.IsPrint(r) {
			r = utf8.RuneError
		}
		if b.Len()+utf8.RuneLen(r) > limit {
			b.WriteString("...")
			break
		}
		b.WriteRune(r)
	}
	return b.String()
}
