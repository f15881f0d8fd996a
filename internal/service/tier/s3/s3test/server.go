package s3test

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/johannesboyne/gofakes3"

	"trine/internal/util/ctxtime"
)

// The server's only bucket and credentials, and the prefix in [Server.URL].
const (
	Bucket    = "trine"
	Prefix    = "tier"
	AccessKey = "s3test-access-key"
	SecretKey = "s3test-secret-key"
)

// Fault is a failure of a single request.
type Fault int

// The faults for [Server.Inject].
const (
	SlowDown     Fault = iota + 1 // the response is 503 SlowDown
	TruncateBody                  // the connection breaks in the middle of the response's body
	LoseResponse                  // the request takes effect, but the connection breaks before the response
)

// Server is a running S3 server. Its methods may be called concurrently.
type Server struct {
	Endpoint string // such as http://127.0.0.1:41234

	http    *http.Server
	s3      http.Handler
	backend *backend

	mu       sync.Mutex
	healed   chan struct{} // not nil while the server hangs
	noBucket bool
	latency  time.Duration
	faults   []Fault
}

// Start starts a server that keeps its objects in memory.
func Start() (*Server, error) { return StartInDirectory("") }

// StartInDirectory starts a server that keeps its objects in an existing directory, which the caller must remove.
func StartInDirectory(dir string) (*Server, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start S3 server: %w", err)
	}
	s := &Server{Endpoint: "http://" + l.Addr().String(), backend: &backend{dir: dir, objects: map[string]*object{}}}
	s.s3, s.http = gofakes3.New(s.backend).Server(), &http.Server{Handler: s, ErrorLog: log.New(io.Discard, "", 0)}
	go s.http.Serve(l) // ends with Close
	return s, nil
}

// Close stops the server, and breaks its connections.
func (s *Server) Close() {
	s.http.Close()
	s.Heal()
}

// URL returns the value for --tier-url.
func (s *Server) URL() string { return "s3://" + Bucket + "/" + Prefix }

// Flags returns --tier-url and --tier-endpoint with their values. A node also needs [Server.Env].
func (s *Server) Flags() []string {
	return []string{"--tier-url", s.URL(), "--tier-endpoint", s.Endpoint}
}

// Env returns the environment variables with the credentials, as NAME=VALUE.
func (s *Server) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey}
}

func (s *Server) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// Hang makes new requests wait until Heal.
func (s *Server) Hang() {
	s.locked(func() {
		if s.healed == nil {
			s.healed = make(chan struct{})
		}
	})
}

// RemoveBucket makes requests fail with NoSuchBucket until Heal, which brings the objects back.
func (s *Server) RemoveBucket() { s.locked(func() { s.noBucket = true }) }

// Inject makes the next requests fail, each with one of the faults.
func (s *Server) Inject(faults ...Fault) { s.locked(func() { s.faults = append(s.faults, faults...) }) }

// SetLatency delays every request.
func (s *Server) SetLatency(d time.Duration) { s.locked(func() { s.latency = d }) }

// Heal ends the effects of Hang, RemoveBucket and Inject. It does not undo SetLatency, Remove or Corrupt.
func (s *Server) Heal() {
	s.locked(func() {
		if s.healed != nil {
			close(s.healed)
		}
		s.healed, s.noBucket, s.faults = nil, false, nil
	})
}

// Keys returns the sorted keys of the objects below URL, relative to it.
func (s *Server) Keys() (keys []string) {
	for _, c := range s.backend.sorted(Prefix+"/", "") {
		keys = append(keys, strings.TrimPrefix(c.Key, Prefix+"/"))
	}
	return keys
}

// RecordReads returns how many requests have downloaded records. Those that only verify an object do not count.
func (s *Server) RecordReads() int {
	s.backend.mu.Lock()
	defer s.backend.mu.Unlock()
	return s.backend.recordReads
}

// Remove deletes an object. The key is one from Keys.
func (s *Server) Remove(key string) { s.backend.replace(Prefix+"/"+key, nil) }

// Corrupt inverts the byte in the middle of an object. The key is one from Keys.
func (s *Server) Corrupt(key string) error { return s.backend.corrupt(Prefix + "/" + key) }

// ServeHTTP answers an S3 request, subject to the faults.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	healed, noBucket, latency, fault := s.healed, s.noBucket, s.latency, Fault(0)
	if len(s.faults) > 0 {
		fault, s.faults = s.faults[0], s.faults[1:]
	}
	s.mu.Unlock()
	if healed != nil {
		select {
		case <-healed:
		case <-r.Context().Done():
			return
		}
	}
	ctxtime.Sleep(r.Context(), latency)
	switch {
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+AccessKey+"/"):
		refuse(w, http.StatusForbidden, "InvalidAccessKeyId", "unknown access key")
	case noBucket:
		refuse(w, http.StatusNotFound, "NoSuchBucket", "the bucket does not exist")
	case fault == SlowDown:
		refuse(w, http.StatusServiceUnavailable, "SlowDown", "too many requests")
	case r.URL.Query().Has("lifecycle") || r.URL.Query().Has("object-lock"): // gofakes3 would list the objects
		refuse(w, http.StatusNotImplemented, "NotImplemented", "this server has no such configuration")
	case fault != 0:
		s.s3.ServeHTTP(brokenResponse{w, fault}, r)
		panic(http.ErrAbortHandler)
	default:
		s.s3.ServeHTTP(w, r)
	}
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

// brokenResponse breaks the connection at the first write of the body.
type brokenResponse struct {
	http.ResponseWriter
	fault Fault
}

func (w brokenResponse) Write(p []byte) (int, error) {
	if w.fault == TruncateBody {
		w.ResponseWriter.Write(p[:len(p)/2])
		w.ResponseWriter.(http.Flusher).Flush()
	}
	panic(http.ErrAbortHandler)
}
