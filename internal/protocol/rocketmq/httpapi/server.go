package httpapi

import (
	"fmt"
	"net/http"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

const prefix = "/api/trine/v1/rocketmq/"

type server struct {
	admin   *admin.Service
	cluster front.Cluster
}

// Register adds the routes to a node's HTTP API.
func Register(mux protocol.HTTP, service *admin.Service, api httpjson.API) {
	s := &server{service, api.Cluster}
	for route, handle := range map[string]func(*httpjson.Request) (any, error){
		"GET " + prefix + "topics":    s.describeTopic,
		"POST " + prefix + "topics":   s.createTopic,
		"PATCH " + prefix + "topics":  s.alterTopic,
		"DELETE " + prefix + "topics": s.deleteTopic,
		"GET " + prefix + "groups":    s.describeGroup,
		"POST " + prefix + "groups":   s.createGroup,
		"PATCH " + prefix + "groups":  s.alterGroup,
		"GET " + prefix + "brokers":   s.listBrokers,
		"PATCH " + prefix + "brokers": s.alterBroker,
	} {
		mux.Handle(route, api.Endpoint(handle))
	}
}

// authorize checks the caller's permission for a topic or group, and brings this node's metadata up to date.
func (s *server) authorize(r *httpjson.Request, of auth.Type, name string, op auth.Op) error {
	if name == "" {
		return invalid("name is required")
	}
	if err := r.Allow(acl.Needs(of, name, op)...); err != nil {
		return err
	}
	return s.sync(r)
}

// sync waits for changes that were made through other nodes. Without a majority, reads use the last known state.
func (s *server) sync(r *httpjson.Request) error {
	if r.Method != http.MethodGet {
		return httpjson.BeginChange(r.Request, s.cluster)
	}
	_ = front.Refresh(r.Context(), s.cluster)
	return nil
}

func invalid(format string, args ...any) error {
	return &core.Error{Op: "invalid request", Kind: core.Invalid, Detail: fmt.Sprintf(format, args...)}
}

// unknownSetting returns the error for a name that is not in known.
func unknownSetting(name string, known []string) error {
	return invalid("%v", protocol.UnknownSetting(name, known, "docs/rocketmq/COMPATIBILITY.md"))
}

// setAttribute adds a change to the attributes of a topic or group. A nil value removes the attribute.
func setAttribute(changes map[string]string, name string, value *string) {
	if value == nil {
		changes["-"+name] = ""
		return
	}
	changes["+"+name] = *value
}
