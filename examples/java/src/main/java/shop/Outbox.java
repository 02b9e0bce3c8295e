package shop;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.UUID;

/** Calls the outbox's routine through JDBC, on PostgreSQL or MySQL. */
final class Outbox {
    private Outbox() {}

    /** Enqueues a message in the connection's transaction, and returns its id. The key may be null. */
    static UUID enqueue(Connection connection, String topic, String key, String type, String json) throws SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("enqueue in a transaction, or the message commits without your change");
        }
        boolean postgres = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
        String sql = postgres ? "SELECT outbox_enqueue(?, ?, ?, ?)" : "CALL outbox_enqueue(?, ?, ?, ?, NULL, @id)";
        try (var call = connection.prepareStatement(sql); var query = connection.createStatement()) {
            call.setString(1, topic);
            call.setString(2, key);
            call.setString(3, type);
            call.setString(4, json);
            call.execute();
            var id = postgres ? call.getResultSet() : query.executeQuery("SELECT @id");
            id.next();
            return UUID.fromString(id.getString(1));
        }
    }
}
