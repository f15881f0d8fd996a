package backup

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"trine/internal/backup/archive"
	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// addUsers creates the administrator root, and the user app, who has no permissions.
func (c *testCluster) addUsers() {
	gate, metadata := authtest.Open(c.t, auth.Options{NoGuest: true})
	metadata.Store(authtest.User(auth.Account{Name: "root", Tags: []string{auth.AdministratorTag}}), authtest.User(auth.Account{Name: "app"}))
	c.gate, c.events = gate, events.NewEvents(c.s.stamp)
}

// request sends a request such as "GET /progress?id=a", whose path is below Path.
func (c *testCluster) request(user, request string, body io.Reader) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	return c.serve(user, httptest.NewRequest(method, Path+path, body))
}

func (c *testCluster) serve(user string, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	if user != "" {
		r.SetBasicAuth(user, authtest.Password)
	}
	mux := httpjson.API{Gate: c.gate, Cluster: c.s.c.Cluster()}.Handler(c.s.Routes()...)
	mux.Handle("/", c.s)
	mux.ServeHTTP(w, auth.Remembered(r, c.events))
	return w
}

func expectResponse(t *testing.T, what string, w *httptest.ResponseRecorder, status int, text string) {
	t.Helper()
	var compact bytes.Buffer
	err := json.Compact(&compact, w.Body.Bytes())
	body := compact.String()
	if w.Code != status || !strings.Contains(body, text) || err != nil || w.Header().Get("Content-Type") != "application/json" {
		t.Errorf("%s: got %d %v %.300q, want %d with %q", what, w.Code, w.Header(), body, status, text)
	}
}

func TestRoutesAreOnlyForAdministratorsOrNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.addUsers()
		forNodes := []string{"GET /progress/local", "GET /unsettled", "POST /keep"}
		forAdministrators := []string{"GET ", "POST ", "GET /download", "POST /upload", "GET /progress", "POST /inspect", "PUT /last"}
		expect(t, "routes", len(c.s.Routes())+len(c.s.NodeRoutes()), len(forNodes)+len(forAdministrators))
		for _, route := range forNodes {
			expectResponse(t, route, c.request("root", route, nil), http.StatusUnauthorized, "restricted to cluster nodes")
		}
		for _, route := range forAdministrators {
			expectResponse(t, route, c.request("", route, nil), http.StatusUnauthorized, "")
			expectResponse(t, route, c.request("app", route, nil), http.StatusForbidden, "app")
		}
		expect(t, "recorded refusals", c.events.Refusals()[auth.HTTPName], len(forAdministrators))
		expect(t, "calls", slices.DeleteFunc(c.calls, func(what call) bool { return what.verb == "sync" }), "[]")

		metadata := authtest.NewMetadata(t)
		metadata.SyncErr = errRefused
		c.gate = authtest.Must(auth.New(metadata, auth.Options{HashCost: auth.MinHashCost, NoGuest: true}))
		defer c.gate.Close()
		expectResponse(t, "users are not loaded", c.request("root", "GET ", nil), http.StatusServiceUnavailable, "")
	})
}

func TestBackupAndRestoreRequestsApplyTheirParameters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.addUsers()
		c.populate("new", 1)
		w := c.request("root", "GET ?topic=jobs&queue=mail&vhost=/&local_only=1", nil)
		file := slices.Clone(w.Body.Bytes())
		expect(t, "backup", fmt.Sprint(authtest.Must(archive.Verify(w.Body, nil)).Only, w.Header()),
			"[topic jobs queue mail in virtual host / messages on local disks] map[Content-Type:[application/octet-stream]]")
		for _, row := range []struct {
			request string
			status  int
			text    string
		}{
			{"GET ?topic=[", http.StatusBadRequest, "malformed pattern"},
			{"GET ?queue=", http.StatusBadRequest, "must not be empty"},
			{"POST ?topic=jobs&force=false", http.StatusConflict, "are not overwritten"},
			{"POST ?topic=jobs&force=no", http.StatusBadRequest, "is not true or false"},
			{"POST ?vhost=/&force=true", http.StatusBadRequest, "has no effect without --queue"},
			{"POST ?topic=jobs&as=bad+name!", http.StatusBadRequest, "is not a valid name for a Kafka topic"},
			{"POST ?topic=jobs&as=__own", http.StatusBadRequest, "is reserved in Kafka"},
			{"POST ?topic=jobs&force=1&size=9", http.StatusBadRequest, "only for a dry run"},
			{"POST ?topic=jobs&topic=typo&as=third", http.StatusOK, "the backup has no topic typo"},
			{"GET ?topic=a&queue=b", http.StatusNotFound, "the cluster has no topic a or queue b"},
			{"GET /download?id=a&topic=a", http.StatusNotFound, "the cluster has no topic a"},
			{"GET /progress?id=a", http.StatusOK, `"done":true,"error":`},
			{"GET /progress?id=a/b", http.StatusBadRequest, "id must have"},
			{"POST ?topic=[", http.StatusBadRequest, "malformed pattern"},
			{"POST ", http.StatusConflict, "the cluster is not empty"},
			{"POST ?topic=jobs&as=copy", http.StatusOK, `"name":"copy"`},
			{"POST /upload?id=b&force=1", http.StatusOK, `"name":"jobs"`},
		} {
			expectResponse(t, row.request, c.request("root", row.request, bytes.NewReader(file)), row.status, row.text)
		}
		expect(t, "failures are logged", strings.Contains(c.log.Messages(), "restore failed"), true)
		expect(t, "description of the renamed topic", c.value("kafka/topic/copy") != "", true)
	})
}

func TestBackupIsRefusedAtOnceIfANodeCannotTakePart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := newCluster(t), time.Now()
		c.addUsers()
		c.before = func(what call) error {
			if r, ok := what.arg.(*http.Request); ok {
				clear(r.Header)
			}
			return nil
		}
		w := c.request("root", "GET ", nil)
		expectResponse(t, "backup", w, http.StatusBadRequest, "clocks")
		expect(t, "duration", time.Since(began), "0s")
	})
}

func TestClosingTheServerEndsABackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := newCluster(t), time.Now()
		c.addUsers()
		c.topic(jobs)
		c.fail("read", -1, errSilent)
		time.AfterFunc(time.Second, c.s.Close)
		w := c.request("root", "GET ", nil)
		authtest.Error(t, "archive", authtest.ErrorOf(archive.Verify(w.Body, nil)), (&core.Error{Op: "back up", Kind: core.Shut}).Error())
		expect(t, "duration and log", fmt.Sprint(time.Since(began), " ", c.log.Messages()), "1s backup failed")
	})
}

func TestInspectNeedsOnlyTheEndsOfAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, value := newCluster(t), make([]byte, 10*excerptHead)
		c.addUsers()
		rand.Read(value)
		c.append(core.Append{Stream: c.topic(jobs), Batch: newBatch(0, string(value))})
		f := c.backup(Choice{})
		file, index := f.data, f.blockSizes(archive.KindContents)[0]+40 // with its header and the trailer
		inspect := func(size any, body io.Reader) *httptest.ResponseRecorder {
			return c.request("root", fmt.Sprint("POST /inspect?size=", size), body)
		}
		const listed = `"name":"jobs","parts":1,"messages":1`
		for _, row := range []struct {
			name   string
			file   []byte
			tail   int
			status int
			want   string
		}{
			{"whole", file, len(file) - excerptHead, 200, listed},
			{"ends", file, index, 200, listed},
			{"short end", file, index - 1, 416, "index"},
			{"truncated", file[:len(file)-1], 2000, 400, "backup is truncated"},
			{"foreign", value, 2000, 400, "not a Trine backup"},
			{"newer", slices.Concat(file[:4], []byte{9}, file[5:]), 2000, 400, "unsupported backup format version 9"},
		} {
			body := slices.Concat(row.file[:excerptHead], row.file[len(row.file)-row.tail:])
			expectResponse(t, row.name, inspect(len(row.file), bytes.NewReader(body)), row.status, row.want)
		}
		_, err := newExcerpt(file[:excerptHead+1], int64(len(file))).ReadAt(make([]byte, 2), excerptHead-1)
		expect(t, "read beyond the head", err, errOutsideExcerpt)
		expect(t, "read up to it", authtest.Must(newExcerpt(file[:excerptHead+1], int64(len(file))).ReadAt(make([]byte, 2), excerptHead-2)), 2)
		expectResponse(t, "Excerpt", inspect(len(file), bytes.NewReader(authtest.Must(Excerpt(bytes.NewReader(file), int64(len(file)))))), 200, listed)
		small := craft(core.Definition{Name: jobs}, archive.Held{Records: 1}).data
		expectResponse(t, "small file", inspect(len(small), bytes.NewReader(small)), 200, listed)
		expectResponse(t, "wrong size", inspect(len(small)-1, bytes.NewReader(small)), 400, "size must be")
		expectResponse(t, "no size", inspect("", nil), 400, "must not be empty")
		expectResponse(t, "failed request", inspect(1, iotest.ErrReader(errRefused)), 400, "failed to read the request")
	})
}

func TestRestoreIsPlannedAndStaysWithinItsConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.addUsers()
		topic := c.topic(jobs, "a")
		file := c.backup(Choice{}).data
		c.append(core.Append{Stream: topic, Batch: newBatch(0, "b")})
		plan := func() (p operation.Plan) {
			w := c.request("root", "POST ?topic=jobs&force=true&dry_run=true", bytes.NewReader(file))
			expectResponse(t, "dry run", w, http.StatusOK, `Restore Kafka topic \"jobs\" with 1 message`)
			authtest.Must(0, json.NewDecoder(w.Body).Decode(&p))
			return p
		}
		restore := func(p operation.Plan) *httptest.ResponseRecorder {
			return c.request("root", "POST ?topic=jobs&force=true&confirm="+p.Confirmation, bytes.NewReader(file))
		}
		first := plan()
		expect(t, "messages to delete", first.Messages, 2)
		for range 20 {
			c.append(core.Append{Stream: topic, Batch: newBatch(0, "c")})
		}
		expectResponse(t, "outdated confirmation", restore(first), http.StatusConflict, "22 messages instead of 2")
		expectResponse(t, "current confirmation", restore(plan()), http.StatusOK, `"messages":1`)
		expect(t, "messages after the restore", plan().Messages, 1)
	})
}

func TestUnreadableTopicDoesNotReplaceAnExistingOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.addUsers()
		topic := c.topic(jobs, "a")
		file := craft(core.Definition{Name: jobs}, archive.Held{Lacks: "no leader"}).data
		for _, request := range []string{"POST ?topic=jobs&force=1&dry_run=1", "POST ?topic=jobs&force=1", "POST ?force=1"} {
			expectResponse(t, request, c.request("root", request, bytes.NewReader(file)), http.StatusConflict, "could not be read")
		}
		expect(t, "the topic's stream", c.s.c.Streams().Lookup(jobs).ID, topic)
	})
}

func TestDownloadReportsANameThatMatchesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.addUsers()
		c.topic(jobs, "a")
		c.request("root", "GET /download?id=a&topic=jobs&topic=typo", nil)
		expectResponse(t, "progress", c.request("root", "GET /progress?id=a", nil), http.StatusOK, `"notes":["the backup has no topic typo"]`)
	})
}
