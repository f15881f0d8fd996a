//go:build full

package amqp10conformance

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

var patience = flag.Duration("patience", time.Minute, "how long to wait for an expected answer")

// step is a command and the lines that it causes.
type step struct {
	comments []string
	line     int
	command  string
	rabbitMQ []string
	reason   string // why Trine differs, if it does
	trine    []string
}

type scenario struct {
	name  string
	steps []*step
}

// transcript is a file in testdata.
type transcript struct {
	path      string
	scenarios []*scenario
}

// The transcripts whose scenarios can share a broker, and the one that kills a node of three.
const sharedTranscripts, failureTranscript = "testdata/*.txt", "testdata/failure/*.txt"

func loadTranscripts(t *testing.T, pattern string) (all []*transcript) {
	for _, path := range must(filepath.Glob(pattern)) {
		file := &transcript{path: path}
		var comments []string
		var current *scenario
		var last *step
		for i, line := range strings.Split(string(must(os.ReadFile(path))), "\n") {
			switch marker, text, _ := strings.Cut(line, " "); marker {
			case "":
			case "==":
				current = &scenario{name: text}
				file.scenarios = append(file.scenarios, current)
			case "#":
				comments = append(comments, line)
			case "<":
				last.rabbitMQ = append(last.rabbitMQ, text)
			case "!":
				if last.reason = text; differences[text] == "" {
					t.Fatalf("%s:%d: difference %q is not listed in differences_test.go", path, i+1, text)
				}
			case "~":
				last.trine = append(last.trine, text)
			default:
				last = &step{comments: comments, line: i + 1, command: line}
				current.steps, comments = append(current.steps, last), nil
			}
		}
		all = append(all, file)
	}
	return all
}

// forEachScenario runs f in parallel subtests, and waits for them.
func forEachScenario(t *testing.T, files []*transcript, f func(*testing.T, *transcript, *scenario)) {
	const concurrency = 6 // -parallel is too low on a small machine, because scenarios mostly wait
	slots := make(chan struct{}, concurrency)
	for _, file := range files {
		for _, s := range file.scenarios {
			slots <- struct{}{}
			go func() {
				defer func() { <-slots }()
				t.Run(s.name, func(t *testing.T) { f(t, file, s) })
			}()
		}
	}
	for range concurrency {
		slots <- struct{}{}
	}
}

// cluster is a running Trine or RabbitMQ.
type cluster struct {
	hosts    []string
	killNode func(number int)
}

// run is the state of a running scenario. Only the goroutine of its test uses it; others call post.
type run struct {
	cluster
	t           *testing.T
	vhost       string
	events      chan func()
	output      []string
	variables   map[string]string
	published   map[string]bool // the immutable part of each message that was sent
	connections map[string]*connection
	links       map[string]*link
	channel     *amqp091.Channel
	requests    int
}

// newRunIn uses an existing virtual host.
func newRunIn(t *testing.T, c cluster, vhost string) *run {
	return &run{cluster: c, t: t, vhost: vhost, events: make(chan func(), 1000), published: map[string]bool{},
		variables: map[string]string{"vhost": vhost}, connections: map[string]*connection{}, links: map[string]*link{}}
}

// newRun creates the scenario's virtual host.
func newRun(t *testing.T, c cluster, vhost string) *run {
	r := newRunIn(t, c, vhost)
	r.execute(`http PUT "vhosts/${vhost}"`)
	r.execute("http PUT \"permissions/${vhost}/guest\" `" + `{"configure":".*","write":".*","read":".*"}` + "`")
	return r
}

func (r *run) post(event func()) {
	select {
	case r.events <- event:
	case <-r.t.Context().Done():
	}
}

func (r *run) print(values ...any) {
	r.output = append(r.output, normalize(strings.TrimSpace(fmt.Sprintln(values...))))
}

// printed reports whether the output of this step has a line about a delivery.
func (r *run) printed(delivery string) bool {
	return slices.ContainsFunc(r.output, func(s string) bool { return strings.HasPrefix(s, delivery+" ") })
}

// handleEvent handles one event, and reports whether there was one in time.
func (r *run) handleEvent(timeout time.Duration) bool {
	select {
	case event := <-r.events:
		event()
		return true
	case <-time.After(timeout):
		return false
	}
}

func (r *run) await(done func() bool) {
	for !done() {
		if !r.handleEvent(*patience) {
			panic("timed out")
		}
	}
}

var (
	variable    = regexp.MustCompile(`\$\{[-\w]+\}`)
	commandLine = regexp.MustCompile(`^(?:(\w+): )?(\w+)(.*)$`)
)

func (r *run) parseCommand(line string) command {
	line = variable.ReplaceAllStringFunc(line, func(s string) string { return r.variables[s[2:len(s)-1]] })
	parts := commandLine.FindStringSubmatch(line)
	c := command{parseArguments("%s", parts[3]), parts[1], parts[2]}
	if c.connection == "" {
		c.connection = "a"
	}
	return c
}

// execute runs a command. It returns the command's option lines=N, which tells the recorder to wait for late lines.
func (r *run) execute(line string) (lines int) {
	c := r.parseCommand(line)
	lines = int(c.option("lines").uint())
	commands[c.verb](r, c)
	return lines
}

// takeOutput returns the lines of a step. Their order is defined only within a link, so it groups them by link.
func (r *run) takeOutput() []string {
	lines := r.output
	r.output = nil
	slices.SortStableFunc(lines, func(a, b string) int {
		return strings.Compare(strings.Fields(a)[0], strings.Fields(b)[0])
	})
	return lines
}

// failOnPanic, when deferred, reports a panic as a failure of the step.
func (r *run) failOnPanic(file *transcript, s *step) {
	if err := recover(); err != nil {
		r.t.Fatalf("%s:%d: %s\n%v%s%s", file.path, s.line, s.command, err,
			indent("RabbitMQ", s.rabbitMQ), indent("got     ", r.output))
	}
}

func indent(label string, lines []string) (s string) {
	for _, line := range lines {
		s += "\n  " + label + " " + line
	}
	return s
}

// replay runs a step and compares its output. It waits for as many lines as it expects; a surplus line fails this
// step or the next one.
func (r *run) replay(file *transcript, s *step, want []string) {
	defer r.failOnPanic(file, s)
	verb := commandLine.FindStringSubmatch(s.command)[2]
	for deadline := time.Now().Add(*patience); ; time.Sleep(10 * time.Millisecond) {
		r.execute(s.command)
		r.await(func() bool { return len(r.output) >= len(want) })
		got := r.takeOutput()
		if slices.EqualFunc(got, want, equivalent) {
			return
		}
		// These commands observe the effects of earlier ones that have no reply.
		repeatable := len(got) == 1 && (verb == "GET" || verb == "count")
		if !repeatable || time.Now().After(deadline) {
			r.t.Errorf("%s:%d: %s%s%s", file.path, s.line, s.command, indent("want", want), indent("got ", got))
			return
		}
	}
}

// volatile lists what changes from one run to the next.
var volatile = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`timestamp\((1[7-9]|2\d)\d{11}\)`), "timestamp(NOW)"},
	{regexp.MustCompile(`(amq\.gen-|amq\.dyn-\w+-\w+-|amq\.rabbitmq\.reply-to\.)[-\w%.+/=]+`), "${1}RANDOM"},
	{regexp.MustCompile(`;args=[-\w]+`), ";args=HASH"},
	{regexp.MustCompile(`leader="[^"]+"`), "leader=NODE"},
	{regexp.MustCompile(`replicas=array\("[^)]+\)`), "replicas=array(NODES)"},
}

func normalize(line string) string {
	for _, v := range volatile {
		line = v.pattern.ReplaceAllString(line, v.replacement)
	}
	return line
}

var (
	errorText = regexp.MustCompile(`(?: description=|^([45]\d\d) )"(?:[^"\\]|\\.)*"(?:\.\.\.\d+)?`)

	// matchedText finds the error texts that clients are known to match, which are those of AMQP 0-9-1.
	matchedText = regexp.MustCompile(`^[^"]*"(no queue|no exchange|queue '.*' not found|cannot obtain exclusive|` +
		`\w+ access to |inequivalent arg|invalid arg)`)
)

// equivalent compares a line with the expected one. It ignores the text of errors that clients do not match, because
// RabbitMQ prints Erlang terms in many of them, and omits others.
func equivalent(got, want string) bool {
	if matchedText.MatchString(errorText.FindString(want)) {
		return got == want
	}
	return errorText.ReplaceAllString(got, "$1") == errorText.ReplaceAllString(want, "$1")
}
