package configimport

import "testing"

func TestKafkaCheckIntervalsAreSkipped(t *testing.T) {
	for _, text := range []string{"log.retention.check.interval.ms=1000", "producer.id.expiration.check.interval.ms=1000"} {
		r, err := importFiles(t, Options{}, kafkaFile, text)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, text, r, "", "#   applies only to Kafka's internals")
	}
}
