package shovel

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
)

// Values of Definition.deleteAfter that are not a number of messages.
const (
	never       = -1
	queueLength = -2
)

const (
	defaultPrefetch       = 1000
	defaultReconnectDelay = 5 * time.Second
	reconnectDelayMin     = 100 * time.Millisecond
)

// ErrAMQP10 is returned for a shovel with an AMQP 1.0 source or destination.
var ErrAMQP10 = errors.New("AMQP 1.0 is not supported: src-protocol and dest-protocol must be amqp091 or local")

// End is the source or the destination of a shovel. A nil field was not specified.
type End struct {
	URIs []client.URI

	protocol             string
	queue, exchange, key *string
	queueArgs            wire.Table
	predeclared          bool
}

// Definition is the validated value of a shovel's parameter.
type Definition struct {
	Source, Dest End

	ackMode         transfer.AckMode
	reconnectDelay  time.Duration
	prefetch        int
	consumerArgs    wire.Table
	consumerName    *string
	deleteAfter     int64
	lifetime        time.Duration        // src-delete-after-duration, or 0
	properties      []func(*wire.Fields) // each overwrites one property
	forwardHeaders  bool
	timestampHeader bool
	unroutable      string // dest-unroutable, or ""
}

// Parse validates a parameter's value, which must have been decoded with json.Number. Its errors have RabbitMQ's texts.
func Parse(name string, value any) (*Definition, error) {
	r := newReader(name, value)
	d := &Definition{Source: readEnd(r, "src-"), Dest: readEnd(r, "dest-")}
	if d.Source.protocol == "amqp10" || d.Dest.protocol == "amqp10" {
		return nil, ErrAMQP10
	}
	d.ackMode = transfer.AckMode(r.enum("ack-mode", "on-confirm", "no-ack", "on-publish", "on-confirm"))
	d.reconnectDelay = r.seconds("reconnect-delay", defaultReconnectDelay)
	if d.reconnectDelay != 0 {
		d.reconnectDelay = max(d.reconnectDelay, reconnectDelayMin)
	}
	d.consumerArgs, d.consumerName = r.table("src-consumer-args"), r.text("src-consumer-name")
	d.lifetime = readLifetime(r)
	d.unroutable = r.enum("dest-unroutable", "", "wait", "drop")

	// The value of an old name is the default for the current name.
	d.prefetch = int(r.integer("src-prefetch-count", r.integer("prefetch-count", defaultPrefetch, math.MaxUint16), math.MaxUint16))
	d.deleteAfter = readDeleteAfter(r, "src-delete-after", readDeleteAfter(r, "delete-after", never))
	d.properties = readProperties(r, "dest-publish-properties", readProperties(r, "publish-properties", nil))
	d.forwardHeaders = r.boolean("dest-add-forward-headers", r.boolean("add-forward-headers", false))
	d.timestampHeader = r.boolean("dest-add-timestamp-header", r.boolean("add-timestamp-header", false))

	switch {
	case d.Source.queue == nil && d.Source.exchange == nil:
		r.fail("Must specify 'src-exchange' or 'src-queue'")
	case d.Source.queue != nil && d.Source.exchange != nil:
		r.fail("Cannot specify 'src-exchange' and 'src-queue'")
	case d.Dest.queue != nil && d.Dest.exchange != nil:
		r.fail("Cannot specify 'dest-exchange' and 'dest-queue'")
	case d.deleteAfter >= 0 && d.ackMode == transfer.NoAck:
		r.fail("Cannot specify 'no-ack' and numerical 'delete-after'")
	}
	if err := r.finish(); err != nil {
		return nil, err
	}
	if d.loops() {
		return nil, fmt.Errorf("the source and the destination are the same queue %q, so its messages would be forwarded forever; "+
			"change one of them, or set src-delete-after", *d.Source.queue)
	}
	if d.Source.exchange != nil && d.Source.key == nil {
		d.Source.key = new("")
	}
	return d, nil
}

// loops reports whether the shovel would publish to its source queue without an end.
func (d *Definition) loops() bool {
	target := d.Dest.queue
	if d.Dest.exchange != nil && *d.Dest.exchange == "" {
		target = d.Dest.key
	}
	if d.Source.queue == nil || target == nil || *target != *d.Source.queue || d.deleteAfter != never || d.lifetime > 0 {
		return false
	}
	return slices.ContainsFunc(d.Source.URIs, func(from client.URI) bool { return slices.ContainsFunc(d.Dest.URIs, from.SameVHost) })
}

// CheckVersion returns an error if some nodes of a cluster with this version might be unable to run the shovel.
func (d *Definition) CheckVersion(version int) error {
	if d.unroutable != "" && version < core.SafeDefaultsVersion {
		return core.NeedsVersion("set dest-unroutable", core.SafeDefaultsVersion)
	}
	return nil
}

func readEnd(r *reader, prefix string) End {
	e := End{protocol: r.enum(prefix+"protocol", "amqp091", "amqp10", "amqp091", "local"),
		queue: r.text(prefix + "queue"), exchange: r.text(prefix + "exchange"), key: r.text(prefix + "exchange-key"),
		queueArgs: r.table(prefix + "queue-args"), predeclared: r.boolean(prefix+"predeclared", false)}
	if e.queue != nil && *e.queue == "" {
		r.fail("%squeue must not be empty", prefix)
	}
	value, ok := r.take(prefix + "uri")
	if !ok {
		r.fail("Key %q not found in %s", prefix+"uri", r.name)
		return e
	}
	var err error
	if e.URIs, err = client.ParseURIs(value); err != nil {
		r.fail("%suri: %v", prefix, err)
	}
	if e.protocol == "local" { // RabbitMQ also ignores the host
		for i, u := range e.URIs {
			e.URIs[i] = u.AsLocal()
		}
	}
	return e
}

func readLifetime(r *reader) time.Duration {
	const key = "src-delete-after-duration"
	seconds := r.integer(key, -1, math.MaxInt32)
	if seconds == 0 {
		r.fail("%s should be a positive integer (seconds), actually was 0", key)
	}
	return time.Duration(max(seconds, 0)) * time.Second
}

func readDeleteAfter(r *reader, key string, otherwise int64) int64 {
	value, ok := r.take(key)
	switch n, isInteger := asInteger(value); {
	case !ok:
		return otherwise
	case value == "never":
		return never
	case value == "queue-length":
		return queueLength
	case isInteger && n >= 0:
		return n
	}
	r.fail(`%s should be a number greater than or equal to 0, "never" or "queue-length", actually was %s`, key, term(value))
	return never
}

func readProperties(outer *reader, key string, otherwise []func(*wire.Fields)) (setters []func(*wire.Fields)) {
	value, ok := outer.take(key)
	if !ok {
		return otherwise
	}
	r := newReader(key, value)
	for _, p := range wire.TextProperties {
		if text := r.text(p.Name); text != nil {
			raw := []byte(*text)
			setters = append(setters, func(f *wire.Fields) { f.Flags, *p.Field(f) = f.Flags|p.Flag, raw })
		}
	}
	if n := r.integer("delivery_mode", -1, wire.Persistent); n >= 0 {
		setters = append(setters, func(f *wire.Fields) { f.Flags, f.DeliveryMode = f.Flags|wire.HasDeliveryMode, uint8(n) })
	}
	if n := r.integer("priority", -1, math.MaxUint8); n >= 0 {
		setters = append(setters, func(f *wire.Fields) { f.Flags, f.Priority = f.Flags|wire.HasPriority, uint8(n) })
	}
	if n := r.integer("timestamp", -1, math.MaxInt64); n >= 0 {
		setters = append(setters, func(f *wire.Fields) { f.Flags, f.Timestamp = f.Flags|wire.HasTimestamp, uint64(n) })
	}
	if err := r.finish(); err != nil {
		outer.fail("%v", err)
	}
	return setters
}
