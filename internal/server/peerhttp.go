package server

import (
	"log/slog"
	"net"
	"net/http"
	"time"

	"trine/internal/util/panics"
)

// nodesConnsMax is how many connections other nodes may have open to ask this one.
const nodesConnsMax = 64

// serveNodes answers other nodes on the port where nodes call each other.
func serveNodes(l net.Listener, answers http.Handler, log *slog.Logger) *http.Server {
	places := &visitors{max: nodesConnsMax}
	h := &http.Server{Handler: panics.ReportHTTP(answers), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: httpIdle,
		ConnState: places.state, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)}
	go h.Serve(l) // ends with endHTTP
	return h
}
