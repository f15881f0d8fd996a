package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// The error codes and messages of Kafka, as outline shows them.
const (
	topicError       = "error=29"
	groupError       = "error=30"
	clusterError     = "error=31"
	transactionError = "error=53"

	topicFailure   = topicError + " (Topic authorization failed.)"
	groupFailure   = groupError + " (Group authorization failed.)"
	clusterFailure = clusterError + " (Cluster authorization failed.)"
)

// askerWith returns the user ann with some permissions, such as "read topic open". One that starts with "not" is denied.
// The topics open and secret exist, and have the IDs 1 and 2.
func askerWith(c *authtest.Cluster, permissions ...string) *Asker {
	c.Reset()
	c.AddUser("ann")
	for _, p := range permissions {
		if denied, ok := strings.CutPrefix(p, "not "); ok {
			c.AddRules("deny ann " + denied)
		} else {
			c.AddRules("allow ann " + p)
		}
	}
	topics := map[[16]byte]*string{{1}: new("open"), {2}: new("secret")}
	return &Asker{Rules: c.Gate.Snapshot(), Who: auth.Principal{User: "ann"}, Creates: true,
		Exists: func(topic string) bool { return topic == "open" || topic == "secret" },
		Name:   func(id [16]byte) *string { return topics[id] }}
}

// Served returns the check of a request in the table of package kafka, and whether that has the request. The check is nil
// if the handler does it. table_test.go sets this variable, because this file cannot import that package.
var Served func(kmsg.Key) (check Check[kmsg.Request], served bool)

// screen applies a request's check as a connection does.
func screen(a *Asker, q kmsg.Request) (refused kmsg.Response, amend Amend) {
	check, _ := Served(kmsg.Key(q.Key()))
	if check == nil {
		return nil, nil
	}
	code, amend := check(a, q)
	if code != 0 {
		return Refuse(q, code), nil
	}
	return nil, amend
}

// refusalOf returns the outline of the response if a request is refused as a whole, and otherwise "".
func refusalOf(a *Asker, q kmsg.Request) string {
	if refused, _ := screen(a, q); refused != nil {
		return "refused: " + outline(refused)
	}
	return ""
}

const (
	onePartition       = "Topics:[{Topic:t,Partitions:[1]}]"
	onePartitionObject = "Topics:[{Topic:t,Partitions:[{Partition:1}]}]"
)

// requiredPermissions lists the requests that fail as a whole, with the permissions that Kafka checks, in its order.
var requiredPermissions = []struct {
	key      kmsg.Key
	versions versions
	request  string
	needs    string
}{
	{kmsg.DescribeACLs, everyVersion, "", "describe cluster"},
	{kmsg.CreateACLs, everyVersion, "Creations:[{}]", "alter cluster"},
	{kmsg.DeleteACLs, everyVersion, "Filters:[{}]", "alter cluster"},
	{kmsg.AlterReplicaLogDirs, everyVersion, "Dirs:[{" + onePartition + "}]", "alter cluster"},
	{kmsg.DescribeLogDirs, everyVersion, "", "describe cluster"},
	{kmsg.ElectLeaders, everyVersion, "", "alter cluster"},
	{kmsg.AlterPartitionAssignments, everyVersion, "", "alter cluster"},
	{kmsg.ListPartitionReassignments, everyVersion, "", "describe cluster"},
	{kmsg.DescribeClientQuotas, everyVersion, "", "describe-configs cluster"},
	{kmsg.AlterClientQuotas, everyVersion, "Entries:[{}]", "alter-configs cluster"},
	{kmsg.DescribeUserSCRAMCredentials, everyVersion, "", "describe cluster"},
	{kmsg.AlterUserSCRAMCredentials, everyVersion, "Deletions:[{Name:bob}]", "alter cluster"},
	{kmsg.DescribeQuorum, everyVersion, "", "describe cluster"},
	{kmsg.UpdateFeatures, everyVersion, "", "alter cluster"},
	{kmsg.ListConfigResources, everyVersion, "", "describe-configs cluster"},

	{kmsg.JoinGroup, everyVersion, "Group:g", "read group g"},
	{kmsg.SyncGroup, everyVersion, "Group:g", "read group g"},
	{kmsg.Heartbeat, everyVersion, "Group:g", "read group g"},
	{kmsg.LeaveGroup, everyVersion, "Group:g", "read group g"},
	{kmsg.ConsumerGroupHeartbeat, everyVersion, "Group:g,SubscribedTopicNames:[t,u]", "read group g, describe topic t, describe topic u"},
	{kmsg.OffsetFetch, upTo(7), "Group:g", "describe group g"},
	{kmsg.OffsetDelete, everyVersion, "Group:g", "delete group g"},
	{kmsg.FindCoordinator, upTo(3), "CoordinatorKey:g", "describe group g"},
	{kmsg.FindCoordinator, versions{1, 3}, "CoordinatorKey:x,CoordinatorType:1", "describe transactional-id x"},

	{kmsg.ShareGroupHeartbeat, everyVersion, "GroupID:g,SubscribedTopicNames:[t,u]", "read group g, describe topic t, describe topic u"},
	{kmsg.ShareFetch, everyVersion, "GroupID:g", "read group g"},
	{kmsg.ShareAcknowledge, everyVersion, "GroupID:g", "read group g"},
	{kmsg.AlterShareGroupOffsets, everyVersion, "GroupID:g", "read group g"},
	{kmsg.DeleteShareGroupOffsets, everyVersion, "GroupID:g", "delete group g"},

	{kmsg.InitProducerID, everyVersion, "TransactionalID:x", "write transactional-id x"},
	{kmsg.AddPartitionsToTxn, upTo(3), "TransactionalID:x", "write transactional-id x"},
	{kmsg.AddPartitionsToTxn, since(4), "Transactions:[{TransactionalID:x}]", "cluster-action cluster"},
	{kmsg.AddOffsetsToTxn, everyVersion, "TransactionalID:x,Group:g", "write transactional-id x, read group g"},
	{kmsg.TxnOffsetCommit, everyVersion, "TransactionalID:x,Group:g," + onePartitionObject, "write transactional-id x, read group g"},
	{kmsg.EndTxn, everyVersion, "TransactionalID:x", "write transactional-id x"},
}

func TestRequestIsRefusedWithoutEachRequiredPermission(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	codes := map[string]string{"topic": topicError, "group": groupError, "cluster": clusterError, "transactional-id": transactionError}
	for _, row := range requiredPermissions {
		expect := func(missing string, permissions ...string) {
			a := askerWith(c, permissions...)
			for _, v := range row.versions.of(row.key) {
				got := refusalOf(a, newRequest(t, row.key, v, row.request))
				if (got == "") != (missing == "") || missing != "" && !strings.Contains(got, codes[strings.Fields(missing)[1]]) {
					t.Errorf("%s v%d with %q: got %q, want the missing permission %q", row.key.Name(), v, permissions, got, missing)
				}
			}
		}
		needs := strings.Split(row.needs, ", ")
		expect("", needs...)
		expect(needs[0])
		for _, need := range needs {
			expect(need, "all any *", "not "+need)
		}
	}
}

func TestRequestIsAllowedByAnyOfItsAlternativePermissions(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	const markers = "Markers:[{" + onePartition + "}]"
	for _, row := range []struct {
		key        kmsg.Key
		request    string
		permission string
		allowed    bool
	}{
		{kmsg.InitProducerID, "", "idempotent-write cluster", true},
		{kmsg.InitProducerID, "", "write topic t", true},
		{kmsg.InitProducerID, "", "read topic t", false},
		{kmsg.WriteTxnMarkers, markers, "alter cluster", true},
		{kmsg.WriteTxnMarkers, markers, "cluster-action cluster", true},
		{kmsg.WriteTxnMarkers, markers, "all topic *", false},
	} {
		got := refusalOf(askerWith(c, row.permission), newRequest(t, row.key, 0, row.request))
		if (got == "") != row.allowed || !row.allowed && !strings.Contains(got, clusterError) {
			t.Errorf("%s with %q: got %q, want allowed = %t", row.key.Name(), row.permission, got, row.allowed)
		}
	}
	// The handlers report a missing group as invalid, and check the topics of Produce and Fetch.
	for _, key := range []kmsg.Key{kmsg.JoinGroup, kmsg.ShareFetch, kmsg.FindCoordinator, kmsg.Produce, kmsg.Fetch, kmsg.ApiVersions} {
		if got := refusalOf(askerWith(c), newRequest(t, key, 0, "")); got != "" {
			t.Errorf("empty %s request: got %q, want it to reach its handler", key.Name(), got)
		}
	}
}

func TestAnonymousClientMayDoEverythingExceptChangeUsersAndRules(t *testing.T) {
	a := askerWith(authtest.NewCluster(t, auth.Options{}))
	a.Who = auth.Principal{Addr: netip.MustParseAddr("127.0.0.1")}
	for _, row := range requiredPermissions {
		denied := row.needs == "cluster-action cluster" ||
			slices.Contains([]kmsg.Key{kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterUserSCRAMCredentials}, row.key)
		if got := refusalOf(a, newRequest(t, row.key, row.versions.first, row.request)); (got != "") != denied {
			t.Errorf("%s: got %q, want denied = %t", row.key.Name(), got, denied)
		}
	}
}

func TestEverythingIsAllowedWithoutRules(t *testing.T) {
	var a Asker
	if !a.May(auth.Admin, auth.Cluster, clusterName) {
		t.Error("May has denied an operation")
	}
}

// A request that gets a permission check must also get a row in one of the tables.
func TestEveryServedRequestHasATestOfItsPermissions(t *testing.T) {
	tested := []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.SASLHandshake, kmsg.ApiVersions, kmsg.SASLAuthenticate, kmsg.WriteTxnMarkers}
	for _, row := range requiredPermissions {
		tested = append(tested, row.key)
	}
	for _, row := range slices.Concat(perResourceCases, specialCases) {
		tested = append(tested, row.key)
	}
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if _, served := Served(key); served && !slices.Contains(tested, key) {
			t.Errorf("%s is served, but has no test", key.Name())
		}
	}
}

func TestOnlyTheFirstDeniedPermissionsAreRecorded(t *testing.T) {
	a := askerWith(authtest.NewCluster(t, auth.Options{}), "read topic open")
	var got, want []auth.Need
	a.Denied = &got
	for i := range 2 * deniedMax {
		name := fmt.Sprint("topic", i)
		if !a.May(auth.Read, auth.Queue, "open") || a.May(auth.Read, auth.Queue, name) {
			t.Fatalf("wrong decision after %d denials", i)
		}
		want = append(want, auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: name}, Op: auth.Read})
	}
	if !slices.Equal(got, want[:deniedMax]) {
		t.Errorf("got %v, want %v", got, want[:deniedMax])
	}
}

func TestRefusalHasTheErrorInEveryPartOfTheResponse(t *testing.T) {
	const (
		topics     = "Topics:[{Topic:t,Partitions:[1,2]},{Topic:u,Partitions:[3]}]"
		objects    = "Topics:[{Topic:t,Partitions:[{Partition:1},{Partition:2}]},{Topic:u,Partitions:[{Partition:3}]}]"
		partitions = "[t [1 error=31, 2 error=31], u [3 error=31]]"
	)
	for _, row := range []struct {
		key           kmsg.Key
		request, want string
	}{
		{kmsg.Heartbeat, "", clusterError},
		{kmsg.DescribeACLs, "", clusterFailure},
		{kmsg.CreateACLs, "Creations:[{},{}]", "[" + clusterFailure + ", " + clusterFailure + "]"},
		{kmsg.DeleteACLs, "Filters:[{},{}]", "[" + clusterFailure + ", " + clusterFailure + "]"},
		{kmsg.AlterUserSCRAMCredentials, "Deletions:[{Name:bob}],Upsertions:[{Name:eve}]", "[bob " + clusterFailure + ", eve " + clusterFailure + "]"},
		{kmsg.AlterClientQuotas, "Entries:[{Entity:[{Type:user,Name:bob},{Type:client-id}]}]", "[" + clusterFailure + " [user bob, client-id]]"},
		{kmsg.AlterReplicaLogDirs, "Dirs:[{" + topics + "}]", partitions},
		{kmsg.ElectLeaders, topics, clusterError + " " + partitions},
		{kmsg.OffsetCommit, objects, partitions},
		{kmsg.OffsetFetch, onePartition, clusterError + " [t [1 error=31 Offset=-1 LeaderEpoch=-1]]"},
		{kmsg.OffsetFetch, "Groups:[{Group:g},{Group:h}]", clusterError + " [g error=31, h error=31]"},
		{kmsg.AddPartitionsToTxn, topics, clusterError + " " + partitions},
		{kmsg.TxnOffsetCommit, objects, partitions},
		{kmsg.WriteTxnMarkers, "Markers:[{ProducerID:7," + topics + "}]", "[ProducerID=7 " + partitions + "]"},
	} {
		if got := outline(Refuse(newRequest(t, row.key, 0, row.request), 31)); got != row.want {
			t.Errorf("%s:\n got %s\nwant %s", row.key.Name(), got, row.want)
		}
	}
}
