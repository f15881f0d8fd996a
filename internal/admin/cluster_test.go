package admin

import (
	"encoding/base64"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

func TestOnlyAdministratorsSetAValidFailureTimeout(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b) + "/api/trine/v1/cluster/failure-timeout"
	for name, tag := range map[string]string{"ops": auth.AdministratorTag, "watcher": "monitoring"} {
		c, err := auth.PutUser(auth.Account{Name: name, Tags: []string{tag}}, "secret", auth.MinHashCost, zeros{})
		if err != nil {
			t.Fatal(err)
		}
		b.Cluster().Put([]core.Change{c}, func(core.Revision, error) {})
	}
	b.Idle()
	for _, c := range []struct {
		user, body string
		want       int
	}{
		{"ops", `{"timeout_ms":5000}`, 200},
		{"ops", `{}`, 400},
		{"ops", `{"timeout_ms":20001}`, 400},
		{"watcher", `{"timeout_ms":5000}`, 403},
		{"unknown", `{"timeout_ms":5000}`, 401},
	} {
		login := "Basic " + base64.StdEncoding.EncodeToString([]byte(c.user+":secret"))
		if resp := request(t, "PUT", at, c.body, "Authorization", login); resp.StatusCode != c.want {
			t.Errorf("%s sends %s: %s, want %d", c.user, c.body, resp.Status, c.want)
		}
	}
}

func TestOnlyAdministratorsSetAValidRepairDelay(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b) + "/api/trine/v1/cluster/repair-after"
	for name, tag := range map[string]string{"ops": auth.AdministratorTag, "watcher": "monitoring"} {
		c, err := auth.PutUser(auth.Account{Name: name, Tags: []string{tag}}, "secret", auth.MinHashCost, zeros{})
		if err != nil {
			t.Fatal(err)
		}
		b.Cluster().Put([]core.Change{c}, func(core.Revision, error) {})
	}
	b.Idle()
	for _, c := range []struct {
		user, body string
		want       int
	}{
		{"ops", `{"after_ms":10000}`, 200},
		{"ops", `{"after_ms":0}`, 200},
		{"ops", `{}`, 400},
		{"ops", `{"after_ms":-1}`, 400},
		{"ops", `{"after_ms":9223372036854775807}`, 400},
		{"watcher", `{"after_ms":0}`, 403},
		{"unknown", `{"after_ms":0}`, 401},
	} {
		login := "Basic " + base64.StdEncoding.EncodeToString([]byte(c.user+":secret"))
		if resp := request(t, "PUT", at, c.body, "Authorization", login); resp.StatusCode != c.want {
			t.Errorf("%s sends %s: %s, want %d", c.user, c.body, resp.Status, c.want)
		}
	}
}
