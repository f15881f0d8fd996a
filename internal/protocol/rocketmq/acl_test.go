package rocketmq

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// admin asks as who may do everything.
func (r *raw) admin(code int, fs fields, body string) wire.Command {
	r.t.Helper()
	c := r.ask(code, signed("rocketmq", "12345678", fs, body), body)
	wantCode(r.t, c, wire.Success)
	return c
}

// as asks as ann, and wants what she may to be so.
func (r *raw) as(may bool, code int, fs fields, body string) {
	r.t.Helper()
	c := r.ask(code, signed("ann", "ann's own", fs, body), body)
	if (c.Code != wire.NoPermission) != may {
		r.t.Errorf("code %d %v: %d %s", code, fs, c.Code, c.Remark)
	}
}

func puts(topic string) fields { return fields{"a": "pg", "b": topic, "c": "TBW102", "d": 4, "e": 0} }

func pulls(topic, group string) fields {
	return fields{"consumerGroup": group, "topic": topic, "queueId": 0, "queueOffset": 0, "maxMsgNums": 1,
		"sysFlag": wire.PullSubscription, "subscription": "*"}
}

// TestAUserDoesWhatHisPoliciesSay: in the words of release 5.3, over all that a client does.
func TestAUserDoesWhatHisPoliciesSay(t *testing.T) {
	s := guarded(t, []netip.Prefix{})
	r := s.raw(t)
	wantCode(t, r.ask(wire.SendMessageV2, puts("orders"), "x"), wire.NoPermission)
	r.admin(wire.SendMessageV2, puts("orders"), "x")
	secret := r.admin(wire.SendMessageV2, puts("secret"), "x")
	_, at, err := wire.ParseMessageID(secret.Get("msgId"))
	if err != nil {
		t.Fatal(err)
	}
	r.admin(wire.CreateUser, fields{"username": "ann"}, `{"password":"ann's own"}`)
	beat := func(topic string) string {
		return `{"clientID":"c","consumerDataSet":[{"groupName":"shop-a","subscriptionDataSet":[{"topic":"` + topic +
			`"},{"topic":"%RETRY%shop-a"}]}],"producerDataSet":[{"groupName":"pg"}]}`
	}
	r.as(false, wire.SendMessageV2, puts("orders"), "x")
	r.as(false, wire.HeartBeat, nil, beat("orders"))
	r.as(true, wire.TopicRoute, fields{"topic": "orders"}, "") // as NameServers tell everybody
	r.admin(wire.CreateACL, fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:orders","actions":["Pub","Sub"],"decision":"Allow"},
		{"resource":"Group:shop-*","actions":["Sub"],"decision":"Allow"}]}]}`)
	r.as(true, wire.SendMessageV2, puts("orders"), "x")
	r.as(true, wire.SendMessage, fields{"topic": "orders", "queueId": 0}, "x")
	r.as(true, wire.PullMessage, pulls("orders", "shop-a"), "")
	r.as(true, wire.HeartBeat, nil, beat("orders"))
	r.as(true, wire.UpdateConsumerOffset, fields{"topic": "orders", "consumerGroup": "shop-a", "queueId": 0, "commitOffset": 1}, "")
	r.as(true, wire.MaxOffset, fields{"topic": "orders", "queueId": 0}, "")
	r.as(true, wire.SendMessageV2, puts("%RETRY%shop-a"), "x")
	r.as(true, wire.SendMessageV2, puts("RMQ_SYS_TRACE_TOPIC"), "x")

	r.as(false, wire.SendMessageV2, puts("secret"), "x")
	r.as(false, wire.SendMessageV2, fields{"b": "orders", "topic": "secret", "e": 0}, "x") // under two names
	r.as(false, wire.PullMessage, pulls("secret", "shop-a"), "")
	r.as(false, wire.PullMessage, pulls("orders", "bank"), "")
	r.as(false, wire.HeartBeat, nil, beat("secret"))
	r.as(false, wire.SendMessageV2, puts("%RETRY%bank"), "x")
	r.as(false, wire.LockQueues, nil, `{"consumerGroup":"shop-a","clientId":"c","mqSet":[{"topic":"secret"}]}`)
	r.as(false, wire.ViewMessage, fields{"offset": at, "topic": "orders"}, "")
	r.as(false, wire.SendMessageBack, fields{"offset": at, "group": "shop-a"}, "")
	r.as(false, wire.DeleteTopic, fields{"topic": "orders"}, "")
	r.as(false, wire.UpdateBrokerConfig, nil, "brokerRole=ASYNC_MASTER")
	r.as(false, wire.ListUsers, nil, "")

	// Who may write everywhere but there does not get there by a topic of the broker's own.
	r.admin(wire.CreateACL, fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:*","actions":["Pub"],"decision":"Allow"},
		{"resource":"Topic:secret","actions":["All"],"decision":"Deny"}]}]}`)
	late := puts("orders")
	late["i"] = "DELAY\x011\x02"
	r.as(true, wire.SendMessageV2, late, "x") // and makes that topic
	forged := puts(topology.ScheduleTopic)
	forged["i"] = "DELAY\x011\x02REAL_TOPIC\x01secret\x02REAL_QID\x010\x02"
	r.as(false, wire.SendMessageV2, forged, "x")

	r.admin(wire.UpdateACL, fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:orders","actions":["Pub"],"decision":"Deny"}]}]}`)
	r.as(false, wire.SendMessageV2, puts("orders"), "x")
	r.admin(wire.DeleteUser, fields{"username": "ann"}, "")
	r.as(false, wire.TopicRoute, fields{"topic": "orders"}, "")
	if left := s.o.Gate.Snapshot().Rules(""); len(left) > 0 {
		t.Errorf("rules are left: %v", left)
	}
}

// TestAMessageIsJudgedByItsOwnTopic: whatever a request says or leaves out of it.
func TestAMessageIsJudgedByItsOwnTopic(t *testing.T) {
	s := guarded(t, []netip.Prefix{})
	r := s.raw(t)
	secret := r.admin(wire.SendMessageV2, puts("secret"), "x")
	_, at, err := wire.ParseMessageID(secret.Get("msgId"))
	if err != nil {
		t.Fatal(err)
	}
	half := func() fields {
		prepared := puts("secret")
		prepared["i"] = "TRAN_MSG\x01true\x02PGROUP\x01pg\x02UNIQ_KEY\x01u\x02"
		a := r.admin(wire.SendMessageV2, prepared, "half")
		_, physical, err := wire.ParseMessageID(a.Get("msgId"))
		if err != nil {
			t.Fatal(err)
		}
		return fields{"producerGroup": "pg", "tranStateTableOffset": a.Int("queueOffset", -1),
			"commitLogOffset": physical, "commitOrRollback": wire.SysCommit, "msgId": "u"}
	}
	stored := func(want int64) {
		t.Helper()
		a := r.admin(wire.MaxOffset, fields{"topic": "secret", "queueId": 0}, "")
		if n := a.Int("offset", -1); n != want {
			t.Errorf("%d messages are in the topic, not %d", n, want)
		}
	}
	r.admin(wire.CreateUser, fields{"username": "ann"}, `{"password":"ann's own"}`)
	r.as(true, wire.HeartBeat, nil, `{"clientID":"x"}`)
	id := secret.Str("msgId")
	direct := fields{"clientId": "x", "msgId": id}
	r.as(false, wire.ConsumeDirectly, direct, "")
	r.as(false, wire.SendMessageBack, fields{"offset": at}, "")
	commit := half()
	r.as(false, wire.EndTransaction, commit, "")
	r.as(false, wire.ConsumerRunningInfo, fields{"clientId": "x"}, "") // of whichever group
	r.as(false, wire.PullMessage, fields{"topic": "secret"}, "")

	r.admin(wire.CreateACL, fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:orders","actions":["Pub","Sub"],"decision":"Allow"},
		{"resource":"Group:shop","actions":["Sub"],"decision":"Allow"}]}]}`)
	direct["topic"], direct["consumerGroup"] = "orders", "shop"
	r.as(false, wire.ConsumeDirectly, direct, "")
	r.as(false, wire.SendMessageBack, fields{"offset": at, "group": "shop", "topic": "orders"}, "")
	commit["topic"] = "orders"
	r.as(false, wire.EndTransaction, commit, "")
	commit["commitOrRollback"] = wire.SysRollback
	r.as(false, wire.EndTransaction, commit, "")
	stored(1)
	r.admin(wire.CreateACL, fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:secret","actions":["Pub"],"decision":"Allow"}]}]}`)
	commit["commitOrRollback"] = wire.SysCommit
	r.as(true, wire.EndTransaction, commit, "")
	r.as(true, wire.EndTransaction, half(), "")
	stored(3)
}

// TestOnlyAdministratorsChangeAdministrators: whoever may update the cluster keeps other users.
func TestOnlyAdministratorsChangeAdministrators(t *testing.T) {
	r := guarded(t, []netip.Prefix{}).raw(t)
	r.admin(wire.CreateUser, fields{"username": "ann"}, `{"password":"ann's own"}`)
	r.admin(wire.CreateUser, fields{"username": "root-user"}, `{"password":"12345678","userType":"Super"}`)
	r.admin(wire.CreateACL, fields{"subject": "User:ann"},
		`{"policies":[{"entries":[{"resource":"Cluster:peer","actions":["Update"],"decision":"Allow"}]}]}`)
	ask := func(may bool, code int, fs fields, body string) {
		t.Helper()
		c := r.ask(code, signed("ann", "ann's own", fs, body), body)
		if (c.Code == wire.Success) != may {
			t.Errorf("code %d %v: %d %s", code, fs, c.Code, c.Remark)
		}
	}
	access := func(user string, admin bool) fields {
		return fields{"accessKey": user, "secretKey": "stolen-12", "admin": admin}
	}
	ask(false, wire.CreateUser, fields{"username": "eve"}, `{"password":"12345678","userType":"Super"}`)
	ask(false, wire.UpdateUser, fields{"username": "root-user"}, `{"password":"stolen-12"}`)
	ask(false, wire.DeleteUser, fields{"username": "root-user"}, "")
	ask(false, wire.UpdateAccess, access("eve-of-shop", true), "")
	ask(false, wire.UpdateAccess, access("root-user", false), "")
	ask(false, wire.DeleteAccess, fields{"accessKey": "root-user"}, "")
	ask(true, wire.UpdateAccess, access("bob-of-shop", false), "")
	ask(true, wire.DeleteAccess, fields{"accessKey": "bob-of-shop"}, "")
}

// TestTheFirstAccessControlListSaysTheSame: codes 50 to 54, as mqadmin of release 4.9 sends them.
func TestTheFirstAccessControlListSaysTheSame(t *testing.T) {
	s := guarded(t, []netip.Prefix{})
	r := s.raw(t)
	r.admin(wire.SendMessageV2, puts("orders"), "x")
	set := func(fs fields) {
		t.Helper()
		fs["accessKey"], fs["secretKey"] = "ann-of-shop", "ann's own"
		r.admin(wire.UpdateAccess, fs, "")
	}
	ann := func(may bool, code int, fs fields) {
		t.Helper()
		c := r.ask(code, signed("ann-of-shop", "ann's own", fs, "x"), "x")
		if (c.Code != wire.NoPermission) != may {
			t.Errorf("code %d %v: %d %s", code, fs, c.Code, c.Remark)
		}
	}
	set(fields{"admin": false, "defaultTopicPerm": "PUB|SUB", "topicPerms": "secret=DENY,prices=SUB", "groupPerms": "shop=SUB"})
	ann(true, wire.SendMessageV2, puts("orders"))
	ann(false, wire.SendMessageV2, puts("secret"))
	ann(false, wire.SendMessageV2, puts("prices"))
	ann(true, wire.PullMessage, pulls("orders", "shop"))
	ann(false, wire.PullMessage, pulls("orders", "bank"))
	ann(false, wire.CreateTopic, fields{"topic": "new"})
	set(fields{"admin": false, "defaultTopicPerm": "DENY"}) // and the rest stays
	ann(false, wire.SendMessageV2, puts("orders"))
	ann(true, wire.MaxOffset, fields{"topic": "prices", "queueId": 0})
	set(fields{"admin": true})
	ann(true, wire.CreateTopic, fields{"topic": "new"})

	var all struct {
		PlainAccessConfigs []map[string]any
	}
	if err := json.Unmarshal(r.admin(wire.GetAccess, nil, "").Body, &all); err != nil || len(all.PlainAccessConfigs) != 2 {
		t.Fatalf("%v: %v", all, err)
	}
	got, _ := json.Marshal(all.PlainAccessConfigs[0])
	if want := `{"accessKey":"ann-of-shop","admin":true,"groupPerms":["shop=SUB"],"topicPerms":["prices=SUB","secret=DENY"]}`; string(got) != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	v := r.admin(wire.AccessVersion, nil, "")
	if v.Str("brokerName") != "broker-1" || !strings.Contains(v.Str("version"), "counter") {
		t.Errorf("version: %s", v.Fields)
	}
	short := r.ask(wire.UpdateAccess, signed("rocketmq", "12345678", fields{"accessKey": "ann", "secretKey": "x"}, ""), "")
	wantCode(t, short, wire.AccessNotUpdated)
	r.admin(wire.DeleteAccess, fields{"accessKey": "ann-of-shop"}, "")
	r.admin(wire.DeleteAccess, fields{"accessKey": "ann-of-shop"}, "") // the next broker of the cluster
	ann(false, wire.TopicRoute, fields{"topic": "orders"})
}

// TestRulesOfOtherProtocolsCountAndAreShown: kafka-acls and mqadmin speak of the same rules.
func TestRulesOfOtherProtocolsCountAndAreShown(t *testing.T) {
	s := guarded(t, []netip.Prefix{})
	r := s.raw(t)
	r.admin(wire.SendMessageV2, puts("orders"), "x")
	r.admin(wire.CreateUser, fields{"username": "ann"}, `{"password":"ann's own"}`)
	put, err := auth.PutRules("acl/1", []auth.Rule{{Effect: auth.Allow, Principals: []string{"ann"},
		Types: []auth.Type{auth.Queue}, Pattern: auth.Pattern{Kind: auth.Prefix, Text: "ord"}, Ops: []auth.Op{auth.Write}}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	s.core.Cluster().Put([]core.Change{put}, func(_ core.Revision, err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	r.as(true, wire.SendMessageV2, puts("orders"), "x")
	want := `{"policies":[{"entries":[{"actions":["Pub"],"decision":"Allow","resource":"Topic:ord*"}],"policyType":"Custom"}],"subject":"User:ann"}`
	if got := r.admin(wire.GetACL, fields{"subject": "User:ann"}, ""); string(got.Body) != want {
		t.Errorf("got %s", got.Body)
	}
	r.admin(wire.DeleteACL, fields{"subject": "User:ann", "resource": "Topic:ord*"}, "")
	r.as(false, wire.SendMessageV2, puts("orders"), "x")
}

// TestWhoGivesNoNameDoesAllButKeepUsers: from this machine, as with other protocols' clients; and
// what is said of everybody counts for him too.
func TestWhoGivesNoNameDoesAllButKeepUsers(t *testing.T) {
	s := guarded(t, auth.Loopback)
	r := s.raw(t)
	wantCode(t, r.ask(wire.SendMessageV2, puts("orders"), "x"), wire.Success)
	for code, fs := range map[int]fields{wire.CreateUser: {"username": "ann"}, wire.DeleteUser: {"username": "rocketmq"},
		wire.UpdateAccess: {"accessKey": "ann-of-shop", "secretKey": "12345678", "admin": true},
		wire.DeleteAccess: {"accessKey": "rocketmq"}} {
		wantCode(t, r.ask(code, fs, `{"password":"ann's own","userType":"Super"}`), wire.NoPermission)
	}
	r.admin(wire.CreateUser, fields{"username": "ann"}, `{"password":"ann's own"}`)
	r.as(false, wire.SendMessageV2, puts("orders"), "x") // who gives a name is held to it
	put, err := auth.PutRules("acl/1", []auth.Rule{{Effect: auth.Deny, Everyone: true,
		Types: []auth.Type{auth.Queue}, Pattern: auth.Pattern{Kind: auth.Literal, Text: "secret"}}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	s.core.Cluster().Put([]core.Change{put}, func(_ core.Revision, err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	wantCode(t, r.ask(wire.SendMessageV2, puts("secret"), "x"), wire.NoPermission)
	wantCode(t, r.ask(wire.SendMessageV2, puts("orders"), "x"), wire.Success)
}

func TestLastSuperUserCannotBeRemoved(t *testing.T) {
	r := guarded(t, []netip.Prefix{}).raw(t)
	r.admin(wire.DeleteUser, fields{"username": "guest"}, "")
	self := fields{"username": "rocketmq"}
	for code, body := range map[int]string{wire.DeleteUser: "", wire.UpdateUser: `{"userStatus":"disable"}`} {
		wantCode(t, r.ask(code, signed("rocketmq", "12345678", self, body), body), wire.NoPermission)
	}
}
