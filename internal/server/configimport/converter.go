package configimport

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"trine/internal/protocol/kafka/sasl"
)

// converter converts the settings of one broker. Functions for related settings take their lines first, and
// classify decides about the rest.
type converter struct {
	options Options
	file    string // empty: the settings are those of a container
	result  Result

	root    string // Container.Root
	mounted bool   // the container has RabbitMQ's files

	byKey    map[string]*Line  // the last line for each of the broker's keys
	assigned map[string]string // the value of each of Trine's keys

	enabledPlugins map[string]bool // see parseEnabledPlugins; nil if the file was not found

	definedUsers      []string // in RabbitMQ's definitions file
	definitionsUnread bool     // there is such a file, but it is invalid or on another machine
}

func newConverter(o Options) *converter {
	return &converter{options: o, byKey: map[string]*Line{}, assigned: map[string]string{}}
}

func (c *converter) inImage() bool { return c.file == "" }

// path returns where to read a file that a setting refers to.
func (c *converter) path(name string) string {
	if filepath.IsAbs(name) {
		return filepath.Join(c.root, name)
	}
	return name
}

// add records a setting. As in all three brokers, it overrides an earlier one with the same key.
func (c *converter) add(l *Line) {
	if earlier := c.byKey[l.key]; earlier != nil {
		earlier.handled, earlier.Why = true, "overridden by "+cmp.Or(l.Place, l.Name)
	}
	c.byKey[l.key] = l
	c.result.Lines = append(c.result.Lines, l)
}

// implied adds a line for something that the source does not state, such as a default.
func (c *converter) implied(name string) *Line {
	l := &Line{Name: name, handled: true}
	c.result.Lines = append(c.result.Lines, l)
	return l
}

// value returns the value of a setting, or "" if it is not set.
func (c *converter) value(key string) string {
	if l := c.byKey[key]; l != nil {
		return l.value
	}
	return ""
}

// take marks a setting as handled and returns it, or nil if it is not set.
func (c *converter) take(key string) *Line {
	l := c.byKey[key]
	if l != nil {
		l.handled = true
	}
	return l
}

// use takes a setting whose effect is part of the conversion of another, and returns its value.
func (c *converter) use(key string) string {
	if l := c.take(key); l != nil {
		l.Status = max(l.Status, Imported)
	}
	return c.value(key)
}

// pending returns the settings that are not handled yet, in their order in the source.
func (c *converter) pending() []*Line {
	return slices.DeleteFunc(slices.Clone(c.result.Lines), func(l *Line) bool { return l.handled })
}

// takeAll takes the pending settings whose keys match a regular expression.
func (c *converter) takeAll(pattern string) []*Line {
	re := whole(pattern)
	lines := slices.DeleteFunc(c.pending(), func(l *Line) bool { return !re.MatchString(l.key) })
	for _, l := range lines {
		l.handled = true
	}
	return lines
}

// set assigns a value in TOML syntax to one of Trine's keys. If the key has another value, that one stays.
func (c *converter) set(l *Line, key, value string) {
	switch earlier, exists := c.assigned[key]; {
	case !exists:
		c.assigned[key] = value
		l.Became = append(l.Became, Setting{key, value})
	case earlier != value:
		l.reject(fmt.Sprintf("conflicts with another setting, which already set %s to %s", key, earlier))
	}
	l.Status = max(l.Status, Imported)
}

func (c *converter) setString(l *Line, key, value string) { c.set(l, key, quote(value)) }

func (c *converter) setList(l *Line, key string, values ...string) {
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = quote(v)
	}
	c.set(l, key, "["+strings.Join(quoted, ", ")+"]")
}

// copyString, copyInt and copyBool convert a setting that only has another name in Trine.
func (c *converter) copyString(from, to string) {
	if l := c.take(from); l != nil {
		c.setString(l, to, l.value)
	}
}

func (c *converter) copyInt(from, to string) {
	if l := c.take(from); l != nil {
		if n, err := strconv.Atoi(l.value); err != nil {
			l.fail("invalid value: expected an integer")
		} else {
			c.set(l, to, strconv.Itoa(n))
		}
	}
}

func (c *converter) copyBool(from, to string) {
	if l := c.take(from); l != nil {
		if v := c.choice(from, "true", "false"); v != "" {
			c.set(l, to, v)
		}
	}
}

// choice takes a setting and returns its value in lower case. It returns "" if the setting is not set, or if its
// value is not one of the valid ones, which leaves the setting unresolved.
func (c *converter) choice(key string, valid ...string) string {
	v := strings.ToLower(c.use(key))
	if l := c.byKey[key]; l != nil && !slices.Contains(valid, v) {
		l.fail("invalid value: expected one of " + strings.Join(valid, ", "))
		return ""
	}
	return v
}

// setAddress assigns a listen address. An empty host means all addresses.
func (c *converter) setAddress(l *Line, key, host, port string) {
	if !validPort(port) {
		l.fail("invalid port: expected a number from 1 to 65535")
		return
	}
	c.setString(l, key, net.JoinHostPort(cmp.Or(strings.Trim(host, "[]"), "0.0.0.0"), port))
}

func validPort(port string) bool {
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}

// convert converts all settings.
func (c *converter) convert(b Broker) {
	switch b {
	case RabbitMQ:
		c.convertRabbitMQ()
	case Kafka:
		c.convertKafka()
	case RocketMQ:
		c.convertRocketMQ()
	}
	if b == RabbitMQ && c.inImage() {
		return // RabbitMQ takes the values of variables literally, and mounts.expand has handled the files
	}
	for _, l := range c.byKey {
		value := l.value
		if whole(ldapPatterns).MatchString(l.key) {
			value = ldapVariables.Replace(value)
		}
		if withoutListener(l.key) == sasl.MappingRules {
			value = withoutGroupReferences(value)
		}
		if l.Status != Skipped && placeholder.MatchString(value) && l.key != "default_pass" {
			l.Status, l.Became = Unresolved, nil
			l.Why = "the value contains a variable or template expression, which Trine does not expand; replace it with the actual value"
		}
	}
}

// placeholder matches the references of Kafka's configuration providers and of rabbitmq.conf.
var placeholder = regexp.MustCompile(`\$\{.+\}|\$\(.+\)`)

// note raises the status of a line. The explanation of the most severe status is kept.
func (l *Line) note(s Status, why string) *Line {
	if s > l.Status || l.Why == "" {
		l.Why = why
	}
	l.Status = max(l.Status, s)
	return l
}

func (l *Line) warn(why string) *Line { return l.note(Warning, why) }
func (l *Line) fail(why string) *Line { return l.note(Unresolved, why) }

// reject records that a setting cannot be imported: an error for a critical setting, and a warning for others.
func (l *Line) reject(why string) {
	if critical(l.key) {
		l.fail(why)
	} else {
		l.warn(why)
	}
}

// failMembership records that a node would form a separate cluster instead of joining the others.
func (l *Line) failMembership(why string) {
	l.fail(why + "; " + addNodes).Instead = "peers"
	l.Membership = true
}

// split returns the items of a list without surrounding spaces, and omits empty ones.
func split(list, separators string) (items []string) {
	for _, s := range strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if s = strings.TrimSpace(s); s != "" {
			items = append(items, s)
		}
	}
	return items
}

// compiled caches the results of whole, so that the rule tables cost nothing in commands that do not use them.
var compiled sync.Map

// whole compiles a regular expression that must match the whole text.
func whole(pattern string) *regexp.Regexp {
	re, ok := compiled.Load(pattern)
	if !ok {
		re = regexp.MustCompile(`^(?s:` + pattern + `)$`)
		compiled.Store(pattern, re)
	}
	return re.(*regexp.Regexp)
}
