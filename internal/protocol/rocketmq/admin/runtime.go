package admin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// idle are figures of what RocketMQ has and this broker does not: no request waits in a pool for a
// thread, nothing is indexed later than it is stored, no memory is lent for writing, and what
// waits for its time is where it is delivered from.
var idle = func() map[string]string {
	none := map[string]string{"dispatchBehindBytes": "0", "dispatchMaxBuffer": "0", "pageCacheLockTimeMills": "0",
		"startAcceptSendRequestTimeStamp": "0", "remainTransientStoreBufferNumbs": unlimited, "timerReadBehind": "0",
		"timerOffsetBehind": "0", "EndTransactionQueueSize": "0", "EndTransactionThreadPoolQueueCapacity": unlimited}
	for _, pool := range []string{"send", "pull", "litePull", "query", "ack"} {
		none[pool+"ThreadPoolQueueSize"] = "0"
		none[pool+"ThreadPoolQueueHeadWaitTimeMills"] = "0"
		none[pool+"ThreadPoolQueueCapacity"] = unlimited
	}
	return none
}()

const unlimited = "2147483647"

// runtimeInfo responds with the statistics of this node and the broker. Offsets of the commit log count messages, because
// each queue has its own log.
func (s *Service) runtimeInfo(c *remoting.Conn, group string, now core.Now) {
	table, a := s.runtime(group), c.Ask()
	s.survey(s.queuesOf(group), oldestEstimate, false, func(es []ends) {
		s.logInfo(table, es)
		s.timerInfo(table, group, es, now, func() {
			c.Locked(func(core.Now) { c.ReplyTo(a, wire.Encode(map[string]any{"table": table})) })
		})
	})
}

// runtime gives what is known without asking the group's queues.
func (s *Service) runtime(group string) map[string]string {
	conns, groups := s.o.Members.Counts()
	table := s.figures.Table(group)
	maps.Copy(table, idle)
	for name, v := range map[string]any{"brokerVersion": wire.ProtocolVersion, "brokerVersionDesc": "V5_3_3",
		"brokerActive": s.active(group), "clientConnections": conns, "consumerGroups": groups, "topics": len(s.view.Topics()),
		"trineMode": s.view.Group(group).Mode} {
		table[name] = fmt.Sprint(v)
	}
	s.diskInfo(table)
	return table
}

// active says whether this node takes what is sent to a group: as its master, or where any node does,
// unless it hears no majority.
func (s *Service) active(group string) bool {
	g, nodes := s.view.Group(group), s.core.Cluster().Nodes()
	self := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return n.Self })
	if g.Elects() || g.Detached(nodes) {
		return self >= 0 && !nodes[self].Doubted
	}
	at := g.Places(nodes)
	return len(at) > 0 && at[0] == s.core.Self().Node
}

// diskInfo says how full the disk is.
func (s *Service) diskInfo(table map[string]string) {
	total, free, used, unflushed := int64(0), int64(0), 0.0, int64(0)
	if s.o.Disk != nil {
		total, free = s.o.Disk()
	}
	if s.o.Unflushed != nil {
		unflushed = s.o.Unflushed()
	}
	if total > 0 {
		used = float64(total-free) / float64(total)
	}
	ratio := strconv.FormatFloat(used, 'f', 2, 64)
	table["commitLogDiskRatio"], table["consumeQueueDiskRatio"] = ratio, ratio
	table["commitLogDirCapacity"] = fmt.Sprintf("Total : %s, Free : %s.", bytesOf(total), bytesOf(free))
	table["remainHowManyDataToFlush"] = bytesOf(unflushed)
}

// bytesOf writes a number of bytes as people read it.
func bytesOf(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	v, unit := float64(n)/1024, 0
	for ; v >= 1024; v /= 1024 {
		unit++
	}
	return fmt.Sprintf("%.1f %ciB", v, "KMGTPE"[unit])
}

// logInfo says where the queues of a group begin and end, and how far the delayed messages of
// each level are delivered.
func (s *Service) logInfo(table map[string]string, es []ends) {
	var start, end core.Offset
	first := core.Stamp(-1)
	for i := range es {
		e := &es[i]
		if e.err != nil {
			continue
		}
		start, end = start+e.start, end+e.end
		if e.start < e.end && e.first > 0 && (first < 0 || e.first < first) {
			first = e.first
		}
		if e.queue.Topic == topology.ScheduleTopic && e.end > 0 {
			at, _ := s.o.Offsets.Committed(topology.ScheduleReader, e.queue)
			table[fmt.Sprint("scheduleMessageOffset_", e.queue.ID+1)] = fmt.Sprintf("%d,%d", at, e.end)
		}
	}
	table["commitLogMinOffset"], table["commitLogMaxOffset"] = fmt.Sprint(start), fmt.Sprint(end)
	table["earliestMessageTimeStamp"] = fmt.Sprint(first)
}

// timers remembers how many messages waited for their time when somebody last asked: whichever node
// delivers them, the next who asks sees how many a second came and went.
type timers struct {
	mu sync.Mutex
	at map[string][2]waiting // by broker name: the older first, at least timersApart before
}

type waiting struct {
	when   core.Time
	all    int64 // that ever came
	number int64 // that wait
}

const timersApart = 10 * core.Second

// timerInfo says how many messages wait for a time of their own, and then calls done.
func (s *Service) timerInfo(table map[string]string, group string, es []ends, now core.Now, done func()) {
	w := waiting{when: now.Mono}
	tell := func() {
		in, out := s.timers.rates(group, w)
		table["timerCongestNum"] = fmt.Sprint(w.number)
		table["timerEnqueueTps"], table["timerDequeueTps"] = in, out
		done()
	}
	for i := range es {
		st := es[i].queue.Stream.Load()
		if es[i].queue.Topic != topology.TimerTopic || es[i].err != nil || st == nil {
			continue
		}
		w.all = int64(es[i].end)
		s.gather([]*core.Stream{st}, false, func(_ int, answer func(take func())) {
			s.core.Queue().Inspect(st.ID, func(info core.QueueInfo, err error) {
				answer(func() { w.number = info.Messages() })
			})
		}, func(int) {}, tell)
		return
	}
	tell()
}

func (t *timers) rates(group string, w waiting) (in, out string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.at == nil {
		t.at = map[string][2]waiting{}
	}
	known := t.at[group]
	switch {
	case known[1].when == 0:
		known = [2]waiting{w, w}
	case w.when-known[1].when >= timersApart:
		known = [2]waiting{known[1], w}
	}
	t.at[group] = known
	came, left := 0.0, 0.0
	if s := float64(w.when-known[0].when) / float64(core.Second); s > 0 {
		came = float64(max(w.all-known[0].all, 0)) / s
		left = max(came-float64(w.number-known[0].number)/s, 0)
	}
	return strconv.FormatFloat(came, 'f', 2, 64), strconv.FormatFloat(left, 'f', 2, 64)
}

// queuesOf gives all queues of a group.
func (s *Service) queuesOf(group string) (qs []*topology.Queue) {
	for _, name := range s.view.Topics() {
		qs = append(qs, s.queues(name, group)...)
	}
	return qs
}

// streamsOf gives the streams of queues that have one.
func streamsOf(qs []*topology.Queue) (sts []*core.Stream) {
	for _, q := range qs {
		if st := q.Stream.Load(); st != nil {
			sts = append(sts, st)
		}
	}
	return sts
}
