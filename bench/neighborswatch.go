package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/exp/trace"
)

// nodeWatch observes the elections and the event loops of Trine's nodes. For a peer, it does nothing.
type nodeWatch struct {
	c          *cluster
	began      time.Time
	epochs     map[string]leadership
	recordings []*recording
}

func (c *cluster) watchNodes(ctx context.Context) (w *nodeWatch, err error) {
	w = &nodeWatch{c: c, began: time.Now()}
	if c.trine {
		w.epochs, err = epochs(ctx)
	}
	return w, err
}

// startTraces starts an execution trace of each node, and with -profile also a CPU profile.
func (w *nodeWatch) startTraces() error {
	if !w.c.trine {
		return nil
	}
	dir, suffixes := cmp.Or(w.c.o.profile, w.c.dir), map[string]string{"trace": ".trace"}
	if w.c.o.profile != "" {
		suffixes["profile"] = ".pprof"
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for i := range w.c.nodes {
		for endpoint, suffix := range suffixes {
			r, err := startRecording(trineHost(i), endpoint, filepath.Join(dir, fmt.Sprintf("%s-node%d%s", w.c.row.name, i+1, suffix)))
			if err != nil {
				return fmt.Errorf("start the %s of node %d: %w", endpoint, i+1, err)
			}
			w.recordings = append(w.recordings, r)
		}
	}
	time.Sleep(100 * time.Millisecond) // the start of a trace pauses the node, which must not count
	return nil
}

// finish ends the traces, and stores the longest step and the number of elections in m.
func (w *nodeWatch) finish(ctx context.Context, m *measured) error {
	if !w.c.trine {
		return nil
	}
	for _, r := range w.recordings {
		if err := r.stop(); err != nil {
			return fmt.Errorf("record %s: %w", r.path, err)
		}
	}
	after, err := epochs(ctx)
	if err != nil {
		return err
	}
	metadata, _, err := w.c.logged(w.began)
	if err != nil {
		return err
	}
	m.Elections = metadata + elections(w.epochs, after)
	for _, r := range w.recordings {
		if filepath.Ext(r.path) == ".trace" {
			longest, err := longestStep(r.path)
			if err != nil {
				return fmt.Errorf("read trace %s: %w", r.path, err)
			}
			m.LongestStep = max(m.LongestStep, ms(longest))
		}
	}
	return nil
}

const mqttSessions = "amqp/mqtt/sessions/"

// elections is like changed, but omits a single transfer of an MQTT session partition to its preferred leader. The
// cluster plans that to balance the leaders, because the job storm creates its streams on node 1.
func elections(before, after map[string]leadership) int {
	after = maps.Clone(after)
	maps.DeleteFunc(after, func(name string, now leadership) bool {
		was := before[name]
		planned := strings.HasPrefix(name, mqttSessions) && now.Epoch == was.Epoch+1 &&
			was.Leader != 0 && now.Leader != was.Leader && now.Leader == now.Members[0].Node
		if planned {
			fmt.Fprintf(os.Stderr, "  %s: moved from node %d to its preferred leader, node %d\n", name, was.Leader, now.Leader)
		}
		return planned
	})
	return changed(before, after)
}

func (w *nodeWatch) close() {
	for _, r := range w.recordings {
		r.conn.Close()
	}
}

// recording is a profile or trace whose duration is not known when it starts.
type recording struct {
	conn *net.TCPConn
	path string
	done chan error
}

func startRecording(host, endpoint, path string) (*recording, error) {
	conn, err := net.Dial("tcp", host+":6060")
	if err != nil {
		return nil, err
	}
	r := &recording{conn: conn.(*net.TCPConn), path: path, done: make(chan error, 1)}
	go func() { r.done <- r.download(endpoint) }() // ends with the connection
	return r, nil
}

func (r *recording) download(endpoint string) error {
	if _, err := fmt.Fprintf(r.conn, "GET /debug/pprof/%s?seconds=3600 HTTP/1.0\r\n\r\n", endpoint); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(r.conn), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("unexpected status %s", response.Status)
	}
	f, err := os.Create(r.path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, response.Body)
	return errors.Join(err, f.Close())
}

// stop closes the sending half of the connection. That cancels the request, and the node then sends the rest.
func (r *recording) stop() error {
	return errors.Join(r.conn.SetDeadline(time.Now().Add(time.Minute)), r.conn.CloseWrite(), <-r.done)
}

// longestStep returns the longest time for which a goroutine held an event loop in an execution trace. It includes
// any time in which the goroutine waited for a core, because the loop's clients wait for that too.
func longestStep(path string) (longest time.Duration, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	began := map[trace.GoID]trace.Time{}
	r, err := trace.NewReader(bufio.NewReader(f))
	for err == nil {
		var e trace.Event
		e, err = r.ReadEvent()
		if err != nil || e.Kind() != trace.EventRegionBegin && e.Kind() != trace.EventRegionEnd ||
			!strings.HasPrefix(e.Region().Type, loopSection) {
			continue
		}
		if at, ok := began[e.Goroutine()]; e.Kind() == trace.EventRegionBegin {
			began[e.Goroutine()] = e.Time()
		} else if ok {
			longest = max(longest, e.Time().Sub(at))
			delete(began, e.Goroutine())
		}
	}
	if err != io.EOF {
		return 0, err
	}
	if longest == 0 {
		return 0, fmt.Errorf("no region is named %q", loopSection)
	}
	return longest, nil
}
