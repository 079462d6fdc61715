// Usage: KafkaScram ADDRESS USER PASSWORD. Sends a record with each SCRAM mechanism, first with the password and then with a wrong one.
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class KafkaScram {
    public static void main(String[] arguments) throws InterruptedException {
        for (String mechanism : new String[] {"SCRAM-SHA-256", "SCRAM-SHA-512"}) {
            for (String password : new String[] {arguments[2], "wrong"}) {
                System.out.println("result " + send(arguments[0], mechanism, arguments[1], password));
            }
        }
    }

    static String send(String address, String mechanism, String user, String password) throws InterruptedException {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", address);
        settings.put("enable.idempotence", "false");
        settings.put("security.protocol", "SASL_PLAINTEXT");
        settings.put("sasl.mechanism", mechanism);
        settings.put("sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"" + user
                + "\" password=\"" + password + "\";");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            return String.valueOf(producer.send(new ProducerRecord<>("orders", "1")).get().offset());
        } catch (ExecutionException failure) {
            return failure.getCause().getClass().getSimpleName();
        }
    }
}
