// Package setup connects the Kafka front end to the broker process. It defines the protocol's configuration keys and
// flags ([Settings]), and starts its listeners, HTTP endpoints and metrics. Package server registers its [Protocol].
package setup
