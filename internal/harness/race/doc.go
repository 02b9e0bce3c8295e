// Package race lets test code adapt to the race detector.
package race
