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

// LastFailedRocketMQWrite returns when [RocketMQJava5] last logged a failed write to a connection, or the zero time.
// A request that fails because the client reads a reset or the end of the connection does not count.
func (l *Load) LastFailedRocketMQWrite() (time.Time, error) {
	name := filepath.Join(l.home(RocketMQJava5.runtime), "logs", "rocketmqlogs", "rocketmq_client.log")
	log, err := os.ReadFile(name)
	if err != nil {
		return time.Time{}, err
	}
	lines := failedWriteLine.FindAllSubmatch(log, -1)
	if len(lines) == 0 {
		return time.Time{}, nil
	}
	last, err := time.ParseInLocation("2006-01-02 15:04:05.000", string(lines[len(lines)-1][1]), rocketMQLogZone)
	if err != nil {
		return time.Time{}, fmt.Errorf("invalid time in %s: %w", name, err)
	}
	return last, nil
}
