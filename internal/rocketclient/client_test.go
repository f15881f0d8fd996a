package rocketclient

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// reply is a fake server's response. The zero value is success.
type reply struct {
	Code   int    `json:"code"`
	Fields Fields `json:"extFields"`
	Flag   int    `json:"flag"`
	Opaque int    `json:"opaque"`

	body       string
	disconnect bool // instead of responding
}

// fakeServer returns the address of a server that calls handle in a new goroutine for each request.
func fakeServer(t *testing.T, handle func(Fields) reply) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serveFake(conn, handle)
		}
	}()
	return l.Addr().String()
}

func serveFake(conn net.Conn, handle func(Fields) reply) {
	defer conn.Close()
	for {
		var sizes struct{ Frame, Header uint32 }
		if binary.Read(conn, binary.BigEndian, &sizes) != nil {
			return
		}
		var request reply
		b := make([]byte, sizes.Frame-4)
		if _, err := io.ReadFull(conn, b); err != nil || json.Unmarshal(b[:sizes.Header], &request) != nil {
			return
		}
		go func() {
			r := handle(request.Fields)
			if r.disconnect {
				conn.Close()
				return
			}
			r.Flag, r.Opaque = 1, request.Opaque
			header, _ := json.Marshal(r)
			io.WriteString(conn, frame(string(header), r.body))
		}()
	}
}

// routeOf returns a route in RocketMQ's format, with one queue in each of the broker groups b0, b1 and so on.
func routeOf(masters ...string) reply {
	var brokers, queues []string
	for i, addr := range masters {
		brokers = append(brokers, fmt.Sprintf(`{"brokerAddrs":{0:%q},"brokerName":"b%d"}`, addr, i))
		queues = append(queues, fmt.Sprintf(`{"brokerName":"b%d","perm":6,"readQueueNums":1,"writeQueueNums":1}`, i))
	}
	return reply{body: fmt.Sprintf(`{"brokerDatas":[%s],"queueDatas":[%s]}`, strings.Join(brokers, ","), strings.Join(queues, ","))}
}

// producerFor returns a producer whose first NameServer does not work.
func producerFor(t *testing.T, masters ...string) *Producer {
	p := NewProducer(Config{Topic: "t", Group: "g", NameServers: []string{
		fakeServer(t, func(Fields) reply { return reply{disconnect: true} }),
		fakeServer(t, func(Fields) reply { return routeOf(masters...) })}})
	t.Cleanup(p.Close)
	return p
}

func TestSendReportsEachOutcome(t *testing.T) {
	for name, c := range map[string]struct {
		reply       reply
		status, err string
		attempts    int32
	}{
		"stored":          {reply{}, "", "", 1},
		"disk timeout":    {reply{Code: 10}, "FLUSH_DISK_TIMEOUT", "", 1},
		"no slave":        {reply{Code: 11}, "SLAVE_NOT_AVAILABLE", "", 1},
		"slave timeout":   {reply{Code: 12}, "FLUSH_SLAVE_TIMEOUT", "", 1},
		"busy":            {reply{Code: 2}, "", "code 2", 1},
		"not available":   {reply{Code: 14}, "", "code 14", 4},
		"lost connection": {reply{disconnect: true}, "", "no response", 4},
	} {
		t.Run(name, func(t *testing.T) {
			var attempts atomic.Int32
			c.reply.Fields = Fields{"queueOffset": "7"}
			p := producerFor(t, fakeServer(t, func(Fields) reply { attempts.Add(1); return c.reply }))
			result, err := p.Send(t.Context(), []byte("m"))
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("error %v, want %q", err, c.err)
			}
			if want := (SendResult{Queue{"b0", 0}, 7, c.status}); err == nil && result != want {
				t.Errorf("result %+v, want %+v", result, want)
			}
			if n := attempts.Load(); n != c.attempts {
				t.Errorf("%d attempts, want %d", n, c.attempts)
			}
		})
	}
}

func TestSendRetriesWithAnotherBrokerGroup(t *testing.T) {
	var p atomic.Pointer[Producer]
	failing := fakeServer(t, func(Fields) reply {
		p.Load().turn.Add(1) // another sender takes the turn of the healthy group
		return reply{disconnect: true}
	})
	p.Store(producerFor(t, failing, fakeServer(t, func(Fields) reply { return reply{} })))
	for range 4 {
		if result, err := p.Load().Send(t.Context(), nil); err != nil || result.Queue.Broker != "b1" {
			t.Fatalf("result %+v, error %v", result, err)
		}
	}
	p.Load().Close()
	if _, err := p.Load().Send(t.Context(), nil); err == nil {
		t.Error("a closed producer sent a message")
	}
}

func TestLateResponseIsNotGivenToAnotherRequest(t *testing.T) {
	abandoned, abandon := context.WithCancel(t.Context())
	release := make(chan struct{})
	addr := fakeServer(t, func(f Fields) reply {
		switch f["n"] {
		case "slow":
			abandon()
			<-release
		case "0":
			close(release)
		}
		return reply{body: f["n"]}
	})
	p := newPool(t.Context())
	if _, err := p.call(abandoned, time.Minute, addr, SendMessage, Fields{"n": "slow"}, nil); !errors.Is(err, context.Canceled) {
		t.Fatalf("error %v, want a cancellation", err)
	}
	responses := make([]Response, poolCallers+2) // so that Callers are reused
	for i := range responses {
		var err error
		if responses[i], err = p.call(t.Context(), time.Minute, addr, SendMessage, Fields{"n": strconv.Itoa(i)}, nil); err != nil {
			t.Fatal(err)
		}
	}
	for i, r := range responses {
		if string(r.Body) != strconv.Itoa(i) {
			t.Fatalf("request %d has the response %q", i, r.Body)
		}
	}
}

func TestRouteWithoutMasterIsOnlyReadable(t *testing.T) {
	r, err := parseRoute([]byte(`{"brokerDatas":[{"brokerAddrs":{2:"h:2",1:"h:1"},"brokerName":"a"},
		{"brokerAddrs":{"0":"h:3","1":"h:4"},"brokerName":"b"}],"queueDatas":[
		{"brokerName":"a","perm":6,"readQueueNums":1,"writeQueueNums":1},{"brokerName":"b","perm":2,"readQueueNums":2,"writeQueueNums":2}]}`))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(r.readable, r.writable); got != "[a/0] [b/0 b/1]" {
		t.Errorf("readable and writable queues: %s", got)
	}
	got := []string{r.pullAddress("a", MasterID), r.pullAddress("b", 1), r.pullAddress("b", -1), r.pullAddress("c", MasterID)}
	if !slices.Equal(got, []string{"h:1", "h:4", "h:3", ""}) {
		t.Errorf("addresses for pulls: %q", got)
	}
}

func TestConsumeFollowsOffsetsAndFindsNewQueues(t *testing.T) {
	broker := fakeServer(t, func(f Fields) reply {
		switch offset, _ := strconv.Atoi(f["queueOffset"]); offset {
		case 0:
			return reply{Code: PullOffsetMoved, Fields: Fields{"nextBeginOffset": "5"}}
		case 5, 6:
			m := append(make([]byte, 88), 'm')
			m[3], m[27], m[87] = 89, byte(offset), 1 // the size, the offset and the size of the body
			return reply{Fields: Fields{"nextBeginOffset": strconv.Itoa(offset + 1)}, body: string(m)}
		}
		<-t.Context().Done()
		return reply{disconnect: true}
	})
	var lookups atomic.Int32
	nameServer := fakeServer(t, func(Fields) reply {
		switch lookups.Add(1) {
		case 1:
			return reply{Code: topicNotExist}
		case 2:
			return routeOf(broker)
		}
		return routeOf(broker, broker)
	})
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	received := make(chan string)
	go func() {
		defer close(received)
		Consume(ctx, ConsumerConfig{Config: Config{NameServers: []string{nameServer}, RouteInterval: time.Millisecond}},
			func(m Message) { received <- fmt.Sprintf("%v %d %s", m.Queue, m.Offset, m.Body) })
	}()
	want := []string{"b0/0 5 m", "b0/0 6 m", "b1/0 5 m", "b1/0 6 m"}
	var got []string
	for m := range received {
		if got = append(got, m); len(got) == len(want) {
			stop()
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("received %q, want %q", got, want)
	}
}
