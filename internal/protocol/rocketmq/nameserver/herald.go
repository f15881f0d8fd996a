package nameserver

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/uptime"
)

// Herald tells NameServers elsewhere, RocketMQ's own or such that stand alone, of the
// groups for which this node stands. Each NameServer has a goroutine, and each group a
// connection to it: a NameServer forgets one broker with a connection.
type Herald struct {
	own   *Groups
	began int64 // wall clock: tells the versions of this run from those of others
	tls   func() (*tls.Config, error)
	log   *slog.Logger
	stop  chan struct{}
	ended sync.WaitGroup
}

const (
	heraldEvery   = 100 * time.Millisecond // looks for which groups the node stands
	heraldAsks    = time.Second            // whether the NameServer still has what it was told
	heraldRepeats = 30 * time.Second       // as brokers do
	heraldRetries = time.Second            // after a failure
	heraldDials   = 3 * time.Second        // at most
	heraldWaits   = 6 * time.Second        // at most for an answer
)

// NewHerald begins to register with the NameServers of these addresses. It calls secure for the TLS
// configuration of each connection, and uses plaintext if secure is nil.
func NewHerald(own *Groups, servers []string, secure func() (*tls.Config, error), log *slog.Logger) *Herald {
	h := &Herald{own: own, began: time.Now().UnixMilli(), tls: secure, log: log, stop: make(chan struct{})}
	for _, s := range servers {
		h.ended.Go(func() { h.serve(s) }) // Close waits for its end
	}
	return h
}

// Close takes back what was registered. What has not been said when ctx ends is left to the
// end of the connections.
func (h *Herald) Close(ctx context.Context) {
	close(h.stop)
	done := make(chan struct{})
	go func() { h.ended.Wait(); close(done) }() // ends with the last goroutine, whose waits are bounded
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// post is what one NameServer was told of one group.
type post struct {
	server string
	conn   net.Conn
	opaque int32
	cmd    wire.Command

	said    *route.Registration // nil: nothing
	changes int64               // of topics and groups, by then
	told    time.Time
	asked   time.Time
}

// serve keeps one NameServer up to date.
func (h *Herald) serve(server string) {
	posts := map[string]*post{}
	var failed time.Time     // when it last did; zero: it answers
	var next <-chan struct{} // closed once topics or groups have changed
	var conflict bool        // the last round failed with errNameInUse
	tick := time.NewTicker(heraldEvery)
	defer tick.Stop()
	for on := true; on; {
		select {
		case <-h.stop:
			on = false
		case <-next:
		case <-tick.C:
		}
		_, next = h.own.changed() // before the round: what changes meanwhile is told at once after it
		if on && uptime.Since(failed) < heraldRetries {
			continue
		}
		err := h.round(server, posts, on)
		conflicted := conflict
		conflict = errors.Is(err, errNameInUse)
		switch {
		case err == nil && !failed.IsZero():
			h.log.Info("registration with NameServer restored", "nameserver", server)
			failed = time.Time{}
		case err != nil:
			if (failed.IsZero() || conflict && !conflicted) && on {
				h.log.Warn("failed to register with NameServer; retrying", "nameserver", server,
					"err", err)
			}
			failed = uptime.Now()
		}
	}
}

// round tells a NameServer what it does not know: nothing is left to it where on is false.
func (h *Herald) round(server string, posts map[string]*post, on bool) (first error) {
	var stands []string
	if on {
		stands = h.own.stands()
	}
	for name, p := range posts {
		if !slices.Contains(stands, name) {
			p.retract()
			delete(posts, name)
		}
	}
	for _, name := range stands {
		p := posts[name]
		if p == nil {
			p = &post{server: server}
			posts[name] = p
		}
		if err := p.tell(h, name); err != nil {
			p.hangUp()
			if first == nil {
				first = err
			}
		}
	}
	return first
}

// dial connects to a NameServer.
func (h *Herald) dial(server string) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: heraldDials}
	if h.tls == nil {
		return dialer.Dial("tcp", server)
	}
	config, err := h.tls()
	if err != nil {
		return nil, err
	}
	return (&tls.Dialer{NetDialer: dialer, Config: config}).Dial("tcp", server)
}

// tell registers a group where that is due.
func (p *post) tell(h *Herald, name string) error {
	if p.conn == nil {
		conn, err := h.dial(p.server)
		if err != nil {
			return err
		}
		p.conn = conn
	}
	changes, _ := h.own.changed()
	due := p.said == nil || p.changes != changes || uptime.Since(p.told) >= heraldRepeats
	if !due && uptime.Since(p.asked) >= heraldAsks {
		has, err := p.has()
		if err != nil {
			return err
		}
		due = !has // it began anew, or took another's word
	}
	if !due {
		return nil
	}
	r, stands := h.own.registration(name, p.conn.LocalAddr().String())
	if !stands {
		return nil
	}
	if err := p.checkName(h.own, r); err != nil {
		return err
	}
	r.Version = route.Version{Counter: changes, Stamp: h.began}
	body, sum := r.Body()
	err := p.ask(wire.RegisterBroker, func(w *wire.Writer) {
		p.identify(w, r)
		w.Str("haServerAddr", r.HA)
		w.Str("compressed", "false")
		w.Int("bodyCrc32", sum)
	}, body)
	if err == nil && p.cmd.Code != wire.Success {
		err = fmt.Errorf("register broker %q: code %d: %s", r.Name, p.cmd.Code, p.cmd.Remark)
	}
	if err == nil {
		p.said, p.changes, p.told, p.asked = r, changes, uptime.Now(), uptime.Now()
	}
	return err
}

func (p *post) identify(w *wire.Writer, r *route.Registration) {
	w.Str("clusterName", r.Cluster)
	w.Str("brokerName", r.Name)
	w.Str("brokerAddr", r.Addr)
	w.Int("brokerId", r.ID)
}

// has asks whether the NameServer gives clients the address that it was told last.
func (p *post) has() (bool, error) {
	p.asked = uptime.Now()
	if err := p.ask(wire.TopicRoute, func(w *wire.Writer) { w.Str("topic", p.said.Name) }, nil); err != nil {
		return false, err
	}
	var r struct {
		Brokers []struct {
			Name  string            `json:"brokerName"`
			Addrs map[string]string `json:"brokerAddrs"`
		} `json:"brokerDatas"`
	}
	if p.cmd.Code != wire.Success || json.Unmarshal(wire.Strict(p.cmd.Body), &r) != nil {
		return false, nil
	}
	for _, b := range r.Brokers {
		if b.Name == p.said.Name && b.Addrs[strconv.FormatInt(p.said.ID, 10)] == p.said.Addr {
			return true, nil
		}
	}
	return false, nil
}

// retract takes a registration back. Old NameServers go by the id alone, under which another
// node may stand for the group by now: then the end of the connection says it all.
func (p *post) retract() {
	defer p.hangUp()
	if p.conn == nil || p.said == nil {
		return
	}
	if has, err := p.has(); has && err == nil {
		_ = p.ask(wire.UnregisterBroker, func(w *wire.Writer) { p.identify(w, p.said) }, nil)
	}
}

func (p *post) hangUp() {
	if p.conn != nil {
		_ = p.conn.Close()
	}
	p.conn, p.said = nil, nil
}

// ask sends a request and takes its answer into p.cmd.
func (p *post) ask(code int, fields func(w *wire.Writer), body []byte) error {
	p.opaque++
	var w wire.Writer
	w.Begin(wire.JSON, code, p.opaque, 0, "")
	fields(&w)
	w.Body()
	w.B = append(w.B, body...)
	w.End()
	_ = p.conn.SetDeadline(time.Now().Add(heraldWaits))
	if _, err := p.conn.Write(w.B); err != nil {
		return err
	}
	for {
		frame := make([]byte, wire.FrameBytesMin)
		if _, err := io.ReadFull(p.conn, frame); err != nil {
			return err
		}
		n, err := wire.FrameSize(frame)
		if err != nil {
			return err
		}
		frame = append(frame, make([]byte, n-len(frame))...)
		if _, err = io.ReadFull(p.conn, frame[wire.FrameBytesMin:]); err == nil {
			err = p.cmd.Parse(frame)
		}
		if err != nil || p.cmd.IsAnswer() && p.cmd.Opaque == p.opaque {
			return err
		}
	}
}
