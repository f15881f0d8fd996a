package setup

import (
	"fmt"
	"strings"
	"unicode"

	"trine/internal/protocol"
	"trine/internal/protocol/rocketmq/wire"
)

// settingClusterName is the cluster name under which a node reports and registers the brokers.
const settingClusterName = "brokerClusterName"

// checkClusterName validates the value of brokerClusterName. A node without a broker needs the name too, because its
// NameServer and its gRPC port report the brokers of the other nodes.
func (c *Settings) checkClusterName(name string) error {
	if c.Broker == protocol.Off && c.NameServer == protocol.Off && (c.GRPC == "" || c.GRPC == protocol.Off) {
		return fmt.Errorf("%s is a broker setting, but --broker is off", settingClusterName)
	}
	invalid := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	if name == "" || len(name) > wire.TopicBytesMax || strings.ContainsFunc(name, invalid) {
		return fmt.Errorf("invalid %s %q: must have 1 to %d bytes, without spaces or control characters",
			settingClusterName, name, wire.TopicBytesMax)
	}
	return nil
}
