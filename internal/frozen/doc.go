// Package frozen reads and writes the forms in which the tables hold more than their columns say.
// Other releases read and write them too, so none of them ever changes.
package frozen
