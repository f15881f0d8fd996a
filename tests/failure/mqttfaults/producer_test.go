//go:build full

package mqttfaults

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

// producerVariable turns the test binary into a Kafka producer for the given broker. In the process of the MQTT
// clients, the producer would wait behind thousands of their goroutines.
const producerVariable = "MQTTFAULTS_PRODUCER"

func init() {
	if broker := os.Getenv(producerVariable); broker != "" {
		produce(broker)
	}
}

// produce sends 200 records per second with acks=all, and prints when each was sent and acknowledged. It never returns.
func produce(broker string) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0))
	if err != nil {
		log.Fatal(err)
	}
	for range time.Tick(5 * time.Millisecond) {
		sent := time.Now()
		producer.Produce(context.Background(), kgo.StringRecord("order"), func(_ *kgo.Record, err error) {
			if err != nil {
				log.Fatal(err)
			}
			fmt.Println(sent.UnixNano(), time.Now().UnixNano())
		})
	}
}

// startProducer produces to a partition that node 2 leads. The returned function waits for the records that were sent
// since a given time, and returns their latencies.
func (c *cluster) startProducer() (latencies func(since time.Time) durations) {
	t := c.t
	admin := nodes.Must(kadm.NewOptClient(kgo.SeedBrokers(c.Address(2, "kafka"))))(t)
	defer admin.Close()
	nodes.Must(admin.CreateTopic(t.Context(), 1, size, nil, "orders"))(t)
	check(t, nodes.API(c.Hosts[1], "POST", "guest:guest", "trine/v1/move?name=kafka/orders/0", `{"nodes":[2,3,1]}`, nil))
	c.await("the partition's leader", func() error {
		topics, err := admin.ListTopics(t.Context(), "orders")
		if leader := topics["orders"].Partitions[0].Leader; err != nil || leader != 2 {
			return fmt.Errorf("the leader is node %d: %v", leader, err)
		}
		return nil
	})

	cmd := exec.CommandContext(t.Context(), nodes.Must(os.Executable())(t))
	cmd.Env, cmd.Stderr = append(os.Environ(), producerVariable+"="+c.Address(2, "kafka")), os.Stderr
	launch.Attach(cmd, syscall.SIGKILL)
	output := bufio.NewReader(nodes.Must(cmd.StdoutPipe())(t))
	check(t, cmd.Start())
	var mu sync.Mutex
	var records [][2]int64
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	reading.Go(func() {
		defer func() { _ = cmd.Wait() }() // reports the kill at the end of the test
		for r := [2]int64{}; ; {
			if _, err := fmt.Fscanln(output, &r[0], &r[1]); err != nil {
				return
			}
			mu.Lock()
			records = append(records, r)
			mu.Unlock()
		}
	})
	return func(since time.Time) (all durations) {
		until := time.Now().UnixNano()
		poller.Until(t, "the producer has caught up", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(records) > 0 && records[len(records)-1][0] > until
		})
		mu.Lock()
		defer mu.Unlock()
		for _, r := range records {
			if since.UnixNano() <= r[0] && r[0] <= until {
				all = append(all, time.Duration(r[1]-r[0]))
			}
		}
		return all
	}
}
