package admin

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/stats"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// counted gives what a statistic counts: the cluster names a broker's own, topic, topic@queue or
// topic@group the others.
func (s *Service) counted(name, of, group string) (sums []stats.Within, known bool) {
	topic, rest, _ := strings.Cut(of, "@")
	qs := s.queues(topic, group)
	if strings.HasPrefix(name, "QUEUE_") {
		id, consumers, _ := strings.Cut(rest, "@")
		n, err := strconv.Atoi(id)
		if rest = consumers; err != nil || n < 0 || n >= len(qs) {
			return nil, false
		}
		qs = qs[n : n+1]
	}
	what, _ := strings.CutSuffix(strings.TrimSuffix(name, "_NUMS"), "_SIZE")
	switch {
	case (what == "BROKER_PUT" || what == "BROKER_GET") && of == s.o.Cluster:
		qs = s.queuesOf(group)
		if what == "BROKER_GET" {
			return s.figures.Consumed(qs)
		}
		return s.figures.Of("", qs)
	case (what == "TOPIC_PUT" || what == "QUEUE_PUT") && rest == "":
		return s.figures.Of("", qs)
	case (what == "GROUP_GET" || what == "QUEUE_GET") && rest != "":
		return s.figures.Of(rest, qs)
	case name == "SNDBCK_PUT_NUMS" && rest != "":
		return s.figures.Of(stats.BackFrom(rest), qs)
	}
	return nil, false
}

// stats responds with how much was sent, consumed or sent back in a minute, an hour and a day.
func (s *Service) stats(c *remoting.Conn, group string, _ core.Now) {
	name, of := c.Cmd.Str("statsName"), c.Cmd.Str("statsKey")
	sums, known := s.counted(name, of, group)
	if !known {
		c.Fail(wire.SystemError, fmt.Sprintf("The stats <%s> <%s> not exist", name, of))
		return
	}
	type item struct {
		Sum  uint64  `json:"sum"`
		Rate float64 `json:"tps"`
	}
	body := map[string]item{}
	for i, span := range []string{"statsMinute", "statsHour", "statsDay"} {
		w := sums[i]
		if strings.HasSuffix(name, "_SIZE") {
			w.Messages = w.Bytes
		}
		body[span] = item{w.Messages, w.Rate()}
	}
	c.Reply(body)
}

// copyState is how far one slave of a group is.
type copyState struct {
	Addr   string `json:"addr"`
	Ack    int64  `json:"slaveAckOffset"`
	Diff   int64  `json:"diff"`
	InSync bool   `json:"inSync"`
	Speed  int64  `json:"transferredByteInSecond"`
	From   int64  `json:"transferFromWhere"`
	copies int
}

// haStatus responds with the progress of a broker's slaves. Instead of bytes of the commit log, it counts the entries of
// all queues.
func (s *Service) haStatus(c *remoting.Conn, group string, _ core.Now) {
	a, end := c.Ask(), int64(0)
	slaves := map[core.NodeID]*copyState{}
	for _, n := range s.core.Cluster().Nodes() {
		addr := n.Addresses[topology.AddressName]
		if host, _, err := net.SplitHostPort(c.W.Info().Local.String()); err == nil && strings.HasPrefix(addr, ":") {
			addr = host + addr
		}
		slaves[n.Node] = &copyState{Addr: addr, InSync: n.Reachable() && n.Health.Disk < core.DiskFull}
	}
	sts := streamsOf(s.queuesOf(group))
	left := len(sts) + 1
	finish := func() { // the connection's lock guards left, end and slaves
		if left--; left > 0 {
			return
		}
		list, in := []*copyState{}, 0
		for _, n := range s.core.Cluster().Nodes() {
			if one := slaves[n.Node]; one != nil && one.copies > 0 {
				one.From = one.Ack
				list = append(list, one)
				if one.InSync {
					in++
				}
			}
		}
		c.ReplyTo(a, wire.Encode(map[string]any{"master": true, "masterCommitLogMaxOffset": end,
			"inSyncSlaveNums": in, "haConnectionInfo": list}))
	}
	for _, st := range sts {
		s.core.Log().Survey(core.SurveyAsk{Stream: st.ID}, func(about core.Survey, err error) {
			c.Locked(func(core.Now) {
				if err == nil {
					end += follow(st, &about, slaves)
				}
				finish()
			})
		})
	}
	finish()
}

// follow adds how far a stream's copies are, and gives how far its leader is. Who leads a
// stream that rests tells nothing of its copies: they have all.
func follow(st *core.Stream, about *core.Survey, slaves map[core.NodeID]*copyState) int64 {
	end := about.Held
	for _, copied := range about.Copies {
		end = max(end, copied.Last)
	}
	for _, m := range st.Members {
		one := slaves[m.Node]
		if m.Node == st.Leader || one == nil {
			continue
		}
		at := core.CopyState{Last: about.Held, InSync: m.InSync}
		if i := slices.IndexFunc(about.Copies, func(c core.CopyState) bool { return c.Disk == m.Disk }); i >= 0 {
			at = about.Copies[i]
		}
		one.copies++
		one.InSync = one.InSync && at.InSync && !at.Lagging()
		if at.Last == 0 && about.Held > 0 {
			// A leader learns positions only from answers, so it has none for a slave that has been
			// down since the election. Counting that as 0 would report the whole log as missing.
			one.InSync = false
			continue
		}
		one.Ack += int64(at.Last)
		one.Diff += int64(end - at.Last)
	}
	return int64(end)
}
