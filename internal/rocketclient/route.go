package rocketclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync/atomic"
	"time"
)

// The defaults of rocketmq-client-go.
const (
	routeInterval = 30 * time.Second
	routeTimeout  = 6 * time.Second
)

// MasterID is the broker ID of a group's master.
const MasterID = 0

const (
	permWrite = 2
	permRead  = 4
)

// Queue identifies a queue of a topic.
type Queue struct {
	Broker string // the name of the broker group
	ID     int
}

// String returns "broker/ID".
func (q Queue) String() string { return fmt.Sprint(q.Broker, "/", q.ID) }

// route lists the queues of a topic and the addresses of their brokers. It is immutable.
type route struct {
	writable, readable []Queue
	addresses          map[string]map[int64]string // by broker group and broker ID
}

// LookUpBrokers asks a NameServer, on a new connection, for the addresses of a topic's brokers. It returns them by
// broker group and broker ID.
func LookUpBrokers(ctx context.Context, nameServer, topic string) (map[string]map[int64]string, error) {
	response, err := Call(ctx, nameServer, GetRoute, Fields{"topic": topic}, "")
	if err != nil {
		return nil, err
	}
	r, err := parseRoute(response.Body)
	if err != nil {
		return nil, err
	}
	return r.addresses, nil
}

// numericKey matches the keys that RocketMQ writes without quotes.
var numericKey = regexp.MustCompile(`([{,])(\d+):`)

func parseRoute(body []byte) (*route, error) {
	var data struct {
		BrokerDatas []struct {
			BrokerName  string
			BrokerAddrs map[int64]string
		}
		QueueDatas []struct {
			BrokerName                          string
			Perm, ReadQueueNums, WriteQueueNums int
		}
	}
	if err := json.Unmarshal(numericKey.ReplaceAll(body, []byte(`$1"$2":`)), &data); err != nil {
		return nil, fmt.Errorf("invalid route: %w", err)
	}
	r := &route{addresses: map[string]map[int64]string{}}
	for _, b := range data.BrokerDatas {
		r.addresses[b.BrokerName] = b.BrokerAddrs
	}
	for _, q := range data.QueueDatas {
		if q.Perm&permWrite != 0 && r.addresses[q.BrokerName][MasterID] != "" {
			r.writable = appendQueues(r.writable, q.BrokerName, q.WriteQueueNums)
		}
		if q.Perm&permRead != 0 {
			r.readable = appendQueues(r.readable, q.BrokerName, q.ReadQueueNums)
		}
	}
	return r, nil
}

func appendQueues(queues []Queue, broker string, count int) []Queue {
	for id := range count {
		queues = append(queues, Queue{broker, id})
	}
	return queues
}

// pullAddress returns the address of the preferred broker of a group, or else that of the one with the lowest ID. It
// returns "" if the group has no brokers.
func (r *route) pullAddress(group string, preferred int64) string {
	brokers := r.addresses[group]
	if brokers[preferred] != "" || len(brokers) == 0 {
		return brokers[preferred]
	}
	return brokers[slices.Min(slices.Collect(maps.Keys(brokers)))]
}

// Config has the settings that producers and consumers share.
type Config struct {
	NameServers []string
	Topic       string
	Group       string

	// RouteInterval is the time between two lookups of the route. The default is 30 s. As in Apache's clients, a failed
	// request does not cause a lookup.
	RouteInterval time.Duration
}

// router caches the route of a topic.
type router struct {
	Config
	pool    *pool
	lookups atomic.Uint32 // selects the NameServer
	route   atomic.Pointer[route]
}

// newRouter returns a router with an empty route. Its connections are closed when ctx ends.
func newRouter(ctx context.Context, config Config) *router {
	config.RouteInterval = cmp.Or(config.RouteInterval, routeInterval)
	r := &router{Config: config, pool: newPool(ctx)}
	r.route.Store(&route{})
	return r
}

// refresh asks the NameServers in turn until one returns a route. After an error, the cached route is unchanged.
func (r *router) refresh(ctx context.Context) error {
	err := errors.New("no NameServer is configured")
	first := int(r.lookups.Add(1) - 1)
	for i := range r.NameServers {
		var response Response
		server := r.NameServers[(first+i)%len(r.NameServers)]
		if response, err = r.pool.call(ctx, routeTimeout, server, GetRoute, Fields{"topic": r.Topic}, nil); err != nil {
			continue
		}
		var found *route
		if found, err = parseRoute(response.Body); err == nil {
			r.route.Store(found)
			return nil
		}
	}
	return fmt.Errorf("look up the route of topic %q: %w", r.Topic, err)
}

// wait waits for d, and reports whether ctx is still active.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
