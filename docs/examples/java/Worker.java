// Processes the messages of the queue "orders", and connects again after any failure.

import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.DeliverCallback;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

public class Worker {
    public static void main(String[] arguments) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(System.getenv().getOrDefault("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672/%2F"));
        factory.setRequestedHeartbeat(10);
        // Automatic recovery covers neither the first connection nor a cancelled consumer, so this program reconnects by itself.
        factory.setAutomaticRecoveryEnabled(false);
        while (true) {
            try {
                System.err.println("connecting again after " + work(factory));
            } catch (IOException | TimeoutException | ShutdownSignalException error) {
                System.err.println("connecting again after " + error);
            }
            Thread.sleep(1000);
        }
    }

    /** A failover can deliver an order twice, so this method must be idempotent. */
    static void process(String order) {
        System.out.println("processed " + order);
    }

    /** Consumes until the consumer ends, and returns the reason. */
    static String work(ConnectionFactory factory) throws IOException, TimeoutException {
        Connection connection = factory.newConnection();
        try {
            Channel channel = connection.createChannel();
            channel.queueDeclare("orders", true, false, false, null);
            channel.basicQos(20);
            DeliverCallback onDelivery = (tag, delivery) -> {
                process(new String(delivery.getBody(), UTF_8));
                channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
            };
            CompletableFuture<String> end = new CompletableFuture<>();
            channel.basicConsume("orders", false, onDelivery, tag -> end.complete("a cancelled consumer"),
                                 (tag, signal) -> end.complete(signal.getMessage()));
            return end.join();
        } finally {
            connection.abort(1000);
        }
    }
}
