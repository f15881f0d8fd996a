package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/rocketclient"
)

const (
	rocketBytes   = 128
	rocketThreads = 64
	rocketQueues  = 4
	rocketFetched = 1 << 16 // messages a queue that are pulled again and again
	rocketPace    = 1000    // messages a second that are due where delays are measured
)

// layout is how a broker group keeps its messages: what the peer's script is told for it, and what Trine's
// first group.
type layout struct {
	name, what string
	nodes      int // Trine's
	peer       []string
	trine      string
}

// RocketMQ 5 waits for the slave only if it is to count two in sync.
var (
	oneBroker      = &layout{name: "one", what: "one broker", nodes: 1, peer: []string{"single"}}
	oneProxy       = &layout{name: "grpc", what: "one broker and its proxy", nodes: 1, peer: []string{"single", "--proxy"}}
	flushingBroker = &layout{name: "flush", what: "one broker, synchronous flush", nodes: 1,
		peer: []string{"single", "--set", "flushDiskType=SYNC_FLUSH"}, trine: "flushDiskType=SYNC_FLUSH"}
	dledgerGroup = &layout{name: "dledger", what: "DLedger, three nodes", nodes: 3,
		peer: []string{"dledger"}, trine: "enableDLegerCommitLog=true"}
	layouts = []*layout{
		oneBroker,
		flushingBroker,
		{name: "slave", what: "master and slave, synchronous", nodes: 3,
			peer: []string{"1m-1s-sync", "--set", "inSyncReplicas=2"}, trine: "brokerRole=SYNC_MASTER"},
		dledgerGroup,
	}
)

// rocketRows are the rows beside RocketMQ, each beside both of its versions.
func rocketRows() (rs []*row) {
	add := func(l *layout, version, name, what string, r row) {
		r.name = fmt.Sprintf("rocket-%s-%s-%s", l.name, version, name)
		r.what = fmt.Sprintf("RocketMQ %s, %s, compared with %s", what, l.what, version)
		r.peer, r.version, r.nodes, r.layout = "rocketmq", version, l.nodes, l
		if l == oneProxy {
			r.warm = slowWarmUp
		}
		rs = append(rs, &r)
	}
	add(oneProxy, "5.3.3", "push", "1,000/s over gRPC, 1 KiB, push consumer, p99",
		row{sample: rocketCalls(v2.ClientType_PUSH_CONSUMER), cpu: true})
	add(oneProxy, "5.3.3", "simple", "1,000/s over gRPC, 1 KiB, simple consumer, p99",
		row{sample: rocketCalls(v2.ClientType_SIMPLE_CONSUMER), cpu: true})
	add(oneProxy, "5.3.3", "saturated", "at saturation over gRPC, 1 KiB, push consumer", row{load: grpcSaturation})
	for _, l := range layouts {
		for _, v := range []string{"4.9.7", "5.3.3"} {
			for _, threads := range []int{rocketThreads, 1} {
				for _, bytes := range []int{rocketBytes, 1024} {
					add(l, v, fmt.Sprintf("%dx%d", threads, bytes), fmt.Sprintf("sync send %d B, threads: %d", bytes, threads),
						row{load: rocketSends(1, threads, bytes)})
				}
			}
			if l == oneBroker {
				add(l, v, "go", "sync send 128 B, threads: 64, with rocketmq-client-go", row{load: rocketClientGo})
				add(l, v, "push", "128 B consumed with a push consumer's request pattern", row{load: rocketPush})
				add(l, v, "idle", "idle memory after a cold start", row{run: idle})
				add(l, v, "start", "cold start to first acknowledgment", row{run: coldStart})
				add(l, v, "restart", "restart after SIGKILL, many topics", row{run: restart})
			}
			if l == oneBroker || l.name == "dledger" {
				add(l, v, "paced", "end to end at 1,000/s, 1 KiB, p99", row{sample: rocketPaced})
			}
		}
	}
	return rs
}

// topic is a topic with all its queues at one broker.
type topic struct {
	name, broker, at string
	group            string // of its consumers
}

var (
	brokerName   = regexp.MustCompile(`"brokerName":"([^"]+)"`)
	brokerMaster = regexp.MustCompile(`[{,]"?0"?:"([^"]+)"`) // RocketMQ puts no quotes around the number
)

// rocketRoute asks for the broker that has a topic.
func rocketRoute(ctx context.Context, c *cluster, name string) (t topic, err error) {
	resp, err := rocketclient.Call(ctx, c.rocket[0], rocketclient.GetRoute, rocketclient.Fields{"topic": name}, "")
	if err != nil {
		return t, err
	}
	broker, master := brokerName.FindSubmatch(resp.Body), brokerMaster.FindSubmatch(resp.Body)
	if broker == nil || master == nil {
		return t, fmt.Errorf("the route of %s has no master: %s", name, resp.Body)
	}
	return topic{name: name, broker: string(broker[1]), at: string(master[1]), group: "bench"}, nil
}

// updateBrokerConfig changes the settings of the broker group on one of Trine's nodes, as mqadmin does.
func updateBrokerConfig(ctx context.Context, node int, settings string) error {
	_, err := rocketclient.Call(ctx, trineHost(node)+":10911", rocketclient.UpdateBrokerConfig, nil, settings)
	return err
}

// dialRocket opens a connection that outlives the setup of a measurement.
func dialRocket(at string, callers int) (*rocketclient.Conn, error) {
	return rocketclient.Dial(context.Background(), at, callers)
}

// retryBusy sends a request, and repeats it for as long as the broker responds that it is busy.
func retryBusy(by *rocketclient.Caller, code int, body []byte, format string, args ...any) error {
	for {
		if resp, err := by.Callf(code, body, format, args...); resp.Code != rocketclient.SystemBusy {
			return err
		}
	}
}

// rocketMaster is where topics are made: at the group of Trine's home node, or the peer's only one.
func rocketMaster(ctx context.Context, c *cluster) (string, error) {
	if c.trine {
		return trineHost(c.home) + ":10911", nil
	}
	t, err := rocketRoute(ctx, c, "TBW102")
	return t.at, err
}

// rocketTopic makes a topic at one broker and returns once it takes messages.
func rocketTopic(ctx context.Context, c *cluster) (topic, error) {
	return rocketTopicWith(ctx, c, rocketQueues)
}

// rocketTopicWith is like rocketTopic, for any number of queues.
func rocketTopicWith(ctx context.Context, c *cluster, queues int) (t topic, err error) {
	for name := fresh("rocket"); ; {
		var at string
		if at, err = rocketMaster(ctx, c); err == nil {
			_, err = rocketclient.Call(ctx, at, rocketclient.CreateTopic, rocketclient.TopicFields(name, queues), "")
		}
		if err == nil {
			t, err = rocketRoute(ctx, c, name)
		}
		var r *rocketclient.Conn
		if err == nil {
			r, err = dialRocket(t.at, 1)
		}
		if err == nil {
			err = t.send(r.Callers[0], 0, []byte("x"))
			r.Close()
		}
		if err == nil || ctx.Err() != nil {
			return t, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

const sendFields = `"a":"bench","b":"%s","c":"TBW102","d":"4","e":"%d","f":"0","g":"%d","h":"0",` +
	`"i":"UNIQ_KEY\u0001%016X%016X\u0002WAIT\u0001true","j":"0","k":"false","m":"%t","n":"%s"`

// send sends a thread's nth message and waits for the acknowledgement.
func (t *topic) send(by *rocketclient.Caller, n int, body []byte) error {
	return retryBusy(by, rocketclient.SendMessageV2, body, sendFields,
		t.name, n%rocketQueues, time.Now().UnixMilli(), by.ID, n, false, t.broker)
}

// sendBatch sends so many messages to one queue, in one request. If extra is not nil, it returns a further property
// for each message.
func (t *topic) sendBatch(by *rocketclient.Caller, queue, count, bytes int, extra func(n int) string) error {
	var b []byte
	for n := range count {
		props := fmt.Sprintf("UNIQ_KEY\x01%016X%016X\x02WAIT\x01true", queue, n)
		if extra != nil {
			props += "\x02" + extra(n)
		}
		b = binary.BigEndian.AppendUint32(b, uint32(22+bytes+len(props)))
		b = append(b, make([]byte, 12)...) // no magic, checksum and flag
		b = binary.BigEndian.AppendUint32(b, uint32(bytes))
		b = append(b, make([]byte, bytes)...)
		b = binary.BigEndian.AppendUint16(b, uint16(len(props)))
		b = append(b, props...)
	}
	return retryBusy(by, rocketclient.SendBatchMessage, b, sendFields,
		t.name, queue, time.Now().UnixMilli(), by.ID, 0, true, t.broker)
}

// rocketSends is a producer with a number of threads on each connection. Each thread has one send in flight.
func rocketSends(connections, threads, bytes int) func(context.Context, *cluster) (*load, error) {
	return func(setup context.Context, c *cluster) (*load, error) {
		t, err := rocketTopic(setup, c)
		if err != nil {
			return nil, err
		}
		var conns []*rocketclient.Conn
		var callers []*rocketclient.Caller
		l, ctx := newLoad(context.WithoutCancel(setup))
		l.close = func() {
			for _, r := range conns {
				r.Close()
			}
		}
		for range connections {
			r, err := dialRocket(t.at, threads)
			if err != nil {
				l.end()
				return nil, err
			}
			conns, callers = append(conns, r), append(callers, r.Callers...)
		}
		body := make([]byte, bytes)
		for _, by := range callers {
			l.wait.Go(func() { // ends with l.end
				for n := by.ID; ctx.Err() == nil; n++ {
					if err := t.send(by, n, body); err != nil {
						if ctx.Err() == nil {
							l.fail(err)
						}
						return
					}
					l.done.Add(1)
				}
			})
		}
		return l, nil
	}
}

const pullFields = `"bname":"%s","commitOffset":"%d","consumerGroup":"%s","expressionType":"TAG","maxMsgNums":"32",` +
	`"queueId":"%d","queueOffset":"%d","subVersion":"0","suspendTimeoutMillis":"15000","sysFlag":"3","topic":"%s"`

// subscribe makes a connection one of a push consumer that wants all of a topic.
func (t *topic) subscribe(by *rocketclient.Caller) error {
	return retryBusy(by, rocketclient.Heartbeat, fmt.Appendf(nil, `{"clientID":"%s","consumerDataSet":[`+
		`{"consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET",`+
		`"consumeType":"CONSUME_PASSIVELY","groupName":"%s","messageModel":"CLUSTERING","subscriptionDataSet":[`+
		`{"classFilterMode":false,"codeSet":[],"expressionType":"TAG","subString":"*","subVersion":0,"tagsSet":[],`+
		`"topic":"%s"}],"unitMode":false}],"producerDataSet":[]}`, fresh("client"), t.group, t.name), "")
}

// pull waits for messages of a queue from an offset on. It returns them and the offset of the next pull.
func (t *topic) pull(by *rocketclient.Caller, queue int, from int64) (messages []byte, next int64, err error) {
	resp, err := by.Callf(rocketclient.PullMessage, nil, pullFields, t.broker, from, t.group, queue, from, t.name)
	switch resp.Code {
	case rocketclient.PullNotFound, rocketclient.PullRetryImmediately, rocketclient.PullOffsetMoved:
		resp.Body, err = nil, nil
	}
	if next = resp.Int("nextBeginOffset"); err == nil && next < 0 {
		err = fmt.Errorf("pull from offset %d: the response has no nextBeginOffset", from)
	}
	return resp.Body, next, err
}

// rocketPush is a push consumer that reads four queues from their start to their end, again and
// again: for each queue a pull is on its way, as in clients that are faster than the broker.
func rocketPush(setup context.Context, c *cluster) (*load, error) {
	t, err := rocketTopic(setup, c)
	if err != nil {
		return nil, err
	}
	r, err := dialRocket(t.at, rocketQueues)
	if err != nil {
		return nil, err
	}
	const batch = 128
	for i := range rocketFetched / batch * rocketQueues {
		if err := t.sendBatch(r.Callers[0], i%rocketQueues, batch, rocketBytes, nil); err != nil {
			r.Close()
			return nil, fmt.Errorf("fill the topic: %w", err)
		}
	}
	if err := t.subscribe(r.Callers[0]); err != nil {
		r.Close()
		return nil, err
	}
	l, ctx := newLoad(context.WithoutCancel(setup))
	l.close = r.Close
	for queue, by := range r.Callers {
		l.wait.Go(func() { // ends with l.end
			for from := int64(0); ctx.Err() == nil; {
				_, next, err := t.pull(by, queue, from)
				if err != nil {
					if ctx.Err() == nil {
						l.fail(err)
					}
					return
				}
				l.done.Add(next - from)
				if from = next; from >= rocketFetched {
					from = 0
				}
			}
		})
	}
	return l, nil
}

// rocketPaced measures how long a message of 1 KiB takes from when it was due to be sent until a
// push consumer has it, and until it is acknowledged, in an open loop.
func rocketPaced(ctx context.Context, c *cluster, warm time.Duration) (m measured, err error) {
	ctx, cancel := context.WithTimeout(ctx, warm+c.o.span+60*time.Second)
	defer cancel()
	t, err := rocketTopic(ctx, c)
	if err != nil {
		return m, err
	}
	in, err := dialRocket(t.at, rocketThreads)
	if err != nil {
		return m, err
	}
	defer in.Close()
	at, err := dialRocket(t.at, rocketQueues)
	if err != nil {
		return m, err
	}
	defer at.Close()
	if err := t.subscribe(at.Callers[0]); err != nil {
		return m, err
	}
	skip, total := int64(warm.Seconds()*rocketPace), int64((warm+c.o.span).Seconds()*rocketPace)
	p := &rocketPacing{topic: t, clk: clockOf(rocketPace), skip: skip, left: total, due: make(chan int64, total),
		over: make(chan struct{})}
	for queue, by := range at.Callers {
		go p.consume(by, queue) // ends with its connection
	}
	var senders sync.WaitGroup
	for _, by := range in.Callers {
		senders.Go(func() { p.send(by) }) // ends when all were sent, or with its connection
	}
	for n := range total {
		if !p.clk.await(ctx, n) {
			break
		}
		p.due <- n
	}
	close(p.due)
	senders.Wait()
	select {
	case <-p.over:
	case <-ctx.Done():
	case <-time.After(30 * time.Second):
	}
	if left := atomic.LoadInt64(&p.left); left > 0 {
		return m, errors.Join(fmt.Errorf("%d of %d messages were not received", left, total), p.failed.err())
	}
	q := p.consumed.at(0.5, 0.99)
	m.P50, m.P99, m.Most, m.Messages = ms(q[0]), ms(q[1]), ms(q[2]), int64(p.consumed.count())
	m.Acked99, m.LoadAvg = ms(p.acked.at(0.99)[0]), loadAverage()
	m.RSS, m.Peak = memory(c.pids())
	return m, nil
}

// rocketPacing is an open loop under way: messages are numbered, and the number says when it was due.
type rocketPacing struct {
	topic           topic
	clk             clock
	skip            int64 // the first number that counts
	left            int64 // not consumed yet
	due             chan int64
	over            chan struct{} // closed when none is left
	acked, consumed delays
	failed          load
}

func (p *rocketPacing) send(by *rocketclient.Caller) {
	body := make([]byte, 1024)
	for n := range p.due {
		binary.BigEndian.PutUint64(body, uint64(n))
		if err := p.topic.send(by, int(n), body); err != nil {
			p.failed.fail(err)
			return
		}
		if n >= p.skip {
			p.acked.add(time.Since(p.clk.due(n)))
		}
	}
}

// consume takes what a queue has, except the one message that opened the topic.
func (p *rocketPacing) consume(by *rocketclient.Caller, queue int) {
	const bodyAt = 88 // in a message whose hosts have addresses of four bytes; its length stands before it
	for from := int64(0); ; {
		messages, next, err := p.topic.pull(by, queue, from)
		if err != nil {
			p.failed.fail(err)
			return
		}
		from = next
		for b := messages; len(b) > bodyAt; b = b[binary.BigEndian.Uint32(b):] {
			if binary.BigEndian.Uint32(b[bodyAt-4:]) != 1024 {
				continue
			}
			if n := int64(binary.BigEndian.Uint64(b[bodyAt:])); n >= p.skip {
				p.consumed.add(time.Since(p.clk.due(n)))
			}
			if atomic.AddInt64(&p.left, -1) == 0 {
				close(p.over)
			}
		}
	}
}

// rocketMany makes topics and sends a message to each, eight at a time.
func rocketMany(ctx context.Context, c *cluster, name string, n int) error {
	at, err := rocketMaster(ctx, c)
	if err != nil {
		return err
	}
	r, err := dialRocket(at, 8)
	if err != nil {
		return err
	}
	defer r.Close()
	var all load
	for _, by := range r.Callers {
		all.wait.Go(func() { // waited for
			for i := by.ID; i < n && all.err() == nil; i += len(r.Callers) {
				t := topic{name: fmt.Sprintf("%s-%d", name, i)}
				fields := rocketclient.TopicFields(t.name, rocketQueues)
				resp, err := by.Call(rocketclient.CreateTopic, fields, nil)
				for resp.Code == rocketclient.SystemBusy {
					resp, err = by.Call(rocketclient.CreateTopic, fields, nil)
				}
				if err == nil {
					err = t.send(by, 0, []byte("x"))
				}
				all.fail(err)
			}
		})
	}
	all.wait.Wait()
	return all.err()
}

// rocketClientGo is one producer of rocketmq-client-go that 64 goroutines share, each with one send in flight.
func rocketClientGo(setup context.Context, c *cluster) (*load, error) {
	t, err := rocketTopic(setup, c)
	if err != nil {
		return nil, err
	}
	p, err := rocketProducer(c)
	if err != nil {
		return nil, err
	}
	l, ctx := newLoad(context.WithoutCancel(setup))
	l.close = func() { p.Shutdown() }
	body := make([]byte, rocketBytes)
	for range rocketThreads {
		l.wait.Go(func() { // ends with l.end
			for ctx.Err() == nil {
				r, err := p.SendSync(ctx, primitive.NewMessage(t.name, body))
				switch {
				case err == nil && r.Status == primitive.SendOK:
					l.done.Add(1)
				case ctx.Err() != nil, err != nil && strings.Contains(err.Error(), "broker busy"): // asked again
				case err != nil:
					l.fail(fmt.Errorf("send: %w", err))
				default:
					l.fail(fmt.Errorf("send: status %d", r.Status))
				}
			}
		})
	}
	return l, nil
}

func rocketProducer(c *cluster) (rocketmq.Producer, error) {
	p, err := rocketmq.NewProducer(producer.WithNameServer(primitive.NamesrvAddr(c.rocket)),
		producer.WithInstanceName(fresh("client")), producer.WithGroupName("bench"),
		producer.WithDefaultTopicQueueNums(rocketQueues))
	if err != nil {
		return nil, err
	}
	return p, p.Start()
}
