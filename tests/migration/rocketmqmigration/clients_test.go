//go:build full

package rocketmqmigration

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

// startJava runs Workload.java until the test ends, and returns its input.
func startJava(t *testing.T, l *ledger, topics []string) io.Writer {
	args := append(strings.Fields(smallJVM), "-Xmx128m", "-Duser.home="+t.TempDir(),
		"-cp", filepath.Join(libraries, clientVersion, "*"), "Workload.java", oldNameServer)
	cmd := exec.Command("java", append(args, topics...)...)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	var reader sync.WaitGroup
	reader.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var kind, name string
			var number int
			if _, err := fmt.Sscan(lines.Text(), &kind, &name, &number); err != nil {
				t.Log(lines.Text())
				continue
			}
			l.add(kind, name, event{number, strings.SplitN(lines.Text(), " ", 4)[3]})
		}
	})
	t.Cleanup(func() {
		_ = in.Close()
		reader.Wait()
		check(t, cmd.Wait())
	})
	return in
}

// goTopic is the topic and the group of the Go clients.
const goTopic = "go"

// A goApp is one instance of an application that uses rocketmq-client-go. Its consumer rejects every other message
// once.
type goApp struct {
	stopProducer, stopConsumer func()
}

// startGo starts an instance. The instances share next, the number of the next message.
func startGo(t *testing.T, l *ledger, next *atomic.Int64, nameServers ...string) goApp {
	rlog.SetLogLevel("fatal")
	instance := strconv.FormatInt(time.Now().UnixNano(), 10)
	c, err := rocketmq.NewPushConsumer(consumer.WithNameServer(nameServers), consumer.WithGroupName(goTopic),
		consumer.WithInstance("consumer-"+instance))
	check(t, err)
	check(t, c.Subscribe(goTopic, consumer.MessageSelector{},
		func(_ context.Context, ms ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			n, err := strconv.Atoi(string(ms[0].Body))
			if err != nil || n%2 == 0 && ms[0].ReconsumeTimes == 0 {
				return consumer.ConsumeRetryLater, err
			}
			l.add("received", goTopic, event{n, ms[0].Queue.BrokerName})
			return consumer.ConsumeSuccess, nil
		}))
	check(t, c.Start())
	p, err := rocketmq.NewProducer(producer.WithNameServer(nameServers), producer.WithGroupName("go-producers"),
		producer.WithInstanceName("producer-"+instance))
	check(t, err)
	check(t, p.Start())

	running, stop := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		for ; running.Err() == nil; time.Sleep(250 * time.Millisecond) {
			n := int(next.Add(1))
			result, err := p.SendSync(context.Background(), primitive.NewMessage(goTopic, []byte(strconv.Itoa(n))))
			if err != nil || result.Status != primitive.SendOK {
				l.add("failed", goTopic, event{n, fmt.Sprint(result, err)})
				continue
			}
			l.add("sent", goTopic, event{n, result.MessageQueue.BrokerName})
		}
	})
	app := goApp{
		stopProducer: sync.OnceFunc(func() { stop(); sender.Wait(); _ = p.Shutdown() }),
		stopConsumer: sync.OnceFunc(func() { _ = c.Shutdown() }),
	}
	t.Cleanup(app.stop)
	return app
}

func (a goApp) stop() {
	a.stopProducer()
	a.stopConsumer()
}
