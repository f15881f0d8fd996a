package server

import (
	"log/slog"
	"net/http"
	"time"

	"trine/internal/front/socket"
	"trine/internal/util/panics"
)

// Limits of a request's line and headers together. They are read before any login, and many short headers take
// twenty times their size in memory.
const (
	APIHeaderBytes     = 16 << 10
	MetricsHeaderBytes = 4 << 10
)

// newHTTPServer returns a server for a port that clients without a login can reach.
func newHTTPServer(h http.Handler, headerBytes int, places *visitors, log *slog.Logger) *http.Server {
	return &http.Server{Handler: panics.ReportHTTP(h), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: httpIdle,
		MaxHeaderBytes: headerBytes, ConnState: places.state, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: socket.HTTPContext,
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: 16, MaxReadFrameSize: 16 << 10,
			MaxReceiveBufferPerConnection: 256 << 10}}
}
