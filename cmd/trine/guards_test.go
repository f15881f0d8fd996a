package main

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"trine/internal/server/certtest"
)

// web asks a node's HTTP API as a user whose password is his name.
type web struct {
	t  *testing.T
	at string
}

// ask gives the answer, and wants its status. Further headers are pairs.
func (w web) ask(user, method, path, body string, want int, headers ...string) string {
	w.t.Helper()
	r, err := http.NewRequest(method, "http://"+w.at+path, strings.NewReader(body))
	if err != nil {
		w.t.Fatal(err)
	}
	r.SetBasicAuth(user, user)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	if err != nil || a.StatusCode != want {
		w.t.Errorf("%s %s as %s: %d %s, want %d (%v)", method, path, user, a.StatusCode, b, want, err)
	}
	return string(b)
}

// TestUsersAcrossProtocols: what one protocol's tools say of users holds under the others.
func TestUsersAcrossProtocols(t *testing.T) {
	data := t.TempDir()
	p := startOn(t, "127.0.68.1", "--data", data)
	w := web{t, p.at["http"]}
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()
	kafka := func(user string) *kadm.Client {
		c, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.RetryTimeout(time.Second),
			kgo.SASL(scram.Auth{User: user, Pass: user}.AsSha256Mechanism()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return kadm.NewClient(c)
	}
	guest := kafka("guest")

	t.Run("definitions leave passwords as they are", func(t *testing.T) {
		w := web{t, w.at}
		w.ask("guest", "PUT", "/api/users/ann", `{"password":"ann","tags":""}`, 201)
		own := w.ask("guest", "GET", "/api/definitions", "", 200)
		for range 2 {
			w.ask("guest", "POST", "/api/definitions", own, 204)
			for _, user := range []string{"ann", "guest"} {
				if _, err := kafka(user).ListTopics(ctx); err != nil {
					t.Errorf("%s logs in by SCRAM: %v", user, err)
				}
			}
		}
	})
	t.Run("rules go with their user", func(t *testing.T) {
		w := web{t, w.at}
		topics := func() int {
			t.Helper()
			ts, err := kafka("ann").ListTopics(ctx)
			if err != nil {
				t.Fatal(err)
			}
			return len(ts)
		}
		if _, err := guest.CreateTopic(ctx, 1, 1, nil, "orders"); err != nil {
			t.Fatal(err)
		}
		rs, err := guest.CreateACLs(ctx, kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("orders").
			ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
		if err != nil || rs[0].Err != nil {
			t.Fatal(rs, err)
		}
		if n := topics(); n != 1 {
			t.Errorf("ann sees %d topics", n)
		}
		w.ask("guest", "DELETE", "/api/users/ann", "", 204)
		w.ask("guest", "PUT", "/api/users/ann", `{"password":"ann","tags":""}`, 201)
		if n := topics(); n != 0 {
			t.Errorf("the next ann sees %d topics", n)
		}
	})
	t.Run("policymakers make no operator policies", func(t *testing.T) {
		w := web{t, w.at}
		w.ask("guest", "PUT", "/api/users/pat", `{"password":"pat","tags":"policymaker"}`, 201)
		w.ask("guest", "PUT", "/api/permissions/%2F/pat", `{"configure":".*","write":".*","read":".*"}`, 201)
		policy := `{"value":{"pattern":".*","definition":{"max-length":1},"apply-to":"queues"}}`
		w.ask("pat", "PUT", "/api/parameters/operator_policy/%2F/p", policy, 400)
		w.ask("pat", "PUT", "/api/parameters/vhost-limits/%2F/limits", `{"value":{"max-queues":0}}`, 401)
		w.ask("pat", "PUT", "/api/parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://","dest-uri":"amqp://",
			"src-queue":"a","dest-queue":"b"}}`, 201)
		w.ask("guest", "POST", "/api/definitions", w.ask("guest", "GET", "/api/definitions", "", 200), 204)
		if all := w.ask("guest", "GET", "/api/operator-policies", "", 200); strings.TrimSpace(all) != "[]" {
			t.Errorf("there are %s", all)
		}
	})
	t.Run("who has no name administers nobody", func(t *testing.T) {
		w := web{t, w.at}
		w.ask("guest", "PUT", "/api/users/root", `{"password":"root","tags":"administrator"}`, 201)
		w.ask("root", "DELETE", "/api/users/guest", "", 204)
		c, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = kadm.NewClient(c).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "eve", Mechanism: kadm.ScramSha256,
			Iterations: 4096, Password: "eve"}})
		if !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			t.Errorf("over Kafka: %v", err)
		}
		for _, code := range []string{`3001,"extFields":{"username":"eve"}`,
			`50,"extFields":{"accessKey":"eve-1234","secretKey":"eve-1234","admin":"true"}`} {
			got := remotingCall(t, p.at["broker"], remoting(`{"code":`+code+`,"flag":0,"opaque":5,"language":"GO","version":1}`,
				[]byte(`{"username":"eve","password":"eve","userType":"Super"}`)...))
			if !regexp.MustCompile(`"code":16\b`).Match(got) {
				t.Errorf("over RocketMQ: %s", got)
			}
		}
		if all := w.ask("root", "GET", "/api/users", "", 200); strings.Contains(all, "eve") {
			t.Errorf("there are %s", all)
		}
	})
	err := filepath.WalkDir(data, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if i, err := d.Info(); err == nil && i.Mode().Perm() != 0o600 {
			t.Errorf("%s is %v: others can read what users log in with", name, i.Mode())
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if !strings.Contains(p.log(), "anonymous Kafka and RocketMQ clients are allowed") {
		t.Error("the log does not say who needs no login")
	}
}

// TestPagesOfOtherSitesChangeNothing: a browser sends a login that it knows with whatever any
// page asks for.
func TestPagesOfOtherSitesChangeNothing(t *testing.T) {
	p := startOn(t, "127.0.69.1")
	w := web{t, p.at["http"]}
	for path, body := range map[string]string{
		"/api/definitions":       `{"users":[{"name":"eve","password_hash":"","tags":"administrator"}]}`,
		"/api/trine/v1/shared":   `{"name":"kafka/t","with":["amqp"]}`,
		"/api/trine/v1/move":     `{}`,
		"/api/users/bulk-delete": `{"users":["guest"]}`,
	} {
		for _, headers := range [][]string{{"Sec-Fetch-Site", "cross-site"}, {"Origin", "http://evil.example"}} {
			w.ask("guest", "POST", path, body, 403, append(headers, "Content-Type", "text/plain")...)
		}
	}
	if all := w.ask("guest", "GET", "/api/users", "", 200); strings.Contains(all, "eve") || !strings.Contains(all, "guest") {
		t.Errorf("there are %s", all)
	}
	for _, headers := range [][]string{nil, {"Sec-Fetch-Site", "same-origin"}, {"Origin", "http://" + w.at}} {
		w.ask("guest", "POST", "/api/definitions", `{"vhosts":[{"name":"v"}]}`, 204, headers...)
	}
}

// TestCertificatesAreRenewedAndTheirEndIsTold: by the health check, and in the log.
func TestCertificatesAreRenewedAndTheirEndIsTold(t *testing.T) {
	servers := certtest.NewAuthority(t, "servers")
	cert, key := servers.Sign(2, pkix.Name{CommonName: "node"})
	p := startOn(t, "127.0.70.1", "--amqps", "127.0.70.1:5671", "--tls-cert", cert, "--tls-key", key, "--tls-ca", servers.File)
	w := web{t, p.at["http"]}
	const check = "/api/health/checks/certificate-expiration/"
	if got := w.ask("guest", "GET", check+"1/days", "", 503); !strings.Contains(got, `"certfile_expires_on":["20`) ||
		!strings.Contains(got, `"reason":"Certificates expiring"`) || !strings.Contains(got, `"port":5671`) {
		t.Errorf("it says %s", got) // it is good for an hour
	}
	w.ask("guest", "GET", check+"0/days", "", 200)
	w.ask("guest", "GET", check+"1/fortnights", "", 400)

	shown := func() int64 { // to nodes
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil { // the renewed one is no certificate
			pair, err = tls.LoadX509KeyPair(servers.Sign(3, pkix.Name{CommonName: "node"}))
		}
		if err != nil {
			t.Fatal(err)
		}
		c, err := tls.Dial("tcp", p.at["listen"], &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
	}
	newCert, newKey := servers.Sign(7, pkix.Name{CommonName: "node"})
	replace(t, newKey, key)
	replace(t, newCert, cert)
	if n := shown(); n != 7 {
		t.Errorf("nodes are shown certificate %d after it was renewed", n)
	}
	if err := os.WriteFile(cert, []byte("no certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	later := time.Now().Add(time.Minute)
	if err := os.Chtimes(cert, later, later); err != nil {
		t.Fatal(err)
	}
	if n := shown(); n != 7 || !strings.Contains(p.log(), "failed to reload TLS certificate") {
		t.Errorf("certificate %d; the log says\n%s", n, p.log())
	}
}
