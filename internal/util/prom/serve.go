package prom

import (
	"bytes"
	"compress/gzip"
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/util/background"
)

// Source adds its metrics to a page. q is what was asked for.
type Source func(ctx context.Context, q url.Values, p *Page) error

// answerMax is how long an answer may take: Prometheus waits for ten seconds.
const answerMax = 10 * time.Second

var pages = sync.Pool{New: func() any { return &Page{} }}

var packers = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is one
	return w
}}

// Handler answers with what the sources add. What one of several cannot tell is left out, so that the
// others' metrics do not vanish with it; nothing is left of a page that has one source.
func Handler(log *slog.Logger, sources ...Source) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), answerMax)
		defer cancel()
		p := pages.Get().(*Page)
		defer pages.Put(p)
		p.Text = p.Text[:0]
		for _, add := range sources {
			whole := len(p.Text)
			err := add(ctx, r.URL.Query(), p)
			if err == nil {
				continue
			}
			p.Text = p.Text[:whole]
			if len(sources) == 1 || core.KindOf(err) == core.Invalid {
				status := http.StatusServiceUnavailable
				if core.KindOf(err) == core.Invalid {
					status = http.StatusBadRequest
				}
				http.Error(w, err.Error(), status)
				return
			}
			log.Debug("failed to collect some metrics", "err", err)
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		w.Header().Set("Vary", "Accept-Encoding")
		if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
			w.Write(p.Text)
			return
		}
		var packed bytes.Buffer
		z := packers.Get().(*gzip.Writer)
		defer packers.Put(z)
		z.Reset(&packed)
		var pacer background.Pacer
		for part := range slices.Chunk(p.Text, 1024) {
			pacer.Step()
			z.Write(part) // into memory: it does not fail
		}
		z.Close()
		w.Header().Set("Content-Encoding", "gzip")
		w.Write(packed.Bytes())
	})
}
