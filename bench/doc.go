// Command bench compares Trine's performance with that of RabbitMQ, Kafka and RocketMQ. Start it with bench/run,
// which builds it and the broker, and ensures that only one benchmark runs on the machine. docs/reference/BENCHMARKS.md has
// the results. Start reading at main.go.
//
// Each comparison uses the same client and options for both brokers. It runs Trine, the other broker (the "peer")
// twice, and Trine again, with only one broker running at a time (comparison.go). The main result is the broker's CPU
// time per message: the user and system time of all its processes, from /proc/PID/stat, divided by the messages
// acknowledged in the same period.
package main
