package admin

import (
	"net/http"
	"strings"

	"github.com/klauspost/compress/gzhttp"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// compressMin is from how many bytes on an answer is compressed.
const compressMin = 1024

// forBrowsers compresses what the APIs answer, for those who take it, and keeps browsers from
// asking for a login themselves where the console does.
func forBrowsers(h http.Handler) http.Handler {
	compress, err := gzhttp.NewWrapper(gzhttp.MinSize(compressMin), gzhttp.EnableZstd(false),
		gzhttp.CompressionLevel(1), gzhttp.ContentTypes([]string{"application/json", "text/plain"}))
	core.Assert(err == nil, "invalid compression options: %v", err)
	compressed := compress(h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(auth.ConsoleHeader) != "" {
			w = undemanding{w}
		}
		if strings.HasPrefix(r.URL.Path, "/api/") {
			compressed.ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// undemanding is an answer without the header by which a browser opens its own login.
type undemanding struct{ http.ResponseWriter }

func (u undemanding) WriteHeader(status int) {
	u.Header().Del("WWW-Authenticate")
	u.ResponseWriter.WriteHeader(status)
}

// Unwrap lets http.ResponseController reach what is below.
func (u undemanding) Unwrap() http.ResponseWriter { return u.ResponseWriter }
