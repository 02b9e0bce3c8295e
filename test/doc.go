// Package test is the root of the tests that need extra dependencies, such as embedded brokers, a browser and other
// drivers. They have a module of their own so that those modules stay out of users' go.sum files. Run them with
//
//	go test -C test ./...
package test
