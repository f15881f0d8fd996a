package admin

import (
	"net/http"
	"testing"

	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

func TestSearchAndHistoryCheckPermissions(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	at := begun(t, b)
	users(t, b, map[string]string{"root": auth.AdministratorTag, "watcher": auth.MonitoringTag, "dev": "management"})
	define(t, b, "kafka/clicks/0", "amqp/q/%2F/orders")
	const ok, forbidden, hidden = http.StatusOK, http.StatusForbidden, http.StatusNotFound
	for _, c := range []struct {
		method, path, body string
		root, watcher, dev int
	}{
		{"POST", "messages/search", `{"protocol":"kafka","name":"clicks","text":"x"}`, ok, forbidden, hidden},
		{"GET", "history?of=object&protocol=kafka&name=clicks", "", ok, ok, hidden},
		{"GET", "history?of=object&protocol=amqp&name=orders&range=24h", "", ok, ok, hidden},
		{"GET", "history?of=group&protocol=kafka&name=billing", "", ok, ok, hidden},
		{"GET", "history?of=exchange&name=amq.topic", "", ok, ok, hidden},
		{"GET", "history?of=cluster", "", ok, ok, forbidden},
		{"GET", "history?of=node&node=1", "", ok, ok, forbidden},
		{"GET", "history?of=node&node=9", "", hidden, hidden, forbidden},
		{"GET", "history?of=cluster&range=2d", "", http.StatusBadRequest, http.StatusBadRequest, http.StatusBadRequest},
	} {
		for user, want := range map[string]int{"root": c.root, "watcher": c.watcher, "dev": c.dev, "nobody": http.StatusUnauthorized} {
			if got, text := askAs(t, user, at, c.method, "/api/trine/v1/"+c.path, c.body); got != want {
				t.Errorf("%s as %s: got %d, want %d: %s", c.path, user, got, want, text)
			}
		}
	}
}
