package outage

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"
)

var (
	inactiveLine    = regexp.MustCompile(`(?m)^(\S+ \S+) .* PIPELINE: channelInactive, the channel\[addr=\S*, id=(\w+)\]$`)
	closeLine       = regexp.MustCompile(`(?m) PIPELINE: CLOSE channel\[addr=\S*, id=(\w+)\]$`)
	rocketMQLogZone = time.FixedZone("GMT+8", 8*60*60) // whatever the machine's time zone is
)

// LastAbandonedRocketMQConnection returns when [RocketMQJava5] last lost a connection without canceling its pending
// requests, or the zero time.
//
// The client cancels requests in its CLOSE handler, which it runs only for a connection that is still in its table.
// If another thread needs the broken connection first, that thread replaces the entry, and the handler never runs.
func (l *Load) LastAbandonedRocketMQConnection() (time.Time, error) {
	log, err := os.ReadFile(filepath.Join(l.home(RocketMQJava5.runtime), "logs", "rocketmqlogs", "rocketmq_client.log"))
	if err != nil {
		return time.Time{}, err
	}
	return lastAbandonedConnection(string(log))
}

func lastAbandonedConnection(log string) (time.Time, error) {
	closed := map[string]bool{}
	for _, line := range closeLine.FindAllStringSubmatch(log, -1) {
		closed[line[1]] = true
	}
	for _, line := range slices.Backward(inactiveLine.FindAllStringSubmatch(log, -1)) {
		if closed[line[2]] {
			continue
		}
		at, err := time.ParseInLocation("2006-01-02 15:04:05.000", line[1], rocketMQLogZone)
		if err != nil {
			return time.Time{}, fmt.Errorf("invalid time in RocketMQ's client log: %w", err)
		}
		return at, nil
	}
	return time.Time{}, nil
}
