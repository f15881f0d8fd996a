package links

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/httpjson"
)

// exchange is a request that the mock node expects, and its response. Status 0 drops the connection,
// and status -1 interrupts the command.
type exchange struct {
	request  string // the beginning of "METHOD URL BODY", without the API's prefix
	status   int
	response string
}

func phase(kind, phase, more string) exchange {
	return exchange{"GET links/a", 200, fmt.Sprintf(`{"name":"a","kind":%q,"phase":%q%s}`, kind, phase, more)}
}

// execute runs a command against a node that follows a script, and returns the output followed by the error.
func execute(t *testing.T, line string, script []exchange) string {
	var mu sync.Mutex
	returned := make(chan struct{})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if strings.HasPrefix(r.URL.Path, httpjson.PlanPrefix) {
			_, _ = io.WriteString(w, `{"changes":[{"action":"run","text":"Change link a"}]}`)
			return
		}
		body, _ := io.ReadAll(r.Body)
		request := fmt.Sprintf("%s %s %s", r.Method, strings.TrimPrefix(r.URL.String(), "/api/trine/v1/"), body)
		if len(script) == 0 || !strings.HasPrefix(request, script[0].request) {
			t.Errorf("unexpected request %s; remaining: %v", request, script)
			w.WriteHeader(http.StatusNotFound)
			return
		}
		next := script[0]
		if script = script[1:]; next.status == 0 {
			panic(http.ErrAbortHandler)
		} else if next.status < 0 {
			_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
			<-returned
			return
		}
		w.WriteHeader(next.status)
		_, _ = io.WriteString(w, next.response)
	}))
	var out bytes.Buffer
	stdout, stderr := term.Stdout, term.Stderr
	term.Stdout, term.Stderr = &out, &out
	defer func() { term.Stdout, term.Stderr = stdout, stderr }()
	cmd := Command()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetOut(&out)
	cmd.SetIn(strings.NewReader("yes\n"))
	cmd.SetArgs(append(strings.Fields(line), "--http", node.URL))
	err := cmd.Execute()
	close(returned)
	if node.Close(); len(script) > 0 {
		t.Errorf("missing requests: %v", script)
	}
	return fmt.Sprintf("%serror: %v", &out, err)
}

func TestCommands(t *testing.T) {
	t.Setenv("TRINE_CONTEXTS_FILE", filepath.Join(t.TempDir(), "none.toml"))
	t.Setenv(remote.SourcePasswordVariable, "hunter2")
	standby, kafka := phase("standby", "standby", ""), phase("kafka", "following", "")
	const dryRun, cutover = `POST links/a/cutover {"dry_run":true`, `POST links/a/cutover {"consent":true`
	const moved = `{"error":"link stopped on node 2"}`
	incidents := exchange{"GET standby/lost", 200, `{"messages":[{"id":7,"name":"q","term":2},{"id":9,"name":"q","term":4}]}`}
	fenced := exchange{"GET standby/lost", 200, `{"incomplete":true}`}
	for name, c := range map[string]struct {
		line   string
		script []exchange
		want   string
	}{
		"create infers the kind": {"create a --from kafka+tls://k:9093 --from-user u", []exchange{
			{`POST links {"name":"a","kind":"kafka","from":["kafka+tls://k:9093"],"user":"u","password":"hunter2"}`, 201, kafka.response},
		}, `Created kafka link "a"`},
		"mixed kinds":         {"create a --from kafka://k,amqp://r", nil, "different kinds of source"},
		"password in a URL":   {"create a --from amqp://u:hunter2@r", nil, "must not contain credentials"},
		"switch a migration":  {"switch a", []exchange{kafka}, "only to standby links"},
		"promote unconfirmed": {"promote a", []exchange{standby}, "confirm with --yes"},
		"rejoin unconfirmed":  {"rejoin a", []exchange{standby}, "confirm with --yes"},
		"delete unconfirmed":  {"delete a", []exchange{kafka}, "confirm with --yes"},
		"cutover unconfirmed": {"cutover a", []exchange{kafka, {dryRun, 200, `{"source_changes":["deny writes"]}`}},
			"  deny writes\nA completed cutover cannot be undone.\nerror: no changes were made"},
		"cutover with an obstacle": {"cutover a --yes", []exchange{kafka, {dryRun, 200, `{"obstacles":["group g\u001b"]}`}},
			`  "group g\x1b"`},
		"cutover finds a late obstacle": {"cutover a --yes", []exchange{kafka, {dryRun, 200, "{}"},
			{cutover, 200, `{"obstacles":["producer"]}`}}, "is not complete"},
		"cutover is repeated after a move": {"cutover a --yes", []exchange{kafka, {dryRun, 200, "{}"}, {cutover, 502, moved},
			phase("kafka", "unknown", `,"stale":true`), kafka, {cutover, 200, `{"completed":["orders"]}`}},
			"  orders\nCompleted the cutover of link \"a\".\nerror: <nil>"},
		"consent covers only the listed topics": {"cutover a --yes", []exchange{kafka, {dryRun, 200, `{"planned":["old"]}`},
			{cutover + `,"confirmed":["old"]}`, 200, `{"completed":["old"],"unconfirmed":["new"]}`}},
			"  new\nerror: the cutover of link \"a\" is not complete"},
		"consent to an empty plan covers nothing": {"cutover a --yes", []exchange{kafka, {dryRun, 200, "{}"},
			{cutover + `,"confirmed":[]}`, 200, "{}"}}, "Completed"},
		"abort": {"cutover a --abort", []exchange{kafka, {`POST links/a/cutover {"abort":true`, 200, "{}"}}, "Aborted"},
		"switch is followed after a lost connection": {"switch a", []exchange{standby, {"POST links/a/switch", 0, ""},
			phase("standby", "taking-over", ""), phase("standby", "primary", "")}, "now the primary"},
		"switch is not started twice": {"switch a", []exchange{standby, {"POST links/a/switch", 502, moved}, standby},
			"error: the switch was interrupted"},
		"switch on a primary is never reported as done": {"switch a", []exchange{phase("standby", "primary", ""),
			{"POST links/a/switch", 502, moved}, phase("standby", "primary", "")}, "error: the switch was interrupted"},
		"switch outlasts a node that is starting": {"switch a", []exchange{standby, {"POST links/a/switch", 0, ""},
			{"GET links/a", 404, ""}, {"GET links/a", 503, `{"error":"starting"}`}, phase("standby", "primary", "")}, "now the primary"},
		"interrupted switch": {"switch a", []exchange{standby, {"POST links/a/switch", -1, ""}}, "has begun continues"},
		"interrupted cutover": {"cutover a --yes", []exchange{kafka, {dryRun, 200, "{}"}, {cutover, -1, ""}},
			"abort it with trine link cutover a --abort"},
		"report without known losses": {"report a", []exchange{standby, {"POST links/a/report", 200, `{"ends_at":1000}`}},
			"known only as of 1970-01-01 00:00:01.000 UTC"},
		"phase of a lost peer":    {"status a", []exchange{phase("standby", "primary", `,"peer_phase":"primary"`)}, "primary (last heard)"},
		"lost before a rejoin":    {"lost --json", []exchange{fenced}, "rejoin first"},
		"export before a rejoin":  {"lost export q", []exchange{fenced}, "rejoin first"},
		"discard before a rejoin": {"lost discard --all --yes", []exchange{fenced}, "rejoin first"},
		"ambiguous export":        {"lost export q", []exchange{incidents}, "select one with --term"},
		"unknown incident":        {"lost --term 3", []exchange{incidents}, "no lost messages or changes found for term 3"},
		"export of one incident":  {"lost export q --term 4", []exchange{incidents, {"GET standby/lost/messages/9", 200, ""}}, "<nil>"},
		"discard of one incident": {"lost discard --all --term 2 --yes", []exchange{incidents,
			{"DELETE standby/lost/messages/7", 204, ""}}, "Discarded"},
		"a refusal is not repeated": {"pause a", []exchange{kafka, {"POST links/a/pause", 503, `{"error":"no quorum"}`}}, "no quorum"},
		"delete succeeded before the interruption": {"delete a --yes", []exchange{kafka, {"DELETE links/a?force=false", 502, moved},
			{"GET links/a", 404, `{"error":"link not found"}`}}, `Deleted link "a"`},
		"wait outlasts the initial copy and old lag": {"status a --wait 1h", []exchange{standby, standby,
			phase("standby", "standby", `,"ready":true,"lag_ms":7200000`), phase("standby", "standby", `,"ready":true,"lag_ms":100`)},
			"0.1 s"},
	} {
		t.Run(name, func(t *testing.T) {
			if out := execute(t, c.line, c.script); !strings.Contains(out, c.want) || strings.Contains(out, "hunter2") {
				t.Errorf("the output lacks %q, or has the password:\n%s", c.want, out)
			}
		})
	}
}

func TestCreateOfAnExistingLinkDoesNotAskForThePassword(t *testing.T) {
	got := execute(t, "create a --from https://127.0.0.1:1 --from-user ann --if-not-exists", []exchange{phase("standby", "following", "")})
	if !strings.HasPrefix(got, "Nothing to change.") {
		t.Errorf("got the output %q", got)
	}
}
