package remote

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestArgumentsAcceptUnits(t *testing.T) {
	for given, want := range map[string]string{
		"x-message-ttl=2m": `{"x-message-ttl":120000}`, "expires=1d": `{"expires":86400000}`, "message-ttl=5": `{"message-ttl":5}`,
		"reconnect-delay=1m": `{"reconnect-delay":60}`, "x-max-length-bytes=2MB": `{"x-max-length-bytes":2000000}`,
		"max-age=7d": `{"max-age":"604800s"}`, "max-age=1M": `{"max-age":"1M"}`, "region=2m": `{"region":"2m"}`,
		"message-ttl=10us": "null", "a=1 a=2": "null", "x-max-length": "null", "=1": "null",
	} {
		all, err := Arguments("argument", strings.Fields(given))
		if got, _ := json.Marshal(all); string(got) != want || (err != nil) != (want == "null") {
			t.Errorf("%s: got %s, %v; want %s", given, got, err, want)
		}
	}
}
