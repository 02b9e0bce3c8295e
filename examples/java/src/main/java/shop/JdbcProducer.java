package shop;

import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.NoSuchElementException;
import java.util.UUID;

/** Changes an order's address and enqueues a message, in one transaction of plain JDBC. */
public class JdbcProducer {
    static UUID changeAddress(Connection connection, String orderId, String address) throws SQLException {
        connection.setAutoCommit(false);
        // Write the order's row first. Its lock keeps the order's messages in sequence.
        try (var update = connection.prepareStatement("UPDATE orders SET address = ? WHERE id = ?")) {
            update.setString(1, address);
            update.setString(2, orderId);
            if (update.executeUpdate() == 0) {
                throw new NoSuchElementException("there is no order " + orderId);
            }
            UUID id = Outbox.enqueue(connection, "orders", orderId, "address.changed", new AddressChanged(address).json());
            Courier.book(address);
            connection.commit();
            return id;
        } catch (SQLException | RuntimeException e) {
            connection.rollback(); // takes the message back too
            throw e;
        }
    }

    static void main(String[] args) throws SQLException {
        try (var connection = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
            IO.println(changeAddress(connection, args[0], args[1]));
        }
    }
}
