package topics

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/front/interop"
	rocketapi "trine/internal/protocol/rocketmq/httpapi"
	"trine/internal/service/monitor"
)

// description is a topic's state and its configuration. Config is nil if it could not be read.
type description struct {
	monitor.Detail
	Config *config `json:"config,omitempty"`
}

// config is the response of either protocol's route. Only RocketMQ topics have a message type and brokers.
type config struct {
	MessageType string                  `json:"message_type,omitempty"`
	Brokers     []rocketapi.TopicBroker `json:"brokers,omitempty"`
	Settings    []monitor.Setting       `json:"settings"`
}

// mainSettings are printed even if the topic does not override them.
var mainSettings = []string{"cleanup.policy", "min.insync.replicas", "retention.ms", "reserve.time"}

func (c *commands) describe() *cobra.Command {
	var allSettings bool
	cmd := &cobra.Command{
		Use:               "describe NAME",
		Aliases:           []string{"show"},
		Short:             "Show a topic's settings, partitions, replicas and consumer groups",
		Example:           "  trine topic describe clicks\n  trine topic describe clicks --all-settings",
		Args:              exact("clicks"),
		ValidArgsFunction: c.complete(1),
	}
	cmd.Flags().BoolVar(&allSettings, "all-settings", false, "include all settings that have their default value")
	fetch := func(args []string) (*description, error) {
		o, err := c.one(args[0])
		if err != nil {
			return nil, err
		}
		var d description
		if err := c.Call(http.MethodGet, "object", about(o), nil, &d.Detail); err != nil {
			return nil, err
		}
		if err := c.Call(http.MethodGet, routes[o.Protocol], url.Values{"name": args}, nil, &d.Config); err != nil {
			term.Warn("failed to read the topic's settings: %v", err)
		}
		return &d, nil
	}
	return term.Show(cmd, fetch, func(w io.Writer, d *description) error {
		if d.Config != nil {
			defer printWarnings(d.Config.Settings)
		}
		return print(w, d, allSettings)
	})
}

func print(w io.Writer, d *description, allSettings bool) error {
	t := term.NewTable(w)
	t.Row("Name", d.Name)
	if i := interop.Find(d.Protocol); i != nil {
		t.Row("Protocol", i.Product)
	}
	t.Row("Durability", d.Promise.String())
	if d.Why != "" {
		t.Row("Diagnosis", d.Why)
	}
	if replicas, known := d.Settings["copies"]; known {
		t.Row("Replication", fmt.Sprintf("mode=%v replicas=%v flush=%v", d.Settings["mode"], replicas, d.Settings["flush"]))
	}
	t.TierRow(d.Tier)
	if d.Config != nil {
		if d.Config.MessageType != "" {
			t.Row("Message type", d.Config.MessageType)
		}
		for _, b := range d.Config.Brokers {
			t.Row("Broker", fmt.Sprintf("%s: read-queues=%d write-queues=%d permission=%s", b.Name, b.ReadQueues, b.WriteQueues, b.Permission))
		}
		t.SettingRows(d.Config.Settings, allSettings, mainSettings...)
	}
	for _, name := range d.SharedWith {
		t.Row("Shared with", name)
	}
	if err := t.End(""); err != nil {
		return err
	}
	fmt.Fprintln(w)
	sizes := []string{"SIZE"}
	if d.Tier != nil {
		sizes = term.TierHeadings
	}
	t = term.NewTable(w, slices.Concat([]string{"PARTITION", "FIRST", "END"}, sizes, []string{"REPLICAS"})...)
	for _, p := range d.Parts {
		name := fmt.Sprint(p.Partition)
		if p.Name != "" {
			name = p.Name
		}
		cells := term.TierCells(p.Tier)[:len(sizes)]
		cells[0] = term.Size(p.Bytes)
		t.Row(slices.Concat([]any{name, term.Offset(p.First), term.Offset(p.End)}, cells, []any{term.Copies(p.Copies)})...)
	}
	if err := t.End("No partitions."); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = term.NewTable(w, "GROUP", "LAG", "LAG AGE", "MEMBERS")
	for _, g := range d.Reading {
		t.Row(g.Name, term.Known(g.Lag), term.Age(g.LagMs), g.MemberCount)
	}
	return t.End("No consumer groups.")
}
