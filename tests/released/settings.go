package main

import (
	"bytes"
	"errors"
	"fmt"

	"trine/internal/rocketclient"
)

const (
	retryPolicy     = `"groupRetryPolicy":{"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[20,4000]}}`
	rocketAllGroups = 201 // the request code
)

// storedSettings are a RocketMQ group's retry policy and a virtual host's protection from deletion.
var storedSettings = feature{"retry-policy-and-protected-vhost", func(c *cluster) error {
	_, groupErr := order(broker(1), rocketclient.UpdateGroup, nil, `{"groupName":"patient",`+retryPolicy+`}`)
	_, hostErr := c.api("PUT", "vhosts/protected", map[string]any{"protected_from_deletion": true})
	return errors.Join(groupErr, hostErr)
}, func(c *cluster) error {
	groups, groupErr := order(broker(1), rocketAllGroups, nil, "")
	vhost, hostErr := c.api("GET", "vhosts/protected", nil)
	if err := errors.Join(groupErr, hostErr); err != nil {
		return err
	}
	if !bytes.Contains(groups.Body, []byte(retryPolicy)) || !bytes.Contains(vhost, []byte(`"protected_from_deletion":true`)) {
		return fmt.Errorf("a setting is missing from the groups %s or the virtual host %s", groups.Body, vhost)
	}
	return nil
}}
