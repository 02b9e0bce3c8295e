// Package upgrade tests upgrades and rollbacks under load, and backups. Every earlier schema, frozen
// in testdata, migrates to the newest, and the released programs run on every later schema. Each
// engine's dump tools restore an outbox that works.
package upgrade
