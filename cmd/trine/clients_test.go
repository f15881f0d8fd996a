package main

import (
	"context"
	"encoding/json"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/service/monitor"
)

// TestClientsOfAllProtocolsAreListedAndClosed: with a reason, where the protocol can tell it.
func TestClientsOfAllProtocolsAreListedAndClosed(t *testing.T) {
	p := startOn(t, "127.0.92.1")
	w := web{t, p.at["http"]}
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()
	w.ask("guest", "PUT", "/api/users/ann", `{"password":"ann","tags":"management"}`, 201)
	c, err := amqp091.DialConfig("amqp://guest:guest@"+p.at["amqp"], amqp091.Config{Properties: amqp091.Table{"connection_name": "shop"}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("orders", true, false, false, false, nil)
	}
	if err == nil {
		_, err = ch.Consume("orders", "worker", false, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	k, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.ClientID("reader"), kgo.SoftwareNameAndVersion("tester", "7"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if _, err := kadm.NewClient(k).ListTopics(ctx); err != nil {
		t.Fatal(err)
	}
	sendRocket(t, p.at["broker"], `{"code":105,"opaque":1,"flag":0,"language":"JAVA","version":479,"extFields":{"topic":"t"}}`)
	list := func(user, query string) map[string]monitor.Client {
		t.Helper()
		w := web{t, w.at}
		var page monitor.Page[monitor.Client]
		if err := json.Unmarshal([]byte(w.ask(user, "GET", "/api/trine/v1/clients"+query, "", 200)), &page); err != nil {
			t.Fatal(err)
		}
		all := map[string]monitor.Client{}
		for _, c := range page.Items {
			all[string(c.Protocol)] = c
		}
		return all
	}
	all := list("guest", "")
	if a, k, r := all["amqp"], all["kafka"], all["rocketmq"]; a.Name != "shop" || a.User != "guest" || a.Node != 5 || a.Since == 0 ||
		k.Name != "reader" || k.Software != "tester 7" || r.Address == "" {
		t.Fatalf("%+v", all)
	}
	queue := w.ask("guest", "GET", "/api/trine/v1/object?protocol=amqp&name=orders", "", 200)
	if reads := all["amqp"].Reads; len(reads) != 1 || reads[0].Name != "orders" || !strings.Contains(queue, `"client": "shop"`) {
		t.Errorf("it reads %+v; the queue says %s", reads, queue)
	}
	if some := list("guest", "?name=SHOP&user=guest"); len(some) != 1 || some["amqp"].ID != all["amqp"].ID {
		t.Errorf("by name: %+v", some)
	}
	if some := list("ann", ""); len(some) != 0 {
		t.Errorf("ann sees %+v", some)
	}
	end := func(c monitor.Client) string {
		return "/api/trine/v1/client?" + url.Values{"node": {strconv.Itoa(int(c.Node))}, "id": {c.ID}, "reason": {"maintenance"}}.Encode()
	}
	w.ask("ann", "DELETE", end(all["amqp"]), "", 404)
	closed := c.NotifyClose(make(chan *amqp091.Error, 1))
	w.ask("guest", "DELETE", end(all["amqp"]), "", 204)
	select {
	case e := <-closed:
		if e == nil || e.Code != 320 || e.Reason != "CONNECTION_FORCED - maintenance" {
			t.Errorf("the client is told %v", e)
		}
	case <-ctx.Done():
		t.Error("the client hears nothing")
	}
	for _, protocol := range []string{"kafka", "rocketmq"} {
		w.ask("guest", "DELETE", end(all[protocol]), "", 204)
		for list("guest", "?protocol="+protocol)[protocol].ID == all[protocol].ID {
			if ctx.Err() != nil {
				t.Fatalf("the %s client is connected yet", protocol)
			}
			w.ask("guest", "DELETE", end(monitor.Client{Node: 5, ID: "77777"}), "", 404) // which asks anew who there is
			time.Sleep(10 * time.Millisecond)
		}
	}
}
