package server

import (
	"log/slog"
	"net"
	"net/http"
	"time"

	"trine/internal/cli/remote"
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

// probeConnsMax limits the connections to the probe socket.
const probeConnsMax = 16

// serveProbeSocket serves /readyz to the health check of the container image, which knows neither the node's flags nor
// a client certificate. It returns nil outside the image, and if another node in the container has the socket.
func serveProbeSocket(api http.Handler, log *slog.Logger) *http.Server {
	address := remote.ProbeSocket()
	if address == "" {
		return nil
	}
	l, err := net.Listen("unix", address)
	if err != nil {
		log.Info("failed to open the socket for the container's health check", "err", err)
		return nil
	}
	mux := http.NewServeMux()
	mux.Handle("GET /readyz", api)
	h := newHTTPServer(mux, MetricsHeaderBytes, &visitors{max: probeConnsMax}, log)
	go h.Serve(l) // ends with endHTTP
	return h
}
