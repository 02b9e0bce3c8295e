// Package bench compares the outbox with well-written SQL on the same server. Machines
// are noisy, so it alternates between the two in one run and reports their ratio.
//
// [Measures] lists the measurements and [Run] takes them. A [Target] supplies the dialect and the
// hand-written SQL, which package baseline has for the built-in engines. Package trial holds the measures that
// bench/peers takes too. See docs/reference/performance.md for the method.
package bench
