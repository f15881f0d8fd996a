//go:build full

package clients

import (
	"regexp"
	"testing"
)

// kafkaTools are those of Kafka 4.1.0. What they say of a new cluster of three nodes was recorded by
// java -cp 'LIBRARIES/*' java/KafkaTools.java SERVERS testdata <SCRIPT
var kafkaTools = tools{"testdata/kafka-tools.script", "testdata/kafka-tools.txt", "testdata/kafka-tools.other", []replacement{
	{regexp.MustCompile(`\b127\.\d+\.\d+\.\d+(\s*:?\d+)?`), `HOST`},
	{regexp.MustCompile(`(?i)(TopicId: |"directoryId": "|Cluster ?ID: +|^\d+\s+)[\w-]{22}`), `${1}ID`},
	{regexp.MustCompile(`\b1[789]\d{11}\b|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d:\d+`), `TIME`},
	{regexp.MustCompile(` --command-config \S+`), ``}, // the login
	{regexp.MustCompile(`"logDir":"[^"]*"`), `"logDir":"DIR"`},
	{regexp.MustCompile(`"size":[1-9]\d*`), `"size":SIZE`},
	{regexp.MustCompile(`\d+(\.\d+)? (records/sec|MB/sec|ms)`), `N $2`},
	{regexp.MustCompile(`^(TIME, TIME, )[\d.]+, [\d.]+, (\d+), .*`), `$1 $2 messages`},
	{regexp.MustCompile(`(LeaderId|Epoch|HighWatermark|Lag|LagTimeMs): +\d+`), `$1: N`},
	{regexp.MustCompile(`^\d+(\s+ID)\s+\d+\s+\d+`), `N $1 N N`},
	{regexp.MustCompile(`HOST +\(\d+\)`), `HOST (N)`},
	{regexp.MustCompile(`[\w-]{22}( +/HOST)`), `ID$1`},
	{regexp.MustCompile(`(records_consumed","count":)\d+`), `${1}N`},
	{regexp.MustCompile(`("partition":\d+),("offset":\d+)`), `$2,$1`},
	{regexp.MustCompile(`("partition":\d+),("topic":"[^"]*")`), `$2,$1`}, // in the order in which Java lists its getters
	{regexp.MustCompile(`^\s*(at |\w+\(\d+\): |trine\.(mode|min\.zones)=).*`), ``},
}}

// TestKafkasOwnTools runs a script of Kafka's command line tools, which must print what they print of
// a real cluster, but for ids, addresses, times and speeds.
func TestKafkasOwnTools(t *testing.T) {
	kafkaTools.check(t, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-cp", installed("java/tools/lib", "*"), "java/KafkaTools.java", addresses("9092", 0), "testdata")
}
