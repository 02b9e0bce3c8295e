import com.fasterxml.jackson.databind.ObjectMapper;
import io.cloudevents.CloudEvent;
import io.cloudevents.core.builder.CloudEventBuilder;
import io.cloudevents.http.HttpMessageFactory;
import io.cloudevents.jackson.JsonFormat;
import io.cloudevents.kafka.CloudEventDeserializer;
import io.cloudevents.kafka.KafkaMessageFactory;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;

/**
 * Converts a JSON array with the CloudEvents SDK.
 *
 * <pre>
 * encode http|kafka binary|structured  turns events into requests or records
 * decode http|kafka                    does the reverse
 * </pre>
 */
public class Events {
    record Event(Map<String, String> attributes, byte[] data) {}

    public static void main(String[] args) throws Exception {
        var json = new ObjectMapper();
        var results = new ArrayList<>();
        boolean http = args[1].equals("http");
        for (var item : json.readTree(System.in)) {
            results.add(args[0].equals("encode")
                ? encode(http, args[2].equals("binary"), json.treeToValue(item, Event.class))
                : decode(http, json.treeToValue(item, Wire.class)));
        }
        json.writeValue(System.out, results);
    }

    static Wire encode(boolean http, boolean binary, Event given) {
        var builder = CloudEventBuilder.v1();
        given.attributes.forEach(builder::withContextAttribute);
        CloudEvent event = (given.data == null ? builder : builder.withData(given.data)).build();
        if (!http) {
            var writer = KafkaMessageFactory.createWriter("unused");
            var record = binary ? writer.writeBinary(event) : writer.writeStructured(event, JsonFormat.CONTENT_TYPE);
            return Wire.of(null, 0, null, record.headers(), record.value());
        }
        var headers = new HashMap<String, String>();
        var body = new byte[1][];
        var writer = HttpMessageFactory.createWriter(headers::put, bytes -> body[0] = bytes);
        if (binary) {
            writer.writeBinary(event);
        } else {
            writer.writeStructured(event, JsonFormat.CONTENT_TYPE);
        }
        return new Wire(null, 0, null, headers, body[0]);
    }

    static Event decode(boolean http, Wire wire) {
        CloudEvent event = http
            ? HttpMessageFactory.createReader(wire.headers(), wire.body()).toEvent()
            : new CloudEventDeserializer().deserialize(wire.topic(), wire.kafkaHeaders(), wire.body());
        var attributes = new HashMap<String, String>();
        event.getAttributeNames().forEach(name -> attributes.put(name, event.getAttribute(name).toString()));
        event.getExtensionNames().forEach(name -> attributes.put(name, event.getExtension(name).toString()));
        return new Event(attributes, event.getData() == null ? null : event.getData().toBytes());
    }
}
