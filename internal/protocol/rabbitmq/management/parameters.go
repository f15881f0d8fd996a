package management

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
)

// parameterRoutes are the paths of this file. The component vhost-limits sets a virtual host's limits.
var parameterRoutes = []route{
	{"GET", "parameters", policymakers, false, (*server).parameters},
	{"GET", "parameters/*", policymakers, false, (*server).parameters},
	{"GET", "parameters/*/*", policymakers, false, (*server).parameters},
	{"GET", "parameters/*/*/*", policymakers, false, (*server).parameter},
	{"PUT", "parameters/*/*/*", policymakers, false, (*server).putParameter},
	{"DELETE", "parameters/*/*/*", policymakers, false, (*server).clearParameter},
	{"POST", "parameters/*/*/*/start", policymakers, false, (*server).startParameter},
	{"GET", "global-parameters", policymakers, false, (*server).globals},
	{"GET", "global-parameters/*", policymakers, false, (*server).global},
	{"PUT", "global-parameters/*", policymakers, false, (*server).putGlobal},
	{"DELETE", "global-parameters/*", policymakers, false, (*server).clearGlobal},
}

// components are the parts of RabbitMQ that take parameters.
var components = []string{"shovel", "federation-upstream", "federation-upstream-set",
	"federation", "operator_policy", "policy", "vhost-limits"}

// addresses are what parameters of a component must name: where to connect to.
var addresses = map[string][]string{"federation-upstream": {"uri"}, "shovel": {"src-uri", "dest-uri"}}

// checkAddresses says in RabbitMQ's words why a shovel or an upstream could not connect, or "".
func checkAddresses(component, name string, value any) string {
	o, ok := value.(object)
	if !ok && addresses[component] != nil {
		return name + " not a list " + erlang(value)
	}
	for _, key := range addresses[component] {
		v, there := o[key]
		if !there {
			return fmt.Sprintf("Key %q not found in %s", key, name)
		}
		list, ok := v.([]any)
		if one, is := v.(string); is {
			list, ok = []any{one}, true
		}
		if !ok {
			return key + " should be list, actually was " + erlang(v)
		}
		for _, v := range list {
			text, _ := v.(string)
			if u, err := url.Parse(text); err != nil || u.Scheme != "amqp" && u.Scheme != "amqps" {
				return fmt.Sprintf("%q not a valid URI", text[strings.LastIndex(text, "@")+1:]) // without credentials
			}
		}
	}
	return ""
}

func parameterObject(p *topology.Parameter) object {
	o := object{"name": p.Name, "value": p.Value}
	if p.Component != "" {
		o["vhost"], o["component"] = p.VHost, p.Component
	}
	return o
}

func (s *server) listParameters(c *call, host, component string) []object {
	all := []object{}
	for _, p := range s.f.View().Parameters(host, component) {
		if p.Component != limitsComponent && (host != "" || s.sees(c, p.VHost)) { // older releases stored those without effect
			o := parameterObject(&p)
			if !c.is(administrators) {
				o["value"] = withoutCredentials(p.Decode(), false)
			}
			all = append(all, o)
		}
	}
	for _, h := range s.f.View().Hosts() {
		if len(h.Limits) > 0 && (component == "" || component == limitsComponent) && (host == h.Name || host == "" && s.sees(c, h.Name)) {
			all = append(all, object{"vhost": h.Name, "component": limitsComponent, "name": "limits", "value": h.Limits})
		}
	}
	sortBy(all, "component", "vhost", "name")
	return all
}

func (s *server) parameters(c *call) (any, error) {
	if err := s.entered(c, c.arg(2)); err != nil && c.arg(2) != "" {
		return nil, err
	}
	return s.listParameters(c, c.arg(2), c.arg(1)), nil
}

// entered says whether a virtual host is there and the user may use it.
func (s *server) entered(c *call, host string) error {
	if c.tx != nil {
		topology.ReadHost(c.tx, host)
	}
	if !s.f.View().HasHost(host) {
		return notFound("vhost_not_found")
	}
	if !c.is(administrators) && !s.enters(c, host) {
		return s.noVHostAccess(c, host)
	}
	return nil
}

func (s *server) parameter(c *call) (any, error) {
	if err := s.entered(c, c.arg(2)); err != nil {
		return nil, errNone
	}
	all := s.listParameters(c, c.arg(2), c.arg(1))
	if c.arg(1) == limitsComponent { // a virtual host has one set of limits, whatever the caller names it
		return one(all)
	}
	return one(with(all, "name", c.arg(3)))
}

func (s *server) putParameter(c *call) (any, error) {
	if err := s.entered(c, c.arg(2)); err != nil {
		return nil, err
	}
	switch c.arg(1) {
	case "policy", "operator_policy":
		return nil, bad("Validation failed\n\npolicies may not be set using this method\n")
	case limitsComponent:
		return s.changeLimitsParameter(c)
	}
	b, err := c.body("value")
	if err != nil {
		return nil, err
	}
	if !slices.Contains(components, c.arg(1)) {
		return nil, bad("Validation failed\n\ncomponent " + c.arg(1) + " not found\n")
	}
	if err := s.checkTransfer(c, c.arg(1), c.arg(3), b["value"]); err != nil {
		return nil, err
	}
	value, err := json.Marshal(b["value"])
	if err != nil {
		return nil, bad(err.Error())
	}
	existed := len(with(s.listParameters(c, c.arg(2), c.arg(1)), "name", c.arg(3))) > 0
	p := topology.Parameter{VHost: c.arg(2), Component: c.arg(1), Name: c.arg(3), Value: value}
	storeParameter(c.tx, p, new(s.author(c)))
	return putResult(existed, nil)
}

// changeLimitsParameter replaces (PUT) or removes (DELETE) all limits of a virtual host.
func (s *server) changeLimitsParameter(c *call) (any, error) {
	if !c.is(administrators) {
		return nil, c.missingTag(administrators)
	}
	var limits object
	if c.Method == http.MethodPut {
		b, err := c.body("value")
		if err == nil {
			err = checkHostLimits(b["value"])
		}
		if err != nil {
			return nil, err
		}
		limits, _ = b["value"].(object)
	}
	existed := len(s.listParameters(c, c.arg(2), limitsComponent)) > 0
	setHostLimits(c.tx, c.arg(2), limits, true)
	return putResult(existed, nil)
}

func (s *server) clearParameter(c *call) (any, error) {
	if _, err := s.parameter(c); err != nil {
		return nil, err
	}
	if c.arg(1) == limitsComponent {
		return s.changeLimitsParameter(c)
	}
	removal := transfer.Remove(topology.Parameter{VHost: c.arg(2), Component: c.arg(1), Name: c.arg(3)})
	c.tx.DeleteUnchanged(removal[0].Key)
	c.tx.Apply(removal[1:]...)
	return nil, nil
}

func (s *server) listGlobals() []object {
	all := []object{}
	for _, p := range s.f.View().GlobalParameters() {
		all = append(all, parameterObject(&p))
	}
	if !slices.ContainsFunc(all, func(o object) bool { return o["name"] == "cluster_tags" }) { // there from the start
		all = append(all, object{"name": "cluster_tags", "value": []any{}})
		sortBy(all, "name")
	}
	return all
}

func (s *server) globals(*call) (any, error) { return s.listGlobals(), nil }

func (s *server) global(c *call) (any, error) { return one(with(s.listGlobals(), "name", c.arg(1))) }

func (s *server) putGlobal(c *call) (any, error) {
	b, err := c.body("value")
	if err == nil {
		err = checkMQTTParameter(c.arg(1), b["value"])
	}
	if err != nil {
		return nil, err
	}
	value, err := json.Marshal(b["value"])
	if err != nil {
		return nil, bad(err.Error())
	}
	existed := len(with(s.listGlobals(), "name", c.arg(1))) > 0
	c.tx.Overwrite(core.Change{Key: topology.GlobalKey(c.arg(1)), Value: value})
	return putResult(existed, nil)
}

func (s *server) clearGlobal(c *call) (any, error) {
	if _, err := s.global(c); err != nil {
		return nil, err
	}
	c.tx.DeleteUnchanged(topology.GlobalKey(c.arg(1)))
	return nil, nil
}
