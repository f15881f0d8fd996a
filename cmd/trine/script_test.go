package main

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"trine/internal/server/certtest"
	"trine/tests/support/nodes"
)

// isolated runs the tests in a private network where possible, so that a broker on this machine cannot take their ports.
type isolated struct{ m *testing.M }

func (i isolated) Run() int { return nodes.Main(i.m.Run) }

func TestMain(m *testing.M) {
	testscript.Main(isolated{m}, map[string]func(){"trine": func() { os.Exit(run(os.Args[1:])) },
		"get": get, "consume": consume, "occupy": occupy})
}

// TestScripts runs the command as a user does. The scripts stand in testdata; each
// has a loopback network of its own.
//
//	ready HOST:PORT        waits until the node there serves
//	cp-r FROM TO           copies a directory with all that is in it
//	save-as ENCODING FILE...      rewrites files with CRLF and a byte order mark, as utf-8 or utf-16
//	certificates HOST      creates ca.pem, and cert.pem and key.pem for the host
//	get URL [BODY]         prints the response to a GET, or to a POST of BODY (a program)
//	consume KAFKA GROUP TOPIC N   reads N messages as a member of a group, commits and leaves (a program)
//	occupy HOST:PORT       listens there until it is killed (a program)
//	until RE COMMAND...    runs the command until its output matches
func TestScripts(t *testing.T) {
	runScripts(t, false)
}

// systemProgram matches a script line that runs a program of the system. Such scripts need the build tag full.
var systemProgram = regexp.MustCompile(`(?m)^(! )?(exec|until '.*') (sh|ls) `)

// runScripts runs either the scripts that use programs of the system or the others.
func runScripts(t *testing.T, usingSystem bool) {
	all, err := filepath.Glob("testdata/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	var files []string
	for _, name := range all {
		script, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if systemProgram.Match(script) == usingSystem {
			files = append(files, name)
		}
	}
	if len(files) == 0 {
		t.Fatal("no scripts found in testdata")
	}
	testscript.Run(t, testscript.Params{Files: files, Cmds: map[string]func(*testscript.TestScript, bool, []string){
		"ready":        ready,
		"until":        until,
		"cp-r":         copyAll,
		"save-as":      saveAs,
		"certificates": certificates(t),
	}})
}

func get() {
	var r *http.Response
	var err error
	if len(os.Args) > 2 {
		r, err = http.Post(os.Args[1], "application/json", strings.NewReader(os.Args[2]))
	} else {
		r, err = http.Get(os.Args[1])
	}
	if err == nil {
		_, err = io.Copy(os.Stdout, r.Body)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func occupy() {
	l, err := net.Listen("tcp", os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	for {
		if c, err := l.Accept(); err == nil {
			c.Close()
		}
	}
}

func consume() {
	ctx, cancel := context.WithTimeout(context.Background(), scriptMax)
	defer cancel()
	n, err := strconv.Atoi(os.Args[4])
	var c *kgo.Client
	if err == nil {
		c, err = kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.ConsumerGroup(os.Args[2]), kgo.ConsumeTopics(os.Args[3]),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	}
	for got := 0; err == nil && got < n; {
		records := c.PollRecords(ctx, n-got)
		got += records.NumRecords()
		if err = records.Err(); err == nil {
			err = c.CommitRecords(ctx, records.Records()...)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	c.Close()
}

const scriptMax = 30 * time.Second

func ready(ts *testscript.TestScript, _ bool, args []string) {
	for end := time.Now().Add(scriptMax); ; time.Sleep(20 * time.Millisecond) {
		if r, err := http.Get("http://" + args[0] + "/readyz"); err == nil {
			r.Body.Close()
			if r.StatusCode == http.StatusOK {
				return
			}
		}
		if time.Now().After(end) {
			ts.Fatalf("the node at %s does not serve", args[0])
		}
	}
}

func until(ts *testscript.TestScript, _ bool, args []string) {
	re := regexp.MustCompile("(?m)" + args[0])
	out := ""
	for end := time.Now().Add(scriptMax); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		err := ts.Exec(args[1], args[2:]...)
		out = ts.ReadFile("stdout") + ts.ReadFile("stderr")
		if err == nil && re.MatchString(out) {
			return
		}
	}
	ts.Fatalf("%q never matched; last:\n%s", args[0], out)
}

func copyAll(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(os.CopyFS(ts.MkAbs(args[1]), os.DirFS(ts.MkAbs(args[0]))))
}

func saveAs(ts *testscript.TestScript, _ bool, args []string) {
	e := map[string]encoding.Encoding{"utf-8": unicode.UTF8BOM, "utf-16": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)}[args[0]]
	for _, name := range args[1:] {
		saved, err := e.NewEncoder().Bytes([]byte(strings.ReplaceAll(ts.ReadFile(name), "\n", "\r\n")))
		ts.Check(errors.Join(err, os.WriteFile(ts.MkAbs(name), saved, 0o600)))
	}
}

func certificates(t *testing.T) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, _ bool, args []string) {
		ca := certtest.NewAuthority(t, "test CA")
		cert, key := ca.Sign(2, pkix.Name{CommonName: "node"}, args[0])
		for name, from := range map[string]string{"ca.pem": ca.File, "cert.pem": cert, "key.pem": key} {
			ts.Check(os.WriteFile(ts.MkAbs(name), []byte(ts.ReadFile(from)), 0o600))
		}
	}
}
