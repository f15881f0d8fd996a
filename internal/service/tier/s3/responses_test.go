package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/service/tier"
)

// reply is a scripted response. Its headers have the form NAME=VALUE.
type reply struct {
	status  int
	body    string
	headers []string
	err     error
}

func okay(body string, headers ...string) reply {
	return reply{status: 200, body: body, headers: headers}
}

func refusal(status int, code string, headers ...string) reply {
	return reply{status: status, body: "<Error><Code>" + code + "</Code><Message>text</Message></Error>", headers: headers}
}

// script answers requests without a network. It repeats its last reply.
type script struct {
	replies  []reply
	requests []*http.Request
	times    []time.Time
	unclosed int
}

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	next := s.replies[min(len(s.requests), len(s.replies)-1)]
	if s.requests, s.times = append(s.requests, r), append(s.times, time.Now()); next.err != nil {
		return nil, next.err
	}
	header := http.Header{"Etag": {`"1"`}, "Last-Modified": {"Mon, 02 Jan 2006 15:04:05 GMT"}, "Content-Length": {fmt.Sprint(len(next.body))}}
	for _, h := range next.headers {
		name, value, _ := strings.Cut(h, "=")
		header.Set(name, value)
	}
	s.unclosed++
	return &http.Response{StatusCode: next.status, Status: fmt.Sprint(next.status), Header: header, Request: r,
		Body: scriptedBody{strings.NewReader(next.body), s}}, nil
}

type scriptedBody struct {
	io.Reader
	script *script
}

func (b scriptedBody) Close() error { b.script.unclosed--; return nil }

func (s *script) transport() *transport {
	base := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }}
	base.RegisterProtocol("http", s)
	base.RegisterProtocol("https", s)
	return &transport{base, 8 * time.Second}
}

// setVariables replaces all AWS variables by keys and the given ones, which have the form NAME=VALUE without "AWS_".
func setVariables(t *testing.T, variables ...string) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for _, v := range append([]string{"ACCESS_KEY_ID=the-id", "SECRET_ACCESS_KEY=the-secret"}, variables...) {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv("AWS_"+name, value)
	}
}

// withScript calls f with a store at s3://history/p, on a simulated clock.
func withScript(t *testing.T, replies []reply, f func(*testing.T, *Store, *script)) {
	setVariables(t)
	synctest.Test(t, func(t *testing.T) {
		s := &script{replies: replies}
		store, err := Config{URL: "s3://history/p", Endpoint: "http://store.invalid"}.open(s.transport())
		equal(t, "error", err, nil)
		f(t, store, s)
	})
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// expectError checks that an error contains a text, or that there is none if the text is empty.
func expectError(t *testing.T, what string, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got the error %v, want %q", what, err, text)
	}
}

func TestOnlyTransientErrorsAreRetriedAndEachGetsItsRemedy(t *testing.T) {
	const elsewhere, here = "x-amz-bucket-region=eu-west-1", "x-amz-bucket-region=us-east-1"
	const region = `: text; check --tier-endpoint and AWS_REGION (the region in use is "us-east-1")`
	for _, c := range []struct {
		reply    reply
		attempts int
		want     string
	}{
		{refusal(500, "Oops"), 3, "Oops: text"},
		{refusal(503, "Oops", elsewhere), 3, "Oops: text"},
		{refusal(501, "NotImplemented"), 1, "NotImplemented: text"},
		{refusal(429, "Busy"), 3, "Busy: text"},
		{refusal(400, "BadDigest"), 3, "BadDigest: text"},
		{refusal(400, "Oops", here), 1, "Oops: text"},
		{refusal(400, "Oops", elsewhere), 1, `Oops: text; the bucket is in region "eu-west-1", not "us-east-1": set AWS_REGION, and check --tier-endpoint`},
		{refusal(400, "AuthorizationHeaderMalformed"), 1, "AuthorizationHeaderMalformed" + region},
		{refusal(301, "PermanentRedirect"), 1, "PermanentRedirect" + region},
		{refusal(404, "NoSuchBucket", elsewhere), 1, `NoSuchBucket: text; create the bucket "history", or check --tier-url and --tier-endpoint`},
		{refusal(403, "VirtualHostDomainRequired"), 1, "VirtualHostDomainRequired: text; set --tier-addressing virtual"},
		{refusal(403, "PathStyleDomainForbidden"), 1, "PathStyleDomainForbidden: text; set --tier-addressing virtual"},
		{refusal(403, "InvalidObjectState"), 1, "InvalidObjectState: text; restore the object, and remove the lifecycle rule that archives it"},
		{refusal(400, "ExpiredToken"), 1, "ExpiredToken: text; check the access key, the secret key and the session token"},
		{reply{status: 400, body: "the-id the-secret"}, 1, "400: ... ...; check --tier-endpoint"},
		{reply{status: 502, body: "proxy"}, 3, "502: proxy"},
		{reply{err: errors.New("reset")}, 3, "reset; check that http://store.invalid (--tier-endpoint) is a reachable S3 server"},
		{reply{err: errStalled}, 1, "the server stopped responding; check that http://store.invalid (--tier-endpoint) is a reachable S3 server"},
	} {
		withScript(t, []reply{c.reply}, func(t *testing.T, store *Store, s *script) {
			err := store.Put(t.Context(), "key", [][]byte{{1}})
			equal(t, "error", fmt.Sprint(err), "PUT s3://history/p/key: "+c.want)
			equal(t, c.want+": attempts", len(s.requests), c.attempts)
		})
	}
}

func TestRetriesWaitLongerEachTimeAndEndWithTheContext(t *testing.T) {
	withScript(t, []reply{refusal(400, "BadDigest")}, func(t *testing.T, store *Store, s *script) {
		expectError(t, "upload", store.Put(t.Context(), "key", nil), "BadDigest")
		equal(t, "waits", []time.Duration{s.times[1].Sub(s.times[0]), s.times[2].Sub(s.times[1])},
			[]time.Duration{100 * time.Millisecond, 200 * time.Millisecond})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		expectError(t, "canceled listing", store.List(ctx, "", nil), "context canceled")
		expectError(t, "canceled deletion", store.Delete(ctx, []string{"key"}), "context canceled")
	})
}

func TestUploadDoesNotUseItsPartsAfterItHasReturned(t *testing.T) {
	withScript(t, []reply{okay("")}, func(t *testing.T, store *Store, s *script) {
		expectError(t, "upload", store.Put(t.Context(), "key", [][]byte{[]byte("a"), []byte("bc")}), "")
		r := s.requests[0]
		equal(t, "size and MD5 sum", fmt.Sprint(r.ContentLength, " ", r.Header.Get("Content-MD5")), "3 kAFQmDzST7DWlj99KOF/cg==")
		late, _ := io.ReadAll(r.Body)
		equal(t, "bytes that are still readable", len(late), 0)
	})
}

func TestDownloadAcceptsOnlyTheRequestedRange(t *testing.T) {
	missing, empty := tier.ErrMissing.Error(), okay("<ListBucketResult/>")
	for name, c := range map[string]struct {
		position int64
		replies  []reply
		requests int
		want     string
	}{
		"range at the end":         {2, []reply{okay("abc", "Content-Range=bytes 2-4/5")}, 1, ""},
		"whole object":             {0, []reply{okay("abcde")}, 1, ""},
		"whole object, not wanted": {2, []reply{okay("abcde")}, 3, "begins at byte 0 instead of 2"},
		"truncated object":         {2, []reply{okay("ab", "Content-Range=bytes 2-3/4"), empty}, 2, missing + ": it has 4 bytes, expected at least 5"},
		"empty object":             {0, []reply{okay(""), empty}, 2, missing},
		"range beyond the end":     {2, []reply{refusal(416, "InvalidRange"), empty}, 2, missing},
		"missing object":           {2, []reply{refusal(404, "NoSuchKey"), empty}, 2, missing + " (NoSuchKey)"},
		"missing bucket":           {2, []reply{refusal(404, "NoSuchKey"), refusal(404, "NoSuchBucket")}, 2, "create the bucket"},
		"refused":                  {2, []reply{refusal(403, "AccessDenied")}, 1, "allow them s3:ListBucket"},
		"truncated response":       {2, []reply{okay("ab", "Content-Range=bytes 2-4/5")}, 3, "unexpected EOF"},
		"malformed range":          {0, []reply{okay("abc", "Content-Range=bytes 0-2/*")}, 3, errNotS3.Error()},
		"no ETag":                  {0, []reply{okay("abc", "ETag=")}, 3, errNotS3.Error()},
		"no length":                {0, []reply{okay("abc", "Content-Length=")}, 3, errNotS3.Error()},
	} {
		withScript(t, c.replies, func(t *testing.T, store *Store, s *script) {
			data, err := store.Get(t.Context(), "key", c.position, 3)
			expectError(t, name, err, c.want)
			equal(t, name+": missing", errors.Is(err, tier.ErrMissing), strings.HasPrefix(c.want, missing))
			equal(t, name+": has the data", string(data) == "abc", c.want == "")
			equal(t, name+": requests and unclosed responses", []int{len(s.requests), s.unclosed}, []int{c.requests, 0})
			equal(t, name+": range", s.requests[0].Header.Get("Range"), fmt.Sprintf("bytes=%d-%d", c.position, c.position+2))
			if errors.Is(err, tier.ErrMissing) && strings.Contains(err.Error(), "--tier-endpoint") {
				t.Errorf("%s: a missing object is blamed on the endpoint: %v", name, err)
			}
		})
	}
}

func TestRetriedListingOfDirectoriesStartsOver(t *testing.T) {
	page := func(rest string, keys ...string) reply {
		return okay("<ListBucketResult><CommonPrefixes><Prefix>" + strings.Join(keys, "</Prefix></CommonPrefixes><CommonPrefixes><Prefix>") +
			"</Prefix></CommonPrefixes>" + rest + "</ListBucketResult>")
	}
	withScript(t, []reply{page("<IsTruncated>true</IsTruncated><NextContinuationToken>n</NextContinuationToken>", "p/d/a/"),
		refusal(503, "SlowDown"), page("", "p/d//", "p/d/a/", "p/d/b/", "p/d/marker")}, func(t *testing.T, store *Store, s *script) {
		names, err := store.Directories(t.Context(), "d/")
		equal(t, "result", []any{names, err}, []any{[]string{"a", "b"}, nil})
		equal(t, "prefix", s.requests[0].URL.Query().Get("prefix"), "p/d/")
	})
}

func TestDeletionContinuesAfterRefusedObjectsButNotAfterAFailedRequest(t *testing.T) {
	result := func(key, code string) reply {
		return okay("<DeleteResult><Error><Key>" + key + "</Key><Code>" + code + "</Code></Error></DeleteResult>")
	}
	done, keys := okay("<DeleteResult/>"), make([]string, 1001)
	for i := range keys {
		keys[i] = "k"
	}
	for name, c := range map[string]struct {
		keys     int
		replies  []reply
		requests int
		want     string
	}{
		"missing object":    {1, []reply{result("p/a", "NoSuchKey")}, 1, ""},
		"transient refusal": {1, []reply{result("p/a", "InternalError"), done}, 2, ""},
		"refusal, no code":  {1, []reply{result("p/a", "")}, 1, "DELETE s3://history/p/k: "},
		"refused objects":   {1001, []reply{result("p/a", "AccessDenied"), result("p/b", "AccessDenied")}, 2, "p/a (refused for 1 of 1000 objects)"},
		"refused request":   {1001, []reply{refusal(403, "AccessDenied")}, 1, "DELETE s3://history/p/k: AccessDenied"},
	} {
		withScript(t, c.replies, func(t *testing.T, store *Store, s *script) {
			expectError(t, name, store.Delete(t.Context(), keys[:c.keys]), c.want)
			equal(t, name+": requests", len(s.requests), c.requests)
		})
	}
}

func TestInvalidKeysAreNotSent(t *testing.T) {
	withScript(t, []reply{okay("")}, func(t *testing.T, store *Store, s *script) {
		for _, key := range []string{"", "a/", "a/..", "/a"} {
			_, err := store.Get(t.Context(), key, 0, 1)
			for _, err := range []error{err, store.Put(t.Context(), key, nil), store.Delete(t.Context(), []string{key})} {
				expectError(t, key, err, "invalid key")
			}
		}
		equal(t, "requests", len(s.requests), 0)
	})
}

func TestStallTimeoutGrowsWithTheUploadAndRestartsWithProgress(t *testing.T) {
	for size, want := range map[int64]time.Duration{0: 8 * time.Second, 4 << 20: 12 * time.Second, 32 << 20: 16 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := &script{replies: []reply{okay(strings.Repeat("x", 2*progressBytes))}}
			r, _ := http.NewRequest(http.MethodPut, "http://store.invalid/", http.NoBody)
			r.ContentLength = size
			response, err := s.transport().RoundTrip(r)
			equal(t, "error and body of the request", []any{err, s.requests[0].Body}, []any{nil, http.NoBody})
			began := time.Now()
			for _, n := range []int{progressBytes - 1, 1, progressBytes - 1} { // only the second completes a step
				time.Sleep(time.Second)
				response.Body.Read(make([]byte, n))
			}
			ctx := s.requests[0].Context()
			<-ctx.Done()
			equal(t, "timeout", time.Since(began), 2*time.Second+want)
			equal(t, "stalled", errors.Is(context.Cause(ctx), errStalled), true)
		})
	}
}

// TestOnlyAStallClosesIdleConnections uses a server that answers each request after the duration in its path.
func TestOnlyAStallClosesIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := &pipeListener{conns: make(chan net.Conn, 10)}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			d, err := time.ParseDuration(r.URL.Path[1:])
			if err != nil {
				panic(http.ErrAbortHandler)
			}
			time.Sleep(d)
			w.(http.Flusher).Flush()
			time.Sleep(d)
			io.WriteString(w, "body")
		})}
		go server.Serve(listener)
		client := &http.Client{Transport: &transport{&http.Transport{DialContext: listener.dial}, 8 * time.Second}}
		get := func(host, path string) error {
			response, err := client.Get("http://" + host + ".invalid/" + path)
			if err == nil {
				_, err = io.ReadAll(response.Body)
				response.Body.Close()
			}
			time.Sleep(time.Minute)
			return err
		}
		expectError(t, "header and body within the timeout each", get("a", "7s"), "")
		expectError(t, "broken connection", get("b", "break"), "EOF")
		expectError(t, "second request", get("a", "0s"), "")
		equal(t, "connections", listener.dialed, 2)
		expectError(t, "stall", get("b", "9s"), errStalled.Error())
		expectError(t, "request after the stall", get("a", "0s"), "")
		equal(t, "connections", listener.dialed, 4)
		server.Close()
	})
}

type pipeListener struct {
	conns  chan net.Conn
	dialed int
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l.dialed++
	l.conns <- server
	return client, nil
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l *pipeListener) Close() error   { close(l.conns); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
