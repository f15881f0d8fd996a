//go:build full

package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/sequence"
)

type handlers map[string]func(*session, sequence.Command)

// topicCommands, and those for a group's offsets, occur in all kinds of scripts.
var topicCommands = handlers{
	"fault":          func(*session, sequence.Command) {},
	"create":         (*session).createTopic,
	"delete-topic":   (*session).deleteTopic,
	"add-partitions": (*session).addPartitions,
	"commit":         (*session).commit,
	"offsets":        (*session).fetchOffsets,
	"delete-offset":  (*session).deleteOffset,
	"delete-group":   (*session).deleteGroup,
}

// session runs one script. It has the consumer group "g" and the share group "s".
type session struct {
	*client
	prefix string
	peer   bool
	lines  []string // the results of the last command
	notes  []string // of the last command
	// observe, if set, returns further results, which can change until the broker is quiet.
	observe func() []string

	topics         map[string]*topic // by their names in the script
	producers      map[string]*producer
	members        map[string]*member
	shareMembers   map[string]*shareMember
	shareIsolation int8
	serial         int  // makes values and member IDs unique
	countsOnly     bool // assignments are shown as numbers of partitions
}

type topic struct {
	id         [16]byte
	partitions int32
	settings   map[string]string
}

func open(broker sequence.Broker, prefix string) (sequence.Session, error) {
	c := &client{bootstrap: broker.Hosts[0] + ":9092", addresses: map[route]string{}, conns: map[connKey]*conn{}}
	return &session{client: c, prefix: prefix, peer: broker.Peer, topics: map[string]*topic{}, producers: map[string]*producer{},
		members: map[string]*member{}, shareMembers: map[string]*shareMember{}}, nil
}

func (s *session) Do(line string) error {
	s.lines, s.notes, s.observe = nil, nil, nil
	for _, m := range s.members {
		m.events = nil
	}
	c := sequence.Parse(line)
	for _, commands := range []handlers{topicCommands, recordCommands, groupCommands, shareCommands} {
		if handler := commands[c.Verb]; handler != nil {
			handler(s, c)
			s.afterGroupCommand(c)
			return nil
		}
	}
	return fmt.Errorf("unknown command %q", c.Verb)
}

func (s *session) Results() ([]string, error) {
	var observed []string
	if s.observe != nil {
		observed = s.observe()
	}
	return slices.Concat(s.lines, observed, s.notes), nil
}

func (s *session) Close() {
	defer func() {
		_ = recover() // a broker that does not respond has already failed the script
		for _, conn := range s.conns {
			conn.Close()
		}
	}()
	request := &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000}
	for name := range s.topics {
		request.TopicNames = append(request.TopicNames, s.prefix+name)
	}
	call[*kmsg.DeleteTopicsResponse](s.client, route{}, 5, request)
}

func (s *session) printf(format string, args ...any) {
	s.lines = append(s.lines, fmt.Sprintf(format, args...))
}

func (s *session) note(format string, args ...any) {
	s.notes = append(s.notes, sequence.NotePrefix+fmt.Sprintf(format, args...))
}

// succeeded reports whether all codes are 0. Otherwise, it adds the error to the results.
func (s *session) succeeded(codes ...int16) bool {
	name := codeName(codes...)
	if name != "ok" {
		s.printf("%s", name)
	}
	return name == "ok"
}

// partition parses "TOPIC/PARTITION".
func (s *session) partition(text string) route {
	name, index, _ := strings.Cut(text, "/")
	n, _ := strconv.Atoi(index)
	return route{topic: s.prefix + name, partition: int32(n)}
}

func (s *session) group() route { return route{group: s.prefix + "g"} }

func (s *session) topicName(id [16]byte) string {
	for name, t := range s.topics {
		if t.id == id {
			return name
		}
	}
	return "deleted"
}

// createTopic runs "create TOPIC partitions=N SETTING=VALUE...".
func (s *session) createTopic(c sequence.Command) {
	t := kmsg.CreateTopicsRequestTopic{Topic: s.prefix + c.Args[0], NumPartitions: int32(c.Int("partitions", 1)), ReplicationFactor: -1}
	for name, value := range c.Options {
		if strings.Contains(name, ".") {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
	}
	request := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{t}}
	if created := call[*kmsg.CreateTopicsResponse](s.client, route{}, 7, request).Topics[0]; s.succeeded(created.ErrorCode) {
		s.topics[c.Args[0]] = &topic{id: created.TopicID, settings: c.Options}
		s.awaitPartitions(c.Args[0], t.NumPartitions)
	}
}

// addPartitions runs "add-partitions TOPIC total=N".
func (s *session) addPartitions(c sequence.Command) {
	t := kmsg.CreatePartitionsRequestTopic{Topic: s.prefix + c.Args[0], Count: int32(c.Int("total", 0))}
	request := &kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{t}}
	if s.succeeded(call[*kmsg.CreatePartitionsResponse](s.client, route{}, 3, request).Topics[0].ErrorCode) {
		s.awaitPartitions(c.Args[0], t.Count)
	}
}

// awaitPartitions waits until new partitions are served, which Kafka does only after its response.
func (s *session) awaitPartitions(name string, total int32) {
	for t := s.topics[name]; t.partitions < total; t.partitions++ {
		to := route{topic: s.prefix + name, partition: t.partitions}
		eventually(func() error {
			delete(s.addresses, to)
			return kerr.ErrorForCode(s.listOffset(to, latest, 0).ErrorCode)
		})
	}
}

// deleteTopic runs "delete-topic TOPIC".
func (s *session) deleteTopic(c sequence.Command) {
	name := s.prefix + c.Args[0]
	request := &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, TopicNames: []string{name}}
	if !s.succeeded(call[*kmsg.DeleteTopicsResponse](s.client, route{}, 5, request).Topics[0].ErrorCode) {
		return
	}
	delete(s.topics, c.Args[0])
	eventually(func() error {
		if s.metadata(name).Topics[0].ErrorCode == 0 || s.listOffset(route{topic: name}, latest, 0).ErrorCode == 0 {
			return errors.New("the deleted topic still exists")
		}
		for _, t := range s.committed(false).Topics {
			if t.Topic == name {
				return errors.New("the deleted topic still has committed offsets")
			}
		}
		return nil
	})
}

// configure changes settings of a topic or a group, and waits until the first node reports them.
func (c *client) configure(kind kmsg.ConfigResourceType, name string, settings map[string]string) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for key, value := range settings {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	if err := kerr.ErrorForCode(call[*kmsg.IncrementalAlterConfigsResponse](c, route{}, 1, request).Resources[0].ErrorCode); err != nil {
		panic(fmt.Errorf("configure %s with %v: %w", name, settings, err))
	}
	describe := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, ConfigNames: slices.Collect(maps.Keys(settings))}}}
	eventually(func() error {
		for _, setting := range call[*kmsg.DescribeConfigsResponse](c, route{}, 4, describe).Resources[0].Configs {
			if *setting.Value != settings[setting.Name] {
				return fmt.Errorf("%s of %s is still %s", setting.Name, name, *setting.Value)
			}
		}
		return nil
	})
}

// commit runs "commit TOPIC/PARTITION offset=N [by=MEMBER] [stale=true]". A stale commit has the previous generation.
func (s *session) commit(c sequence.Command) {
	p := s.partition(c.Args[0])
	request := &kmsg.OffsetCommitRequest{Group: s.group().group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: p.topic,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.partition, Offset: int64(c.Int("offset", 0)), LeaderEpoch: -1}}}}}
	if m := s.members[c.Options["by"]]; m != nil && m.generation > 0 {
		request.MemberID, request.InstanceID, request.Generation = m.id, m.instance, m.generation
		if c.Bool("stale") {
			request.Generation--
		}
	}
	s.succeeded(call[*kmsg.OffsetCommitResponse](s.client, s.group(), 9, request).Topics[0].Partitions[0].ErrorCode)
}

func (s *session) committed(stable bool, topics ...kmsg.OffsetFetchRequestGroupTopic) kmsg.OffsetFetchResponseGroup {
	group := kmsg.OffsetFetchRequestGroup{Group: s.group().group, MemberEpoch: -1, Topics: topics}
	request := &kmsg.OffsetFetchRequest{RequireStable: stable, Groups: []kmsg.OffsetFetchRequestGroup{group}}
	return call[*kmsg.OffsetFetchResponse](s.client, s.group(), 9, request).Groups[0]
}

// fetchOffsets runs "offsets [TOPIC/PARTITION] [stable=true]".
func (s *session) fetchOffsets(c sequence.Command) {
	var topics []kmsg.OffsetFetchRequestGroupTopic
	for _, arg := range c.Args {
		p := s.partition(arg)
		topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: p.topic, Partitions: []int32{p.partition}})
	}
	group := s.committed(c.Bool("stable"), topics...)
	s.succeeded(group.ErrorCode)
	for _, t := range group.Topics {
		for _, p := range t.Partitions {
			s.printf("%s/%d offset=%d %s", t.Topic, p.Partition, p.Offset, codeName(p.ErrorCode))
		}
	}
	slices.Sort(s.lines)
}

// deleteOffset runs "delete-offset TOPIC/PARTITION".
func (s *session) deleteOffset(c sequence.Command) {
	s.showIfNoOffsets()
	p := s.partition(c.Args[0])
	request := &kmsg.OffsetDeleteRequest{Group: s.group().group, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: p.topic,
		Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: p.partition}}}}}
	if response := call[*kmsg.OffsetDeleteResponse](s.client, s.group(), 0, request); s.succeeded(response.ErrorCode) {
		s.succeeded(response.Topics[0].Partitions[0].ErrorCode)
	}
}

// deleteGroup runs "delete-group [group=s]".
func (s *session) deleteGroup(c sequence.Command) {
	if !c.Has("group") {
		s.showIfNoOffsets()
	}
	name := s.prefix + cmp.Or(c.Options["group"], "g")
	request := &kmsg.DeleteGroupsRequest{Groups: []string{name}}
	s.succeeded(call[*kmsg.DeleteGroupsResponse](s.client, route{group: name}, 2, request).Groups[0].ErrorCode)
}

// showIfNoOffsets notes in the results that a broker may have forgotten the group.
func (s *session) showIfNoOffsets() {
	if len(s.committed(false).Topics) == 0 {
		s.printf("no offsets")
	}
}
