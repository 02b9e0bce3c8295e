// Package watermill has the code that lets an outbox and Watermill share a broker, to copy into a service.
// docs/switch/watermill.md explains it.
package watermill
