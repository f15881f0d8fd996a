package main

import "context"

type loadFunc = func(context.Context, *cluster) (*load, error)

// replicatedRows returns the rows that compare classic queues under --replicas 3 with RabbitMQ's quorum queues.
func replicatedRows() []*row {
	large := func(publishers, bytes int) func(string) loadFunc {
		return func(kind string) loadFunc {
			return roundTrip{publishers: publishers, burst: 1, bytes: bytes, connect: connectAMQP(kind, 1)}.load
		}
	}
	return []*row{
		replicatedRow("100b", "100 B persistent, confirms and acks", amqpLoad),
		replicatedRow("16k", "16 KiB, eight publishers with a queue each", large(8, 16<<10)),
		replicatedRow("1m", "1 MiB, four publishers with a queue each", large(4, 1<<20)),
	}
}

func replicatedRow(size, what string, loadFor func(queueType string) loadFunc) *row {
	return &row{name: "replicated-" + size + "-3", what: "AMQP " + what + ", classic with --replicas 3, compared with quorum queues",
		peer: "rabbitmq", nodes: 3, replicated: true,
		load: func(ctx context.Context, c *cluster) (*load, error) {
			if c.trine {
				return loadFor("classic")(ctx, c)
			}
			return loadFor("quorum")(ctx, c)
		}}
}
