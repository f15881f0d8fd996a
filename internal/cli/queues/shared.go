package queues

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	amqp "trine/internal/protocol/rabbitmq/interop"
)

// deleteError explains why a queue or exchange was not deleted. For one that is shared from another protocol,
// RabbitMQ's API says only that access was refused.
func (c *commands) deleteError(err error, kind, name string) error {
	var shares []admin.Shared
	if c.vhost == "/" && remote.RefusedWith(err, remote.AccessRefused) && c.Call(http.MethodGet, "shared", nil, nil, &shares) == nil {
		for _, s := range shares {
			if sharedAs(s, kind, name) {
				return fmt.Errorf("cannot delete %s %q: it is shared from topic %q; to remove it, run trine stream unshare %s --with %s",
					kind, name, s.Name, s.Name, amqp.Name)
			}
		}
	}
	return c.named(err, kind, name)
}

// sharedAs reports whether s appears in AMQP as the given queue or exchange. The queues of a topic with several
// partitions are named NAME-0, NAME-1 and so on.
func sharedAs(s admin.Shared, kind, name string) bool {
	full := string(amqp.Name) + "/" + name
	suffix, ok := strings.CutPrefix(full, s.With+"-")
	partition, err := strconv.Atoi(suffix)
	return full == s.With || kind == "queue" && ok && err == nil && partition >= 0 && partition < s.Logs
}
