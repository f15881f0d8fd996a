package main

import (
	"crypto/x509/pkix"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"trine/internal/server/certtest"
)

func TestQueueIsConsumedOverTLS(t *testing.T) {
	ca := certtest.NewAuthority(t, "servers")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "node"})
	const secure = "127.0.63.1:15671"
	startOn(t, "127.0.63.1", "--https", secure, "--tls-cert", cert, "--tls-key", key)
	trine := func(stdin string, args ...string) string {
		t.Helper()
		cmd := exec.Command("trine", append(args, "--http", secure, "--ca", ca.File)...)
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("trine %v: %v: %.500s", args, err, out)
		}
		return string(out)
	}
	input := strings.Repeat("small\n", 5000) + strings.Repeat("large", 1<<20) + "\n\x1b[2J\xff\n"
	trine("", "queue", "create", "orders")
	trine(input, "produce", "orders", "--key", "a message key, not a private key")
	if got := trine("", "consume", "orders", "--ack"); got != input {
		t.Errorf("got %d bytes that differ from the %d bytes of input", len(got), len(input))
	}
}

// The commands stop at the first refusal, so they do not show that each route checks the permissions itself.
func TestBulkRoutesCheckPermissions(t *testing.T) {
	p := startOn(t, "127.0.173.1")
	for _, args := range []string{"topic create secret", "topic create open", "queue create secret",
		"user create app --password pw --tags management", "user grant app --configure ^$ --write ^$ --read ^$",
		"acl allow app --topic secret --operation describe", "acl allow app --topic open --operation read"} {
		if out, err := p.command(strings.Fields(args)...); err != nil {
			t.Fatalf("%s: %v: %s", args, err, out)
		}
	}
	const commit = `{"group":"g","cursors":[]}`
	for _, c := range []struct {
		route, password, body string
		want                  int
	}{
		{"produce?protocol=kafka&name=secret", "pw", "x", http.StatusForbidden},
		{"seek?protocol=kafka&name=secret", "pw", "{}", http.StatusForbidden},
		{"fetch?protocol=kafka&name=secret", "pw", "{}", http.StatusForbidden},
		{"fetch?protocol=amqp&name=secret", "pw", "{}", http.StatusForbidden},
		{"subscribe?protocol=amqp&name=secret", "pw", "{}", http.StatusForbidden},
		{"commit?protocol=kafka&name=secret", "pw", commit, http.StatusForbidden},
		{"commit?name=open", "pw", commit, http.StatusForbidden},
		{"fetch?name=open", "wrong", "{}", http.StatusUnauthorized},
		{"fetch?name=open", "pw", `{"max":1,"cursors":[{"stream_id":1}]}`, http.StatusNotFound}, // not a partition of open
		{"seek?name=open", "pw", "{}", http.StatusOK},
	} {
		req, err := http.NewRequest(http.MethodPost, "http://"+p.at["http"]+"/api/trine/v1/bulk/"+c.route, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth("app", c.password)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != c.want {
			t.Errorf("%s %s: got status %d, want %d", c.route, c.body, resp.StatusCode, c.want)
		}
	}
}
