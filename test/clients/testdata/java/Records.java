import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Runs Kafka's producer or consumer.
 *
 * <pre>
 * produce BROKER                  sends a JSON array of batches
 * consume BROKER ISOLATION TOPIC  prints the topic's records as a JSON array
 * </pre>
 */
public class Records {
    /** A batch has a producer of its own. With the setting transactional.id, it is one transaction. */
    record Batch(Map<String, String> settings, List<Wire> records, boolean abort) {}

    public static void main(String[] args) throws Exception {
        var json = new ObjectMapper();
        if (args[0].equals("consume")) {
            json.writeValue(System.out, consume(args[1], args[2], args[3]));
            return;
        }
        for (var batch : json.readValue(System.in, Batch[].class)) {
            produce(args[1], batch);
        }
    }

    static void produce(String broker, Batch batch) throws Exception {
        var settings = new HashMap<String, Object>(batch.settings == null ? Map.of() : batch.settings);
        settings.put("bootstrap.servers", broker);
        boolean transaction = settings.containsKey("transactional.id");
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            if (transaction) {
                producer.initTransactions();
                producer.beginTransaction();
            }
            var sent = batch.records.stream().map(r -> producer.send(new ProducerRecord<>(r.topic(), null, r.key(), r.body(), r.kafkaHeaders())));
            for (var result : sent.toList()) {
                result.get();
            }
            if (batch.abort) {
                producer.abortTransaction();
            } else if (transaction) {
                producer.commitTransaction();
            }
        }
    }

    static List<Wire> consume(String broker, String isolation, String topic) {
        // With read_committed, a partition would end before a transaction whose marker is still on its way.
        try (var all = consumer(broker, "read_uncommitted"); var consumer = consumer(broker, isolation)) {
            var partitions = all.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
            var ends = all.endOffsets(partitions);
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            var records = new ArrayList<Wire>();
            while (partitions.stream().anyMatch(p -> consumer.position(p) < ends.get(p))) {
                consumer.poll(Duration.ofMillis(100)).forEach(r -> records.add(Wire.of(topic, r.partition(), r.key(), r.headers(), r.value())));
            }
            return records;
        }
    }

    static KafkaConsumer<byte[], byte[]> consumer(String broker, String isolation) {
        return new KafkaConsumer<>(Map.of("bootstrap.servers", broker, "isolation.level", isolation, "fetch.max.wait.ms", 50),
            new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }
}
