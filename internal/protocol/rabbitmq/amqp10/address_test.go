package amqp10

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseAddress(t *testing.T) {
	const invalid = "invalid"
	kinds := [...]string{existingQueue: "existing", declaredQueue: "declared", exchangeWithKey: "key", exchangeOnly: "subject"}
	long := strings.Repeat("x", 255)
	for text, want := range map[string]string{
		"/queues/a%20b%2fc":        "existing  a b/c",
		"/queues/" + long:          "existing  " + long,
		"/queues/" + long + "x":    invalid,
		"/queues/":                 invalid,
		"/queues/a/b":              invalid,
		"/queues/%zz":              invalid,
		"/queues/%2":               invalid,
		"/exchanges/x":             "key x ",
		"/exchanges/x/a+%C3%A9":    "key x a+é",
		"/exchanges/x/a/b":         invalid,
		"/exchanges//q":            invalid,
		"/exchanges/amq%2Edefault": invalid,
		"a%20b%2Fc":                "declared  a%20b/c",
		"/queue/q":                 "declared  q",
		"/queue":                   "subject  ",
		"/amq/queue/q":             "existing  q",
		"/topic/a.#":               "key amq.topic a.#",
		"/exchange/x/k":            "key x k",
		"/exchange/x":              "subject x ",
		"/exchange/x/":             "subject x ",
		"/exchange//q":             invalid,
		"/queue/":                  invalid,
		"/unknown/q":               invalid,
		"a/b":                      invalid,
		"":                         invalid,
		long + "x":                 invalid,
	} {
		got := invalid
		if a, ok := parseAddress([]byte(text)); ok {
			got = fmt.Sprintf("%s %s %s", kinds[a.kind], a.exchange, a.key)
		}
		if got != want {
			t.Errorf("%.40q: got %q, want %q", text, got, want)
		}
	}
	const name = "a b/é%~"
	if a, ok := parseAddress(queueAddress(name)); !ok || string(a.key) != name {
		t.Errorf("address %s refers to %q", queueAddress(name), a.key)
	}
}

func TestTargetOnTheDefaultExchangeIsExplained(t *testing.T) {
	for text, want := range map[string]bool{"/exchanges/amq.default/q": true, "/exchanges//q": true, "/exchanges/x/%": false, "/x": false} {
		if err := invalidTarget([]byte(text)); strings.Contains(err.Error(), "default exchange") != want {
			t.Errorf("%s: %v", text, err)
		}
	}
}
