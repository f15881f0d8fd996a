//go:build full

package clients

import (
	"testing"
)

// TestKafkaJavaClient34 runs one row of the client matrix (tests/suites/matrix): the client of Spark 3.5 and Flink 1.20.
func TestKafkaJavaClient34(t *testing.T) {
	got := program(t, "", "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-cp", installed("java/kafka-3.4/lib", "*"), "../../suites/matrix/kafka-java/KafkaCheck.java",
		addresses("9092", 0), "java-3_4", "3.4.1")
	if want := "ok produce\nok group\nok transaction\n"; got != want {
		t.Errorf("the client printed %q, want %q", got, want)
	}
}
