package operations

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/pcre"
)

// setting is a key that a policy may have: how RabbitMQ calls its value where the
// value is not as it must be, whether operators may set it too, and what it must be.
type setting struct {
	called   string
	operator bool
	ok       func(v any) bool
}

func isText(v any) bool { _, ok := v.(string); return ok }

func atLeast(min int64) func(any) bool {
	return func(v any) bool {
		n, ok := v.(json.Number)
		if !ok {
			return false
		}
		i, err := n.Int64()
		return err == nil && i >= min
	}
}

func among(names ...string) func(any) bool {
	return func(v any) bool { s, ok := v.(string); return ok && slices.Contains(names, s) }
}

var age = regexp.MustCompile(`^[0-9]+[YMDhms]$`)

// settings are all keys. Those of mirrored queues are RabbitMQ 3.13's; those that begin
// with trine- are Trine's own.
var settings = map[string]setting{
	"alternate-exchange":            {"alternate exchange name", false, isText},
	"consumer-timeout":              {"consumer timeout", false, atLeast(0)},
	"consumer-disconnected-timeout": {"consumer disconnected timeout", false, atLeast(0)},
	"delayed-retry-type":            {"delayed retry type. Must be one of: all, failed, returned, disabled", true, among(topology.RetryTypes...)},
	"delayed-retry-min":             {"delayed retry minimum delay. Must be a positive integer", true, atLeast(1)},
	"delayed-retry-max":             {"delayed retry maximum delay. Must be a positive integer", true, atLeast(1)},
	"dead-letter-exchange":          {"dead letter exchange name", false, isText},
	"dead-letter-routing-key":       {"dead letter routing key", false, isText},
	"dead-letter-strategy":          {"dead letter strategy", false, among("at-most-once", "at-least-once")},
	"message-ttl":                   {"message TTL", true, atLeast(0)},
	"expires":                       {"queue expiry", true, atLeast(1)},
	"max-length":                    {"maximum length", true, atLeast(0)},
	"max-length-bytes":              {"maximum length in bytes", true, atLeast(0)},
	"max-in-memory-length":          {"maximum memory in bytes", true, atLeast(0)},
	"max-in-memory-bytes":           {"maximum memory in bytes", true, atLeast(0)},
	"queue-mode":                    {"queue-mode value", false, among("default", "lazy")},
	"queue-version":                 {"queue-version value", true, atLeast(1)},
	"overflow":                      {"overflow value", true, among("drop-head", "reject-publish", "reject-publish-dlx")},
	"delivery-limit":                {"delivery limit", true, atLeast(-1 << 31)},
	"max-age":                       {"max age", false, func(v any) bool { s, ok := v.(string); return ok && age.MatchString(s) }},
	"queue-leader-locator":          {"queue leader locator value", false, among("client-local", "balanced", "random", "least-leaders")},
	"queue-master-locator":          {"queue master locator", false, among("client-local", "min-masters", "random")},
	"initial-cluster-size":          {"cluster size", false, atLeast(0)},
	"target-group-size":             {"target group size", true, atLeast(0)},
	"stream-max-segment-size-bytes": {"segment size", false, atLeast(0)},
	"stream-filter-size-bytes":      {"filter size. Valid range is 16-255", false, atLeast(16)},
	"federation-upstream":           {"federation upstream name", false, isText},
	"federation-upstream-set":       {"federation upstream set name", false, isText},
	"federation-upstream-pattern":   {"federation upstream pattern", false, isText},
	"ha-mode":                       {"ha-mode value", false, among("all", "exactly", "nodes")},
	"ha-params": {"ha-params value", false, func(v any) bool {
		_, list := v.([]any)
		return list || atLeast(1)(v)
	}},
	"ha-sync-mode":           {"ha-sync-mode value", false, among("manual", "automatic")},
	"ha-sync-batch-size":     {"ha-sync-batch-size value", false, atLeast(1)},
	"ha-promote-on-failure":  {"ha-promote-on-failure value", false, among("always", "when-synced")},
	"ha-promote-on-shutdown": {"ha-promote-on-shutdown value", false, among("always", "when-synced")},
	"trine-kind":             {"queue type", false, among("classic", "quorum")},
	"trine-copies":           {"replication factor", false, atLeast(1)},
	"trine-min-zones": {"number of zones; trine-min-zones must be from 1 to 7", false,
		func(v any) bool { return atLeast(1)(v) && !atLeast(8)(v) }},
	"remote-storage": {"remote-storage value; use true, false or delete", false,
		func(v any) bool { return v == true || v == false || v == topology.DeleteRemote }},
	"local-max-age": {"local-max-age; use a positive number and one of Y, M, D, h, m or s", false,
		func(v any) bool { s, _ := v.(string); _, ok := topology.MaxAge(s); return ok }},
	"local-max-length-bytes": {"local-max-length-bytes; use a positive number", false, atLeast(1)},
}

// PolicyKeys returns the sorted keys that policies and operator policies accept.
func PolicyKeys() (all, operator []string) {
	all = slices.Sorted(maps.Keys(settings))
	return all, slices.DeleteFunc(slices.Clone(all), func(key string) bool { return !settings[key].operator })
}

// PolicyTargets are what a policy may apply to.
var PolicyTargets = []string{"queues", "classic_queues", "quorum_queues", "streams", "exchanges", "all"}

// checkPolicy says in RabbitMQ's words why a policy is none, or "".
func checkPolicy(b object, operator bool) string {
	pattern, ok := b["pattern"].(string)
	if !ok {
		return "pattern should be a binary but was " + apijson.Erlang(b["pattern"])
	}
	if _, err := pcre.Compile(pattern); err != nil {
		return fmt.Sprintf("pattern should be regular expression but is invalid: {%q,%d}",
			strings.TrimPrefix(err.Error(), "error parsing regexp: "), len(pattern))
	}
	if p, ok := b["priority"]; ok {
		if !atLeast(-1 << 31)(p) {
			return "priority should be a number, actually was " + apijson.Erlang(p)
		}
	}
	if to, ok := b["apply-to"]; ok {
		name, _ := to.(string)
		if !slices.Contains(PolicyTargets, name) {
			return fmt.Sprintf("apply-to '%v' unrecognised; should be one of: 'queues', "+
				"'classic_queues',  'quorum_queues', 'streams', 'exchanges', or 'all'", to)
		}
	}
	d, ok := b["definition"].(object)
	if !ok {
		return "definition should be an object but was " + apijson.Erlang(b["definition"])
	}
	if len(d) == 0 {
		return "no policy provided"
	}
	if unknown := unknownSettings(d, operator); len(unknown) > 0 {
		return apijson.Erlang(unknown) + " are not recognised policy settings"
	}
	return cmp.Or(checkSettings(d), checkTiering(d, apijson.Text(b, "apply-to")))
}

// checkTiering returns why a policy's keys for tiered storage would have no effect, or "".
func checkTiering(d object, applyTo string) string {
	switch {
	case d["remote-storage"] != nil && applyTo != "streams":
		return "remote-storage applies only to streams; set apply-to to 'streams'"
	case d["remote-storage"] != true && (d["local-max-age"] != nil || d["local-max-length-bytes"] != nil):
		return "local-max-age and local-max-length-bytes require remote-storage to be true"
	}
	return ""
}

func checkSettings(d object) string {
	why := []string{}
	for k, v := range d {
		if s := settings[k]; !s.ok(v) {
			why = append(why, apijson.Erlang(v)+" is not a valid "+s.called)
		}
	}
	if _, err := pcre.Compile(apijson.Text(d, topology.UpstreamPatternKey)); err != nil {
		why = append(why, fmt.Sprintf("%s is not a valid federation upstream pattern: %v", apijson.Erlang(d[topology.UpstreamPatternKey]), err))
	}
	unset := func(key string) bool { return d[key] == nil }
	if len(slices.DeleteFunc(slices.Clone(topology.FederationKeys), unset)) > 1 {
		why = append(why, "cannot specify federation-upstream, federation-upstream-set or federation-upstream-pattern together")
	}
	if kind := d["delayed-retry-type"]; among("all", "failed", "returned")(kind) && unset("delayed-retry-min") {
		why = append(why, fmt.Sprint("delayed-retry-min is required when delayed-retry-type is ", kind))
	}
	if len(why) == 0 {
		return ""
	}
	return slices.Min(why)
}

func unknownSettings(definition object, operator bool) object {
	unknown := maps.Clone(definition)
	maps.DeleteFunc(unknown, func(key string, _ any) bool {
		s, known := settings[key]
		return known && (s.operator || !operator)
	})
	return unknown
}
