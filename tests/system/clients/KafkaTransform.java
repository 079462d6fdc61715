// Usage: KafkaTransform ADDRESS NAME. The consume-transform-produce loop of test_kafka_exactly_once.py, which describes what it does.
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class KafkaTransform {
    static final int ABORT_EVERY = 5;
    static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in));

    public static void main(String[] arguments) throws IOException {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("request.timeout.ms", "5000");
        settings.put("max.block.ms", "300000");
        settings.put("transactional.id", arguments[1]);
        settings.put("transaction.timeout.ms", "300000");
        settings.put("group.id", "transform");
        settings.put("isolation.level", "read_committed");
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        if (System.getenv("GROUP_PROTOCOL") != null) {
            settings.put("group.protocol", System.getenv("GROUP_PROTOCOL"));
        } else {
            settings.put("group.instance.id", arguments[1]);
            settings.put("heartbeat.interval.ms", "500");
        }
        settings.put("max.poll.records", "20");
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        producer.initTransactions();
        consumer.subscribe(List.of("orders"));
        for (int number = 0; ; ) {
            var batch = consumer.poll(Duration.ofSeconds(1));
            if (batch.isEmpty()) continue;
            if (transform(producer, consumer, batch, ++number % ABORT_EVERY != 0)) {
                System.out.println("committed");
            } else {
                for (var partition : batch.partitions()) consumer.seek(partition, batch.records(partition).get(0).offset());
            }
        }
    }

    // Returns whether the transaction was committed.
    static boolean transform(KafkaProducer<String, String> producer, KafkaConsumer<String, String> consumer,
            ConsumerRecords<String, String> batch, boolean commits) throws IOException {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        producer.beginTransaction();
        for (var record : batch) {
            for (String topic : List.of("debits", "credits")) producer.send(new ProducerRecord<>(topic, record.value(), record.value()));
            offsets.put(new TopicPartition("orders", record.partition()), new OffsetAndMetadata(record.offset() + 1));
        }
        try {
            producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
            producer.flush();
            System.out.println("open");
            input.readLine();
            if (commits) {
                producer.commitTransaction();
                return true;
            }
        } catch (CommitFailedException rebalanced) {
            System.err.println(rebalanced);
        }
        producer.abortTransaction();
        return false;
    }
}
