// Package assign implements the server-side partition assignors of Kafka's group coordinator: [Range] and [Uniform]
// for consumer groups, and [Simple] for share groups. Package consumer calls them through [Assignor].
//
// An assignor's result depends only on its arguments, and not on the order of the members. In Kafka, the uniform and
// simple assignors depend on hash table order, so identical groups can get different results. Here, topics are
// processed in the caller's order, and members in the order of their IDs.
package assign
