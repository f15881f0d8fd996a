//go:build full

package clients

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"trine/internal/protocol/rocketmq/wire"
	"trine/tests/support/nodes"
)

// beside gives the addresses of n hosts that are no nodes of the cluster.
func beside(n int) (all []string) {
	at := netip.MustParseAddr(hosts[len(hosts)-1])
	for range n {
		at = at.Next()
		all = append(all, at.String())
	}
	return all
}

// begin runs a program until the test ends.
func begin(t *testing.T, says string, p *nodes.Process, err error) *nodes.Process {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Stop)
	if err := p.Await(says); err != nil {
		t.Fatal(err)
	}
	return p
}

// TestNameServersAndBrokersOfRocketMQ lets Trine's brokers and one of RocketMQ's own serve the same topics, whichever
// NameServer a client asks: RocketMQ's, one of Trine's that stands alone, or a node. Then two of three NameServers are killed:
// who produces goes on, and new producers and consumers find their way.
func TestNameServersAndBrokersOfRocketMQ(t *testing.T) {
	t.Parallel()
	rlog.SetLogLevel("fatal")
	dir, at := t.TempDir(), beside(5)
	alone := make([]*nodes.Process, 3)
	var servers []string
	for i := range alone {
		data := filepath.Join(dir, fmt.Sprint("names-", i))
		p, err := nodes.Start(data+".log", "serve", "--roles", "nameserver", "--data", data, "--nameserver", at[i]+":9876",
			"--http", "off")
		alone[i] = begin(t, "msg=serving", p, err)
		servers = append(servers, at[i]+":9876")
	}
	const portNames = "19876" // RocketMQ 4 listens on every address
	real := at[3] + ":" + portNames
	node, err := nodes.Start(filepath.Join(dir, "node.log"), "serve", "--data", filepath.Join(dir, "node"), "--listen",
		at[4]+":7400", "--amqp", "off", "--kafka", "off", "--http", "off", "--nameserver", at[4]+":9876", "--broker",
		at[4]+":10911", "--rocketmq-nameservers", strings.Join(append(servers, real), ","))
	begin(t, "msg=serving", node, err)
	jvm, err := nodes.StartOther(filepath.Join(dir, "real.log"), "java", "-Xmx256m", "-XX:TieredStopAtLevel=1",
		"-XX:+UseSerialGC", "--add-opens=java.base/java.nio=ALL-UNNAMED", "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
		"--add-opens=java.base/jdk.internal.ref=ALL-UNNAMED", "--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED", "-cp",
		installed("java/rocketmq-4/lib", "*"), "java/RocketServers.java", at[3], portNames,
		real+";"+servers[0]+";"+at[4]+":9876", filepath.Join(dir, "real"))
	begin(t, "serving", jvm, err)

	for name, server := range map[string]string{"RocketMQs": real, "alone": servers[0], "node": at[4] + ":9876"} {
		t.Run(name, func(t *testing.T) {
			want := []string{"broker-1", "real"}
			for _, broker := range offered(t, server, "TBW102", want) {
				if _, err := asked(broker, wire.CreateTopic, map[string]string{"topic": "By-" + name, "defaultTopic": "TBW102",
					"readQueueNums": "4", "writeQueueNums": "4", "perm": "6", "topicFilterType": "SINGLE_TAG",
					"topicSysFlag": "0", "order": "false"}); err != nil {
					t.Fatal(err)
				}
			}
			offered(t, server, "By-"+name, want)
			if got := sent(t, []string{server}, "By-"+name, 64); !slices.Equal(got, want) {
				t.Errorf("the brokers %q took messages, not %q", got, want)
			}
			received(t, []string{server}, "By-"+name, 64)
		})
	}
	jvm.Signal(syscall.SIGKILL)
	offered(t, servers[0], "TBW102", []string{"broker-1"})

	going := produces(t, servers)
	alone[0].Signal(syscall.SIGKILL)
	alone[1].Signal(syscall.SIGKILL)
	for range 20 {
		sends(t, going, "Survives")
	}
	sent(t, servers, "Survives", 20)
	offered(t, servers[2], "Survives", []string{"broker-1"})
	received(t, servers, "Survives", 40)
}

// asked sends one request of RocketMQ's protocol and gives the body of its answer.
func asked(server string, code int, fields map[string]string) ([]byte, error) {
	c, err := net.DialTimeout("tcp", server, time.Second)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	var w wire.Writer
	w.Begin(wire.JSON, code, 1, 0, "")
	for k, v := range fields {
		w.Str(k, v)
	}
	w.End()
	if _, err := c.Write(w.B); err != nil {
		return nil, err
	}
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	frame := make([]byte, 4)
	if _, err = io.ReadFull(c, frame); err == nil {
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		_, err = io.ReadFull(c, frame[4:])
	}
	var answer wire.Command
	if err == nil {
		err = answer.Parse(frame)
	}
	if err == nil && answer.Code != wire.Success {
		err = fmt.Errorf("code %d: %s", answer.Code, answer.Remark)
	}
	return answer.Body, err
}

// offered waits until a NameServer names these brokers, and no others, for a topic, and gives their addresses.
func offered(t *testing.T, server, topic string, want []string) (addresses []string) {
	t.Helper()
	var got []string
	var err error
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		var body []byte
		if body, err = asked(server, wire.TopicRoute, map[string]string{"topic": topic}); err != nil {
			continue
		}
		var r struct {
			Brokers []struct {
				Name  string            `json:"brokerName"`
				Addrs map[string]string `json:"brokerAddrs"`
			} `json:"brokerDatas"`
		}
		if err = json.Unmarshal(wire.Strict(body), &r); err != nil {
			t.Fatal(err)
		}
		got, addresses = nil, nil
		for _, b := range r.Brokers {
			got, addresses = append(got, b.Name), append(addresses, b.Addrs["0"])
		}
		slices.Sort(got)
		if slices.Equal(got, want) {
			return addresses
		}
	}
	t.Fatalf("%s has %s at %q, not at %q: %v", server, topic, got, want, err)
	return nil
}

// clients counts the clients of RocketMQ, which share what they know by their names.
var clients int

type sender interface {
	SendSync(ctx context.Context, ms ...*primitive.Message) (*primitive.SendResult, error)
}

func produces(t *testing.T, servers []string) sender {
	t.Helper()
	clients++
	p, err := producer.NewDefaultProducer(producer.WithNameServer(servers), producer.WithGroupName("names"),
		producer.WithInstanceName(fmt.Sprint("writer-", clients)), producer.WithRetry(2))
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Shutdown() })
	return p
}

func sends(t *testing.T, p sender, topic string) (broker string) {
	t.Helper()
	r, err := p.SendSync(t.Context(), primitive.NewMessage(topic, []byte("m")))
	if err == nil && r.Status != primitive.SendOK {
		err = errors.New(r.String())
	}
	if err != nil {
		t.Fatalf("send to %s: %v", topic, err)
	}
	return r.MessageQueue.BrokerName
}

// sent sends n messages by a new producer and gives the brokers that took them.
func sent(t *testing.T, servers []string, topic string, n int) (by []string) {
	t.Helper()
	p := produces(t, servers)
	for range n {
		by = append(by, sends(t, p, topic))
	}
	slices.Sort(by)
	return slices.Compact(by)
}

// received reads n messages by a new consumer.
func received(t *testing.T, servers []string, topic string, n int) {
	t.Helper()
	clients++
	c, err := consumer.NewPushConsumer(consumer.WithNameServer(servers), consumer.WithGroupName("readers-"+topic),
		consumer.WithInstance(fmt.Sprint("reader-", clients)), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	if err != nil {
		t.Fatal(err)
	}
	got := make(chan string, 1000)
	err = c.Subscribe(topic, consumer.MessageSelector{}, func(_ context.Context, ms ...*primitive.MessageExt) (
		consumer.ConsumeResult, error) {
		for _, m := range ms {
			got <- m.OffsetMsgId
		}
		return consumer.ConsumeSuccess, nil
	})
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Shutdown() }()
	seen, late := map[string]bool{}, time.After(40*time.Second)
	for len(seen) < n {
		select {
		case id := <-got:
			seen[id] = true
		case <-late:
			t.Fatalf("%d of %d messages of %s came", len(seen), n, topic)
		}
	}
}
