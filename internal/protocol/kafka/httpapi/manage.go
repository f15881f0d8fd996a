package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// Path is where a Server answers.
const Path = "/api/trine/v1/topics"

// bodyMax bounds a request, and answerMax how long it takes.
const (
	bodyMax   = 1 << 20
	answerMax = 30 * time.Second
)

// Topic is what is asked for. What is missing stays as it is, or has the broker's default.
type Topic struct {
	Name       string             `json:"name,omitempty"`
	Partitions int32              `json:"partitions,omitempty"`
	Copies     int16              `json:"copies,omitempty"`
	Settings   map[string]*string `json:"settings,omitempty"` // null: the default again
}

// Server answers for one node.
type Server struct {
	Kafka   *conn.Server
	Gate    *auth.Gate
	Cluster front.Cluster
	Streams front.Streams
}

// Disabled replaces a Server on a node without Kafka listeners.
var Disabled = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
	problem(w, http.StatusNotFound, errors.New("the Kafka protocol is disabled on this node; send the request to another node"))
})

// methods are those that ServeHTTP accepts.
var methods = []string{http.MethodGet, http.MethodPost, http.MethodPatch, http.MethodDelete}

// Routes implements httpjson.Router.
func (s *Server) Routes() (routes []string) {
	for _, method := range methods {
		routes = append(routes, method+" "+Path)
	}
	return routes
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	api := httpjson.API{Gate: s.Gate, Cluster: s.Cluster}
	p, ok := api.Authenticate(w, r, func(err error) { problem(w, http.StatusServiceUnavailable, err) })
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), answerMax)
	defer cancel()
	a := &asker{ctx, s.Kafka, p, auth.InfoOf(r)}
	name := r.URL.Query().Get("name")
	status := http.StatusNoContent
	var t Topic
	var err error
	r.Body = io.NopCloser(io.LimitReader(r.Body, bodyMax))
	if r.Method == http.MethodPost || r.Method == http.MethodPatch {
		if err := httpjson.Decode(r.Body, &t); err != nil {
			problem(w, http.StatusBadRequest, err)
			return
		}
	}
	if r.Method != http.MethodGet {
		if err := httpjson.BeginChange(r, s.Cluster); err != nil {
			problem(w, httpjson.Status(err), err)
			return
		}
	}
	switch r.Method {
	case http.MethodGet:
		var d *Description
		if d, err = a.describe(name); err == nil {
			d.warnAboutMinInSync(s.Streams.List("kafka/" + name + "/"))
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(d) // fails only if the client is gone
			return
		}
	case http.MethodPost:
		status, err = http.StatusCreated, a.create(&t)
	case http.MethodPatch:
		err = a.alter(name, &t)
	case http.MethodDelete:
		err = a.remove(name)
	default:
		w.Header().Set("Allow", strings.Join(methods, ", "))
		status = http.StatusMethodNotAllowed
	}
	if err != nil {
		problem(w, statusOf(err), err)
		return
	}
	w.WriteHeader(status)
}

// statusOf returns HTTP's code for what Kafka's protocol calls an error.
func statusOf(err error) int {
	for code, all := range map[int][]error{
		http.StatusNotFound:  {kerr.UnknownTopicOrPartition},
		http.StatusConflict:  {kerr.TopicAlreadyExists},
		http.StatusForbidden: {kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed},
		http.StatusBadRequest: {kerr.InvalidTopicException, kerr.InvalidPartitions, kerr.InvalidReplicationFactor,
			kerr.InvalidConfig, kerr.InvalidRequest, kerr.PolicyViolation},
	} {
		if slices.ContainsFunc(all, func(e error) bool { return errors.Is(err, e) }) {
			return code
		}
	}
	return http.StatusServiceUnavailable
}

// kinds has the kind of error for each status that statusOf derives from a Kafka error code.
var kinds = map[int]core.Kind{http.StatusBadRequest: core.Invalid, http.StatusForbidden: core.Denied,
	http.StatusNotFound: core.NotExist, http.StatusConflict: core.Exist}

// problem sends an error response.
func problem(w http.ResponseWriter, status int, err error) {
	httpjson.WriteProblem(w, status, cmp.Or(kinds[status], core.KindOf(err)), err)
}

// asker is who sent a request.
type asker struct {
	ctx    context.Context
	server *conn.Server
	who    auth.Principal
	client socket.Info
}

// ask carries out a request of Kafka's protocol, in the version that Trine serves and this package reads.
func ask[R kmsg.Response](a *asker, q kmsg.Request, version int16) (r R, err error) {
	q.SetVersion(version)
	got, err := a.server.Do(a.ctx, a.who, a.client, q)
	if err != nil {
		return r, err
	}
	return got.(R), nil
}

// told returns the error that an answer has, with its text where there is one.
func told(code int16, text *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && text != nil && *text != "" {
		return &refusal{*text, err}
	}
	return err
}

// refusal is an error of Kafka's protocol in the words that tell most.
type refusal struct {
	text string
	kind error
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.kind }

func (a *asker) create(t *Topic) error {
	q := kmsg.NewPtrCreateTopicsRequest()
	q.TimeoutMillis = int32(answerMax / time.Millisecond)
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = t.Name, orDefault(t.Partitions), orDefault(t.Copies)
	for _, name := range slices.Sorted(maps.Keys(t.Settings)) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = name, t.Settings[name]
		one.Configs = append(one.Configs, c)
	}
	q.Topics = append(q.Topics, one)
	r, err := ask[*kmsg.CreateTopicsResponse](a, q, 7)
	if err != nil {
		return err
	}
	return told(r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage)
}

// orDefault gives what stands for the broker's default in Kafka's protocol.
func orDefault[T int16 | int32](n T) T {
	if n == 0 {
		return -1
	}
	return n
}

func (a *asker) alter(name string, t *Topic) error {
	if t.Copies != 0 {
		return &refusal{"to change the replication factor, use PATCH /api/trine/v1/streams", kerr.InvalidRequest}
	}
	if len(t.Settings) > 0 {
		if err := a.set(name, t.Settings); err != nil {
			return err
		}
	}
	if t.Partitions == 0 {
		return nil
	}
	q := kmsg.NewPtrCreatePartitionsRequest()
	q.TimeoutMillis = int32(answerMax / time.Millisecond)
	one := kmsg.NewCreatePartitionsRequestTopic()
	one.Topic, one.Count = name, t.Partitions
	q.Topics = append(q.Topics, one)
	r, err := ask[*kmsg.CreatePartitionsResponse](a, q, 3)
	if err != nil {
		return err
	}
	return told(r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage)
}

func (a *asker) set(name string, settings map[string]*string) error {
	q := kmsg.NewPtrIncrementalAlterConfigsRequest()
	one := kmsg.NewIncrementalAlterConfigsRequestResource()
	one.ResourceType, one.ResourceName = kmsg.ConfigResourceTypeTopic, name
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value = key, settings[key]
		if c.Value == nil {
			c.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		one.Configs = append(one.Configs, c)
	}
	q.Resources = append(q.Resources, one)
	r, err := ask[*kmsg.IncrementalAlterConfigsResponse](a, q, 1)
	if err != nil {
		return err
	}
	return told(r.Resources[0].ErrorCode, r.Resources[0].ErrorMessage)
}

func (a *asker) remove(name string) error {
	q := kmsg.NewPtrDeleteTopicsRequest()
	q.TimeoutMillis = int32(answerMax / time.Millisecond)
	one := kmsg.NewDeleteTopicsRequestTopic()
	one.Topic = &name
	q.Topics = append(q.Topics, one)
	r, err := ask[*kmsg.DeleteTopicsResponse](a, q, 6)
	if err != nil {
		return err
	}
	return told(r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage)
}
