// Package console serves the web console from the files in static/, which are embedded in the binary. They need no
// build step, and load nothing from other sites. Package server mounts [Handler]. To add or change a page, start
// with static/main.js.
package console
