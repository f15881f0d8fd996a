package s3_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"trine/internal/service/tier"
	"trine/internal/service/tier/s3"
	"trine/internal/service/tier/s3/s3test"
	"trine/tests/support/nodes"
)

var check = nodes.Check

// setEnv replaces all AWS variables, so that no test uses the developer's credentials, role or endpoint.
func setEnv(t *testing.T, variables ...string) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
}

func startServer(t *testing.T) *s3test.Server {
	server := nodes.Must(s3test.Start())(t)
	t.Cleanup(server.Close)
	setEnv(t, server.Env()...)
	return server
}

func open(t *testing.T, url, endpoint string) *s3.Store {
	t.Helper()
	return nodes.Must(s3.Open(s3.Config{URL: url, Endpoint: endpoint, StallTimeout: patience}))(t)
}

func put(t *testing.T, store tier.Store, key, content string) {
	t.Helper()
	check(t, store.Put(t.Context(), key, [][]byte{[]byte(content)}))
}

func list(t *testing.T, store tier.Store, prefix string) (keys []string) {
	t.Helper()
	check(t, store.List(t.Context(), prefix, func(key string, _ int64) bool { keys = append(keys, key); return true }))
	return keys
}

// requests returns the result of each kind of request.
func requests(t *testing.T, store tier.Store) map[string]error {
	ctx := t.Context()
	_, get := store.Get(ctx, "key", 0, 1)
	_, directories := store.Directories(ctx, "d/")
	return map[string]error{"Get": get, "Directories": directories, "Put": store.Put(ctx, "key", [][]byte{{1}}),
		"List": store.List(ctx, "", func(string, int64) bool { return true }), "Delete": store.Delete(ctx, []string{"key"})}
}

// expectOutage checks that all requests fail with the text, and that none reports a missing object or a key.
func expectOutage(t *testing.T, store tier.Store, text string) {
	t.Helper()
	for name, err := range requests(t, store) {
		if err == nil || errors.Is(err, tier.ErrMissing) || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: got %v, want an error with %q that is not ErrMissing", name, err, text)
			continue
		}
		for _, variable := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"} {
			if secret := os.Getenv(variable); secret != "" && strings.Contains(err.Error(), secret) {
				t.Errorf("%s: the error contains %s: %v", name, variable, err)
			}
		}
	}
}

func TestContractInMemory(t *testing.T) { testContract(t, s3test.Bucket, startServer(t).Endpoint) }

// testContract checks what package tier expects of a store. The environment has the server's credentials.
func testContract(t *testing.T, bucket, endpoint string) {
	at := func(prefix string) tier.Store { return open(t, "s3://"+bucket+"/"+prefix, endpoint) }
	t.Run("Ranges", func(t *testing.T) { testRanges(t, at("ranges")) })
	t.Run("Pages", func(t *testing.T) { testPages(t, at("pages/nested/")) })
	t.Run("Prefixes", func(t *testing.T) {
		a, ab := at("a"), at("ab")
		put(t, a, "x/1", "a")
		put(t, ab, "x/1", "ab")
		if got := list(t, a, ""); !slices.Equal(got, []string{"x/1"}) {
			t.Errorf("prefix a lists %q", got)
		}
		for _, key := range []string{"../ab/x/1", "x/../../ab/x/1", "/x/1", "x//1", "..", ""} {
			_, get := a.Get(t.Context(), key, 0, 1)
			for _, err := range []error{get, a.Put(t.Context(), key, [][]byte{{1}}), a.Delete(t.Context(), []string{"x/2", key})} {
				if err == nil || !strings.Contains(err.Error(), "invalid key") {
					t.Errorf("key %q: got %v, want invalid key", key, err)
				}
			}
		}
		if _, err := a.Directories(t.Context(), "../"); err == nil {
			t.Error("listed the parent of the prefix")
		}
		check(t, a.Delete(t.Context(), []string{"x/1"}))
		if got := nodes.Must(at("").Get(t.Context(), "ab/x/1", 0, 2))(t); string(got) != "ab" || len(list(t, a, "")) > 0 {
			t.Errorf("after a deletion in a, ab has %q, and a has %q", got, list(t, a, ""))
		}
	})
	t.Run("WrongBucket", func(t *testing.T) { expectOutage(t, open(t, "s3://other/a", endpoint), "s3://other/a") })
	t.Run("WrongKey", func(t *testing.T) {
		t.Setenv("AWS_ACCESS_KEY_ID", "unknown-access-key")
		expectOutage(t, at("a"), "check the access key")
	})
}

func testRanges(t *testing.T, store tier.Store) {
	const size = 5 << 20
	ctx, data := t.Context(), make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	put(t, store, "object", "replaced")
	parts := [][]byte{data[:1], nil, data[1:70000], data[70000:]}
	check(t, store.Put(ctx, "object", parts))
	if !bytes.Equal(slices.Concat(parts...), data) {
		t.Error("Put changed its parts")
	}
	for _, r := range [][2]int64{{0, 1}, {0, size}, {69999, 2}, {1 << 20, 7 << 19}, {size - 1, 1}} {
		if got := nodes.Must(store.Get(ctx, "object", r[0], r[1]))(t); !bytes.Equal(got, data[r[0]:r[0]+r[1]]) || cap(got) != len(got) {
			t.Errorf("range %v: wrong content, or %d bytes in a buffer of %d", r, len(got), cap(got))
		}
	}
	check(t, store.List(ctx, "obj", func(key string, n int64) bool {
		if key != "object" || n != size {
			t.Errorf("listed %q with %d bytes", key, n)
		}
		return true
	}))
	put(t, store, "empty", "")
	for _, c := range []struct {
		key            string
		position, size int64
	}{{"absent", 0, 1}, {"empty", 0, 1}, {"object", size - 1, 2}, {"object", 0, size + 1}, {"object", size, 1}, {"object", 2 * size, 1}} {
		if _, err := store.Get(ctx, c.key, c.position, c.size); !errors.Is(err, tier.ErrMissing) {
			t.Errorf("%+v: got %v, want ErrMissing", c, err)
		}
	}
}

// testPages uses more keys and directories than one list or one deletion can have.
func testPages(t *testing.T, store tier.Store) {
	var keys, directories []string
	var uploads errgroup.Group
	uploads.SetLimit(8)
	for i := range 1003 {
		key := fmt.Sprintf("d/%04d/object", i)
		keys, directories = append(keys, key), append(directories, key[2:6])
		uploads.Go(func() error { return store.Put(t.Context(), key, [][]byte{{1}}) })
	}
	check(t, uploads.Wait())
	put(t, store, "d/marker", "not a directory")
	keys = append(keys, "d/marker")
	if got := list(t, store, "d/"); !slices.Equal(got, keys) {
		t.Errorf("listed %d keys, want %d in order", len(got), len(keys))
	}
	if got := nodes.Must(store.Directories(t.Context(), "d/"))(t); !slices.Equal(got, directories) {
		t.Errorf("listed %d directories, want %d in order", len(got), len(directories))
	}
	visited := 0
	check(t, store.List(t.Context(), "d/", func(string, int64) bool { visited++; return visited < 2 }))
	if visited != 2 {
		t.Errorf("visited %d keys, want to stop after 2", visited)
	}
	check(t, store.Delete(t.Context(), append([]string{"d/absent"}, keys[1:]...)))
	if got := list(t, store, ""); !slices.Equal(got, keys[:1]) {
		t.Errorf("%d keys are left, want only %q", len(got), keys[0])
	}
}
