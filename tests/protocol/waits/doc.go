// Package waits counts the flushes, and the round trips between nodes, for which client operations wait. It measures no
// time, so it finds a new wait even on a disk that flushes instantly. Start with the table in table_test.go.
//
// The test holds back all flushes, or all traffic between the nodes. Whenever the operation makes no progress, it lets
// through what is waiting at that moment. The number of these steps is the length of the operation's longest chain.
//
// A step that comes too early, or an unrelated flush that keeps a disk busy, can only raise the count. If the count is
// too high, the test therefore tries again with longer pauses between the steps, and uses the lowest result.
package waits
