# The servers that steps start without Docker. Each step gets a fresh copy, so no test
# sees another package's locks, snapshots or settings. Programs are in $tmp and data is in
# $scratch. A step's ports begin at $port, below those of containers and outgoing connections.

password=$(od --address-radix=n --format=x8 --read-bytes=16 /dev/urandom | tr -d ' \n')

postgres() { (cd / && runuser -u postgres -- "$@"); }

# next_port: advances port to one without a listener.
next_port() {
	while (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do
		((port += 1))
	done
}

# init_postgres VERSION: creates the data that with_postgres copies. It uses MD5 passwords
# because SCRAM is slow under the race detector; the containers use SCRAM.
init_postgres() {
	local dir=$scratch/postgres$1
	install --directory --owner=postgres "$dir"
	install --owner=postgres --mode=600 <(echo "$password") "$dir/password"
	ln --symbolic "$tmp/postgres$1/bin" "$dir/bin"
	postgres "$dir/bin/initdb" --pgdata="$dir/data" --username=postgres --pwfile="$dir/password" \
		--no-sync --encoding=UTF8 --locale=C.UTF-8 --auth-local=trust --auth-host=md5 || return
	cat >>"$dir/data/postgresql.conf" <<-END
		listen_addresses = '127.0.0.1'
		unix_socket_directories = ''
		max_connections = 300
		wal_level = logical
		max_prepared_transactions = $(($1 < 15 ? 0 : 2))
		max_wal_senders = 50
		max_replication_slots = 50
		fsync = off
	END
}

# with_postgres VERSION COMMAND...: runs the command with a server, and requires it.
with_postgres() {
	local dir=$scratch/server.postgres$port status=0
	[[ $1 == 15 ]] || conda "postgres$1" "postgresql=$1" tzdata || return
	once "data$1" init_postgres "$1" || return
	next_port
	cp --archive "$scratch/postgres$1" "$dir" &&
		postgres "$dir/bin/pg_ctl" --pgdata="$dir/data" --options="-p $port" --log="$dir/log" --wait --silent start ||
		{ cat "$dir/log"; return 1; }
	OUTBOX_TEST_POSTGRES_DSN="postgres://postgres:$password@127.0.0.1:$port/postgres?sslmode=disable" \
		OUTBOX_REQUIRE=$OUTBOX_REQUIRE,postgres,postgres:$1 "${@:2}" || status=$?
	stop_postgres "$dir"
	rm -rf "$dir"
	return "$status"
}

# stop_postgres DIR...: stops the servers that run in these folders.
stop_postgres() {
	local dir
	for dir; do
		[[ ! -e $dir/data/postmaster.pid ]] || postgres "$dir/bin/pg_ctl" --pgdata="$dir/data" --mode=immediate --silent stop
	done
}

# init_mysql: creates the data that with_mysql copies.
init_mysql() {
	local dir=$scratch/mysql
	install --directory --owner=nobody "$dir"
	install --owner=nobody --mode=600 <(printf '%s;\n' "ALTER USER root@localhost IDENTIFIED BY '$password'" "CREATE DATABASE test") "$dir/init.sql"
	"$tmp/mysql/bin/mysqld" --no-defaults --initialize-insecure --user=nobody --datadir="$dir/data"
}

# with_mysql COMMAND...: runs the command with a MySQL 8.0, and requires it.
with_mysql() {
	conda mysql mysql-server=8.0.19 && once mysql-data init_mysql || return
	local dir=$scratch/server.mysql$port deadline=$((SECONDS + 180)) status=0 pid
	next_port
	cp --archive "$scratch/mysql" "$dir" || return
	"$tmp/mysql/bin/mysqld" --no-defaults --user=nobody --datadir="$dir/data" --tmpdir="$dir" --init-file="$dir/init.sql" \
		--bind-address=127.0.0.1 --port="$port" --socket="$dir/socket" --mysqlx=OFF \
		--max-connections=500 --sync-binlog=0 --innodb-flush-method=nosync --innodb-doublewrite=OFF \
		--innodb-log-spin-cpu-pct-hwm=0 >>"$dir/log" 2>&1 &
	pid=$!
	until grep --quiet "ready for connections.*port: $port" "$dir/log"; do
		if ((SECONDS > deadline)) || ! kill -0 "$pid" 2>/dev/null; then
			tail -n 30 "$dir/log"
			echo "MySQL does not start"
			status=1
			break
		fi
		sleep 0.2
	done
	((status)) || OUTBOX_TEST_MYSQL_DSN="mysql://root:$password@127.0.0.1:$port/test" \
		OUTBOX_REQUIRE=$OUTBOX_REQUIRE,mysql,mysql:8.0 "$@" || status=$?
	{ kill -KILL "$pid" && wait "$pid"; } 2>/dev/null
	rm -rf "$dir"
	return "$status"
}
