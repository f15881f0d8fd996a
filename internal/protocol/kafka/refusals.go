package kafka

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/auth"
	"trine/internal/protocol/kafka/errcode"
)

// remember has the node remember what an answer refuses the client.
func (r *request) remember() {
	what, is := Refusal{}, false
	switch a := r.response.(type) {
	case *producing:
		for i := range a.parts {
			if p := &a.parts[i]; p.code != errcode.None && refusalName(p.code) != "" {
				what, is = Refusal{Of: a.topicName(p), Text: refusalName(p.code)}, true
				if p.why != "" {
					what.Text += ": " + p.why
				}
				break
			}
		}
	case *fetching:
		for i := range a.parts {
			if p := &a.parts[i]; p.denied {
				what, is = Refusal{Of: p.Topic, Text: refusalName(p.code)}, true
				break
			}
		}
	case kmsg.Response:
		if r.key != kmsg.ApiVersions { // by which versions are agreed on
			what, is = refusalsIn(a)
			what.explain(r.denied)
		}
	}
	if !is {
		return
	}
	asked := r.key.Name()
	if what.Of != "" {
		asked += " " + what.Of
	}
	front.Refuse(r.c.w, front.Refusal{User: r.c.session.Who.User, Asked: asked, Text: what.Text})
}

// explain adds the missing permission to an authorization failure, unless it concerns another resource.
func (r *Refusal) explain(denied *auth.Need) {
	if denied == nil || denied.Op == "" || !strings.Contains(r.Text, "_AUTHORIZATION_FAILED") {
		return
	}
	kind, name := string(denied.Resource.Type), denied.Resource.Name
	if r.Of != "" && r.Of != name {
		return
	}
	if denied.Resource.Type == auth.Queue {
		kind = "topic"
	}
	code, _, _ := strings.Cut(r.Text, ":")
	r.Text = fmt.Sprintf("%s: missing %s permission on %s %q", code, denied.Op, kind, name)
}

// misunderstood has the node remember a request that cannot be read, or that came too early.
func (c *Conn) misunderstood(err *core.Error) {
	front.Refuse(c.w, front.Refusal{User: c.session.Who.User, Asked: err.Op, Text: err.Detail})
}

// loginRefused has the node remember why a client was not let in.
func (c *Conn) loginRefused(err error) {
	user, why := c.session.Tried()
	if why != nil {
		err = why
	}
	front.RefuseLogin(c.w, user, err)
}
