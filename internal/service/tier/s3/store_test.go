package s3_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"trine/internal/service/tier"
	"trine/internal/service/tier/s3"
	"trine/internal/service/tier/s3/s3test"
	"trine/tests/support/nodes"
)

const patience = time.Minute

// serve returns the endpoint of a server that runs until the test ends.
func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status); io.WriteString(w, body) }
}

func TestEveryRequestSurvivesATransientFault(t *testing.T) {
	server := startServer(t)
	store := open(t, server.URL(), server.Endpoint)
	for _, fault := range []s3test.Fault{s3test.SlowDown, s3test.TruncateBody, s3test.LoseResponse} {
		server.Inject(fault)
		put(t, store, "d/e/key", "content")
		server.Inject(fault)
		content := nodes.Must(store.Get(t.Context(), "d/e/key", 1, 6))(t)
		server.Inject(fault)
		keys := list(t, store, "")
		server.Inject(fault)
		directories := nodes.Must(store.Directories(t.Context(), "d/"))(t)
		server.Inject(fault)
		check(t, store.Delete(t.Context(), keys))
		if got := fmt.Sprint(string(content), keys, directories, server.Keys()); got != "ontent[d/e/key] [e] []" {
			t.Errorf("fault %d: got %s", fault, got)
		}
	}
}

func TestLastingFaultIsNotAMissingObject(t *testing.T) {
	server := startServer(t)
	store := open(t, server.URL(), server.Endpoint)
	put(t, store, "key", "content")
	for _, fault := range []s3test.Fault{s3test.SlowDown, s3test.TruncateBody} {
		server.Inject(fault, fault, fault)
		if _, err := store.Get(t.Context(), "key", 0, 7); err == nil || errors.Is(err, tier.ErrMissing) {
			t.Errorf("fault %d: got %v, want an outage after three attempts", fault, err)
		}
	}
	server.RemoveBucket()
	expectOutage(t, store, `create the bucket "trine"`)
	server.Heal()
	nodes.Must(store.Get(t.Context(), "key", 0, 7))(t)
}

func TestListResumesAfterAFailedPage(t *testing.T) {
	setEnv(t, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret")
	const page = "<ListBucketResult><Contents><Key>%s</Key></Contents>%s</ListBucketResult>"
	store := open(t, "s3://trine/p", serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case query.Has("continuation-token"):
			w.WriteHeader(http.StatusServiceUnavailable)
		case query.Get("start-after") == "p/a":
			fmt.Fprintf(w, page, "p/b", "<Contents><Key>pq/outside</Key></Contents>")
		default:
			fmt.Fprintf(w, page, "p/a", "<IsTruncated>true</IsTruncated><NextContinuationToken>next</NextContinuationToken>")
		}
	}))
	if got := list(t, store, ""); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("listed %q", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := store.List(ctx, "", func(string, int64) bool { cancel(); return true }); !errors.Is(err, context.Canceled) {
		t.Errorf("a list that was canceled between two pages returned %v", err)
	}
}

func TestErrorsHaveARemedyAndNoCredentials(t *testing.T) {
	setEnv(t, "AWS_ACCESS_KEY_ID=the-id", "AWS_SECRET_ACCESS_KEY=the-secret", "AWS_SESSION_TOKEN=the-token")
	redirected := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the client followed a redirect") })
	for remedy, handler := range map[string]http.HandlerFunc{
		"allow them s3:ListBucket": respond(403, "<Error><Code>AccessDenied</Code><Message>the-id, the-token</Message></Error>"),
		`the bucket is in region "eu-west-1"`: respond(400,
			"<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>"),
		"correct this node's clock":            respond(403, "<Error><Code>RequestTimeTooSkewed</Code></Error>"),
		"--tier-endpoint":                      respond(404, "a proxy has no such page"),
		"check --tier-endpoint and AWS_REGION": http.RedirectHandler(redirected, http.StatusTemporaryRedirect).ServeHTTP,
	} {
		store := open(t, "s3://trine/p", serve(t, handler))
		expectOutage(t, store, remedy)
	}
	web := open(t, "s3://trine/p", serve(t, respond(200, "Welcome")))
	if err := web.Put(t.Context(), "key", [][]byte{{1}}); err == nil || !strings.Contains(err.Error(), "not from an S3 server") {
		t.Errorf("an upload to a web server returned %v", err)
	}
}

func TestDeleteNamesRefusedObjects(t *testing.T) {
	setEnv(t, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret")
	store := open(t, "s3://trine/p", serve(t, respond(200,
		"<DeleteResult><Deleted><Key>p/a</Key></Deleted><Error><Key>p/b</Key><Code>AccessDenied</Code></Error></DeleteResult>")))
	const want = "DELETE s3://trine/p/b (refused for 1 of 2 objects): AccessDenied"
	if err := store.Delete(t.Context(), []string{"a", "b"}); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestStalledRequestsFail(t *testing.T) {
	server := startServer(t)
	stalling := func(endpoint string) tier.Store {
		return nodes.Must(s3.Open(s3.Config{URL: server.URL(), Endpoint: endpoint, StallTimeout: 20 * time.Millisecond}))(t)
	}
	put(t, open(t, server.URL(), server.Endpoint), "key", "content")
	inBody := serve(t, func(w http.ResponseWriter, r *http.Request) {
		server.ServeHTTP(&slowResponse{w, 1, func() { <-r.Context().Done() }}, r)
	})
	if _, err := stalling(inBody).Get(t.Context(), "key", 0, 7); err == nil || !strings.Contains(err.Error(), "stopped responding") {
		t.Errorf("a response that stalls in its body returned %v", err)
	}
	server.Hang()
	expectOutage(t, stalling(server.Endpoint), "stopped responding for 20ms")
}

// slowResponse pauses after each piece of the body.
type slowResponse struct {
	http.ResponseWriter
	piece int
	pause func()
}

func (w *slowResponse) Write(p []byte) (int, error) {
	for piece := range slices.Chunk(p, w.piece) {
		w.ResponseWriter.Write(piece)
		w.ResponseWriter.(http.Flusher).Flush()
		w.pause()
	}
	return len(p), nil
}

func TestUploadIsOneRequestWithAnMD5Sum(t *testing.T) {
	server := startServer(t)
	var calls atomic.Int32
	store := open(t, server.URL(), serve(t, func(w http.ResponseWriter, r *http.Request) {
		if hash := r.Header.Get("X-Amz-Content-Sha256"); hash != "UNSIGNED-PAYLOAD" || r.ContentLength != 7 {
			t.Errorf("%s with payload hash %s and %d bytes", r.Method, hash, r.ContentLength)
		}
		if calls.Add(1) == 1 {
			io.Copy(io.Discard, r.Body)
			r.Body = io.NopCloser(strings.NewReader("corrupt"))
		}
		server.ServeHTTP(w, r)
	}))
	put(t, store, "key", "content")
	if got := nodes.Must(open(t, server.URL(), server.Endpoint).Get(t.Context(), "key", 0, 7))(t); string(got) != "content" || calls.Load() != 2 {
		t.Errorf("stored %q with %d requests, want the corrupt one to be repeated", got, calls.Load())
	}
}

func TestParallelReadsReuseTheirConnections(t *testing.T) {
	const readers = 32
	server := startServer(t)
	put(t, open(t, server.URL(), server.Endpoint), "key", "content")
	var connections atomic.Int32
	var arrived [2]sync.WaitGroup
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		round := r.Header.Get("Range")[len("bytes=")] - '0'
		arrived[round].Done()
		arrived[round].Wait()
		server.ServeHTTP(w, r)
	}))
	proxy.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	proxy.Start()
	defer proxy.Close()
	store := open(t, server.URL(), proxy.URL)
	for round := range arrived {
		var reads errgroup.Group
		arrived[round].Add(readers)
		for range readers {
			reads.Go(func() error { _, err := store.Get(t.Context(), "key", int64(round), 2); return err })
		}
		check(t, reads.Wait())
	}
	if n := connections.Load(); n >= readers*3/2 {
		t.Errorf("two rounds of %d reads opened %d connections", readers, n)
	}
}

func TestServerKeepsObjectsInADirectory(t *testing.T) {
	dir := t.TempDir()
	server := nodes.Must(s3test.StartInDirectory(dir))(t)
	defer server.Close()
	setEnv(t, server.Env()...)
	store := open(t, server.URL(), server.Endpoint)
	put(t, store, "a", "abc")
	put(t, store, "b", "abc")
	server.Remove("b")
	check(t, server.Corrupt("a"))
	got, files := nodes.Must(store.Get(t.Context(), "a", 1, 2))(t), nodes.Must(os.ReadDir(dir))(t)
	if !bytes.Equal(got, []byte{^byte('b'), 'c'}) || len(files) != 1 || !slices.Equal(server.Keys(), []string{"a"}) {
		t.Errorf("read %q from %d files with the keys %q", got, len(files), server.Keys())
	}
}
