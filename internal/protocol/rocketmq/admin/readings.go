package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/stats"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
	"trine/internal/util/uptime"
)

// runtimeNames are the names that rocketmq-exporter has for what brokers say of themselves (code 28).
var runtimeNames = func() map[string]string {
	names := map[string]string{"msgPutTotalTodayNow": "msg_put_total_today_now", "msgGetTotalTodayNow": "msg_gettotal_today_now",
		"msgPutTotalTodayMorning": "msg_puttotal_todaymorning", "msgGetTotalTodayMorning": "msg_gettotal_todaymorning",
		"msgPutTotalYesterdayMorning": "msg_puttotal_yesterdaymorning",
		"msgGetTotalYesterdayMorning": "msg_gettotal_yesterdaymorning",
		"dispatchBehindBytes":         "dispatch_behind_bytes", "dispatchMaxBuffer": "dispatch_maxbuffer",
		"putMessageSizeTotal": "put_message_size_total", "putMessageAverageSize": "put_message_average_size",
		"putMessageTimesTotal": "putmessage_times_total", "putMessageEntireTimeMax": "putmessage_entire_time_max",
		"getMessageEntireTimeMax": "getmessage_entire_time_max", "putLatency99": "put_latency_99", "putLatency999": "put_latency_999",
		"earliestMessageTimeStamp": "earliest_message_timestamp", "commitLogMinOffset": "commitlog_minoffset",
		"commitLogMaxOffset": "commitlog_maxoffset", "commitLogDiskRatio": "commitlog_disk_ratio",
		"consumeQueueDiskRatio": "consumequeue_disk_ratio", "pageCacheLockTimeMills": "pagecache_lock_time_mills",
		"startAcceptSendRequestTimeStamp": "start_accept_sendrequest_time",
		"remainTransientStoreBufferNumbs": "remain_transientstore_buffer_numbs",
		"queryThreadPoolQueueCapacity":    "query_threadpool_queue_capacity", "sendThreadPoolQueueSize": "send_threadpool_queue_size",
		"pullThreadPoolQueueCapacity": "pull_threadpoolqueue_capacity", "sendThreadPoolQueueCapacity": "send_threadpoolqueue_capacity",
		"pullThreadPoolQueueSize": "pull_threadpoolqueue_size", "queryThreadPoolQueueSize": "query_threadpoolqueue_size"}
	for _, pool := range []string{"send", "pull", "query"} {
		names[pool+"ThreadPoolQueueHeadWaitTimeMills"] = pool + "_threadpoolqueue_headwait_timemills"
	}
	return names
}()

// timeNames are its names for how long messages took to be stored, in the order of a table's classes.
var timeNames = []string{"0ms", "0to10ms", "10to50ms", "50to100ms", "100to200ms", "200to500ms", "500to1s", "1to2s", "2to3s", "3to4s",
	"4to5s", "5to10s", "10stomore"}

var classOf = regexp.MustCompile(`\]:(\d+)`)

// logs remembers where the queues of brokers begin and end: asking thousands of them takes long.
type logs struct {
	mu sync.Mutex
	at map[string]logged // by broker name
}

type logged struct {
	when  time.Time
	table map[string]string
}

// logsKept is how often rocketmq-exporter asks.
const logsKept = time.Minute

// logTable gives what logInfo tells, as it was within the last minute; nil: nobody answers in time.
func (s *Service) logTable(ctx context.Context, group string) map[string]string {
	s.logs.mu.Lock()
	known := s.logs.at[group]
	s.logs.mu.Unlock()
	if known.table != nil && uptime.Since(known.when) < logsKept {
		return known.table
	}
	told := make(chan map[string]string, 1)
	s.survey(s.queuesOf(group), oldestEstimate, false, func(es []ends) {
		table := map[string]string{}
		s.logInfo(table, es)
		told <- table
	})
	select {
	case table := <-told:
		s.logs.mu.Lock()
		defer s.logs.mu.Unlock()
		if s.logs.at == nil {
			s.logs.at = map[string]logged{}
		}
		s.logs.at[group] = logged{uptime.Now(), table}
		return table
	case <-ctx.Done():
		return nil
	}
}

// ReadingsOf gives what rocketmq-exporter asks of this node, under its names. What clients of one broker name did
// on several nodes adds up.
func (s *Service) ReadingsOf(ctx context.Context, brokers []nameserver.Speaker) (all []monitor.Reading, err error) {
	add := func(name, labels string, v float64) {
		all = append(all, monitor.Reading{Name: "rocketmq_" + name, Labels: labels, Value: v})
	}
	consumed := s.o.Offsets.Consumed()
	for _, b := range brokers {
		if b.Self {
			s.readRuntime(ctx, &b, add)
		}
		labels := prom.Labels("cluster", s.o.Cluster, "brokerIP", b.Address, "broker", b.Name)
		qs := s.queuesOf(b.Name)
		put, _ := s.figures.Of("", qs)
		got, _ := s.figures.Consumed(qs)
		add("broker_tps", labels, rateOf(put))
		add("broker_qps", labels, rateOf(got))
	}
	for _, name := range s.view.Topics() {
		t := s.view.Topic([]byte(name))
		if t == nil { // it was just deleted
			continue
		}
		for _, part := range t.Parts {
			if sent, known := s.figures.Of("", part.Queues); known {
				labels := prom.Labels("cluster", s.o.Cluster, "broker", part.Group, "topic", name)
				add("producer_tps", labels, rateOf(sent))
				add("producer_message_size", labels, bytesOver(sent))
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(consumed)) {
		if group == "" || group[0] < ' ' { // the broker's own
			continue
		}
		for _, topic := range consumed[group] {
			t := s.view.Topic([]byte(topic))
			if t == nil {
				continue
			}
			for _, part := range t.Parts {
				labels := prom.Labels("cluster", s.o.Cluster, "broker", part.Group, "topic", topic, "group", group)
				if got, known := s.figures.Of(group, part.Queues); known {
					add("consumer_tps", labels, rateOf(got))
					add("consumer_message_size", labels, bytesOver(got))
				}
				if back, known := s.figures.Of(stats.BackFrom(group), part.Queues); known {
					add("send_back_nums", labels, float64(back[stats.Minute].Messages))
				}
			}
		}
	}
	return append(all, s.members.get(ctx, s)...), nil
}

// consumers remembers what consumers said of themselves: each is asked as rarely as rocketmq-exporter does.
type consumers struct {
	mu   sync.Mutex // held while they are asked
	when time.Time
	told []monitor.Reading
}

const (
	consumersMax  = 1000        // that are asked
	consumersWait = time.Second // for all together
)

// running is what a consumer says of one topic.
type running struct {
	PullRT            float64 `json:"pullRT"`
	PullTPS           float64 `json:"pullTPS"`
	ConsumeRT         float64 `json:"consumeRT"`
	ConsumeOKTPS      float64 `json:"consumeOKTPS"`
	ConsumeFailedTPS  float64 `json:"consumeFailedTPS"`
	ConsumeFailedMsgs float64 `json:"consumeFailedMsgs"`
}

// get gives the readings of the consumers that are connected here.
func (c *consumers) get(ctx context.Context, s *Service) []monitor.Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	keep := logsKept
	if len(c.told) == 0 {
		keep = monitor.KeptFor // the first one may have come since
	}
	if !c.when.IsZero() && uptime.Since(c.when) < keep {
		return slices.Clone(c.told)
	}
	c.when, c.told = uptime.Now(), nil
	for _, one := range s.askConsumers(ctx) {
		var topics map[string]running
		if json.Unmarshal(tableIn(one.said, "statusTable"), &topics) != nil {
			continue
		}
		for topic, is := range topics {
			if s.view.Topic([]byte(topic)) == nil {
				continue
			}
			labels := prom.Labels("clientAddr", one.address, "clientId", one.client, "group", one.group, "topic", topic)
			for name, v := range map[string]float64{"consumer_pull_rt": is.PullRT, "consumer_pull_tps": is.PullTPS,
				"consume_rt": is.ConsumeRT, "consume_ok_msg_tps": is.ConsumeOKTPS, "consume_fail_msg_tps": is.ConsumeFailedTPS,
				"consume_fail_msg_count": is.ConsumeFailedMsgs} {
				c.told = append(c.told, monitor.Reading{Name: "rocketmq_client_" + name, Labels: labels, Value: v})
			}
		}
	}
	return slices.Clone(c.told)
}

// said is what one consumer answered (code 307).
type said struct {
	client, address, group string
	said                   []byte
}

// askConsumers asks all at once, and gives what came in time.
func (s *Service) askConsumers(ctx context.Context) []said {
	var mu sync.Mutex // guards all, left and asked
	var all []said
	left, asked, done := 1, 0, make(chan struct{})
	end := func() { // mu held
		if left--; left == 0 {
			close(done)
		}
	}
	for _, group := range s.o.Members.Groups("") {
		s.o.Members.EachConsumer(group, func(client string, c *remoting.Conn) {
			mu.Lock()
			defer mu.Unlock()
			if asked == consumersMax {
				return
			}
			left++
			asked++
			one := said{client: client, address: c.W.Info().Remote.String(), group: group}
			c.Request(wire.ConsumerRunningInfo, func(w *wire.Writer) {
				w.Str("consumerGroup", group)
				w.Str("clientId", client)
				w.Bool("jstackEnable", false)
			}, nil, func(r *wire.Command) {
				one.said = bytes.Clone(r.Body)
				mu.Lock()
				defer mu.Unlock()
				all = append(all, one)
				end()
			})
		})
	}
	mu.Lock()
	end()
	mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, consumersWait)
	defer cancel()
	select {
	case <-done:
	case <-ctx.Done():
	}
	mu.Lock()
	defer mu.Unlock()
	return slices.Clone(all)
}

// rateOf gives messages a second within the last minute, and bytesOver bytes.
func rateOf(w []stats.Within) float64 {
	if len(w) == 0 {
		return 0
	}
	return w[stats.Minute].Rate()
}

func bytesOver(w []stats.Within) float64 {
	m := w[stats.Minute]
	m.Messages = m.Bytes
	return m.Rate()
}

// readRuntime adds what this node says of itself for a broker name.
func (s *Service) readRuntime(ctx context.Context, b *nameserver.Speaker, add func(name, labels string, v float64)) {
	table := s.runtime(b.Name)
	maps.Copy(table, s.logTable(ctx, b.Name))
	labels := prom.Labels("cluster", s.o.Cluster, "brokerIP", b.Address, "brokerHost", "", "des", table["brokerVersionDesc"],
		"boottime", table["bootTimestamp"], "broker_version", table["brokerVersion"])
	one := func(name string, v float64) { add("brokeruntime_"+name, labels, v) }
	for key, name := range runtimeNames {
		if v, err := strconv.ParseFloat(table[key], 64); err == nil {
			one(name, v)
		}
	}
	for key, name := range map[string]string{"putTps": "put", "getFoundTps": "getfound", "getMissTps": "getmiss",
		"getTotalTps": "gettotal", "getTransferedTps": "gettransfered"} {
		for i, over := range strings.Fields(table[key]) {
			if v, err := strconv.ParseFloat(over, 64); err == nil && i < 3 {
				one(name+"_tps"+[]string{"10", "60", "600"}[i], v)
			}
		}
	}
	for i, m := range classOf.FindAllStringSubmatch(table["putMessageDistributeTime"], len(timeNames)) {
		v, _ := strconv.ParseFloat(m[1], 64) // digits
		one("pmdt_"+timeNames[i], v)
	}
	if s.o.Disk != nil {
		total, free := s.o.Disk()
		one("commitlogdir_capacity_total", float64(total))
		one("commitlogdir_capacity_free", float64(free))
	}
	if s.o.Unflushed != nil {
		one("remain_howmanydata_toflush", float64(s.o.Unflushed()))
	}
}
