package server

import (
	linked "container/list"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

// descriptors are the files that the process may have open, shared out: a node that cannot open the
// next file of its log has to end, a client that finds no place comes again.
type descriptors struct {
	all     int // 0: the system does not say
	clients int // connections of protocols' clients
	http    int
	idle    int // files of the disk that stay open while nobody needs them
}

// shareDescriptors leaves a quarter to the disk and the peers, or as much as they ever need.
func shareDescriptors(all int) descriptors {
	if all <= 0 {
		return descriptors{}
	}
	d := descriptors{all: all, http: max(min(all/16, 1024), 1), idle: max(min(all/8, 512), 1)}
	d.clients = max(all-min(all/4, 2048)-d.http, 1)
	return d
}

// limitFiles shares out what the system allows. The runtime has raised the soft limit to the hard one.
func limitFiles(log *slog.Logger) descriptors {
	d := shareDescriptors(openFilesMax())
	log.Info("open file limit", "max", d.all, "max_client_connections", d.clients)
	return d
}

// httpIdle is how long an HTTP connection stays open without a request.
const httpIdle = time.Minute

// visitors bounds the connections of HTTP servers: a new one takes the place of the one that has been
// idle for longest.
type visitors struct {
	max int // 0: no bound

	mu   sync.Mutex
	open map[net.Conn]*linked.Element // nil: it is being served
	idle linked.List                  // of net.Conn
}

// state is http.Server.ConnState.
func (v *visitors) state(c net.Conn, s http.ConnState) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if e := v.open[c]; e != nil {
		v.idle.Remove(e)
	}
	switch s {
	case http.StateNew, http.StateIdle:
		if v.open == nil {
			v.open = map[net.Conn]*linked.Element{}
		}
		v.open[c] = v.idle.PushBack(c)
	case http.StateActive:
		v.open[c] = nil
	default:
		delete(v.open, c)
	}
	if v.max > 0 && len(v.open) > v.max && v.idle.Len() > 0 {
		longest := v.idle.Remove(v.idle.Front()).(net.Conn)
		delete(v.open, longest)
		_ = longest.Close() // its server puts away the rest
	}
}
