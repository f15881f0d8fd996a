package outage

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

var (
	failedWriteLine = regexp.MustCompile(`(?m)^(\S+ \S+) WARN .* - send a request command to channel <.*failed\.$`)
	rocketMQLogZone = time.FixedZone("GMT+8", 8*60*60) // whatever the machine's time zone is
)

// RocketMQWriteFailed reports whether [RocketMQJava5] has logged a failed write to a connection since the given time.
// A request that fails because the client reads a reset or the end of the connection does not count.
func (l *Load) RocketMQWriteFailed(since time.Time) (bool, error) {
	name := filepath.Join(l.home(RocketMQJava5.runtime), "logs", "rocketmqlogs", "rocketmq_client.log")
	log, err := os.ReadFile(name)
	if err != nil {
		return false, err
	}
	lines := failedWriteLine.FindAllSubmatch(log, -1)
	if len(lines) == 0 {
		return false, nil
	}
	last, err := time.ParseInLocation("2006-01-02 15:04:05.000", string(lines[len(lines)-1][1]), rocketMQLogZone)
	if err != nil {
		return false, fmt.Errorf("invalid time in %s: %w", name, err)
	}
	return last.After(since), nil
}
