import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeaders;

/** A Kafka record or an HTTP request, as the tests pass it in JSON. */
record Wire(String topic, int partition, byte[] key, Map<String, String> headers, byte[] body) {
    static Wire of(String topic, int partition, byte[] key, Headers headers, byte[] body) {
        var map = new HashMap<String, String>();
        headers.forEach(h -> map.put(h.key(), new String(h.value(), StandardCharsets.UTF_8)));
        return new Wire(topic, partition, key, map, body);
    }

    Headers kafkaHeaders() {
        var all = new RecordHeaders();
        if (headers != null) {
            headers.forEach((name, value) -> all.add(name, value.getBytes(StandardCharsets.UTF_8)));
        }
        return all;
    }
}
