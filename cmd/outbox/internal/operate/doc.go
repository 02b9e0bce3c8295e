// Package operate has the operators' commands. Each command is in a file of the same name.
package operate
