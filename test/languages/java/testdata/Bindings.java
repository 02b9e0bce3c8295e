import java.sql.DriverManager;
import java.sql.SQLException;

/** Enqueues one message with the call of docs/produce/other-languages.md, and one with every byte and no key. */
public class Bindings {
    public static void main(String[] args) throws SQLException {
        String url = System.getenv("JDBC_URL");
        try (var connection = DriverManager.getConnection(url)) {
            String key = "order-42", json = "{\"address\": \"C:\\\\new 😀\"}", headers = "{\"tenant\": \"blå\"}";
            // The documented call goes here.

            var every = new byte[256];
            for (int i = 0; i < every.length; i++) {
                every[i] = (byte) i;
            }
            try (var bytes = connection.prepareStatement(url.startsWith("jdbc:mysql:")
                    ? "CALL outbox_enqueue_bytes('files', ?, 'file.stored', ?, '{\"content_type\": \"image/png\"}', @id)"
                    : "SELECT outbox_enqueue_bytes('files', ?, 'file.stored', ?, content_type => 'image/png')")) {
                bytes.setString(1, null);
                bytes.setBytes(2, every);
                bytes.execute();
            }
        }
    }
}
