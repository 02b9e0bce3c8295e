// Package containers provides database servers for tests. It uses existing servers
// named in the environment, and starts containers that it can stop, kill and pause.
//
//	func TestMain(m *testing.M) { os.Exit(containers.Main(m)) }
//
//	func TestConformance(t *testing.T) {
//		for _, server := range containers.Servers(t, "postgres") {
//			t.Run(server.Version, func(t *testing.T) { ... server.DSN ... })
//		}
//	}
//
// # Environment
//
// Variable names contain the engine in upper case, here POSTGRES:
//
//   - OUTBOX_TEST_POSTGRES_DSN: DSNs of existing servers, separated by spaces.
//   - OUTBOX_IMAGE_POSTGRES_18: the image to run instead of the official one.
//   - OUTBOX_TEST_CONTAINERS: the containers to start, as in "postgres:18,mysql", or
//     "off". The default is every version except the oldest, which must be named:
//     "postgres:12", "mysql:8.0", "mariadb:10.6", "sqlserver:2019", "oracle:21".
//   - OUTBOX_TEST_NETWORK: with "host", PostgreSQL, MySQL and MariaDB listen directly on the
//     host's loopback address, which avoids Docker's proxy. It needs a local Docker on Linux.
//   - OUTBOX_TEST_CGROUP: the containers' parent control group, which then counts their CPU time.
//   - OUTBOX_REQUIRE: a comma-separated list of what must not be skipped: an engine
//     ("postgres"), an engine and a version prefix ("postgres:15"), or a program that
//     tests start ("pgbouncer", "docker").
//
// # Licences
//
// A container of SQL Server runs the Developer edition with ACCEPT_EULA=Y, which accepts Microsoft's licence terms
// for you. Oracle's images come under the Oracle Free Use Terms and Conditions.
//
// # Clean-up
//
// [Main] removes the containers after the last test. If the process dies first,
// testcontainers' reaper removes them. With TESTCONTAINERS_RYUK_DISABLED=true, the next
// test process on the host does: it finds them by a label that names the dead process.
package containers
