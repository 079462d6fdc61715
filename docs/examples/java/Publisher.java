// Publishes each line of the standard input to the queue "orders", and repeats it until the broker confirms it.

import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.concurrent.TimeoutException;

public class Publisher {
    private final ConnectionFactory factory = new ConnectionFactory();
    private Connection connection;
    private Channel channel;
    private volatile boolean wasReturned;

    public static void main(String[] arguments) throws Exception {
        Publisher publisher = new Publisher();
        publisher.factory.setUri(System.getenv().getOrDefault("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672/%2F"));
        publisher.factory.setRequestedHeartbeat(10);
        // Automatic recovery does not repeat unconfirmed messages, so this program reconnects by itself.
        publisher.factory.setAutomaticRecoveryEnabled(false);
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String order = lines.readLine(); order != null; order = lines.readLine()) {
            publisher.publish(order);
            System.out.println("published " + order);
        }
        publisher.close();
    }

    void publish(String order) throws InterruptedException {
        while (true) {
            try {
                if (connection == null) connect();
                wasReturned = false;
                channel.basicPublish("", "orders", true, MessageProperties.PERSISTENT_BASIC, order.getBytes(UTF_8));
                channel.waitForConfirmsOrDie(); // This throws after a nack or a broken connection.
                if (wasReturned) throw new IOException("the queue is missing");
                return;
            } catch (IOException | TimeoutException | ShutdownSignalException error) {
                System.err.println("connecting again after " + error);
                close();
                Thread.sleep(1000);
            }
        }
    }

    private void connect() throws IOException, TimeoutException {
        connection = factory.newConnection();
        channel = connection.createChannel();
        channel.queueDeclare("orders", true, false, false, null);
        channel.addReturnListener(returned -> wasReturned = true);
        channel.confirmSelect();
    }

    void close() {
        if (connection != null) connection.abort(1000);
        connection = null;
    }
}
