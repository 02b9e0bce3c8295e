// Package operate has the operators' commands. Each is in the file of its name.
package operate
