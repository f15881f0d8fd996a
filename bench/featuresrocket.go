package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"trine/internal/rocketclient"
)

// filteringBroker is oneBroker with SQL filters, which RocketMQ disables by default.
var filteringBroker = &layout{name: "filter", what: "one broker with SQL filters", nodes: 1,
	peer: []string{"single", "--set", "enablePropertyFilter=true"}}

// rocketQueue is one queue of a topic, with a connection to its broker.
type rocketQueue struct {
	topic
	id   int
	conn *rocketclient.Conn
}

func (f *featureRun) openRocketQueue(t topic, id int) (*rocketQueue, error) {
	conn, err := dialRocket(t.at, rocketThreads)
	if err != nil {
		return nil, err
	}
	f.cleanup(conn.Close)
	return &rocketQueue{t, id, conn}, nil
}

// newRocketQueue returns an empty queue of a new topic.
func (f *featureRun) newRocketQueue(ctx context.Context) (*rocketQueue, error) {
	t, err := rocketTopic(ctx, f.cluster)
	if err != nil {
		return nil, err
	}
	return f.openRocketQueue(t, 1) // rocketTopic has sent a message to queue 0
}

// fill sends n messages, each with the property that the function returns for it. n is a multiple of 100.
func (q *rocketQueue) fill(n int, property func(i int) string) error {
	const batch = 100
	for sent := 0; sent < n; sent += batch {
		if err := q.sendBatch(q.conn.Callers[0], q.id, batch, featureBytes, func(i int) string { return property(sent + i) }); err != nil {
			return fmt.Errorf("fill the topic: %w", err)
		}
	}
	return nil
}

// consume checks the next n messages from an offset on, and returns the offset after them. The second argument of
// check has the message's topic and properties.
func (q *rocketQueue) consume(ctx context.Context, from int64, n int, check func(body, rest []byte) error) (int64, error) {
	const bodyAt = 88 // in a message whose hosts have IPv4 addresses; the body's length precedes it
	for done := 0; done < n; {
		if ctx.Err() != nil {
			return 0, fmt.Errorf("only %d of %d messages arrived: %w", done, n, ctx.Err())
		}
		b, next, err := q.pull(q.conn.Callers[0], q.id, from)
		for from = next; err == nil && len(b) > 0; done++ {
			size, bodyEnd := binary.BigEndian.Uint32(b), bodyAt+binary.BigEndian.Uint32(b[bodyAt-4:])
			b, err = b[size:], check(b[bodyAt:bodyEnd], b[bodyEnd:size])
		}
		if err != nil {
			return 0, err
		}
	}
	return from, nil
}

// rocketDelay sends messages with a property that delays them by one second.
func rocketDelay(property, value string) featureSetup {
	fields := strings.Replace(sendFields, "WAIT", property+`\u0001`+value+`\u0002WAIT`, 1)
	return func(ctx context.Context, f *featureRun) (round, error) {
		q, err := f.newRocketQueue(ctx)
		if err != nil {
			return nil, err
		}
		var offset int64
		return func(ctx context.Context) (_ int, err error) {
			var senders load
			for _, by := range q.conn.Callers {
				senders.wait.Go(func() {
					body := make([]byte, featureBytes)
					for i := by.ID; i < f.size && senders.err() == nil; i += rocketThreads {
						stampDue(body, time.Second)
						senders.fail(retryBusy(by, rocketclient.SendMessageV2, body, fields,
							q.name, q.id, time.Now().UnixMilli(), by.ID, offset+int64(i), false, q.broker))
					}
				})
			}
			if senders.wait.Wait(); senders.err() != nil {
				return 0, senders.err()
			}
			offset, err = q.consume(ctx, offset, f.size, func(body, _ []byte) error { return checkDue(body, time.Second/4) })
			return f.size, err
		}, q.subscribe(q.conn.Callers[0])
	}
}

const filterHeartbeat = `{"clientID":%q,"consumerDataSet":[{"consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET",` +
	`"consumeType":"CONSUME_PASSIVELY","groupName":"bench","messageModel":"CLUSTERING","subscriptionDataSet":[` +
	`{"expressionType":%q,%s,"subVersion":0,"topic":%q}]}],"producerDataSet":[]}`

// rocketFilter reads a queue with a TAG or SQL92 filter that selects one of the values of a property. All messages
// count, including those that the broker skips.
func rocketFilter(kind string) featureSetup {
	const messages = 50_000
	name, expression := "TAGS", `"subString":"A","tagsSet":["A"],"codeSet":[65]` // 65 is Java's hash code of "A"
	if kind == "SQL92" {
		name, expression = "region", `"subString":"region IS NOT NULL AND region = 'A'"`
	}
	selected := name + "\x01A"
	return func(ctx context.Context, f *featureRun) (round, error) {
		q, err := f.newRocketQueue(ctx)
		if err != nil {
			return nil, err
		}
		if err := q.fill(messages, func(i int) string {
			if value := (i + 1) % f.size; value != 0 {
				return fmt.Sprintf("%s\x01%d", name, value)
			}
			return selected // as is the last message, so a round reads the whole queue
		}); err != nil {
			return nil, err
		}
		heartbeat := fmt.Appendf(nil, filterHeartbeat, fresh("client"), kind, expression, q.name)
		return func(ctx context.Context) (int, error) {
			_, err := q.consume(ctx, 0, messages/f.size, func(_, properties []byte) error {
				if !bytes.Contains(properties, []byte(selected)) {
					return fmt.Errorf("received a message that does not match the filter: %q", properties)
				}
				return nil
			})
			return messages, err
		}, retryBusy(q.conn.Callers[0], rocketclient.Heartbeat, heartbeat, "")
	}
}
