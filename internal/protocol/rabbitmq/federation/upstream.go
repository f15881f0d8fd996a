package federation

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
)

// The components of the runtime parameters that define upstreams.
const (
	UpstreamComponent = "federation-upstream"
	SetComponent      = "federation-upstream-set"
)

// definition is a JSON object with the keys of an upstream.
type definition = map[string]any

// upstream is a validated definition.
type upstream struct {
	uris           []client.URI
	ackMode        transfer.AckMode
	prefetch       int64
	reconnectDelay time.Duration
	trustUserID    bool

	exchange      string // "": the name of the local exchange
	maxHops       int64
	expires       int64 // milliseconds; 0: never
	messageTTL    int64 // milliseconds; -1: unlimited
	queueType     string
	keepResources bool
	bindNoWait    bool
	singleChannel bool

	queue       string // "": the name of the local queue
	consumerTag string // "": derived from the upstream's name
}

// CheckUpstream validates the value of a federation-upstream parameter.
func CheckUpstream(name string, value any) error {
	def, ok := value.(definition)
	if !ok {
		return fmt.Errorf("upstream %q must be a JSON object", name)
	}
	if _, ok := def["uri"]; !ok {
		return fmt.Errorf("upstream %q has no uri", name)
	}
	_, err := parseUpstream(def)
	return err
}

// CheckUpstreamSet validates the value of a federation-upstream-set parameter.
func CheckUpstreamSet(name string, value any) error {
	if name == allUpstreams {
		return errors.New(`the upstream set "all" is predefined; use another name`)
	}
	members, ok := value.([]any)
	if !ok {
		return fmt.Errorf(`upstream set %q must be a JSON array such as [{"upstream": "NAME"}]`, name)
	}
	for i, member := range members {
		upstreamName, overrides := splitMember(member)
		if upstreamName == "" {
			return fmt.Errorf(`member %d of upstream set %q must be a JSON object with the key "upstream"`, i+1, name)
		}
		if _, err := parseUpstream(overrides); err != nil {
			return err
		}
	}
	return nil
}

// splitMember returns the upstream that a member of a set names, and the keys that the member overrides.
func splitMember(member any) (name string, overrides definition) {
	def, _ := member.(definition)
	name, _ = def["upstream"].(string)
	overrides = maps.Clone(def)
	delete(overrides, "upstream")
	return name, overrides
}

// parseUpstream validates the keys that def contains, and applies the defaults for the others.
func parseUpstream(def definition) (*upstream, error) {
	r := &keyReader{unread: maps.Clone(def)}
	u := &upstream{
		prefetch:      r.integer("prefetch-count", 1000, 0, math.MaxUint16),
		trustUserID:   r.boolean("trust-user-id"),
		exchange:      r.name("exchange"),
		maxHops:       r.integer("max-hops", 1, 1, math.MaxInt16),
		expires:       r.integer("expires", 0, 0, math.MaxInt64),
		messageTTL:    r.integer("message-ttl", -1, 0, math.MaxInt64),
		queueType:     r.choice("queue-type", "classic", "quorum"),
		keepResources: r.choice("resource-cleanup-mode", "default", "never") == "never",
		bindNoWait:    r.boolean("bind-nowait"),
		singleChannel: r.choice("channel-use-mode", "multiple", "single") == "single",
		queue:         r.name("queue"),
		consumerTag:   r.name("consumer-tag"),
	}
	// Unlike a shovel, a link with a delay of 0 reconnects too.
	u.reconnectDelay = time.Duration(max(r.integer("reconnect-delay", 5, 0, math.MaxInt32), 1)) * time.Second
	u.ackMode = transfer.AckMode(r.choice("ack-mode", "on-confirm", "on-publish", "no-ack"))
	if v, ok := r.take("uri"); ok {
		var err error
		u.uris, err = client.ParseURIs(v)
		r.fail(err)
	}
	if len(r.unread) > 0 {
		r.fail(fmt.Errorf("unknown key %q in upstream definition", slices.Min(slices.Collect(maps.Keys(r.unread)))))
	}
	return u, r.err
}

// keyReader reads the keys of a definition, and remembers the first error. Its errors omit the value, which might be
// a misplaced URI with a password.
type keyReader struct {
	unread definition
	err    error
}

func (r *keyReader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

func (r *keyReader) take(key string) (any, bool) {
	v, ok := r.unread[key]
	delete(r.unread, key)
	return v, ok
}

func (r *keyReader) integer(key string, byDefault, minimum, maximum int64) int64 {
	v, ok := r.take(key)
	if !ok {
		return byDefault
	}
	number, _ := v.(json.Number)
	n, err := number.Int64()
	if err != nil || n < minimum || n > maximum {
		r.fail(fmt.Errorf("%s must be an integer from %d to %d", key, minimum, maximum))
	}
	return n
}

func (r *keyReader) boolean(key string) bool {
	v, ok := r.take(key)
	b, valid := v.(bool)
	if ok && !valid {
		r.fail(fmt.Errorf("%s must be true or false", key))
	}
	return b
}

func (r *keyReader) name(key string) string {
	v, ok := r.take(key)
	s, valid := v.(string)
	if ok && (!valid || len(s) > wire.ShortMax) {
		r.fail(fmt.Errorf("%s must be a string of at most %d bytes", key, wire.ShortMax))
	}
	return s
}

// choice returns one of the options. The first option is the default.
func (r *keyReader) choice(key string, options ...string) string {
	v, ok := r.take(key)
	if s, _ := v.(string); slices.Contains(options, s) {
		return s
	}
	if ok {
		r.fail(fmt.Errorf("%s must be one of: %s", key, strings.Join(options, ", ")))
	}
	return options[0]
}
