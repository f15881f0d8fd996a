package group

import (
	"strings"
	"testing"
)

// TestLimitsOfGroupsAreCheckedAsInKafka tells brokers settings, separated by spaces.
func TestLimitsOfGroupsAreCheckedAsInKafka(t *testing.T) {
	for told, want := range map[string]string{
		"":                                       "",
		"group.consumer.session.timeout.ms=9000": "", // the lowest limit follows where it was not set
		"group.consumer.session.timeout.ms=9000 group.consumer.min.session.timeout.ms=10000": "group.consumer.session.timeout.ms " +
			"must be greater than or equal to group.consumer.min.session.timeout.ms",
		"group.consumer.min.heartbeat.interval.ms=1000 group.consumer.max.heartbeat.interval.ms=4000": "group.consumer.heartbeat.interval.ms must be less than or equal to " +
			"group.consumer.max.heartbeat.interval.ms",
		"group.share.min.heartbeat.interval.ms=9000 group.share.max.heartbeat.interval.ms=8000": "group.share.max.heartbeat.interval.ms " +
			"must be greater than or equal to group.share.min.heartbeat.interval.ms",
		"group.share.min.record.lock.duration.ms=30001":                                              `setting "group.share.min.record.lock.duration.ms": invalid value "30001" (use an integer from 1000 to 30000)`,
		"group.consumer.assignors=range":                                                             "",
		"group.consumer.assignors=range,org.apache.kafka.coordinator.group.assignor.UniformAssignor": "",
		"group.consumer.assignors=range,range": `setting "group.consumer.assignors": invalid value "range,range" ` +
			`(use a comma-separated list of ["uniform" "range"] without duplicates)`,
		"group.consumer.assignors=":    `setting "group.consumer.assignors": invalid value "" (use a comma-separated list of ["uniform" "range"] without duplicates)`,
		"group.share.assignors=simple": "",
		"group.share.assignors=range":  `setting "group.share.assignors": invalid value "range" (use a comma-separated list of ["simple"] without duplicates)`,
	} {
		var c Config
		var err error
		for _, one := range strings.Fields(told) {
			name, value, _ := strings.Cut(one, "=")
			if err == nil {
				err = c.Set(name, value)
			}
			if err == nil && c.Shown()[name] == "" {
				t.Errorf("%s is not shown", name)
			}
		}
		if err == nil {
			err = c.Check()
		}
		if got := ""; err != nil {
			if got = err.Error(); got != want {
				t.Errorf("%q: %s", told, got)
			}
		} else if want != "" {
			t.Errorf("%q: taken, and not %s", told, want)
		}
	}
}
