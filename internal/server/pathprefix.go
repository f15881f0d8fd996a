package server

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

var validPathPrefix = regexp.MustCompile(`^(/\w[\w.~-]*)*/?$`)

func checkPathPrefix(prefix string) error {
	first, _, _ := strings.Cut(strings.TrimPrefix(prefix, "/"), "/")
	if !validPathPrefix.MatchString(prefix) || first == "api" || first == "metrics" {
		return fmt.Errorf("invalid --http-path-prefix %q: expected a path such as /rabbitmq, which is not below /api or /metrics", prefix)
	}
	return nil
}

// withPathPrefix also serves everything below a prefix. The paths without it remain, for commands and health checks.
func withPathPrefix(prefix string, next http.Handler) http.Handler {
	if prefix = strings.TrimSuffix(prefix, "/"); prefix == "" {
		return next
	}
	stripped := http.StripPrefix(prefix, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == prefix: // the console's links are relative
			http.Redirect(w, r, prefix+"/", http.StatusMovedPermanently)
		case strings.HasPrefix(r.URL.Path, prefix+"/"):
			stripped.ServeHTTP(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
