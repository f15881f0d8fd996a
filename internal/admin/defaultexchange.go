package admin

import (
	"net/http"
	"net/url"
	"regexp"
)

// emptyExchange matches the escaped paths of RabbitMQ's API that give the default exchange its real, empty name.
var emptyExchange = regexp.MustCompile(`^(/api/(?:exchanges/[^/]+|bindings/[^/]+/e))//([^/])`)

// nameDefaultExchange replaces an empty exchange name in the path with its alias, amq.default. Otherwise,
// http.ServeMux would drop the empty segment, and redirect the client to another object.
func nameDefaultExchange(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := r.URL.EscapedPath(); emptyExchange.MatchString(path) {
			r = r.Clone(r.Context())
			r.URL.RawPath = emptyExchange.ReplaceAllString(path, "$1/amq.default/$2")
			r.URL.Path, _ = url.PathUnescape(r.URL.RawPath) // EscapedPath returns a valid encoding
		}
		next.ServeHTTP(w, r)
	})
}
