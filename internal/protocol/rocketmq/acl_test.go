package rocketmq_test

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	. "trine/tests/support/rocketmqtest"
)

func puts(topic string) Fields { return Fields{"a": "pg", "b": topic, "c": "TBW102", "d": 4, "e": 0} }

func pulls(topic, group string) Fields {
	return Fields{"consumerGroup": group, "topic": topic, "queueId": 0, "queueOffset": 0, "maxMsgNums": 1,
		"sysFlag": wire.PullSubscription, "subscription": "*"}
}

// TestAUserDoesWhatHisPoliciesSay: in the words of release 5.3, over all that a client does.
func TestAUserDoesWhatHisPoliciesSay(t *testing.T) {
	s := Guarded(t, []netip.Prefix{})
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.SendMessageV2, puts("orders"), "x"), wire.NoPermission)
	r.AsAdmin(wire.SendMessageV2, puts("orders"), "x")
	secret := r.AsAdmin(wire.SendMessageV2, puts("secret"), "x")
	_, at, err := wire.ParseMessageID(secret.Get("msgId"))
	if err != nil {
		t.Fatal(err)
	}
	r.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	beat := func(topic string) string {
		return `{"clientID":"c","consumerDataSet":[{"groupName":"shop-a","subscriptionDataSet":[{"topic":"` + topic +
			`"},{"topic":"%RETRY%shop-a"}]}],"producerDataSet":[{"groupName":"pg"}]}`
	}
	r.AsAnn(false, wire.SendMessageV2, puts("orders"), "x")
	r.AsAnn(false, wire.HeartBeat, nil, beat("orders"))
	r.AsAnn(true, wire.TopicRoute, Fields{"topic": "orders"}, "") // as NameServers tell everybody
	r.AsAdmin(wire.CreateACL, Fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:orders","actions":["Pub","Sub"],"decision":"Allow"},
		{"resource":"Group:shop-*","actions":["Sub"],"decision":"Allow"}]}]}`)
	r.AsAnn(true, wire.SendMessageV2, puts("orders"), "x")
	r.AsAnn(true, wire.SendMessage, Fields{"topic": "orders", "queueId": 0}, "x")
	r.AsAnn(true, wire.PullMessage, pulls("orders", "shop-a"), "")
	r.AsAnn(true, wire.HeartBeat, nil, beat("orders"))
	r.AsAnn(true, wire.UpdateConsumerOffset, Fields{"topic": "orders", "consumerGroup": "shop-a", "queueId": 0, "commitOffset": 1}, "")
	r.AsAnn(true, wire.MaxOffset, Fields{"topic": "orders", "queueId": 0}, "")
	r.AsAnn(true, wire.SendMessageV2, puts("%RETRY%shop-a"), "x")
	r.AsAnn(true, wire.SendMessageV2, puts("RMQ_SYS_TRACE_TOPIC"), "x")

	r.AsAnn(false, wire.SendMessageV2, puts("secret"), "x")
	r.AsAnn(false, wire.SendMessageV2, Fields{"b": "orders", "topic": "secret", "e": 0}, "x") // under two names
	r.AsAnn(false, wire.PullMessage, pulls("secret", "shop-a"), "")
	r.AsAnn(false, wire.PullMessage, pulls("orders", "bank"), "")
	r.AsAnn(false, wire.HeartBeat, nil, beat("secret"))
	r.AsAnn(false, wire.SendMessageV2, puts("%RETRY%bank"), "x")
	r.AsAnn(false, wire.LockQueues, nil, `{"consumerGroup":"shop-a","clientId":"c","mqSet":[{"topic":"secret"}]}`)
	r.AsAnn(false, wire.ViewMessage, Fields{"offset": at, "topic": "orders"}, "")
	r.AsAnn(false, wire.SendMessageBack, Fields{"offset": at, "group": "shop-a"}, "")
	r.AsAnn(false, wire.DeleteTopic, Fields{"topic": "orders"}, "")
	r.AsAnn(false, wire.UpdateBrokerConfig, nil, "brokerRole=ASYNC_MASTER")
	r.AsAnn(false, wire.ListUsers, nil, "")

	// Who may write everywhere but there does not get there by a topic of the broker's own.
	r.AsAdmin(wire.CreateACL, Fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:*","actions":["Pub"],"decision":"Allow"},
		{"resource":"Topic:secret","actions":["All"],"decision":"Deny"}]}]}`)
	late := puts("orders")
	late["i"] = "DELAY\x011\x02"
	r.AsAnn(true, wire.SendMessageV2, late, "x") // and makes that topic
	forged := puts(topology.ScheduleTopic)
	forged["i"] = "DELAY\x011\x02REAL_TOPIC\x01secret\x02REAL_QID\x010\x02"
	r.AsAnn(false, wire.SendMessageV2, forged, "x")

	r.AsAdmin(wire.UpdateACL, Fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:orders","actions":["Pub"],"decision":"Deny"}]}]}`)
	r.AsAnn(false, wire.SendMessageV2, puts("orders"), "x")
	r.AsAdmin(wire.DeleteUser, Fields{"username": "ann"}, "")
	r.AsAnn(false, wire.TopicRoute, Fields{"topic": "orders"}, "")
	if left := s.Gate.Snapshot().Rules(""); len(left) > 0 {
		t.Errorf("rules are left: %v", left)
	}
}

// TestAMessageIsJudgedByItsOwnTopic: whatever a request says or leaves out of it.
func TestAMessageIsJudgedByItsOwnTopic(t *testing.T) {
	s := Guarded(t, []netip.Prefix{})
	r := s.Dial(t)
	secret := r.AsAdmin(wire.SendMessageV2, puts("secret"), "x")
	_, at, err := wire.ParseMessageID(secret.Get("msgId"))
	if err != nil {
		t.Fatal(err)
	}
	half := func() Fields {
		prepared := puts("secret")
		prepared["i"] = "TRAN_MSG\x01true\x02PGROUP\x01pg\x02UNIQ_KEY\x01u\x02"
		a := r.AsAdmin(wire.SendMessageV2, prepared, "half")
		_, physical, err := wire.ParseMessageID(a.Get("msgId"))
		if err != nil {
			t.Fatal(err)
		}
		return Fields{"producerGroup": "pg", "tranStateTableOffset": a.Int("queueOffset", -1),
			"commitLogOffset": physical, "commitOrRollback": wire.SysCommit, "msgId": "u"}
	}
	stored := func(want int64) {
		t.Helper()
		a := r.AsAdmin(wire.MaxOffset, Fields{"topic": "secret", "queueId": 0}, "")
		if n := a.Int("offset", -1); n != want {
			t.Errorf("%d messages are in the topic, not %d", n, want)
		}
	}
	r.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	r.AsAnn(true, wire.HeartBeat, nil, `{"clientID":"x"}`)
	id := secret.Str("msgId")
	direct := Fields{"clientId": "x", "msgId": id}
	r.AsAnn(false, wire.ConsumeDirectly, direct, "")
	r.AsAnn(false, wire.SendMessageBack, Fields{"offset": at}, "")
	commit := half()
	r.AsAnn(false, wire.EndTransaction, commit, "")
	r.AsAnn(false, wire.ConsumerRunningInfo, Fields{"clientId": "x"}, "") // of whichever group
	r.AsAnn(false, wire.PullMessage, Fields{"topic": "secret"}, "")

	r.AsAdmin(wire.CreateACL, Fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:orders","actions":["Pub","Sub"],"decision":"Allow"},
		{"resource":"Group:shop","actions":["Sub"],"decision":"Allow"}]}]}`)
	direct["topic"], direct["consumerGroup"] = "orders", "shop"
	r.AsAnn(false, wire.ConsumeDirectly, direct, "")
	r.AsAnn(false, wire.SendMessageBack, Fields{"offset": at, "group": "shop", "topic": "orders"}, "")
	commit["topic"] = "orders"
	r.AsAnn(false, wire.EndTransaction, commit, "")
	commit["commitOrRollback"] = wire.SysRollback
	r.AsAnn(false, wire.EndTransaction, commit, "")
	stored(1)
	r.AsAdmin(wire.CreateACL, Fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:secret","actions":["Pub"],"decision":"Allow"}]}]}`)
	commit["commitOrRollback"] = wire.SysCommit
	r.AsAnn(true, wire.EndTransaction, commit, "")
	r.AsAnn(true, wire.EndTransaction, half(), "")
	stored(3)
}

// TestOnlyAdministratorsChangeAdministrators: whoever may update the cluster keeps other users.
func TestOnlyAdministratorsChangeAdministrators(t *testing.T) {
	r := Guarded(t, []netip.Prefix{}).Dial(t)
	r.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	r.AsAdmin(wire.CreateUser, Fields{"username": "root-user"}, `{"password":"12345678","userType":"Super"}`)
	r.AsAdmin(wire.CreateACL, Fields{"subject": "User:ann"},
		`{"policies":[{"entries":[{"resource":"Cluster:peer","actions":["Update"],"decision":"Allow"}]}]}`)
	ask := func(may bool, code int, fs Fields, body string) {
		t.Helper()
		c := r.Ask(code, Signed("ann", "ann's own", fs, body), body)
		if (c.Code == wire.Success) != may {
			t.Errorf("code %d %v: %d %s", code, fs, c.Code, c.Remark)
		}
	}
	access := func(user string, admin bool) Fields {
		return Fields{"accessKey": user, "secretKey": "stolen-12", "admin": admin}
	}
	ask(false, wire.CreateUser, Fields{"username": "eve"}, `{"password":"12345678","userType":"Super"}`)
	ask(false, wire.UpdateUser, Fields{"username": "root-user"}, `{"password":"stolen-12"}`)
	ask(false, wire.DeleteUser, Fields{"username": "root-user"}, "")
	ask(false, wire.UpdateAccess, access("eve-of-shop", true), "")
	ask(false, wire.UpdateAccess, access("root-user", false), "")
	ask(false, wire.DeleteAccess, Fields{"accessKey": "root-user"}, "")
	ask(true, wire.UpdateAccess, access("bob-of-shop", false), "")
	ask(true, wire.DeleteAccess, Fields{"accessKey": "bob-of-shop"}, "")
}

// TestTheFirstAccessControlListSaysTheSame: codes 50 to 54, as mqadmin of release 4.9 sends them.
func TestTheFirstAccessControlListSaysTheSame(t *testing.T) {
	s := Guarded(t, []netip.Prefix{})
	r := s.Dial(t)
	r.AsAdmin(wire.SendMessageV2, puts("orders"), "x")
	set := func(fs Fields) {
		t.Helper()
		fs["accessKey"], fs["secretKey"] = "ann-of-shop", "ann's own"
		r.AsAdmin(wire.UpdateAccess, fs, "")
	}
	ann := func(may bool, code int, fs Fields) {
		t.Helper()
		c := r.Ask(code, Signed("ann-of-shop", "ann's own", fs, "x"), "x")
		if (c.Code != wire.NoPermission) != may {
			t.Errorf("code %d %v: %d %s", code, fs, c.Code, c.Remark)
		}
	}
	set(Fields{"admin": false, "defaultTopicPerm": "PUB|SUB", "topicPerms": "secret=DENY,prices=SUB", "groupPerms": "shop=SUB"})
	ann(true, wire.SendMessageV2, puts("orders"))
	ann(false, wire.SendMessageV2, puts("secret"))
	ann(false, wire.SendMessageV2, puts("prices"))
	ann(true, wire.PullMessage, pulls("orders", "shop"))
	ann(false, wire.PullMessage, pulls("orders", "bank"))
	ann(false, wire.CreateTopic, Fields{"topic": "new"})
	set(Fields{"admin": false, "defaultTopicPerm": "DENY"}) // and the rest stays
	ann(false, wire.SendMessageV2, puts("orders"))
	ann(true, wire.MaxOffset, Fields{"topic": "prices", "queueId": 0})
	set(Fields{"admin": true})
	ann(true, wire.CreateTopic, Fields{"topic": "new"})

	var all struct {
		PlainAccessConfigs []map[string]any
	}
	if err := json.Unmarshal(r.AsAdmin(wire.GetAccess, nil, "").Body, &all); err != nil || len(all.PlainAccessConfigs) != 2 {
		t.Fatalf("%v: %v", all, err)
	}
	got, _ := json.Marshal(all.PlainAccessConfigs[0])
	if want := `{"accessKey":"ann-of-shop","admin":true,"groupPerms":["shop=SUB"],"topicPerms":["prices=SUB","secret=DENY"]}`; string(got) != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	v := r.AsAdmin(wire.AccessVersion, nil, "")
	if v.Str("brokerName") != "broker-1" || !strings.Contains(v.Str("version"), "counter") {
		t.Errorf("version: %s", v.Fields)
	}
	short := r.Ask(wire.UpdateAccess, Signed("rocketmq", "12345678", Fields{"accessKey": "ann", "secretKey": "x"}, ""), "")
	WantCode(t, short, wire.AccessNotUpdated)
	r.AsAdmin(wire.DeleteAccess, Fields{"accessKey": "ann-of-shop"}, "")
	r.AsAdmin(wire.DeleteAccess, Fields{"accessKey": "ann-of-shop"}, "") // the next broker of the cluster
	ann(false, wire.TopicRoute, Fields{"topic": "orders"})
}

// TestRulesOfOtherProtocolsCountAndAreShown: kafka-acls and mqadmin speak of the same rules.
func TestRulesOfOtherProtocolsCountAndAreShown(t *testing.T) {
	s := Guarded(t, []netip.Prefix{})
	r := s.Dial(t)
	r.AsAdmin(wire.SendMessageV2, puts("orders"), "x")
	r.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	put, err := auth.PutRules("acl/1", []auth.Rule{{Effect: auth.Allow, Principals: []string{"ann"},
		Types: []auth.Type{auth.Queue}, Pattern: auth.Pattern{Kind: auth.Prefix, Text: "ord"}, Ops: []auth.Op{auth.Write}}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	s.Node.Core.Cluster().Put([]core.Change{put}, func(_ core.Revision, err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	r.AsAnn(true, wire.SendMessageV2, puts("orders"), "x")
	want := `{"policies":[{"entries":[{"actions":["Pub"],"decision":"Allow","resource":"Topic:ord*"}],"policyType":"Custom"}],"subject":"User:ann"}`
	if got := r.AsAdmin(wire.GetACL, Fields{"subject": "User:ann"}, ""); string(got.Body) != want {
		t.Errorf("got %s", got.Body)
	}
	r.AsAdmin(wire.DeleteACL, Fields{"subject": "User:ann", "resource": "Topic:ord*"}, "")
	r.AsAnn(false, wire.SendMessageV2, puts("orders"), "x")
}

// TestWhoGivesNoNameDoesAllButKeepUsers: from this machine, as with other protocols' clients; and
// what is said of everybody counts for him too.
func TestWhoGivesNoNameDoesAllButKeepUsers(t *testing.T) {
	s := Guarded(t, auth.Loopback)
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.SendMessageV2, puts("orders"), "x"), wire.Success)
	for code, fs := range map[int]Fields{wire.CreateUser: {"username": "ann"}, wire.DeleteUser: {"username": "rocketmq"},
		wire.UpdateAccess: {"accessKey": "ann-of-shop", "secretKey": "12345678", "admin": true},
		wire.DeleteAccess: {"accessKey": "rocketmq"}} {
		WantCode(t, r.Ask(code, fs, `{"password":"ann's own","userType":"Super"}`), wire.NoPermission)
	}
	r.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	r.AsAnn(false, wire.SendMessageV2, puts("orders"), "x") // a request with a username gets only that user's rights
	put, err := auth.PutRules("acl/1", []auth.Rule{{Effect: auth.Deny, Everyone: true,
		Types: []auth.Type{auth.Queue}, Pattern: auth.Pattern{Kind: auth.Literal, Text: "secret"}}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	s.Node.Core.Cluster().Put([]core.Change{put}, func(_ core.Revision, err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	WantCode(t, r.Ask(wire.SendMessageV2, puts("secret"), "x"), wire.NoPermission)
	WantCode(t, r.Ask(wire.SendMessageV2, puts("orders"), "x"), wire.Success)
}

func TestLastSuperUserCannotBeRemoved(t *testing.T) {
	r := Guarded(t, []netip.Prefix{}).Dial(t)
	r.AsAdmin(wire.DeleteUser, Fields{"username": "guest"}, "")
	self := Fields{"username": "rocketmq"}
	for code, body := range map[int]string{wire.DeleteUser: "", wire.UpdateUser: `{"userStatus":"disable"}`} {
		WantCode(t, r.Ask(code, Signed("rocketmq", "12345678", self, body), body), wire.NoPermission)
	}
}

func TestPublisherCannotQueryMessages(t *testing.T) {
	r := Guarded(t, []netip.Prefix{}).Dial(t)
	r.AsAdmin(wire.SendMessageV2, puts("t"), "x")
	r.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	for _, action := range []string{"Pub", "Get", "Sub"} {
		r.AsAdmin(wire.CreateACL, Fields{"subject": "User:ann"},
			`{"policies":[{"entries":[{"resource":"Topic:t","actions":["`+action+`"],"decision":"Allow"}]}]}`)
		r.AsAnn(action != "Pub", wire.QueryMessage, Fields{"topic": "t", "key": "k"}, "")
	}
}
