// Package proctest pauses the brokers that tests run as child processes.
package proctest
