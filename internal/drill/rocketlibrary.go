package drill

import (
	"context"
	"time"

	"trine/internal/rocketclient"
)

// rocketLibrary creates the RocketMQ clients of a drill. The binary has only builtinRocket. The tests also supply
// Apache's Go client, which would add a dozen modules to every broker.
type rocketLibrary interface {
	// newProducer starts a producer. With defaults, the library's settings are not tuned for a fast failover.
	newProducer(config rocketclient.Config, defaults bool) (rocketProducer, error)
	// subscribe starts a consumer that passes the topic's messages to handle, from the first one on.
	subscribe(config rocketclient.ConsumerConfig, handle func(rocketclient.Message)) (stop func(), err error)
}

// rocketProducer has the methods of [rocketclient.Producer].
type rocketProducer interface {
	Send(ctx context.Context, body []byte) (rocketclient.SendResult, error)
	Close()
}

// readBackRouteInterval lets a reader find the queues that are missing from its first route, before their messages
// count as lost.
const readBackRouteInterval = time.Second

// builtinRocket is the rocketLibrary that uses rocketclient.
type builtinRocket struct{}

func (builtinRocket) newProducer(config rocketclient.Config, _ bool) (rocketProducer, error) {
	return rocketclient.NewProducer(config), nil
}

func (builtinRocket) subscribe(config rocketclient.ConsumerConfig, handle func(rocketclient.Message)) (func(), error) {
	return background(func(ctx context.Context) { rocketclient.Consume(ctx, config, handle) }), nil
}

func (r *rocketLoad) library() rocketLibrary {
	if r.p.rocket != nil {
		return r.p.rocket
	}
	return builtinRocket{}
}

// config returns the settings for a client of the load's topic.
func (r *rocketLoad) config(group string) rocketclient.Config {
	return rocketclient.Config{NameServers: r.servers(), Topic: r.topic, Group: group}
}

// readBackConfig returns the settings for a consumer whose delays are not measured.
func (r *rocketLoad) readBackConfig(group string) rocketclient.ConsumerConfig {
	config := rocketclient.ConsumerConfig{Config: r.config(group)}
	config.RouteInterval = readBackRouteInterval
	return config
}
