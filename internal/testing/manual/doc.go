// Package manual tests the pages in the folder docs. It checks their links, compiles their Go, and runs their SQL and
// their recipes. It also holds some of the Go that the pages quote.
package manual
