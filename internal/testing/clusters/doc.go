// Package clusters tests the outbox on three nodes of MariaDB Galera, MySQL Group
// Replication and PostgreSQL streaming replication. It has only tests.
//
// They need Docker on Linux and the images of .ci/images:
//
//	export OUTBOX_IMAGE_MARIADB_11_8=$(sudo .ci/images/build mariadb-11.8)
//	export OUTBOX_IMAGE_MYSQL_9_7=$(sudo .ci/images/build mysql-9.7)
//	export OUTBOX_IMAGE_POSTGRES_18=$(sudo .ci/images/build postgres-18)
//	OUTBOX_LONG=1 OUTBOX_REQUIRE=clusters go test ./internal/testing/clusters
package clusters
