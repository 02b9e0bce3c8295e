// Package behavior tests that an upgrade asks nothing of an ordinary service. The programs in the folder services, an
// operator's script and the manual's command lines must give the same results with the last two releases and the working tree.
package behavior
