package remote

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// Refusal is an error response from a node.
type Refusal struct {
	Code   int    // HTTP status
	Reason string // the node's own text, if it sent one
	Kind   string // the category of the error, if the node sent one; see core.Kind
	TooOld bool   // the node does not have the route
	text   string

	passwordRefused bool // see PasswordRefused
}

func (r *Refusal) Error() string { return r.text }

// Missing marks an error that a command has found itself as one that --if-exists tolerates.
func Missing(err error) error { return &Refusal{Code: http.StatusNotFound, text: err.Error()} }

// Existing marks an error that a command has found itself as one that --if-not-exists tolerates.
func Existing(err error) error {
	return &Refusal{Code: http.StatusConflict, Kind: core.Exist.String(), text: err.Error()}
}

// Exists reports whether a node responded that an object exists already.
func Exists(err error) bool {
	r, ok := errors.AsType[*Refusal](err)
	return ok && r.Kind == core.Exist.String()
}

// Status returns the HTTP status of a node's error response, or 0 if err is not one.
func Status(err error) int {
	if r, ok := errors.AsType[*Refusal](err); ok {
		return r.Code
	}
	return 0
}

// NotFound reports whether a node responded that an object does not exist.
func NotFound(err error) bool { return Status(err) == http.StatusNotFound }

// QueueDown reports whether RabbitMQ's API has used the status 404 for a queue that exists, but is unavailable.
func QueueDown(err error) bool {
	r, ok := errors.AsType[*Refusal](err)
	return ok && r.Code == http.StatusNotFound &&
		(strings.HasSuffix(r.Reason, "is down or inaccessible") || strings.HasSuffix(r.Reason, "due to timeout"))
}

// Forbidden reports whether a node responded that the user lacks a permission.
func Forbidden(err error) bool { return Status(err) == http.StatusForbidden }

// AccessDenied reports whether a node refused the login, or responded that the user lacks a permission.
func AccessDenied(err error) bool { return Status(err) == http.StatusUnauthorized || Forbidden(err) }

// PasswordRefused reports whether a node has refused a password that a directory may have checked. A command must
// not retry after such an error, because directories lock an account after a few wrong passwords.
func PasswordRefused(err error) bool {
	r, ok := errors.AsType[*Refusal](err)
	return ok && r.passwordRefused
}

// refusesPassword reports whether a response refuses the request's password, without saying that a retry is harmless.
// RabbitMQ's API also uses the status 401 for a missing permission.
func refusesPassword(u *url.URL, resp *http.Response, reason string) bool {
	_, _, hasPassword := resp.Request.BasicAuth()
	return hasPassword && resp.StatusCode == http.StatusUnauthorized && resp.Header.Get("Retry-After") == "" &&
		(strings.HasPrefix(u.Path, "/api/trine/") || reason == "Not_Authorized" || reason == "invalid username or password")
}

// RefusedWith reports whether a node responded with the given reason.
func RefusedWith(err error, reason string) bool {
	var r *Refusal
	return errors.As(err, &r) && r.Reason == reason
}

// Reasons in RabbitMQ's API that commands handle themselves.
const (
	AccessRefused     = "Access refused."
	NotManagementUser = "Not management user"
)

// rabbitReasons translates the terse reasons that RabbitMQ's API gives for status 401.
var rabbitReasons = map[string]string{
	"Not_Authorized":         "invalid username or password",
	NotManagementUser:        "this command requires the management, policymaker, monitoring or administrator tag",
	"Not monitor user":       "this command requires the monitoring or administrator tag",
	"Not administrator user": "this command requires the administrator tag",
	AccessRefused:            "access refused; an administrator can find the missing permission with trine events",

	"User not authorised to access object":       "this command requires the policymaker or administrator tag",
	"User not authorised to access virtual host": "the user has no permissions in this virtual host; grant them with trine user grant",
}

// tokenReasons override rabbitReasons for a login with a token, whose permissions come from its scopes.
var tokenReasons = map[string]string{
	"Not_Authorized": "the node does not accept OAuth tokens; enable them with --oauth-issuer",
	AccessRefused:    "access refused; check the token's scopes",
	"User not authorised to access virtual host": "the token has no scope for this virtual host",
}

// refusal returns the error for a response to u that is not a success.
func (c *Client) refusal(u *url.URL, resp *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	reason := problem(body)
	if rest, ok := strings.CutPrefix(u.RawPath, httpjson.PlanPrefix); ok && resp.Header.Get(httpjson.PlanHeader) != "" {
		u = &url.URL{Scheme: u.Scheme, Host: u.Host, RawPath: "/api/" + rest, Path: "/api/" + u.Path[len(httpjson.PlanPrefix):]}
	}
	if isUnknownRoute(u, resp, reason) {
		return &Refusal{Code: resp.StatusCode, Reason: reason, TooOld: true, text: fmt.Sprintf(
			"the node at %s is too old for this command (it does not support %s %s); upgrade it, or specify a newer node with --http",
			c.At, resp.Request.Method, term.Text(u.Path))}
	}
	if reason == "" {
		if u.Scheme == "http" && bytes.Contains(body, []byte("HTTP request to an HTTPS server")) {
			return fmt.Errorf("the node at %s requires TLS; use --http https://%s", c.At, u.Host)
		}
		if resp.StatusCode == http.StatusRequestHeaderFieldsTooLarge && c.login != nil && c.login.usesToken() {
			return fmt.Errorf("the token is too large for the node at %s, which accepts 16 KiB of HTTP headers", c.At)
		}
		return &Refusal{Code: resp.StatusCode, text: fmt.Sprintf("request to node at %s failed: %s", c.At, resp.Status)}
	}
	if resp.StatusCode == http.StatusNotFound || reason == "vhost_or_user_not_found" {
		if err := c.checkVHost(u.RawPath); err != nil {
			return err
		}
	}
	var details struct{ Kind, Message string } // RabbitMQ's API has a message if its reason is terse
	_ = json.Unmarshal(body, &details)
	text := cmp.Or(details.Message, rabbitReasons[reason], reason)
	if reason != AccessRefused {
		text = cmp.Or(rabbitReasons[reason], text)
	}
	if c.login != nil && c.login.usesToken() {
		text = cmp.Or(resp.Header.Get(auth.DenialHeader), tokenReasons[reason], text)
	}
	denied := details.Kind == "" || details.Kind == core.Denied.String() // RabbitMQ also refuses reserved names with these statuses
	if denied && (resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden) {
		text = strings.TrimSuffix(text, ".") + c.accessAdvice(text)
	}
	r := &Refusal{Code: resp.StatusCode, Reason: reason, Kind: details.Kind, text: fmt.Sprintf("node at %s: %s", c.At, term.Text(text)),
		passwordRefused: refusesPassword(u, resp, reason)}
	if r.passwordRefused && c.login != nil {
		c.login.refused.Store(r)
	}
	return r
}

// isUnknownRoute reports whether a node lacks a route of Trine's API. An unknown path falls through to RabbitMQ's API,
// whose reason does not name an object.
func isUnknownRoute(u *url.URL, resp *http.Response, reason string) bool {
	if !strings.HasPrefix(u.Path, "/api/trine/") {
		return false
	}
	return resp.StatusCode == http.StatusMethodNotAllowed || resp.StatusCode == http.StatusNotFound && reason == "Not Found"
}

// accessAdvice returns the remedy for a failed login or a denied request.
func (c *Client) accessAdvice(text string) string {
	needsTag := strings.HasSuffix(text, "administrator tag") || strings.Contains(text, "requires one of the tags")
	switch {
	case strings.Contains(text, "; to allow it: "), strings.Contains(text, "the token lacks the scope"):
		return ""
	case needsTag && c.login != nil && c.login.usesToken():
		return "; a token gets a tag from a scope such as rabbitmq.tag:NAME"
	case needsTag:
		return "; an administrator can set it with trine user set-tags"
	case c.login == nil && c.skipped != "":
		return fmt.Sprintf("; specify credentials with --user (context %q does not list this address)", c.skipped)
	case c.login == nil:
		return "; specify credentials with --user"
	case c.login.User != "" && c.login.Password == "":
		return fmt.Sprintf("; %s has no password (expected NAME:PASSWORD)", c.login.source)
	case strings.HasPrefix(c.login.source, "--"):
		return ""
	}
	return " (the credentials are from " + c.login.source + ")"
}

// inVHost lists the resources of RabbitMQ's API whose paths continue with a virtual host.
var inVHost = []string{"queues", "exchanges", "bindings", "policies", "operator-policies", "permissions"}

// checkVHost returns an error if an escaped path names a virtual host that does not exist. RabbitMQ's API does not
// always say which part of a path it did not find.
func (c *Client) checkVHost(path string) error {
	parts := strings.Split(strings.TrimPrefix(path, "/api/"), "/")
	if len(parts) < 2 || !slices.Contains(inVHost, parts[0]) {
		return nil
	}
	var vhosts []struct{ Name string }
	name, err := url.PathUnescape(parts[1])
	if err != nil || c.Call(http.MethodGet, Rabbit("vhosts"), url.Values{"columns": {"name"}}, nil, &vhosts) != nil {
		return nil // the caller reports the original error
	}
	var names []string
	for _, v := range vhosts {
		names = append(names, v.Name)
	}
	if slices.Contains(names, name) {
		return nil
	}
	return term.MissingName(fmt.Sprintf("virtual host %q", name), name, names)
}

// problem returns the message in an error response. RabbitMQ's API has it in "reason", and Trine's in "error".
func problem(text []byte) string {
	var p struct{ Error, Reason any }
	if json.Unmarshal(text, &p) != nil {
		return ""
	}
	if reason, ok := p.Reason.(string); ok && reason != "" {
		if why, invalid := strings.CutPrefix(reason, "Validation failed\n\n"); invalid { // HTML with Erlang terms
			return "validation failed: " + strings.NewReplacer(`<<"`, `"`, `">>`, `"`).Replace(html.UnescapeString(strings.TrimSpace(why)))
		}
		return reason
	}
	kind, _ := p.Error.(string)
	return kind
}
