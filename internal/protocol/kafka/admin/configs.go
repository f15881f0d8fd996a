package admin

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
)

// DescribeConfigs handles DescribeConfigs, which returns the settings of topics, brokers and groups. Version 1 adds where
// each value comes from, and version 3 its type and documentation.
func (s *Service) DescribeConfigs(r *conn.Request, req *kmsg.DescribeConfigsRequest) {
	known := !slices.ContainsFunc(req.Resources, func(asked kmsg.DescribeConfigsRequestResource) bool {
		return asked.ResourceType == kmsg.ConfigResourceTypeTopic && !s.Topics.Exists(asked.ResourceName)
	})
	r.SyncMetadata(known, func(syncErr error) {
		resp := conn.ResponseTo[*kmsg.DescribeConfigsResponse](req)
		for _, asked := range req.Resources {
			selection := settings.Asked{Names: asked.ConfigNames, Synonyms: req.IncludeSynonyms, Texts: req.IncludeDocumentation}
			configs, err := s.configsOf(resource{asked.ResourceType, asked.ResourceName}, selection, syncErr)
			out := kmsg.DescribeConfigsResponseResource{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName, Configs: configs}
			out.ErrorCode, out.ErrorMessage = errcode.Explain(err)
			resp.Resources = append(resp.Resources, out)
		}
		r.Reply(resp)
	})
}

// resource is something that has settings. A broker with an empty name stands for the defaults of all brokers.
type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

func (s *Service) configsOf(res resource, selection settings.Asked, syncErr error) ([]settings.Config, error) {
	switch res.kind {
	case kmsg.ConfigResourceTypeTopic:
		switch t, invalid := s.Topics.Get(res.name), settings.WrongName(res.name); {
		case t != nil:
			return s.Topics.Configs(t, selection), nil
		case invalid != "":
			return nil, errcode.Errorf(errcode.InvalidTopicException, "Topic name is invalid: %s", invalid)
		case syncErr != nil:
			return nil, syncErr
		}
		return nil, &errcode.Error{Code: errcode.UnknownTopicOrPartition}
	case kmsg.ConfigResourceTypeBroker:
		if res.name != "" {
			if err := s.BrokerSettings.Check("Broker", res.name, " or empty string"); err != nil {
				return nil, err
			}
		}
		return s.BrokerSettings.Now().Show(res.name == "", selection), nil
	case kmsg.ConfigResourceTypeGroupConfig:
		if res.name == "" {
			return nil, settings.BadRequest("Group name must not be empty")
		}
		return settings.ShowGroup(s.GroupSettings.Told(res.name), s.GroupDefaults.Shown(), selection), nil
	case kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		return nil, nil // they have no settings here
	}
	return nil, errcode.Errorf(errcode.InvalidRequest, "Unsupported resource type: %v", res.kind)
}

// ListConfigResources handles ListConfigResources, which returns the names of the topics, brokers and groups that have
// settings. Version 0 lists only subscriptions to client metrics, of which there are none.
func (s *Service) ListConfigResources(r *conn.Request, req *kmsg.ListConfigResourcesRequest) {
	var topicNames, brokers []string
	for _, t := range s.Topics.All() {
		topicNames = append(topicNames, t.Name)
	}
	for _, b := range r.Client().Brokers() {
		brokers = append(brokers, strconv.Itoa(int(b.ID)))
	}
	r.Reply(settings.Resources(req, topicNames, brokers, s.GroupSettings.Names()))
}

// alteration is a change of one resource's settings, and the place of its result in the response.
type alteration struct {
	resource
	edit    topics.Edit
	code    *int16
	message **string
}

// IncrementalAlterConfigs handles IncrementalAlterConfigs, which sets, deletes, appends to or subtracts from individual
// settings. The versions differ only in their encoding.
func (s *Service) IncrementalAlterConfigs(r *conn.Request, req *kmsg.IncrementalAlterConfigsRequest) {
	resp := conn.ResponseTo[*kmsg.IncrementalAlterConfigsResponse](req)
	resp.Resources = make([]kmsg.IncrementalAlterConfigsResponseResource, len(req.Resources))
	var all []alteration
	for i, asked := range req.Resources {
		out := &resp.Resources[i]
		out.ResourceType, out.ResourceName = asked.ResourceType, asked.ResourceName
		edit := func(current map[string]string) (map[string]string, error) {
			return settings.Edited(current, asked.Configs, asked.ResourceType == kmsg.ConfigResourceTypeBroker)
		}
		all = append(all, alteration{resource{asked.ResourceType, asked.ResourceName}, edit, &out.ErrorCode, &out.ErrorMessage})
	}
	s.alter(r, resp, all, req.ValidateOnly)
}

// AlterConfigs handles AlterConfigs, which replaces all settings of each resource. The versions differ only in their encoding.
func (s *Service) AlterConfigs(r *conn.Request, req *kmsg.AlterConfigsRequest) {
	resp := conn.ResponseTo[*kmsg.AlterConfigsResponse](req)
	resp.Resources = make([]kmsg.AlterConfigsResponseResource, len(req.Resources))
	var all []alteration
	for i, asked := range req.Resources {
		out := &resp.Resources[i]
		out.ResourceType, out.ResourceName = asked.ResourceType, asked.ResourceName
		edit := func(map[string]string) (map[string]string, error) { return settings.Replaced(asked.Configs) }
		all = append(all, alteration{resource{asked.ResourceType, asked.ResourceName}, edit, &out.ErrorCode, &out.ErrorMessage})
	}
	s.alter(r, resp, all, req.ValidateOnly)
}

// alter applies the alterations, and replies with resp.
func (s *Service) alter(r *conn.Request, resp kmsg.Response, all []alteration, validateOnly bool) {
	count := map[resource]int{}
	for _, a := range all {
		count[a.resource]++
	}
	r.SyncMetadata(len(all) == 0, func(syncErr error) {
		pending := r.ReplyAfter(resp)
		pending.Add(len(all))
		for _, a := range all {
			finish := func(err error) {
				*a.code, *a.message = errcode.Explain(err)
				pending.Done()
			}
			if count[a.resource] > 1 {
				finish(errcode.Errorf(errcode.InvalidRequest, "Each resource must appear at most once."))
				continue
			}
			r.Update(func(tx *front.Tx) error {
				changes, err := s.planAlteration(tx, a, syncErr)
				if !validateOnly {
					tx.Apply(changes...)
				}
				return err
			}, finish)
		}
		pending.Done()
	})
}

func (s *Service) planAlteration(tx *front.Tx, a alteration, syncErr error) ([]core.Change, error) {
	switch a.kind {
	case kmsg.ConfigResourceTypeTopic:
		return s.Topics.PlanConfigs(tx, a.name, a.edit, syncErr)
	case kmsg.ConfigResourceTypeBroker:
		if syncErr != nil {
			return nil, syncErr
		}
		return s.Topics.PlanBrokerConfigs(a.name, a.edit)
	case kmsg.ConfigResourceTypeGroupConfig:
		if syncErr != nil {
			return nil, syncErr
		}
		return s.GroupSettings.Plan(a.name, a.edit, s.GroupDefaults.Shown())
	case kmsg.ConfigResourceTypeBrokerLogger, kmsg.ConfigResourceTypeClientMetrics:
		return nil, errcode.Errorf(errcode.InvalidRequest, "Configuration of resource type %v is not supported.", a.kind)
	}
	return nil, errcode.Errorf(errcode.InvalidRequest, "Unknown resource type %d", a.kind)
}

// UpdateFeatures handles UpdateFeatures. The features are fixed, so it accepts only the current levels.
// Version 1 can only validate, and version 2 has one result for all features.
func (s *Service) UpdateFeatures(r *conn.Request, req *kmsg.UpdateFeaturesRequest) {
	r.Reply(settings.UpdateFeatures(req))
}
