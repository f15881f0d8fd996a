package server

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"trine/internal/admin"
	"trine/internal/front/audit"
)

// expect fails the test unless the records since the last call have these users, outcomes and texts.
func (n *auditedNode) expect(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, r := range n.take() {
		got = append(got, fmt.Sprint(r.User, " ", r.Outcome, " ", recordText(r)))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the records\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func testImportIsAudited(t *testing.T, n, _ *auditedNode) {
	const definitions = `{"users":[{"name":"eve","password_hash":"S3CRETS3CRET","tags":"administrator"}],
		"permissions":[{"user":"watcher","vhost":"/","configure":"^own","write":".*","read":".*"},
			{"user":"eve","vhost":"/","configure":"","write":"","read":"a"}],
		"global_parameters":[{"name":"note","value":"S3CRET"}]}`
	n.request("guest", "POST", "/api/definitions", definitions)
	n.expect(t, `guest success definitions.import  changes="3"; users="eve"`,
		`guest success user.set eve created="true"; password="set"; tags="administrator"`,
		`guest success permission.set /:eve configure=""; read="a"; write=""`,
		`guest success global-parameter.set note`)
	n.request("guest", "POST", "/api/definitions", definitions)
	n.expect(t, `guest success definitions.import  changes="0"`)

	// A refused import does not change the user.
	n.request("guest", "POST", "/api/definitions", `{"users":[{"name":"eve","password_hash":"","tags":""}],
		"permissions":[{"user":"absent","vhost":"/","configure":"","write":"","read":""}]}`)
	n.expect(t, `guest failure definitions.import  changes="0"`)
}

func testDownloadsAndLoginsAreAudited(t *testing.T, n, _ *auditedNode) {
	for path, record := range map[string]string{
		"/api/definitions":     "definitions.export",
		"/api/definitions/%2F": "definitions.export /:",
		trineAPI + "backup":    "backup.download",
		trineAPI + "backup/download?id=0123456789abcdef0123456789abcdef&topic=events": `backup.download  topic="events"`,
		trineAPI + "audit/export?user=ann&text=S3CRET&since=1000":                     `audit.export  since="1970-01-01T00:00:01Z"; user="ann"`,
	} {
		for login, result := range map[string]string{"guest": "guest success ", "watcher": "watcher denied ", "": " denied "} {
			n.request(login, "GET", path, "")
			n.expect(t, result+record)
		}
	}
	n.request("watcher", "GET", trineAPI+"standby/lost/messages/1", "")
	n.expect(t, "watcher denied lost-messages.export 1")

	w := n.request("", "POST", "/api/login", "username=watcher&password=watcher")
	n.expect(t, `watcher success console.login  method="password"`)
	if w.Code != http.StatusOK || slices.ContainsFunc(n.search(t, "operation=login").Items, func(r audit.Record) bool { return r.Outcome == audit.Success }) {
		t.Errorf("the login has the status %d, or is listed among the failed logins", w.Code)
	}
}

func testSubscriptionsAreRoutine(t *testing.T, n, other *auditedNode) {
	since := "since=" + strconv.FormatInt(time.Now().UnixMilli(), 10)
	for port, data := range map[string]string{
		"1883":  mqttConnect("guest", "guest") + "\x82\x06\x00\x01\x00\x01a\x01",
		"61613": "CONNECT\nlogin:guest\npasscode:guest\n\n\x00SUBSCRIBE\nid:1\ndestination:/topic/a\n\n\x00",
	} {
		c, err := net.Dial("tcp", n.host+":"+port)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, _ = c.Write([]byte(data)) // a failure shows as a missing record
	}
	for _, node := range []*auditedNode{n, other} {
		eventually(t, "both subscriptions are stored", func() bool {
			return len(node.search(t, since+"&operation=binding&all=true").Items) == 2 && len(node.search(t, since+"&protocol=mqtt").Items) == 2
		})
		for _, r := range node.search(t, since).Items {
			if r.Protocol != "http" {
				t.Errorf("a search without filters shows %+v", r)
			}
		}
	}
}

func testAuditLogIsExported(t *testing.T, first, second *auditedNode) {
	// More records than a search returns, on two nodes, between two records that are outside the range.
	add := func(n *auditedNode, name string) {
		n.admin.Events().Audit().Add(audit.Record{User: "=cmd()", Protocol: "http", Operation: "export.test",
			Object: audit.Object{Name: name}, Outcome: audit.Success})
	}
	boundary := func() string {
		time.Sleep(2 * time.Millisecond)
		defer time.Sleep(2 * time.Millisecond)
		return time.Now().UTC().Format(time.RFC3339Nano)
	}
	add(first, "before")
	since := boundary()
	for i := range admin.AuditRecordsMax + 1 {
		add(first, strconv.Itoa(i))
	}
	boundary()
	add(second, "é\x1b[2J")
	search := "audit --operation export.test,queue.action --since " + since + " --until " + boundary()
	add(first, "after")

	// The second node does not write to the streams, and reads the first node's files.
	for n, want := range map[*auditedNode]int{first: admin.AuditRecordsMax + 1, second: admin.AuditRecordsMax + 2} {
		eventually(t, "the records are stored", func() bool {
			log := n.search(t, "operation=export.test&max=2")
			return len(log.Items) == 2 && log.Items[0].Object.Name == "after" && (n == first || log.Items[1].Node == 2)
		})
		out, err := n.command(search + " --export csv")
		rows, errCSV := csv.NewReader(strings.NewReader(out)).ReadAll()
		if err != nil || errCSV != nil || len(rows) != 1+want {
			t.Fatalf("node %s exported %d rows, want a header and %d records: %v, %v", n.host, len(rows), want, err, errCSV)
		}
		const user, object = 3, 9
		if last := rows[want]; rows[0][user] != "user" || last[user] != "'=cmd()" || last[object] != "0" || strings.Contains(out, "\x1b") {
			t.Errorf("node %s exported the header %q and the last row %q", n.host, rows[0], last)
		}
	}
	out, err := second.command(search + " é --export jsonl")
	if r := new(audit.Record); err != nil || json.Unmarshal([]byte(out), r) != nil || r.User != "=cmd()" || r.Node != 2 {
		t.Errorf("got %q, %v; want one unchanged record", out, err)
	}
}

// testExportReportsMissingNode stops the first node.
func testExportReportsMissingNode(t *testing.T, first, second *auditedNode) {
	first.stopOnce()
	out, err := second.command("audit --since 1h --operation absent --export csv")
	if err == nil || !strings.Contains(err.Error(), "node 1 could not be read") || !strings.Contains(out, "this export lacks records of node 1") {
		t.Errorf("got %q, %v; want an incomplete export", out, err)
	}
}
