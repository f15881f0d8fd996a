// Package mqtttopic validates MQTT's topics and topic filters, and matches them. Start with [Match]. The MQTT front end
// uses it, and so does the routing of messages from other protocols to MQTT subscribers.
package mqtttopic
