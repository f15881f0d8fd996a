//go:build full

package rocketmqmigration

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const (
	// pausedTopic follows the manual's steps for keeping the order. The topic "ordered" moves like any other.
	pausedTopic = "ordered-paused"

	// routeDelay is the manual's wait after a route change: clients refresh their routes every 30 s, and consumers
	// rebalance every 20 s.
	routeDelay = time.Minute
)

// A migration holds the clients that run while the test follows the manual.
type migration struct {
	*ledger
	topics, groups []string
	java           io.Writer
	goApp          goApp
	goNext         atomic.Int64
}

// startOldSystem starts RocketMQ and the clients, and waits until messages flow.
func startOldSystem(t *testing.T) *migration {
	javaTopics := []string{"plain", "ordered", pausedTopic, "delayed", "transaction", "retry"}
	if !strings.HasPrefix(oldVersion, "4.") {
		javaTopics = append(javaTopics, "timer")
	}
	m := &migration{ledger: &ledger{events: map[[2]string][]event{}}}
	m.topics = slices.Concat(javaTopics, []string{goTopic})
	m.groups = slices.Concat(m.topics, []string{"broadcast"})
	startRocketMQ(t, checkInterval)
	setOldPermission(t, "6", m.topics...)
	m.java = startJava(t, m.ledger, javaTopics)
	m.goApp = startGo(t, m.ledger, &m.goNext, oldNameServer)
	eventually(t, func() error {
		return forAll([]string{"plain", "broadcast", "ordered", pausedTopic, goTopic}, func(group string) error {
			if len(m.deliveries(group)) == 0 {
				return fmt.Errorf("group %s has received nothing", group)
			}
			return nil
		})
	})
	return m
}

func setOldPermission(t *testing.T, permission string, topics ...string) {
	for _, topic := range topics {
		mqadmin(t, "updateTopic", "-b", oldAddress, "-t", topic, "-r", "4", "-w", "4", "-p", permission)
	}
}

// tell sends a command to Workload.java.
func (m *migration) tell(t *testing.T, command, argument string) {
	_, err := fmt.Fprintln(m.java, command, argument)
	check(t, err)
}

// pause waits until the Java producer of a topic has stopped sending.
func (m *migration) pause(t *testing.T, topics ...string) {
	pauses := map[string]int{}
	for _, topic := range topics {
		pauses[topic] = len(m.get("paused", topic))
		m.tell(t, "pause", topic)
	}
	eventually(t, func() error {
		return forAll(topics, func(topic string) error {
			if len(m.get("paused", topic)) == pauses[topic] {
				return fmt.Errorf("the producer of %s has not paused", topic)
			}
			return nil
		})
	})
}

// awaitSends waits until Trine has acknowledged more messages of each topic.
func (m *migration) awaitSends(t *testing.T, topics ...string) {
	for _, topic := range topics {
		before := m.sentToTrine(topic)
		eventually(t, func() error {
			if m.sentToTrine(topic) == before {
				return fmt.Errorf("no message of topic %s reaches Trine", topic)
			}
			return nil
		})
	}
}

// finish stops the producers, and checks what each group has consumed.
func (m *migration) finish(t *testing.T) {
	m.goApp.stopProducer()
	m.pause(t, slices.DeleteFunc(slices.Clone(m.topics), func(topic string) bool { return topic == goTopic })...)
	defer func() {
		for _, group := range m.groups {
			m.verify(t, group)
		}
	}()
	eventually(t, func() error { return forAll(m.groups, m.missing) })
}

func TestMigrationLosesNothingWhileClientsRun(t *testing.T) {
	m := startOldSystem(t)
	unpaused := slices.DeleteFunc(slices.Clone(m.topics), func(topic string) bool { return topic == pausedTopic })

	t.Log("step 1: start Trine")
	_, nameServers := startTrine(t, 3)
	trine(t, "broker", "alter", "--all", "--mode", "dledger")
	eventually(t, func() error {
		return contains(mqadmin(t, "clusterList"), oldBroker, "broker-1", "broker-2", "broker-3")
	})

	t.Log("step 2: create the topics read-only")
	for _, topic := range m.topics {
		trine(t, "topic", "create", topic, "--protocol", "rocketmq", "--queues", "4", "--permission", "r")
	}
	trine(t, "group", "create", "retry", "--protocol", "rocketmq", "--max-retries", "5")
	time.Sleep(routeDelay)

	t.Log("step 3: allow writes to Trine")
	for _, topic := range unpaused {
		trine(t, "topic", "alter", topic, "--permission", "rw")
	}
	m.awaitSends(t, unpaused...)

	t.Log("steps 3 and 4 for the topic that keeps its order")
	m.pause(t, pausedTopic)
	eventually(t, func() error {
		return contains(mqadmin(t, "consumerProgress", "-g", pausedTopic), "Diff Total: 0\n")
	})
	trine(t, "topic", "alter", pausedTopic, "--permission", "rw")
	setOldPermission(t, "4", pausedTopic)

	t.Log("step 4: make the old topics read-only")
	setOldPermission(t, "4", unpaused...)
	time.Sleep(routeDelay)
	m.tell(t, "resume", pausedTopic)

	t.Log("step 5: drain and stop the old broker")
	eventually(t, func() error {
		err := drained(t)
		t.Log(err)
		return err
	})
	stopOld(t, oldBroker)
	m.awaitSends(t, m.topics...)

	t.Log("steps 6 and 8: change the clients' NameServers, and stop the old one")
	m.tell(t, "nameservers", strings.Join(nameServers, ";"))
	replaced := m.goApp // a rolling restart
	m.goApp = startGo(t, m.ledger, &m.goNext, nameServers...)
	replaced.stop()
	stopOld(t, "ns-1")
	time.Sleep(routeDelay)
	m.awaitSends(t, m.topics...)
	m.finish(t)
}

func TestTrineLeavesTheNameOfAnOldBrokerAlone(t *testing.T) {
	startRocketMQ(t, "brokerName=broker-1")
	cluster, _ := startTrine(t, 1)
	eventually(t, func() error { return contains(cluster[0].Output(), "broker name is in use", oldAddress) })
	check(t, contains(mqadmin(t, "clusterList"), oldAddress))
	stopOld(t, oldBroker)
	eventually(t, func() error { return contains(mqadmin(t, "clusterList"), trineHost(1)) })
}
