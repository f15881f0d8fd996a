//go:build full

package clients

import (
	"slices"
	"strings"
	"testing"
)

// TestKafkasJavaClientLogsIn by every mechanism, and is told when it may not.
func TestKafkasJavaClientLogsIn(t *testing.T) {
	createTopic(t, "clients-login", "in-sync")
	write := func(mechanism, password string) (string, error) {
		module := "org.apache.kafka.common.security.scram.ScramLoginModule"
		if mechanism == "PLAIN" {
			module = "org.apache.kafka.common.security.plain.PlainLoginModule"
		}
		c := slices.Insert(javaCommand("KafkaClient.java"), 1, "-Dclient.security.protocol=SASL_PLAINTEXT",
			"-Dclient.sasl.mechanism="+mechanism, "-Dclient.sasl.jaas.config="+module+
				` required username="guest" password="`+password+`";`)
		return outside("", append(c, "write", addresses("9092", 0), "clients-login", mechanism, "10")...)
	}
	for _, m := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		if out, err := write(m, "guest"); err != nil {
			t.Errorf("%s: %v\n%s", m, err, out)
		}
	}
	out, err := write("SCRAM-SHA-512", "wrong")
	if err == nil || !strings.Contains(out+err.Error(), "SaslAuthenticationException: Authentication failed during "+
		"authentication due to invalid credentials with SASL mechanism SCRAM-SHA-512") {
		t.Errorf("a wrong password: %v\n%s", err, out)
	}
}
