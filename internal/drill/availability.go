package drill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// availabilityWarmUp is the same for all brokers, so that the fault occurs at the same point of the clients' timers.
// It exceeds the 5 s for which a new franz-go client does not refresh its metadata.
const availabilityWarmUp = 6 * time.Second

// withDefaultClients returns a copy of the mode for Options.Availability.
func (m Mode) withDefaultClients() *Mode {
	open := m.open
	m.open = func() workload {
		w := open()
		switch w := w.(type) {
		case *kafkaLoad:
			w.defaults, w.spread = true, true
		case *amqpLoad:
			w.defaults = true
		}
		return w
	}
	m.Patient, m.stopsAtRepair = true, true
	if m.groups == clientGroup {
		m.groups = victimGroup // RocketMQ's clients have to connect to the DLedger leader, so Trine's do too
	}
	return &m
}

// warmUp lets the load run before the first fault. With Options.Availability, it also waits until the consumers
// have caught up, so that a slow start does not count as an interruption.
func (s *series) warmUp(ctx context.Context) error {
	if !s.o.Availability {
		sleep(ctx, s.o.patience(warmUp))
		return nil
	}
	sleep(ctx, availabilityWarmUp)
	limited, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	err := retry(limited, backOffMax, func() error {
		for _, t := range s.track {
			if t.p.ledger.LastAck() < 0 || t.p.ledger.Behind(interruptionThreshold) {
				return fmt.Errorf("the clients of %s did not keep up with the load before the fault", t.m.Name)
			}
		}
		return nil
	})
	// DLedger's clients resume at their next route refresh, so a late fault would shorten their interruption.
	late := s.now() - availabilityWarmUp
	dledger := slices.ContainsFunc(s.f.modes, func(m *Mode) bool { return m.groups == victimGroup })
	if err == nil && dledger && late > time.Second {
		sleep(ctx, javaRouteInterval-late%javaRouteInterval)
	}
	return err
}

// javaRouteInterval is the default pollNameServerInterval of RocketMQ's Java client.
const javaRouteInterval = 30 * time.Second

// staleViewMax is how long a repaired node may still report the cluster's state from before the fault.
const staleViewMax = 3 * time.Second

// recoverWithoutLoad ends the load, and waits until the cluster is healthy. Only the time until the repair is
// compared, and RocketMQ's replicas can take minutes to catch up under load.
func (s *series) recoverWithoutLoad(ctx context.Context) error {
	s.stopLoad()
	sleep(ctx, staleViewMax)
	return s.whole(ctx)
}

// sideRate is the number of records per second for each side topic.
const sideRate = 4

// startSideTopics makes the producer also write to a topic on each healthy node, as it would with a topic of several
// partitions. These records are not measured, because they would hide the interruption.
func (k *kafkaLoad) startSideTopics(ctx context.Context) error {
	for _, node := range k.p.at {
		topic := fmt.Sprintf("side-%s-%d", k.p.id, node)
		if err := k.create(ctx, topic, node); err != nil {
			return err
		}
		if err := k.p.cluster.Healthy(ctx, []Want{{Part: topic, Copies: k.p.replicas}}); err != nil {
			return err
		}
		k.sideTopics = append(k.sideTopics, topic)
	}
	k.onClose(background(func(ctx context.Context) {
		paced(ctx, sideRate, func() {
			for _, topic := range k.sideTopics {
				k.c.Produce(ctx, &kgo.Record{Topic: topic}, nil)
			}
		})
	}))
	return nil
}
