package amqp10

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"

	"trine/internal/protocol/rabbitmq/amqp10/wire"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
)

const (
	queuesPrefix    = "/queues/"
	exchangesPrefix = "/exchanges/"
)

// addressKind specifies what an address refers to.
type addressKind uint8

const (
	existingQueue   addressKind = iota // key is the name of a queue that must exist
	declaredQueue                      // key is the name of a queue that is declared if necessary
	exchangeWithKey                    // a fixed routing key or binding key
	exchangeOnly                       // as a target, the routing key is each message's subject
	anonymousRelay                     // each message has its address in the property "to"
)

// address is a parsed address. Messages for a queue are published to the default exchange, whose name is empty.
type address struct {
	kind          addressKind
	exchange, key []byte
}

func hasPrefix(text []byte, prefix string) bool {
	return len(text) >= len(prefix) && string(text[:len(prefix)]) == prefix
}

// parseAddress parses the address of a source or target in either format.
func parseAddress(text []byte) (a address, ok bool) {
	if hasPrefix(text, queuesPrefix) || hasPrefix(text, exchangesPrefix) {
		return a, a.parseV2(text)
	}
	return parseV1(string(text))
}

// parseV2 parses an address of version 2, whose names are percent-encoded. It reuses the memory of a.
func (a *address) parseV2(text []byte) (ok bool) {
	var exchange, key []byte
	switch {
	case hasPrefix(text, queuesPrefix):
		a.kind, key = existingQueue, text[len(queuesPrefix):]
	case hasPrefix(text, exchangesPrefix):
		a.kind = exchangeWithKey
		exchange, key, _ = bytes.Cut(text[len(exchangesPrefix):], []byte{'/'})
	default:
		return false
	}
	if a.exchange, ok = appendUnescaped(a.exchange[:0], exchange); !ok {
		return false
	}
	if a.key, ok = appendUnescaped(a.key[:0], key); !ok {
		return false
	}
	if a.kind == existingQueue {
		return len(a.key) > 0
	}
	return len(a.exchange) > 0 && string(a.exchange) != "amq.default"
}

// appendUnescaped decodes one segment of a path. It fails if the result is too long for a name or a routing key.
func appendUnescaped(b, segment []byte) (_ []byte, ok bool) {
	for len(segment) > 0 && len(b) < amqpwire.ShortMax {
		c, size := [1]byte{segment[0]}, 1
		switch c[0] {
		case '/':
			return b, false
		case '%':
			if size = 3; len(segment) < size {
				return b, false
			}
			if _, err := hex.Decode(c[:], segment[1:size]); err != nil {
				return b, false
			}
		}
		b, segment = append(b, c[0]), segment[size:]
	}
	return b, len(segment) == 0
}

// parseV1 parses an address of version 1, in which only the slash is escaped.
func parseV1(text string) (a address, ok bool) {
	var exchange, key string
	switch parts := strings.SplitN(text, "/", 5); {
	case len(parts) == 1:
		a.kind, key = declaredQueue, text
	case parts[0] != "":
		return a, false
	case text == "/queue":
		return address{kind: exchangeOnly}, true
	case len(parts) == 3 && parts[1] == "queue":
		a.kind, key = declaredQueue, parts[2]
	case len(parts) == 4 && parts[1] == "amq" && parts[2] == "queue":
		a.kind, key = existingQueue, parts[3]
	case len(parts) == 3 && parts[1] == "topic":
		a.kind, exchange, key = exchangeWithKey, "amq.topic", parts[2]
	case len(parts) == 4 && parts[1] == "exchange" && parts[2] != "" && parts[3] != "":
		a.kind, exchange, key = exchangeWithKey, parts[2], parts[3]
	case (len(parts) == 3 || len(parts) == 4) && parts[1] == "exchange" && parts[2] != "":
		a.kind, exchange = exchangeOnly, parts[2]
	default:
		return a, false
	}
	a.exchange, a.key = []byte(strings.ReplaceAll(exchange, "%2F", "/")), []byte(strings.ReplaceAll(key, "%2F", "/"))
	return a, max(len(a.exchange), len(a.key)) <= amqpwire.ShortMax && (key != "" || a.kind == exchangeOnly)
}

// queueAddress returns the address of a queue in version 2.
func queueAddress(name string) []byte {
	b := []byte(queuesPrefix)
	for _, c := range []byte(name) {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~", c) >= 0 {
			b = append(b, c)
		} else {
			b = fmt.Appendf(b, "%%%02X", c)
		}
	}
	return b
}

func invalidSource(text []byte) *wire.Error {
	return wire.Errorf(wire.InvalidField, "Attach refused: invalid source address %.300q "+
		"(use /queues/QUEUE with a percent-encoded name)", text)
}

func invalidTarget(text []byte) *wire.Error {
	rest, isExchange := bytes.CutPrefix(text, []byte(exchangesPrefix))
	if name, _, _ := bytes.Cut(rest, []byte{'/'}); isExchange && (len(name) == 0 || string(name) == "amq.default") {
		return wire.Errorf(wire.InvalidField, "Attach refused: invalid target address %.300q "+
			"(the default exchange has no address; use /queues/QUEUE)", text)
	}
	return wire.Errorf(wire.InvalidField, "Attach refused: invalid target address %.300q "+
		"(use /queues/QUEUE or /exchanges/EXCHANGE/KEY with percent-encoded names)", text)
}
